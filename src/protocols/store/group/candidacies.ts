/**
 * The members that want to become validators. Each writes to its signed feed which group, and whether it is leaving.
 * A validator that is the only one writes why it has not promoted them.
 */
import * as v from 'valibot';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import { isValidator, maxValidators } from '../../pbft/group.ts';
import { entryKeys } from '../../sharing/entry-keys.ts';
import type { SharedEntries } from '../../sharing/shared-entries.ts';
import { bytesOf, whole } from '../machine/shapes.ts';
import type { AwaitedCandidate } from '../status.ts';
import { type GroupDefinition, idOf } from './definition.ts';

const entriesKey = entryKeys.candidacy;

const candidacySchema = v.object({
  /** The group that the member follows. */
  g: bytesOf(32),
  /** True if the member founded that group. */
  h: v.boolean(),
  /** True if the member is about to stop. */
  l: v.boolean(),
  /** True if the member is meant to stay: its bootstrap list names several hosts, or it has `m`. */
  k: v.optional(v.boolean()),
  /** The member's `coordination.keepAtLeast`, if it sets that. */
  m: v.optional(whole(1, maxValidators)),
  /** While the group has no quorum: the last sequence in the member's log, if it has one. */
  s: v.optional(whole()),
  /** From the founder: the machines that come and go. */
  c: v.optional(v.pipe(v.array(v.custom<NodeId>(isNodeId)), v.maxLength(maxValidators)), []),
  /** False unless the member was a validator of the group in an earlier process. */
  r: v.optional(v.boolean(), true),
  /** True while a new member waits for the seat of an absent validator. */
  a: v.optional(v.boolean(), false),
  /** True while a stopping member still has commands to order. */
  d: v.optional(v.boolean(), false),
});

const awaitedKey = entryKeys.awaited;
const maxAwaited = 4;
const maxFailureLength = 256;

const awaitedSchema = v.pipe(
  v.array(
    v.object({
      id: v.pipe(v.string(), v.maxLength(128)),
      reason: v.picklist(['gaining', 'outpaced', 'stuck', 'silent', 'old', 'failed', 'alone']),
      failure: v.optional(v.pipe(v.string(), v.maxLength(maxFailureLength))),
    }),
  ),
  v.maxLength(maxAwaited),
);

interface Terms {
  readonly leaves: boolean;
  readonly hasReturned: boolean;
  readonly isReplacement: boolean;
  readonly isDraining: boolean;
  readonly intermittent: readonly NodeId[];
  readonly holds?: number | undefined;
}

export interface Candidacy extends Terms {
  readonly isFounder: boolean;
  /** Undefined if the member does not say. */
  readonly isListed: boolean | undefined;
  readonly keepAtLeast: number | undefined;
}

export class Candidacies {
  readonly #entries: Pick<SharedEntries, 'set' | 'delete' | 'of'>;
  readonly #self: NodeId;
  readonly #isListed: boolean | undefined;
  readonly #keepAtLeast: number | undefined;
  #terms: Terms = { leaves: false, hasReturned: true, isReplacement: false, isDraining: false, intermittent: [] };
  /** This node's candidacy, as text. */
  #written: string | undefined;

  constructor(
    entries: Pick<SharedEntries, 'set' | 'delete' | 'of'>,
    self: NodeId,
    isListed?: boolean,
    keepAtLeast?: number,
  ) {
    this.#entries = entries;
    this.#self = self;
    this.#isListed = (keepAtLeast ?? 1) > 1 || isListed;
    this.#keepAtLeast = keepAtLeast;
  }

  /** Writes only if something has changed. */
  announce(group: GroupDefinition, changes: Partial<Terms>): void {
    this.#terms = { ...this.#terms, ...changes };
    const text = JSON.stringify([idOf(group), this.#terms]);
    if (text === this.#written) return;
    this.#written = text;
    const { leaves: l, hasReturned: r, isReplacement: a, isDraining: d, intermittent: c, holds: s } = this.#terms;
    const optional = {
      ...(this.#isListed !== undefined && { k: this.#isListed }),
      ...(this.#keepAtLeast !== undefined && { m: this.#keepAtLeast }),
      ...(s !== undefined && { s }),
      ...(c.length > 0 && { c }),
    };
    this.#entries.set(entriesKey, { g: group.id, h: isValidator(group.founders, this.#self), l, r, a, d, ...optional });
  }

  /** Returns the candidacies of live members for the group with this hexadecimal id: all, or those of `among`. */
  of(group: string, among?: readonly NodeId[]): ReadonlyMap<NodeId, Candidacy> {
    const candidacies = new Map<NodeId, Candidacy>();
    for (const [member, entry] of this.#entries.of(entriesKey)) {
      if (among?.includes(member) === false) continue;
      const parsed = v.safeParse(candidacySchema, entry);
      if (!parsed.success || parsed.output.g.toHex() !== group) continue;
      const { h, l, k, m, r, a, d, c, s } = parsed.output;
      candidacies.set(member, {
        isFounder: h,
        leaves: l,
        isListed: k,
        keepAtLeast: m,
        hasReturned: r,
        isReplacement: a,
        isDraining: d,
        intermittent: c,
        holds: s,
      });
    }
    return candidacies;
  }

  /** Writes only if something has changed. */
  announceAwaited(candidates: readonly AwaitedCandidate[]): void {
    const entry = candidates.slice(0, maxAwaited).map(({ id, reason, failure }) => ({
      id,
      reason,
      ...(failure !== undefined && { failure: failure.slice(0, maxFailureLength).toWellFormed() }),
    }));
    if (JSON.stringify(entry) === JSON.stringify(this.awaitedBy(this.#self))) return;
    if (entry.length === 0) this.#entries.delete(awaitedKey);
    else this.#entries.set(awaitedKey, entry);
  }

  awaitedBy(validator: NodeId): readonly AwaitedCandidate[] {
    const parsed = v.safeParse(awaitedSchema, this.#entries.of(awaitedKey).get(validator) ?? []);
    return parsed.success ? (parsed.output as AwaitedCandidate[]) : [];
  }
}

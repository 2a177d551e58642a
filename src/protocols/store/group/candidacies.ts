/**
 * The members that want to become validators. Each writes to its signed feed which group, and whether it is leaving.
 * A validator that is the only one writes why it has not promoted them.
 */
import * as v from 'valibot';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { isValidator } from '../../pbft/group.ts';
import { entryKeys } from '../../sharing/entry-keys.ts';
import type { SharedEntries } from '../../sharing/shared-entries.ts';
import { bytesOf } from '../machine/shapes.ts';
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
  /** True if the member's bootstrap list names several hosts. */
  k: v.optional(v.boolean()),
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
}

export interface Candidacy extends Terms {
  readonly isFounder: boolean;
  /** Undefined if the member does not say. */
  readonly isListed: boolean | undefined;
}

export class Candidacies {
  readonly #entries: Pick<SharedEntries, 'set' | 'delete' | 'of'>;
  readonly #self: NodeId;
  readonly #isListed: boolean | undefined;
  #terms: Terms = { leaves: false, hasReturned: true, isReplacement: false, isDraining: false };
  /** This node's candidacy, as text. */
  #written: string | undefined;

  constructor(entries: Pick<SharedEntries, 'set' | 'delete' | 'of'>, self: NodeId, isListed?: boolean) {
    this.#entries = entries;
    this.#self = self;
    this.#isListed = isListed;
  }

  /** Writes only if something has changed. */
  announce(group: GroupDefinition, changes: Partial<Terms>): void {
    this.#terms = { ...this.#terms, ...changes };
    const text = JSON.stringify([idOf(group), this.#terms]);
    if (text === this.#written) return;
    this.#written = text;
    const { leaves: l, hasReturned: r, isReplacement: a, isDraining: d } = this.#terms;
    const listed = this.#isListed === undefined ? {} : { k: this.#isListed };
    this.#entries.set(entriesKey, { g: group.id, h: isValidator(group.founders, this.#self), l, r, a, d, ...listed });
  }

  /** Returns the candidacies of live members for the group with this hexadecimal id. */
  of(group: string): ReadonlyMap<NodeId, Candidacy> {
    const candidacies = new Map<NodeId, Candidacy>();
    for (const [member, entry] of this.#entries.of(entriesKey)) {
      const parsed = v.safeParse(candidacySchema, entry);
      if (!parsed.success || Buffer.from(parsed.output.g).toString('hex') !== group) continue;
      const { h, l, k, r, a, d } = parsed.output;
      candidacies.set(member, {
        isFounder: h,
        leaves: l,
        isListed: k,
        hasReturned: r,
        isReplacement: a,
        isDraining: d,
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

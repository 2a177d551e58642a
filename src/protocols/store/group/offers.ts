/**
 * Offers to become a validator. Each member writes to its signed feed which group, and whether it is leaving.
 * A validator that is the only one writes why it has not taken them up.
 */
import * as v from 'valibot';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { isValidator } from '../../pbft/group.ts';
import { entryKeys } from '../../sharing/entry-keys.ts';
import type { SharedEntries } from '../../sharing/shared-entries.ts';
import { bytesOf } from '../machine/shapes.ts';
import type { AwaitedCandidate } from '../status.ts';
import { type GroupDefinition, idOf } from './definition.ts';

const entriesKey = entryKeys.offer;

const offerSchema = v.object({
  /** The group that the member follows. */
  g: bytesOf(32),
  /** True if the member founded that group. */
  h: v.boolean(),
  /** True if the member is about to stop. */
  l: v.boolean(),
  /** True if the member's bootstrap list names several hosts. */
  k: v.optional(v.boolean()),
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

export interface Offer {
  readonly isHome: boolean;
  readonly leaves: boolean;
  /** Undefined if the member does not say. */
  readonly isListed: boolean | undefined;
}

export class Offers {
  readonly #entries: Pick<SharedEntries, 'set' | 'delete' | 'of'>;
  readonly #self: NodeId;
  readonly #isListed: boolean | undefined;
  /** The id of the group that has this node's offer. */
  #offeredTo: string | undefined;

  constructor(entries: Pick<SharedEntries, 'set' | 'delete' | 'of'>, self: NodeId, isListed?: boolean) {
    this.#entries = entries;
    this.#self = self;
    this.#isListed = isListed;
  }

  offer(group: GroupDefinition): void {
    if (this.#offeredTo !== idOf(group)) this.#write(group, false);
  }

  leave(group: GroupDefinition): void {
    this.#write(group, true);
  }

  /** Returns the offers of live members for the group with this hexadecimal id. */
  of(group: string): ReadonlyMap<NodeId, Offer> {
    const offers = new Map<NodeId, Offer>();
    for (const [member, entry] of this.#entries.of(entriesKey)) {
      const parsed = v.safeParse(offerSchema, entry);
      if (!parsed.success || Buffer.from(parsed.output.g).toString('hex') !== group) continue;
      offers.set(member, { isHome: parsed.output.h, leaves: parsed.output.l, isListed: parsed.output.k });
    }
    return offers;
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

  #write(group: GroupDefinition, leaves: boolean): void {
    this.#offeredTo = idOf(group);
    const listed = this.#isListed === undefined ? {} : { k: this.#isListed };
    this.#entries.set(entriesKey, { g: group.id, h: isValidator(group.founders, this.#self), l: leaves, ...listed });
  }
}

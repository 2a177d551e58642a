/**
 * The head of a mesh in an archive. It names the current group of validators, and holds that group's lease.
 *
 * Every write is conditional, so the store orders all claims. A lease is judged without comparing two clocks: its holder
 * raises `beat` at each renewal, and is gone once an observer has seen the same beat for a whole lease.
 */
import * as v from 'valibot';
import { attempt } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import { hashOf } from '../../../storage/chunk-store.ts';
import type { ObjectInfo, ObjectStore } from '../../../storage/objects/object-store.ts';

// All in milliseconds.
export const leaseMs = 15_000;
export const renewMs = 5_000;
/** How often a node reads the head while it waits for the holder. */
export const watchMs = 200;
/** No sound clock is wrong by this much. */
const maxSkewMs = 300_000;

const maxTerms = 100;

const whole = v.pipe(v.number(), v.safeInteger());

const term = v.object({
  group: v.pipe(v.string(), v.regex(/^[\da-f]{64}$/)),
  /** The node that renewed the lease last. It is empty after a promotion, until the group runs. */
  writer: v.string(),
  /** In milliseconds since 1970. */
  since: whole,
  /** True once the group has a snapshot. Until then, the state of the mesh is that of the term before. */
  isStored: v.boolean(),
  /** The number of the last entry at the last renewal. A log that ends earlier has lost its end. */
  lastEntry: v.optional(whole),
});
/** The time during which one group is the current one. */
export type Term = Readonly<v.InferOutput<typeof term>>;

const schema = v.object({
  mesh: v.string(),
  /** The current term, and then the earlier ones. */
  terms: v.tupleWithRest([term], term),
  beat: whole,
  /** True if the writer has stopped, and the archive has all that it confirmed. */
  isReleased: v.boolean(),
  /** True if an empty node asks the writer to hand over. */
  isWanted: v.boolean(),
});
export type Head = Readonly<v.InferOutput<typeof schema>>;

/** What a restore or a recovery leaves for its new group: the beat that it may succeed, or that it is a copy. */
export type Claim = number | 'any' | 'copy';

const digestOf = (text: string): string => hashOf(Buffer.from(text));

export const headKey = (mesh: string): string => `heads/${digestOf(mesh)}`;

/** A head is a line of JSON and a line with its digest, so that an operator can read it. */
export function encodeHead(head: Head): Uint8Array {
  const json = JSON.stringify(head);
  return Buffer.from(`${json}\n${digestOf(json)}\n`);
}

/** Returns undefined if the bytes are damaged, or belong to another mesh. */
export function decodeHead(bytes: Uint8Array, mesh: string): Head | undefined {
  const [json = '', digest] = Buffer.from(bytes).toString().split('\n');
  const head: unknown = digest === digestOf(json) ? attempt(() => JSON.parse(json), SyntaxError) : undefined;
  return v.is(schema, head) && head.mesh === mesh ? head : undefined;
}

export const hasHeld = (head: Head | undefined, id: string | undefined): boolean =>
  head?.terms.some((one) => one.group === id) === true;

/** Returns the head in which a new term begins. */
export function succeeded(head: Head | undefined, mesh: string, next: Term): Head {
  const earlier = [...(head?.terms ?? [])];
  if (earlier.length >= maxTerms) {
    // A crash loop makes terms without data, which must not push out those that have some.
    const empty = earlier.findLastIndex(({ isStored }, index) => !isStored && index > 0);
    earlier.splice(empty, 1);
  }
  // The first beat is the time, so that a head which is made anew outranks the one that was lost.
  return { mesh, terms: [next, ...earlier], beat: (head?.beat ?? next.since) + 1, isReleased: false, isWanted: false };
}

/** Returns the head with the lease of its current term renewed. */
export function renewed(head: Head, changes: Partial<Term> = {}): Head {
  const [current, ...earlier] = head.terms;
  return { ...head, terms: [{ ...current, ...changes }, ...earlier], beat: head.beat + 1, isReleased: false };
}

/** The head as one read found it. A damaged head has an object, and no content. */
export interface Sighting {
  readonly head?: Head | undefined;
  readonly object?: ObjectInfo | undefined;
}

/** Reads and writes the head of one mesh. */
export class HeadObject {
  readonly mesh: string;
  readonly #store: ObjectStore;
  readonly #key: string;
  readonly #needsConditions: boolean;
  #last: Sighting = {};

  /** Unless `needsConditions` is set, a store without `If-Match` compares first and then writes. */
  constructor(store: ObjectStore, mesh: string, needsConditions = false) {
    this.mesh = mesh;
    this.#store = store;
    this.#key = headKey(mesh);
    this.#needsConditions = needsConditions;
  }

  /** The content may be newer than the version, never older. A write on such a sighting merely fails. */
  async read(signal?: AbortSignal): Promise<Sighting> {
    const object = await this.#store.stat(this.#key, signal);
    if (object !== undefined && object.version === this.#last.object?.version) return this.#last;
    const bytes = object && (await this.#store.get(this.#key, signal));
    this.#last = bytes === undefined ? {} : { object, head: decodeHead(bytes, this.mesh) };
    return this.#last;
  }

  /** Returns false if the head has changed since the sighting, possibly by a repeated request of this very call. */
  async write({ object }: Sighting, head: Head, signal?: AbortSignal): Promise<boolean> {
    const bytes = encodeHead(head);
    if (object === undefined) return this.#store.create(this.#key, bytes, signal);
    try {
      return await this.#store.replace(object, bytes, signal);
    } catch (error) {
      if (this.#needsConditions || !isQuorateError(error) || error.data['reason'] !== 'unsupported') throw error;
      if ((await this.read(signal)).object?.version !== object.version) return false;
      await this.#store.put(this.#key, bytes, signal);
      return true;
    }
  }

  /** Finds out whether the current group runs, without writing. That takes at most a lease. */
  async observe(clock: Clock): Promise<Sighting & { readonly isLive: boolean }> {
    const first = await this.read();
    const isLongGone = clock.wallNow() - (first.object?.modifiedAt ?? 0) > leaseMs + maxSkewMs;
    const end = isLongGone ? Number.NEGATIVE_INFINITY : clock.now() + leaseMs;
    for (let seen = first, readAt = clock.now(); ; seen = await this.read()) {
      if (seen.object === undefined || seen.head?.isReleased === true) return { ...seen, isLive: false };
      const isLive = seen.head?.beat !== first.head?.beat;
      if (isLive || readAt >= end) return { ...seen, isLive };
      await pause(clock, watchMs);
      readAt = clock.now();
    }
  }
}

/**
 * The public signing keys and the revocations of one home, in an ordered map, and this node's copy of it. A watch keeps
 * the copy up to date, and a read of the *head*, which follows every change, proves that it is.
 */

import * as v from 'valibot';
import { ignoring, reportUnless, whenSettled } from '../../base/catching.ts';
import { encodeValue } from '../../base/encoding/codec.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import { accessMap } from '../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { earliestDate } from '../../protocols/pbft/agreed-time.ts';
import { isExpected } from '../../protocols/store/client/client.ts';

const entrySchema = v.object({
  /** The entry has no effect after this time, and is deleted. */
  until: v.number(),
  /** Of a subject: when its tokens were revoked. Of a ban: its last change. Of a lead: when it was first seen. */
  at: v.optional(v.number()),
  /** Of a subject or ban in a home: the last `at` of the root that was applied. */
  rootAt: v.optional(v.number()),
  /** Of a ban: its subject, until it is lifted. */
  banned: v.optional(v.string()),
  /** Of a ban: equals `at` if it ends the subject's work too. The validators act on that (`work/endings/bans.ts`). */
  workEndedAt: v.optional(v.number()),
  /** Of a lead: how far the clock of an identity provider was ahead. */
  leadMs: v.optional(v.number()),
  /** Of a token: the home that has signed it. Of a replica's registration: the home that keeps it. */
  home: v.optional(v.string()),
  /** Of a replica's registration: the nodes that are among the `hosts` of any kind. */
  hosts: v.optional(v.array(v.string())),
  /** Of a rotation: when the keys end that it has retired. With `node`, it concerns only the keys of that node. */
  keysUntil: v.optional(v.number()),
  /** Of a key: its public part, the node that made it, and whether that may still sign with it. */
  x: v.optional(v.string()),
  node: v.optional(v.string()),
  /** The signature of `node` on `x`. Without it, any member may have written that name. */
  proof: v.optional(v.instance(Uint8Array)),
  isRetired: v.optional(v.boolean()),
});
export type Entry = v.InferOutput<typeof entrySchema>;

export interface LedgerParts extends Pick<Runtime, 'clock' | 'onError'> {
  readonly coordination: Pick<Coordination, 'map'>;
  /** Sets this ledger's keys apart from the others in the map. */
  readonly prefix?: string;
}

export const keyPrefix = 'key/';
export const subjectPrefix = 'subject/';
export const leadPrefix = 'lead/';
export const tokenPrefix = 'token/';
export const rotationPrefix = 'rotation/';

export const maxClockErrorMs = 86_400_000;

export const isSameEntry = (one: Entry | undefined, other: Entry | undefined): boolean =>
  Buffer.compare(encodeValue(one), encodeValue(other)) === 0;

/** Returns a subject's entry with one more revocation. */
export const raised = (entry: Entry | undefined, now: number, until: number): Entry => ({
  ...entry,
  at: Math.max(now, (entry?.at ?? 0) + 1),
  until: Math.max(until, entry?.until ?? 0),
});

/** Returns the next entry of a ban. A lifted one stays until `until`, so that the homes learn of it. */
export function withBan(entry: Entry | undefined, subject: string | undefined, now: number, until: number): Entry {
  const { banned: _, ...rest } = raised(entry, now, until);
  return subject === undefined ? { ...rest, until } : { ...rest, banned: subject, until: Number.MAX_SAFE_INTEGER };
}

export const retires = (rotation: Entry, key: Entry): boolean => (rotation.node ?? key.node) === key.node;

/** The last key in the order of a listing. */
const head = '~';
const confirmMs = 5_000;
/** Entries are deleted this long after their end, so that a wrong clock deletes none too early. */
const sweepMs = 86_400_000;

/** A machine may boot with a clock that is years ahead, so nothing is deleted before a time service had this long. */
const settleMs = 600_000;

const entryIn = (value: unknown): Entry | undefined => (v.is(entrySchema, value) ? value : undefined);

export class Ledger {
  readonly copy = new Map<string, Entry>();
  /** The copy has all changes from before this time, on the monotonic clock. */
  confirmedAt = Number.NEGATIVE_INFINITY;
  /** The last attempt to confirm the copy has failed. */
  isAway = false;
  /** When somebody last wanted the copy confirmed. */
  askedAt = Number.NEGATIVE_INFINITY;
  readonly #parts: LedgerParts;
  readonly #map;
  readonly #prefix: string;
  readonly #listeners: ((key: string) => void)[] = [];
  readonly #versions = new Map<string, number>();
  #resting = new AbortController();
  #head = 0;
  #onHead: (() => void) | undefined;
  #watching: Promise<void> | undefined;
  #running: Promise<void> | undefined;
  #next: Promise<void> | undefined;
  readonly #settledAt: number;
  #sweptAt = Number.NEGATIVE_INFINITY;

  constructor(parts: LedgerParts) {
    this.#parts = parts;
    this.#prefix = parts.prefix ?? '';
    this.#settledAt = parts.clock.now() + settleMs;
    this.#map = parts.coordination.map<unknown>(accessMap);
  }

  get staleMs(): number {
    return this.#parts.clock.now() - this.confirmedAt;
  }

  /** Calls the listener with each key that has changed in the copy. */
  onChange(listener: (key: string) => void): void {
    this.#listeners.push(listener);
  }

  async read(key: string): Promise<Entry | undefined> {
    return entryIn((await this.#map.get(this.#prefix + key))?.value);
  }

  async list(prefix: string): Promise<Entry[]> {
    const stored = await Array.fromAsync(this.#map.entries({ prefix: this.#prefix + prefix }));
    return stored.flatMap(({ value }) => entryIn(value) ?? []);
  }

  keys(prefix: string): Promise<string[]> {
    const stored = this.#map.entries({ prefix: this.#prefix + prefix });
    return Array.fromAsync(stored, ({ key }) => key.slice(this.#prefix.length));
  }

  /** Retires the signing keys, and then records the rotation under `name`. So one that was cut short is made again. */
  async rotate(name: string, rotation: Entry): Promise<void> {
    for (const key of await this.keys(keyPrefix)) {
      await this.update(key, (entry) =>
        entry !== undefined && retires(rotation, entry)
          ? { ...entry, isRetired: true, until: Math.min(entry.until, rotation.keysUntil ?? 0) }
          : undefined,
      );
    }
    await this.update(name, () => rotation);
  }

  /** Changes an entry atomically, unless `change` returns undefined. Resolves with whether it did. */
  async update(key: string, change: (entry: Entry | undefined) => Entry | undefined): Promise<boolean> {
    for (let isStored = false; !isStored; ) {
      const seen = await this.#map.get(this.#prefix + key);
      const entry = change(entryIn(seen?.value));
      if (entry === undefined) return false;
      isStored = (await this.#map.compareAndSet(this.#prefix + key, seen?.version ?? 0, entry)).ok;
    }
    await this.#moveHead();
    this.#sweep().catch(reportUnless(this.#parts.onError, 'deleting old revocations', isExpected));
    return true;
  }

  /** Makes an entry equal to that of `source`. The source is read second, so an older entry never replaces a newer one. */
  async copyFrom(source: Ledger, key: string): Promise<void> {
    const stored = this.#prefix + key;
    for (let hasChanged = false; ; hasChanged = true) {
      const seen = await this.#map.get(stored);
      const entry = await source.read(key);
      if (isSameEntry(entry, entryIn(seen?.value))) return hasChanged ? this.#moveHead() : undefined;
      const ifVersion = seen?.version ?? 0;
      if (entry === undefined) await this.#map.delete(stored, { ifVersion }).catch(ignoring('CONFLICT'));
      else await this.#map.compareAndSet(stored, ifVersion, entry);
    }
  }

  async #moveHead(): Promise<void> {
    await this.#map.set(this.#prefix + head, null);
    if (this.#watching !== undefined) await this.confirm();
  }

  /** Tries to raise `confirmedAt` to now. Never rejects. Callers share one read, which begins after they have asked. */
  confirm(): Promise<void> {
    this.askedAt = this.#parts.clock.now();
    this.#next ??= whenSettled(this.#running).then(() => {
      this.#next = undefined;
      const beganAt = this.#parts.clock.now();
      this.#running = this.#confirm(beganAt)
        .catch(reportUnless(this.#parts.onError, 'reading revocations', isExpected))
        .then(() => {
          this.isAway = this.confirmedAt < beganAt;
        });
      return this.#running;
    });
    return this.#next;
  }

  /** Ends the watch. The next `confirm` brings the copy up to date again. */
  rest(): void {
    this.#resting.abort();
    this.#resting = new AbortController();
  }

  async #confirm(beganAt: number): Promise<void> {
    const { clock, onError } = this.#parts;
    this.#watching ??= this.#watch()
      .catch(reportUnless(onError, 'watching revocations', isExpected))
      .then(() => {
        this.#watching = undefined;
      });
    const wanted = (await this.#map.get(this.#prefix + head, { timeoutMs: confirmMs }))?.version ?? 0;
    const arrived = new Promise<void>((resolve) => {
      this.#onHead = () => this.#head >= wanted && resolve();
    });
    if (this.#head < wanted) await within(clock, confirmMs, arrived);
    if (this.#head >= wanted) this.confirmedAt = beganAt;
  }

  async #watch(): Promise<void> {
    const prefix = this.#prefix;
    const watch = this.#map.watch({ prefix, seen: new Map(this.#versions), signal: this.#resting.signal });
    for await (const { key: stored, value, version, deleted } of watch) {
      if (deleted) this.#versions.delete(stored);
      else this.#versions.set(stored, version);
      const key = stored.slice(prefix.length);
      const entry = entryIn(value);
      if (entry === undefined) this.copy.delete(key);
      else this.copy.set(key, entry);
      if (key === head) this.#head = version;
      this.#onHead?.();
      for (const listener of this.#listeners) listener(key);
    }
  }

  async #sweep(): Promise<void> {
    const before = this.#parts.clock.wallNow() - sweepMs;
    if (this.#sweptAt > before || this.#parts.clock.now() < this.#settledAt) return;
    this.#sweptAt = before + sweepMs;
    for await (const { key, value, version: ifVersion } of this.#map.entries()) {
      const { until = before, x } = entryIn(value) ?? {};
      // A revocation that was made before the clock was set has no known end.
      if (until < before && (x !== undefined || until >= earliestDate))
        await this.#map.delete(key, { ifVersion }).catch(ignoring('CONFLICT'));
    }
  }
}

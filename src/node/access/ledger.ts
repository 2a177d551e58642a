/**
 * The public signing keys and the revocations, in an ordered map, and this node's copy of it. A watch keeps the copy up
 * to date, and a read of the *head*, which follows every change, proves that it is.
 */

import * as v from 'valibot';
import { ignoring, reportUnless, whenSettled } from '../../base/catching.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import { accessMap } from '../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { isExpected } from '../../protocols/store/client/client.ts';

const entrySchema = v.object({
  /** The entry has no effect after this time, and is deleted. */
  until: v.number(),
  /** Of a subject: when its tokens were revoked. It only rises. */
  at: v.optional(v.number()),
  /** Of a key: its public part, the node that made it, and whether that may still sign with it. */
  x: v.optional(v.string()),
  node: v.optional(v.string()),
  /** The signature of `node` on `x`. Without it, any member may have written that name. */
  proof: v.optional(v.instance(Uint8Array)),
  isRetired: v.optional(v.boolean()),
});
export type Entry = v.InferOutput<typeof entrySchema>;

export interface LedgerParts {
  readonly coordination: Pick<Coordination, 'map'>;
  readonly clock: Clock;
  readonly onError: (error: unknown, where: string) => void;
}

/** The last key in the order of a listing. */
const head = '~';
const confirmMs = 5_000;
/** Entries are deleted this long after their end, so that a wrong clock deletes none too early. */
const sweepMs = 86_400_000;

const entryIn = (value: unknown): Entry | undefined => (v.is(entrySchema, value) ? value : undefined);

export class Ledger {
  readonly copy = new Map<string, Entry>();
  /** The copy has all changes from before this time, on the monotonic clock. */
  confirmedAt = Number.NEGATIVE_INFINITY;
  readonly #parts: LedgerParts;
  readonly #map;
  readonly #onChange: () => void;
  #head = 0;
  #onHead: (() => void) | undefined;
  #watching: Promise<void> | undefined;
  #running: Promise<void> | undefined;
  #next: Promise<void> | undefined;
  #sweptAt = Number.NEGATIVE_INFINITY;

  constructor(parts: LedgerParts, onChange: () => void) {
    this.#parts = parts;
    this.#map = parts.coordination.map<unknown>(accessMap);
    this.#onChange = onChange;
  }

  async read(key: string): Promise<Entry | undefined> {
    return entryIn((await this.#map.get(key))?.value);
  }

  keysUnder(prefix: string): Promise<string[]> {
    return Array.fromAsync(this.#map.entries({ prefix }), ({ key }) => key);
  }

  /** Changes an entry atomically, unless `change` returns undefined. Resolves with whether it did. */
  async update(key: string, change: (entry: Entry | undefined) => Entry | undefined): Promise<boolean> {
    for (let isStored = false; !isStored; ) {
      const seen = await this.#map.get(key);
      const entry = change(entryIn(seen?.value));
      if (entry === undefined) return false;
      isStored = (await this.#map.compareAndSet(key, seen?.version ?? 0, entry)).ok;
    }
    await this.#map.set(head, null);
    if (this.#watching !== undefined) await this.confirm();
    this.#sweep().catch(reportUnless(this.#parts.onError, 'deleting old revocations', isExpected));
    return true;
  }

  /** Tries to raise `confirmedAt` to now. Never rejects. Callers share one read, which begins after they have asked. */
  confirm(): Promise<void> {
    this.#next ??= whenSettled(this.#running).then(() => {
      this.#next = undefined;
      this.#running = this.#confirm().catch(reportUnless(this.#parts.onError, 'reading revocations', isExpected));
      return this.#running;
    });
    return this.#next;
  }

  async #confirm(): Promise<void> {
    const { clock, onError } = this.#parts;
    const beganAt = clock.now();
    this.#watching ??= this.#watch()
      .catch(reportUnless(onError, 'watching revocations', isExpected))
      .then(() => {
        this.#watching = undefined;
      });
    const wanted = (await this.#map.get(head, { timeoutMs: confirmMs }))?.version ?? 0;
    const arrived = new Promise<void>((resolve) => {
      this.#onHead = () => this.#head >= wanted && resolve();
    });
    if (this.#head < wanted) await within(clock, confirmMs, arrived);
    if (this.#head >= wanted) this.confirmedAt = beganAt;
  }

  async #watch(): Promise<void> {
    for await (const { key, value, version } of this.#map.watch()) {
      const entry = entryIn(value);
      if (entry === undefined) this.copy.delete(key);
      else this.copy.set(key, entry);
      if (key === head) this.#head = version;
      this.#onHead?.();
      this.#onChange();
    }
  }

  async #sweep(): Promise<void> {
    const before = this.#parts.clock.wallNow() - sweepMs;
    if (this.#sweptAt > before) return;
    this.#sweptAt = before + sweepMs;
    for await (const { key, value, version: ifVersion } of this.#map.entries()) {
      if ((entryIn(value)?.until ?? before) < before)
        await this.#map.delete(key, { ifVersion }).catch(ignoring('CONFLICT'));
    }
  }
}

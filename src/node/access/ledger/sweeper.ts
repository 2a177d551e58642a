/**
 * Deletes the entries of a ledger that have ended, at a cost that follows the writes and not the size of the ledger.
 * Keys are digests, so any page is a fair sample. A sweep begins at a random key, and goes on while its pages are worth it.
 */
import { ignoring, reportUnless } from '../../../base/catching.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import type { StrongMap } from '../../../protocols/coordination/primitives/atoms/atoms.ts';
import { isExpected } from '../../../protocols/store/store.ts';
import { allPrefixes, entryIn, isObsolete } from './entries.ts';

/** A write begins a sweep once this time has passed since the last, or this many writes. */
const sweepAfter = { ms: 86_400_000, writes: 500 };
const sampledEntries = 100;
/** A sweep ends at a full page with fewer ended entries than this. */
const leastEnded = 5;
/** A machine may boot with a clock that is years ahead, so nothing is deleted before a time service had this long. */
const settleMs = 600_000;

export class Sweeper {
  readonly #map: StrongMap<unknown>;
  readonly #prefix: string;
  readonly #runtime: Runtime;
  readonly #settledAt: number;
  #sweptAt = Number.NEGATIVE_INFINITY;
  #writes = 0;
  #isSweeping = false;

  constructor(map: StrongMap<unknown>, prefix: string, runtime: Runtime) {
    this.#map = map;
    this.#prefix = prefix;
    this.#runtime = runtime;
    this.#settledAt = runtime.clock.now() + settleMs;
  }

  onWrite(): void {
    const { clock, onError } = this.#runtime;
    const isDue = ++this.#writes >= sweepAfter.writes || clock.wallNow() - this.#sweptAt >= sweepAfter.ms;
    if (!isDue || this.#isSweeping || clock.now() < this.#settledAt) return;
    this.#sweptAt = clock.wallNow();
    this.#writes = 0;
    this.#sweepAll().catch(reportUnless(onError, 'deleting old revocations', isExpected));
  }

  async #sweepAll(): Promise<void> {
    const start = this.#runtime.rng.bytes(6).toBase64({ alphabet: 'base64url', omitPadding: true });
    this.#isSweeping = true;
    try {
      for (const prefix of allPrefixes.map((one) => this.#prefix + one))
        if (await this.#sweep(prefix, prefix + start)) await this.#sweep(prefix, prefix);
    } finally {
      this.#isSweeping = false;
    }
  }

  /** Resolves with whether it has reached the last key with this prefix. */
  async #sweep(prefix: string, start: string): Promise<boolean> {
    for (let after = start; ;) {
      const page = await Array.fromAsync(this.#map.entries({ prefix, after, limit: sampledEntries }));
      const ended = page.filter(({ value }) => isObsolete(entryIn(value), this.#runtime.clock.wallNow()));
      await Promise.all(
        ended.map(({ key, version }) => this.#map.delete(key, { ifVersion: version }).catch(ignoring('CONFLICT'))),
      );
      const last = page[sampledEntries - 1];
      if (last === undefined || ended.length < leastEnded) return last === undefined;
      after = last.key;
    }
  }
}

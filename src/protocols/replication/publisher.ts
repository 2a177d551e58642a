/**
 * Turns local writes into broadcasts. A change after an idle period is sent at the end of the current turn of the
 * event loop. The changes of the next few milliseconds are batched into one envelope.
 *
 * Each envelope costs every node a signature check. So a node that receives many envelopes batches its own changes for
 * longer. The whole mesh then sends about 200 envelopes per second, however many nodes write continuously.
 */
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import type { FeedStore } from '../../crdt/feeds/feed-store.ts';
import type { StoreName } from '../../crdt/feeds/feeds.ts';
import { Allowance } from '../../p2p/limits/allowance.ts';

/** Changes within this time after a flush are batched. That allows 200 signatures of 30 µs per second and store. */
const coalesceMs = 5;
/** The rate and burst of envelopes from all nodes together. */
const perSecond = 200;
const burst = 50;
/** The longest that a node batches its changes, whatever other nodes send. */
const maxGatherMs = 100;

export interface PublisherParts {
  readonly store: FeedStore;
  readonly clock: Clock;
  /** Sends one envelope. It must report failures itself. */
  send(envelope: Uint8Array): Promise<void>;
}

export class Publisher {
  readonly #parts: PublisherParts;
  #sending = 0;
  /** One promise for all waiters: thousands of them may each wait for thousands of envelopes. */
  #allSent: Promise<unknown> = Promise.resolve();
  readonly #unsubscribe: readonly (() => void)[];
  #started = false;
  #scheduled = false;
  #timer: Timer | undefined;
  #dirtySince = 0;
  #lastFlush = Number.NEGATIVE_INFINITY;
  readonly #allowance: Allowance;
  #flushed = Promise.withResolvers<void>();

  constructor(parts: PublisherParts) {
    this.#parts = parts;
    const { store, clock } = parts;
    this.#allowance = new Allowance(clock, perSecond, burst);
    this.#unsubscribe = [
      store.on('dirty', () => this.#schedule()),
      store.on('head', () => {
        if (this.#allowance.waitFor(1) < maxGatherMs) this.#allowance.take(1);
      }),
    ];
  }

  /** The number of envelopes that the network has not accepted yet. */
  get sending(): number {
    return this.#sending;
  }

  /** Starts publishing, including the writes made so far. */
  start(): void {
    this.#started = true;
    if (this.#parts.store.dirty) this.#schedule();
  }

  /** Resolves when the network has accepted all writes so far. It does not cut their batching delay short. */
  async settled(): Promise<void> {
    if (this.#started && this.#parts.store.dirty) await this.#flushed.promise;
    await this.#allSent;
  }

  /** Sends the pending writes now, and resolves when the network has accepted all writes so far. */
  async flush(): Promise<void> {
    this.flushNow();
    await this.#allSent;
  }

  stop(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#started = false;
    this.#timer?.cancel();
    this.#flushed.resolve();
  }

  #schedule(): void {
    if (!this.#started || this.#scheduled) return;
    this.#scheduled = true;
    this.#dirtySince = this.#parts.clock.now();
    // Flush in a microtask, so that writes from the same synchronous code share an envelope.
    if (this.#waitMs() > 0) this.#wait();
    else {
      queueMicrotask(() => {
        if (!this.#scheduled || !this.#started) return;
        // biome-ignore lint/plugin/no-swallowed-errors: the timer tries again, and its clock reports a failure.
        try {
          this.flushNow();
        } catch {
          this.#scheduled = true;
          this.#wait();
        }
      });
    }
  }

  #waitMs(): number {
    const now = this.#parts.clock.now();
    const turnMs = Math.min(this.#allowance.waitFor(1), this.#dirtySince + maxGatherMs - now);
    return Math.max(this.#lastFlush + coalesceMs - now, turnMs);
  }

  #wait(): void {
    this.#timer = this.#parts.clock.after(Math.max(1, this.#waitMs()), () => {
      // Other nodes may have used up the shared allowance in the meantime.
      if (this.#waitMs() > 0) this.#wait();
      else this.flushNow();
    });
  }

  /** Signs the pending writes and passes them to the network synchronously. */
  flushNow(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#scheduled = false;
    if (!this.#started || !this.#parts.store.dirty) return;
    this.#lastFlush = this.#parts.clock.now();
    this.#send();
  }

  /** Works like `flushNow` for one store. Writes to other stores keep their schedule. */
  flushStore(name: StoreName): void {
    if (this.#started && this.#parts.store.dirty) this.#send(name);
  }

  #send(only?: StoreName): void {
    for (const envelope of this.#parts.store.flush(only)) {
      const sent = this.#parts.send(envelope).finally(() => this.#sending--);
      this.#allSent = this.#sending++ === 0 ? sent : this.#allSent.then(() => sent);
    }
    // `flushStore` may have sent the last pending write, and then no later flush would release the waiters.
    if (only !== undefined && this.#parts.store.dirty) return;
    this.#flushed.resolve();
    this.#flushed = Promise.withResolvers();
  }
}

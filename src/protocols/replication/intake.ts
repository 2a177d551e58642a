/** Processes a peer's envelopes in order, and yields to the event loop between batches. */
import type { Clock } from '../../base/runtime/clock.ts';
import type { Received } from '../../crdt/feeds/feed-receiver.ts';
import type { FeedStore } from '../../crdt/feeds/feed-store.ts';

/** The work per turn of the event loop: 32 envelopes take about 5 ms, and 256 KiB at most 15 ms. */
const envelopesPerTurn = 32;
const bytesPerTurn = 256 * 1024;

export class Intake {
  readonly #store: FeedStore;
  readonly #clock: Clock;
  /** The fraction of this turn's budget that is used. */
  #turnUsed = 0;

  constructor(store: FeedStore, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  async take(bytes: Uint8Array): Promise<Received> {
    if (this.#turnUsed >= 1) await this.#turn();
    const work = this.#store.receiveInSlices(bytes, () => this.#clock.now());
    let step = work.next();
    while (step.done !== true) {
      await this.#turn();
      step = work.next();
    }
    this.#turnUsed += Math.max(1 / envelopesPerTurn, bytes.length / bytesPerTurn);
    return step.value;
  }

  /** Yields to the event loop. */
  async #turn(): Promise<void> {
    this.#turnUsed = 0;
    await new Promise<void>((resolve) => void this.#clock.after(0, resolve));
  }
}

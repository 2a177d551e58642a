/**
 * One direction of a TCP connection. It loses nothing and keeps the order. While its link is down it holds what is
 * sent, and retries after twice the pause each time. So the messages arrive in a burst, some time after the link is
 * back. If that takes too long, the connection is reset, and what it held is lost.
 */

/** What a stream needs of the world. */
interface World {
  readonly now: number;
  at(time: number, run: () => void): void;
  delay(): number;
}

/** The shortest retransmission timeout of Linux. */
const firstRetryMs = 200;

export class Stream {
  isDown = false;
  /** When messages last began to flow again. */
  resumedAt = 0;
  readonly #world: World;
  readonly #resetMs: number;
  readonly #receive: (bytes: Uint8Array) => void;
  readonly #onReset: () => void;
  #held: Uint8Array[] = [];
  #lastArrival = 0;

  constructor(world: World, resetMs: number, receive: (bytes: Uint8Array) => void, onReset: () => void) {
    this.#world = world;
    this.#resetMs = resetMs;
    this.#receive = receive;
    this.#onReset = onReset;
  }

  get isStuck(): boolean {
    return this.isDown || this.#held.length > 0;
  }

  send(bytes: Uint8Array): void {
    if (!this.isStuck) this.#deliver(bytes);
    else if (this.#held.push(bytes) === 1) this.#retry(firstRetryMs, this.#world.now + this.#resetMs);
  }

  #retry(pauseMs: number, resetAt: number): void {
    const world = this.#world;
    const isReset = world.now + pauseMs >= resetAt;
    world.at(isReset ? resetAt : world.now + pauseMs, () => {
      if (this.isDown && !isReset) return this.#retry(2 * pauseMs, resetAt);
      const held = this.#held;
      this.#held = [];
      this.resumedAt = world.now;
      if (!isReset) for (const bytes of held) this.#deliver(bytes);
      else if (this.isDown) this.#onReset();
    });
  }

  #deliver(bytes: Uint8Array): void {
    this.#lastArrival = Math.max(this.#lastArrival, this.#world.now + this.#world.delay());
    this.#world.at(this.#lastArrival, () => this.#receive(bytes));
  }
}

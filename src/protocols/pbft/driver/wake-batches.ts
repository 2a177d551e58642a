/**
 * Wakes the callers of a client in batches, so that client and validator work at the same time.
 *
 * Intuition: callers that one reply wakes submit their next commands together. So they move as one, and each side
 * is idle while the other works. If they keep this thread busy for longer than another request costs, only some
 * are woken. Their commands leave before the next batch is woken.
 *
 * This pays only with one validator, in another process. With several, each request costs a round among them all.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';

/** A batch is a multiple of this many callers, so that no request is tiny. */
const leastCallers = 32;
/** How long a batch keeps this thread busy at least, in milliseconds. About twice what a request costs both sides. */
const batchMs = 1;

export class WakeBatches {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #defer: (run: () => void) => void;
  readonly #held: (() => void)[] = [];
  #woken = 0;
  #beganAt = 0;
  /** Moving average of the time from the start of a batch until its commands leave, for each caller. */
  #callerMs = 0;
  #size = Number.POSITIVE_INFINITY;

  /** `defer` runs a function after the current turn of the event loop. */
  constructor(clock: Pick<Clock, 'now'>, defer: (run: () => void) => void) {
    this.#clock = clock;
    this.#defer = defer;
  }

  /** Runs `wake` now or in a later turn, in the order of the calls. It must not throw. */
  add(wake: () => void): void {
    if (this.#held.length === 0 && this.#woken < this.#size) this.#run(wake);
    else if (this.#held.push(wake) === 1) this.#runLater();
  }

  /** Ends the batch, because its commands leave. */
  onSending(self: NodeId, validators: readonly NodeId[]): void {
    if (validators.length > 1 || validators[0] === self) this.#size = Number.POSITIVE_INFINITY;
    else if (this.#woken >= leastCallers) {
      // Callers may have waited for something else. Such a batch must not outweigh many others.
      const callerMs = Math.min((this.#clock.now() - this.#beganAt) / this.#woken, (2 * batchMs) / leastCallers);
      this.#callerMs += (callerMs - this.#callerMs) / 4;
      this.#size = leastCallers * Math.ceil(batchMs / (leastCallers * this.#callerMs));
    }
    this.#woken = 0;
  }

  runAll(): void {
    for (const wake of this.#held.splice(0)) wake();
  }

  #run(wake: () => void): void {
    if (this.#woken++ === 0) this.#beganAt = this.#clock.now();
    wake();
  }

  /** Defers twice, because the callers that were just woken have not yet asked for their turn. */
  #runLater(): void {
    this.#defer(() =>
      this.#defer(() => {
        this.#woken = 0;
        for (const wake of this.#held.splice(0, this.#size)) this.#run(wake);
        if (this.#held.length > 0) this.#runLater();
      }),
    );
  }
}

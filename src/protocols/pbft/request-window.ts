/**
 * Bounds the bytes of a client's requests in flight by what its validators answer in a second. Pure.
 *
 * A channel delivers in order, so whatever was sent is ahead of the next renewal of a lease. Commands that wait in the
 * client's queue are not.
 */

/** Half a second of a link with 1 Mbit/s. A window that is not full takes one more command, however large. */
const leastBytes = 65_536;
const targetMs = 1_000;

export class RequestWindow {
  #bytes = leastBytes;

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns how long so many bytes may need to leave. A retry before that would only queue up behind them. */
  msFor(bytes: number): number {
    return (targetMs * bytes) / this.#bytes;
  }

  /** Takes the time of a request, which was the last of `inFlight` bytes. The window at most doubles. */
  onAnswer(inFlight: number, tookMs: number): void {
    const fitting = inFlight * Math.min(2, targetMs / tookMs);
    if (tookMs > targetMs || fitting > this.#bytes) this.#bytes = Math.max(leastBytes, fitting);
  }

  onTimeout(): void {
    this.#bytes = leastBytes;
  }
}

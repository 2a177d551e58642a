/**
 * A memory budget for the large, partly received frames of one connection. Without it, a peer could exhaust memory
 * by starting frames and never finishing them. A frame that does not fit pauses its stream, which blocks its sender.
 *
 * Invariant. A single frame always fits, however large, and a frame that has memory can finish. So there is no deadlock.
 */

/** The total bytes of all large frames. A single frame may exceed this. */
const budgetBytes = 16_777_216;

interface Waiting {
  readonly bytes: number;
  readonly granted: () => void;
}

export class FrameMemory {
  #taken = 0;
  #waiting: Waiting[] = [];

  /** Reserves memory and returns true if it is available now. Otherwise calls `granted` once it has been reserved. */
  take(bytes: number, granted: () => void): boolean {
    if (this.#fits(bytes) && this.#waiting.length === 0) {
      this.#taken += bytes;
      return true;
    }
    this.#waiting.push({ bytes, granted });
    return false;
  }

  /** Releases a reservation, or cancels one that is still pending. */
  release(bytes: number, granted: () => void): void {
    const waiting = this.#waiting.filter((each) => each.granted !== granted);
    if (waiting.length === this.#waiting.length) this.#taken -= bytes;
    this.#waiting = waiting;
    for (let next = this.#waiting[0]; next !== undefined && this.#fits(next.bytes); next = this.#waiting[0]) {
      this.#waiting.shift();
      this.#taken += next.bytes;
      next.granted();
    }
  }

  #fits(bytes: number): boolean {
    return this.#taken === 0 || this.#taken + bytes <= budgetBytes;
  }
}

/**
 * Collects outgoing frames, so that all frames of one tick are sent in one write.
 * Small frames are copied into a shared buffer (a slab).
 */
import { Uint8ArrayList } from 'uint8arraylist';
import { maxHeaderBytes, writeHeader } from './frames.ts';

/** Frames up to this length are copied into the slab. Longer ones are passed on without a copy. */
const copiedUpTo = 8_192;
/** The sizes of a channel's slabs. Each is twice as large as the previous one, so quiet channels use little memory. */
const slabBytes = { first: 1_024, largest: 65_536 };

export class FrameWriter {
  /** The total bytes of the pending frames. */
  bytes = 0;
  #slab: Uint8Array = new Uint8Array(0);
  /** The part of the slab that is filled and not queued yet. */
  #slabStart = 0;
  #slabEnd = 0;
  #queue: Uint8Array[] = [];

  add(frame: Uint8Array): void {
    this.bytes += frame.length;
    if (frame.length <= copiedUpTo) {
      this.#copy(frame);
      return;
    }
    const header = new Uint8Array(maxHeaderBytes);
    this.#sealSlab();
    this.#queue.push(header.subarray(0, writeHeader(header, 0, frame.length)), frame);
  }

  /** Removes and returns all pending data. Returns undefined if there is none. */
  take(): Uint8Array | Uint8ArrayList | undefined {
    this.#sealSlab();
    const queue = this.#queue;
    const [first] = queue;
    if (first === undefined) return undefined;
    this.#queue = [];
    this.bytes = 0;
    return queue.length === 1 ? first : new Uint8ArrayList(...queue);
  }

  #copy(frame: Uint8Array): void {
    const needed = maxHeaderBytes + frame.length;
    if (this.#slabEnd + needed > this.#slab.length) {
      this.#sealSlab();
      // Bytes already written stay untouched in the old slab, because the socket may still refer to them.
      const doubled = Math.min(Math.max(2 * this.#slab.length, slabBytes.first), slabBytes.largest);
      this.#slab = new Uint8Array(Math.max(doubled, needed));
      this.#slabStart = 0;
      this.#slabEnd = 0;
    }
    const body = writeHeader(this.#slab, this.#slabEnd, frame.length);
    this.#slab.set(frame, body);
    this.#slabEnd = body + frame.length;
  }

  #sealSlab(): void {
    if (this.#slabEnd === this.#slabStart) return;
    this.#queue.push(this.#slab.subarray(this.#slabStart, this.#slabEnd));
    this.#slabStart = this.#slabEnd;
  }
}

/**
 * Frames on a byte stream: an unsigned varint length, then that many bytes.
 *
 * The parser takes chunks as they arrive from the socket. A frame that lies within one chunk is delivered as a view of
 * that chunk. Only a frame that spans several chunks is copied into a buffer.
 *
 * Invariants. The parser holds at most 128 KiB, or twice the received bytes of one unfinished frame. This is true
 * whatever length the header claims, and however many chunks the frame arrives in. A length above the limit is a
 * violation before any of the frame is stored. After a violation the parser ignores all input.
 */
export const maxHeaderBytes = 4;
/** The largest length that four varint bytes can encode: 2^28 - 1. */
export const maxFrameLength = 0x0fff_ffff;

/** Writes the varint of `length` into `target` and returns the position after it. */
export function writeHeader(target: Uint8Array, at: number, length: number): number {
  let rest = length;
  let position = at;
  while (rest >= 0x80) {
    target[position] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
    position += 1;
  }
  target[position] = rest;
  return position + 1;
}

const none = new Uint8Array(0);
/** Frames up to this many bytes get their full buffer immediately. Every stream may hold one such partial frame. */
export const smallFrameBytes = 131_072;

export type FrameViolation = 'too long' | 'malformed length';

export class FrameParser {
  readonly #maxFrameBytes: number;
  readonly #onFrame: (frame: Uint8Array) => void;
  /** The length read so far, and how many bits of it. */
  #length = 0;
  #shift = 0;
  /** Bytes the current frame still lacks; -1 while its length is being read. */
  #missing = -1;
  /** The start of a frame whose rest is missing: `#kept` bytes of the buffer are filled. */
  #buffer = none;
  #kept = 0;
  #violation: FrameViolation | undefined;

  constructor(maxFrameBytes: number, onFrame: (frame: Uint8Array) => void) {
    this.#maxFrameBytes = Math.min(maxFrameBytes, maxFrameLength);
    this.#onFrame = onFrame;
  }

  /** True in the middle of a frame: the stream must not end here. */
  get unfinished(): boolean {
    return this.#missing !== -1 || this.#shift !== 0;
  }

  /** The length of the frame that is being received; 0 between frames. */
  get expected(): number {
    return this.#missing === -1 ? 0 : this.#kept + this.#missing;
  }

  /** Parses the next bytes of the stream. Returns the violation, if there has been one. */
  push(bytes: Uint8Array): FrameViolation | undefined {
    const chunk = plainBytes(bytes);
    let at = 0;
    while (this.#violation === undefined && at < chunk.length) {
      at = this.#missing === -1 ? this.#readLength(chunk, at) : this.#readBody(chunk, at);
    }
    return this.#violation;
  }

  #readLength(chunk: Uint8Array, start: number): number {
    for (let at = start; at < chunk.length; at++) {
      const byte = chunk[at] as number;
      this.#length |= (byte & 0x7f) << this.#shift;
      this.#shift += 7;
      if (byte >= 0x80) {
        if (this.#shift === 7 * maxHeaderBytes) return this.#violate('malformed length', chunk);
        continue;
      }
      // A longer form than needed would let one frame have several encodings.
      if (byte === 0 && this.#shift > 7) return this.#violate('malformed length', chunk);
      if (this.#length > this.#maxFrameBytes) return this.#violate('too long', chunk);
      this.#missing = this.#length;
      this.#length = 0;
      this.#shift = 0;
      if (this.#missing > 0) return at + 1;
      this.#missing = -1;
      this.#onFrame(chunk.subarray(at, at));
      return at + 1;
    }
    return chunk.length;
  }

  #readBody(chunk: Uint8Array, start: number): number {
    const end = start + this.#missing;
    if (end > chunk.length) {
      this.#keep(chunk.subarray(start));
      this.#missing -= chunk.length - start;
      return chunk.length;
    }
    let frame = chunk.subarray(start, end);
    if (this.#kept > 0) {
      this.#keep(frame);
      frame = this.#buffer;
    }
    this.#missing = -1;
    this.#buffer = none;
    this.#kept = 0;
    this.#onFrame(frame);
    return end;
  }

  /** Appends to the buffer. It doubles up to the length of the frame, so a whole frame fills it exactly. */
  #keep(bytes: Uint8Array): void {
    const needed = this.#kept + bytes.length;
    if (needed > this.#buffer.length) {
      const capacity = Math.max(needed, 2 * this.#buffer.length, smallFrameBytes);
      // The buffer need not be zeroed, because it is only delivered once it is full.
      const grown = new Uint8Array(Buffer.allocUnsafeSlow(Math.min(this.expected, capacity)).buffer);
      grown.set(this.#buffer.subarray(0, this.#kept));
      this.#buffer = grown;
    }
    this.#buffer.set(bytes, this.#kept);
    this.#kept = needed;
  }

  #violate(violation: FrameViolation, chunk: Uint8Array): number {
    this.#violation = violation;
    return chunk.length;
  }
}

/** Returns a plain Uint8Array view of the bytes. Sockets deliver Buffers, whose `slice` does not copy. */
export function plainBytes(bytes: Uint8Array): Uint8Array {
  if (bytes.constructor === Uint8Array) return bytes;
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}

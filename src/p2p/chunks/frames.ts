/**
 * The frames that move chunks. A request is a run of hashes. Each hash gets one frame in answer, in order: the byte 1
 * and the chunk, or only the byte 0.
 */
import { hash } from 'node:crypto';

/** SHA-256, as 64 hexadecimal digits. */
export type Hash = string;

export const chunkProtocol = '/quorate/chunks/1';
export const maxChunkBytes = 1 << 20;
/** The most hashes that a peer may have asked for on one channel without having got the answer. */
export const maxWindow = 128;

const hashBytes = 32;
const absent = Uint8Array.of(0);

export const encodeRequest = (hashes: readonly Hash[]): Uint8Array => Buffer.from(hashes.join(''), 'hex');

export function decodeRequest(frame: Uint8Array): Hash[] | undefined {
  const count = frame.length / hashBytes;
  if (!Number.isInteger(count) || count < 1 || count > maxWindow) return undefined;
  const bytes = Buffer.from(frame.buffer, frame.byteOffset, frame.length);
  return Array.from({ length: count }, (_, at) => bytes.toString('hex', at * hashBytes, (at + 1) * hashBytes));
}

/**
 * Returns zeros for a chunk that is served without a copy: its buffer is its answer. Copies cost mostly through V8,
 * which collects the whole heap after each 64 MB of new buffers.
 */
export const allocateChunk = (length: number): Uint8Array => new Uint8Array(1 + length).fill(1, 0, 1).subarray(1);

const isInAnswer = ({ buffer, byteOffset, length }: Uint8Array): boolean =>
  byteOffset === 1 && buffer.byteLength === 1 + length && new Uint8Array(buffer)[0] === 1;

export function encodeAnswer(chunk: Uint8Array | undefined): Uint8Array {
  if (chunk === undefined) return absent;
  if (isInAnswer(chunk)) return new Uint8Array(chunk.buffer);
  const frame = Buffer.allocUnsafe(1 + chunk.length);
  frame[0] = 1;
  frame.set(chunk, 1);
  return frame;
}

/** Returns the chunk, if it is the one that was asked for. It keeps no larger buffer alive. */
export function decodeAnswer(frame: Uint8Array, asked: Hash): Uint8Array | 'absent' | 'wrong' {
  if (frame.length === 1 && frame[0] === 0) return 'absent';
  const chunk = frame.subarray(1);
  if (frame[0] !== 1 || hash('sha256', chunk, 'hex') !== asked) return 'wrong';
  return isInAnswer(chunk) ? new Uint8Array(chunk.buffer, 1) : new Uint8Array(chunk);
}

/**
 * The frames of `/quorate/control/1`: fixed binary layouts, big-endian, 6 to 15 bytes.
 *
 * | byte 0 | name       | then                                                            | bytes |
 * |--------|------------|-----------------------------------------------------------------|-------|
 * | 1      | probe      | seq u32, lag u16 (sender's event-loop lag, ms)                   | 7     |
 * | 2      | ack        | seq u32 (of the probe), lag u16, digest (8 bytes)               | 15    |
 * | 3      | ping-req   | seq u32, target (8 bytes: `targetKey` of its node id)           | 13    |
 * | 4      | ping-reply | seq u32 (of the ping-req), ok u8 (1: the target answered me now) | 6     |
 *
 * A frame of another length or number is refused; numbers are append only.
 */
import { hash } from 'node:crypto';
import type { NodeId } from '../../base/identity/node-id.ts';

export const controlProtocol = '/quorate/control/1';
/** No control frame is longer. Bytes. */
export const maxControlFrameBytes = 64;
export const digestLength = 8;
export const maxLagMs = 0xffff;

export type ControlFrame =
  | { readonly type: 'probe'; readonly seq: number; readonly lagMs: number }
  | { readonly type: 'ack'; readonly seq: number; readonly lagMs: number; readonly digest: Uint8Array }
  | { readonly type: 'ping-req'; readonly seq: number; readonly target: string }
  | { readonly type: 'ping-reply'; readonly seq: number; readonly ok: boolean };

/** Returns a node's short name in a ping-req: the first 8 bytes of the SHA-256 of its id, in hexadecimal. */
export function targetKey(id: NodeId): string {
  return hash('sha256', id, 'hex').slice(0, 16);
}

export function encodeControlFrame(frame: ControlFrame): Uint8Array {
  switch (frame.type) {
    case 'probe':
      return withLag(withSeq(1, 7, frame.seq), frame.lagMs);
    case 'ack':
      return withBytes(withLag(withSeq(2, 15, frame.seq), frame.lagMs), 7, frame.digest);
    case 'ping-req':
      return withBytes(withSeq(3, 13, frame.seq), 5, Buffer.from(frame.target, 'hex'));
    case 'ping-reply':
      return withBytes(withSeq(4, 6, frame.seq), 5, Uint8Array.of(frame.ok ? 1 : 0));
  }
}

/** Decodes a frame. Returns undefined if `bytes` is not a valid frame. */
export function decodeControlFrame(bytes: Uint8Array): ControlFrame | undefined {
  if (bytes.length < 6) return undefined;
  const seq = u16At(bytes, 1) * 0x1_0000 + u16At(bytes, 3);
  switch (bytes[0]) {
    case 1:
      return bytes.length === 7 ? { type: 'probe', seq, lagMs: u16At(bytes, 5) } : undefined;
    case 2:
      return bytes.length === 15 ? { type: 'ack', seq, lagMs: u16At(bytes, 5), digest: bytes.slice(7, 15) } : undefined;
    case 3:
      return bytes.length === 13 ? { type: 'ping-req', seq, target: bytes.subarray(5, 13).toHex() } : undefined;
    case 4: {
      const ok = bytes[5] as number;
      return bytes.length === 6 && ok <= 1 ? { type: 'ping-reply', seq, ok: ok === 1 } : undefined;
    }
    default:
      return undefined;
  }
}

// These helpers use no DataView and no subarray. Either would make V8 move a small array out of its heap, which is slow.

const u16At = (bytes: Uint8Array, at: number): number => ((bytes[at] as number) << 8) | (bytes[at + 1] as number);

function withSeq(type: number, length: number, seq: number): Uint8Array {
  const bytes = new Uint8Array(length);
  bytes[0] = type;
  for (let at = 1; at <= 4; at++) bytes[at] = seq >>> (32 - 8 * at);
  return bytes;
}

function withLag(bytes: Uint8Array, lagMs: number): Uint8Array {
  const clamped = Math.max(0, Math.min(maxLagMs, Math.round(lagMs)));
  bytes[5] = clamped >>> 8;
  bytes[6] = clamped;
  return bytes;
}

/** Fills `bytes` from `start` to its end with the beginning of `source`. */
function withBytes(bytes: Uint8Array, start: number, source: Uint8Array): Uint8Array {
  for (let at = start; at < bytes.length; at++) bytes[at] = source[at - start] ?? 0;
  return bytes;
}

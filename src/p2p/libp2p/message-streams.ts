/**
 * Reading and writing libp2p's streams without the detours of their base class, which makes several lists and an event
 * for each message, in each layer and direction.
 */
import type { MessageStream } from '@libp2p/interface';
import type { AbstractMessageStream } from '@libp2p/utils';
import type { Uint8ArrayList } from 'uint8arraylist';

export type Bytes = Uint8Array | Uint8ArrayList;
type Reader = (bytes: Uint8Array) => void;

interface DirectStream {
  /** Passes buffered and future data to `read`, instead of dispatching message events. */
  readDirectly(read: Reader): void;
}

/** Passes the bytes of any stream to `read`. A transport may bring streams of its own, as QUIC does. */
export function readBytes(stream: MessageStream & Partial<DirectStream>, read: Reader): void {
  if (stream.readDirectly !== undefined) stream.readDirectly(read);
  else stream.addEventListener('message', ({ data }) => read(bytesOf(data)));
}

/** Copies only a list of several pieces. */
export function bytesOf(data: Bytes): Uint8Array {
  return data instanceof Uint8Array ? data : data.subarray();
}

/** Returns whether `length` bytes can be passed on at once: they fit into `room`, and would overtake nothing. */
export function needsNoQueue(stream: AbstractMessageStream, length: number, room: number): boolean {
  const isFree = stream.writeStatus === 'writable' && !stream.writableNeedsDrain && stream.writeBufferLength === 0;
  return isFree && length > 0 && length <= room;
}

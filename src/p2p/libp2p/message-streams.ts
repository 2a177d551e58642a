/**
 * Reading and writing libp2p's streams without the detours of their base class, which makes several lists and an event
 * for each message, in each layer and direction.
 */
import { type MessageStream, StreamStateError } from '@libp2p/interface';
import type { AbstractMessageStream } from '@libp2p/utils';
import type { Uint8ArrayList } from 'uint8arraylist';
import { asError } from '../../base/errors.ts';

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

/**
 * Pauses or resumes a stream, unless it has ended. libp2p throws then, also for any layer below, and no check beforehand
 * can tell: the data that `resume` delivers may itself end the connection.
 */
export function setReading(stream: MessageStream, how: 'pause' | 'resume'): void {
  try {
    stream[how]();
  } catch (error) {
    // By name, because a transport may bring its own copy of libp2p. The `close` event reports the end.
    if (asError(error).name !== StreamStateError.name) throw error;
  }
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

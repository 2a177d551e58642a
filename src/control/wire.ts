/**
 * The control socket protocol. A frame is a 4-byte big-endian length, followed by that many bytes of CBOR.
 *
 * The client sends requests and cancellations. The server sends a greeting. For each request it then sends the replies
 * as items, followed by one end or error frame. An invalid frame closes the connection, and never stops the node.
 */

import * as v from 'valibot';
import { decodeLarge, encodeLarge } from '../base/encoding/codec.ts';
import { type ErrorCode, type ErrorData, isError, messageOf, QuorateError } from '../base/errors.ts';
import { describeThrown, reviveThrown, thrownIn } from '../base/thrown.ts';
import type { Value } from '../base/value.ts';

export const controlVersion = 2;
/** Room for the largest value (64 MiB), and its envelope. */
export const maxRequestBytes = 65 * 1024 * 1024;
/** Room for a task with the largest input and result. */
export const maxReplyBytes = 129 * 1024 * 1024;

const headerBytes = 4;
const firstBufferBytes = 4096;

type Fields = { readonly [key: string]: Value };

const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' &&
  value !== null &&
  !(Array.isArray(value) || value instanceof Uint8Array || value instanceof Date || value instanceof Map);

const id = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const value = v.optional(v.any() as v.GenericSchema<Value>);

/** The server's first frame on each connection. It identifies the node. */
const greeting = v.object({
  quorate: v.number(),
  node: v.string(),
  name: v.string(),
  mesh: v.string(),
  version: v.string(),
  pid: v.number(),
});
export type Greeting = Readonly<v.InferOutput<typeof greeting>>;

const clientFrame = v.variant('type', [
  v.object({ type: v.literal('request'), id, op: v.string(), args: v.custom<Fields>(isFields) }),
  v.object({ type: v.literal('cancel'), id }),
]);
export type ClientFrame = Readonly<v.InferOutput<typeof clientFrame>>;

const serverFrame = v.variant('type', [
  /** Names of the nodes whose ids are in the next frame, by id. */
  v.object({ type: v.literal('names'), names: v.record(v.string(), v.string()) }),
  v.object({ type: v.literal('item'), id, value }),
  v.object({ type: v.literal('end'), id }),
  v.object({
    type: v.literal('error'),
    id,
    error: v.object({ code: v.string(), message: v.string(), data: value, cause: value }),
  }),
]);
export type ServerFrame = Readonly<v.InferOutput<typeof serverFrame>>;
type WireError = Extract<ServerFrame, { readonly type: 'error' }>['error'];

/** Returns a function that validates a value as a frame, and returns undefined if it is not valid. */
const reader =
  <Frame>(schema: v.GenericSchema<unknown, Frame>) =>
  (received: Value): Frame | undefined => {
    const parsed = v.safeParse(schema, received, { abortEarly: true });
    return parsed.success ? parsed.output : undefined;
  };

export const asGreeting = reader(greeting);
export const asClientFrame = reader(clientFrame);
export const asServerFrame = reader(serverFrame);

export function asWireError(error: unknown): WireError {
  const { cause } = describeThrown(error);
  if (error instanceof QuorateError) {
    // The data is only informational. A round trip through JSON removes values that CBOR cannot encode.
    const data = JSON.parse(JSON.stringify(error.data, jsonSafe)) as Value;
    return { code: error.code, message: error.message, data, ...(cause && { cause }) };
  }
  if (isError(error) && error.name === 'AbortError') {
    return { code: 'UNKNOWN_OUTCOME', message: 'Cancelled.', data: {} };
  }
  return { code: 'INTERNAL', message: messageOf(error), data: {}, ...(cause && { cause }) };
}

function jsonSafe(_key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return String(value);
  return value instanceof Error ? value.message : value;
}

/** Converts an error frame to an error. A node of the same version sends only an `ErrorCode` or `INTERNAL`. */
export function asError({ code, message, data, cause }: WireError): Error {
  const options = cause === undefined ? {} : { cause: reviveThrown(thrownIn(cause)) };
  if (code === 'INTERNAL') return new Error(message, options);
  return new QuorateError(code as ErrorCode, message, (data ?? {}) as ErrorData, options);
}

/** Encodes a frame. Throws `UNSUPPORTED_VALUE` or `PAYLOAD_TOO_LARGE`. */
export function encodeFrame(frame: Greeting | ClientFrame | ServerFrame, maxBytes: number): Buffer {
  // This encoding preserves the order of fields, which matters for display.
  const body = encodeLarge('A request or reply on the control socket', frame, Number.POSITIVE_INFINITY);
  if (body.length > maxBytes) {
    throw new QuorateError(
      'PAYLOAD_TOO_LARGE',
      `This takes ${body.length} bytes on the control socket, which carries at most ${maxBytes} at once. A value can have at most 64 MiB. Of a list, ask for less (limit, criteria).`,
      { bytes: body.length, limit: maxBytes },
    );
  }
  const bytes = Buffer.allocUnsafe(headerBytes + body.length);
  bytes.writeUInt32BE(body.length);
  bytes.set(body, headerBytes);
  return bytes;
}

/** Reassembles frames from socket data, in a single buffer that grows as needed. */
export class FrameReader {
  readonly #maxBytes: number;
  #buffer = Buffer.alloc(firstBufferBytes);
  #start = 0;
  #end = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Whether a frame has been partly received. */
  get unfinished(): boolean {
    return this.#end > this.#start;
  }

  /**
   * Adds data, and returns the values of all complete frames. `refused` is set if the data is not valid, and the reader
   * must not be used after that.
   */
  push(chunk: Uint8Array): { readonly values: readonly Value[]; readonly refused?: string } {
    this.#append(chunk);
    const values: Value[] = [];
    for (;;) {
      const held = this.#end - this.#start;
      // An idle connection must not keep the room of its largest frame.
      if (held === 0 && this.#buffer.length > 256 * firstBufferBytes) this.#buffer = Buffer.alloc(firstBufferBytes);
      if (held === 0) [this.#start, this.#end] = [0, 0];
      if (held < headerBytes) return { values };
      const length = this.#buffer.readUInt32BE(this.#start);
      if (length > this.#maxBytes) {
        return { values, refused: `a frame of ${length} bytes, where ${this.#maxBytes} is the limit` };
      }
      if (held < headerBytes + length) return { values };
      const from = this.#start + headerBytes;
      // Copy the bytes, because decoded byte strings may be views and this buffer is reused.
      const decoded = decodeLarge(Uint8Array.prototype.slice.call(this.#buffer, from, from + length));
      if (!decoded.ok) return { values, refused: `not valid CBOR: ${decoded.reason}` };
      values.push(decoded.value);
      this.#start = from + length;
    }
  }

  #append(chunk: Uint8Array): void {
    const held = this.#end - this.#start;
    if (this.#end + chunk.length > this.#buffer.length) {
      const needed = held + chunk.length;
      const target =
        needed > this.#buffer.length ? Buffer.alloc(Math.max(needed, this.#buffer.length * 2)) : this.#buffer;
      this.#buffer.copy(target, 0, this.#start, this.#end);
      this.#buffer = target;
      this.#start = 0;
      this.#end = held;
    }
    this.#buffer.set(chunk, this.#end);
    this.#end += chunk.length;
  }
}

/**
 * The wire format of messaging. All numbers are big-endian. `text` is UTF-8 with a 16-bit length prefix. `value` is one
 * CBOR item (see `PayloadWriter`) that fills the rest of the frame.
 *
 * On `/quorate/call/2` and, for frames above `bulkThresholdBytes`, `/quorate/bulk/2`, opened by the caller:
 *
 * | type | from | fields after the type byte |
 * |---|---|---|
 * | 1 request | opener | id u32, remaining ms u32, flags u8, agent text, [method], [key], [from], [trace], [claim], [subject], value |
 * | 2 cast | opener | as request; the reply comes when it is in the mailbox, remaining ms bound its handler |
 * | 3 cancel | opener | id u32 |
 * | 4 reply | either | id u32, flags u8, [head], value |
 * | 5 error | either | id u32, flags u8, [head], code u8, value `{message, data, cause}` |
 * | 6 moved | acceptor | id u32, node text: the agent runs there now, nothing was done here |
 * | 7 draining | acceptor | nothing: send no more requests on any channel of this node |
 *
 * A reply or error that is too large for the request's channel is sent on the replying node's own bulk channel. Ids are
 * scoped to the pair of nodes and the direction of the request.
 *
 * Each stream has a channel of `/quorate/stream/2`, or a lane (shared-channel.ts).
 * After `open`, both directions work the same way:
 *
 * | 16 open | opener | remaining ms u32 (all ones: no limit), credit u32, then as request from its flags on |
 * | 17 item | either | value; costs `itemCost` of the credit its receiver gave |
 * | 18 end | either | nothing: no more items this way |
 * | 19 failed | either | code u8, value as in 5: no more items this way, and why |
 * | 20 credit | either | u32 more bytes of items may come |
 * | 21 accepted | acceptor | credit u32 for the items of the opener |
 *
 * Flags of 1, 2 and 16: 1 method, 2 key, 4 from, 8 trace (two texts), 16 forwarded, 32 claim (u64, only to a host of
 * agents that sleep), 64 subject (text), 128 begun (only in 1 and 2).
 * Flags of 4 and 5: 1 head (epoch u64 and seq u64 of the sender's registry feed). The caller waits
 * for that position to replicate before it settles the call.
 */

import type { Chain } from '../../base/chain.ts';
import { lower, raise } from '../../base/encoding/payload-copy.ts';
import { type Form, PayloadWriter } from '../../base/encoding/payload-writer.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { describeThrown } from '../../base/thrown.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { Position } from '../../crdt/feeds/replicas.ts';
import type { MessageHeader } from './invocation.ts';
import { maxHeaderBytes } from './limits.ts';
import { wireCodes } from './outcome.ts';

export const callProtocol = '/quorate/call/2';
export const bulkProtocol = '/quorate/bulk/2';
export const streamProtocol = '/quorate/stream/2';
export const sharedProtocol = '/quorate/lanes/1';

export const frameType = {
  request: 1,
  cast: 2,
  cancel: 3,
  reply: 4,
  error: 5,
  moved: 6,
  draining: 7,
  open: 16,
  item: 17,
  end: 18,
  failed: 19,
  credit: 20,
  accepted: 21,
} as const;

/** A position in a registry feed, as sent with replies. */
export type ReplyHead = Position;

interface SentHeader extends Omit<MessageHeader, 'callerNode'> {
  /** True if the sender only forwards the message. */
  readonly isForwarded?: boolean | undefined;
}

export interface RequestFrame extends SentHeader {
  /** The estimated memory that the message occupies while it is queued or running. */
  readonly memoryBytes: number;
  readonly agent: AgentId;
  readonly remainingMs: number;
  readonly message: Value;
}

export type Frame =
  | (RequestFrame & { readonly type: 1 | 2; readonly id: number })
  | (RequestFrame & { readonly type: 16; readonly credit: number })
  | { readonly type: 3; readonly id: number }
  | { readonly type: 4; readonly id: number; readonly head: ReplyHead | undefined; readonly value: Value }
  | { readonly type: 5; readonly id: number; readonly head: ReplyHead | undefined; readonly error: QuorateError }
  | { readonly type: 6; readonly id: number; readonly node: string }
  | { readonly type: 7 }
  | { readonly type: 17; readonly value: Value; readonly bytes: number; readonly memoryBytes: number }
  | { readonly type: 18 }
  | { readonly type: 19; readonly error: QuorateError }
  | { readonly type: 20 | 21; readonly credit: number };

export const noBound = 0xffff_ffff;

export const flag = {
  method: 1,
  key: 2,
  from: 4,
  trace: 8,
  forwarded: 16,
  claim: 32,
  subject: 64,
  begun: 128,
  head: 1,
} as const;

/** One writer is enough, because each frame is encoded synchronously. */
const writer = new PayloadWriter();
export const withExtensions = { lower, raise, anyForm: true };

/**
 * True while the shared writer is in use. A getter in the application's object may send another message during
 * encoding, and must not overwrite the frame in progress.
 */
let writing = false;
function write(maxBytes: number, fill: (out: PayloadWriter) => void, form: Form = withExtensions): Uint8Array {
  const out = writing ? new PayloadWriter() : writer;
  const outermost = !writing;
  writing = true;
  try {
    out.begin(maxBytes + maxHeaderBytes, form);
    fill(out);
    return out.finish();
  } finally {
    if (outermost) writing = false;
  }
}

function putHeader(out: PayloadWriter, agent: AgentId, header: SentHeader, hasBegun = false, chain?: Chain): void {
  const { method, idempotencyKey, callerAgent, trace, isForwarded, claim, subject } = header;
  out.u8(
    (method === '' ? 0 : flag.method) |
      (idempotencyKey === undefined ? 0 : flag.key) |
      (callerAgent === undefined ? 0 : flag.from) |
      (trace === undefined ? 0 : flag.trace) |
      (isForwarded ? flag.forwarded : 0) |
      (claim === undefined ? 0 : flag.claim) |
      (subject === undefined ? 0 : flag.subject) |
      (hasBegun ? flag.begun : 0),
  );
  if ((hasBegun && header.cause !== undefined) || (header.dependent ?? chain) !== undefined) putOrigin(out, header);
  if (chain !== undefined) putChain(out, chain);
  out.text(agent);
  if (method !== '') out.text(method);
  if (idempotencyKey !== undefined) out.text(idempotencyKey);
  if (callerAgent !== undefined) out.text(callerAgent);
  if (trace !== undefined) {
    out.text(trace.traceparent);
    out.text(trace.tracestate ?? '');
  }
  if (claim !== undefined) out.u64(claim);
  if (subject !== undefined) out.text(subject);
}

/** Writes which run sends a message. All flags are taken, so an empty text in the place of the agent announces that. */
function putOrigin(out: PayloadWriter, { cause, dependent }: SentHeader): void {
  out.text('');
  out.text(cause ?? '');
  out.text(dependent?.run ?? '');
  if (dependent === undefined) return;
  out.text(dependent.home);
  out.u64(dependent.token);
  out.u32(dependent.call ?? noBound);
}

/** A second empty text in the place of the agent announces the chain. A limit of 0 is none. */
function putChain(
  out: PayloadWriter,
  { origin, askedBy = origin, since, depth, maxDepth = 0, maxCalls = 0 }: Chain,
): void {
  for (const text of ['', origin, askedBy === origin ? '' : askedBy]) out.text(text);
  for (const number of [since, depth, maxDepth, maxCalls]) out.u64(number);
}

/** Writes the remaining time in whole milliseconds, at least 1, so that rounding cannot make a deadline expire. */
function putRemaining(out: PayloadWriter, remainingMs: number): void {
  out.u32(remainingMs === Number.POSITIVE_INFINITY ? noBound : Math.max(1, Math.ceil(remainingMs)));
}

/** Throws `UNSUPPORTED_VALUE` or `PAYLOAD_TOO_LARGE`. */
export function encodeRequest(
  type: 1 | 2,
  id: number,
  agent: AgentId,
  header: SentHeader,
  remainingMs: number,
  message: unknown,
  maxBytes: number,
  chain?: Chain,
): Uint8Array {
  return write(maxBytes, (out) => {
    out.u8(type);
    out.u32(id);
    putRemaining(out, remainingMs);
    putHeader(out, agent, header, header.hasBegun, chain);
    out.value(message);
  });
}

/** Throws `UNSUPPORTED_VALUE` or `PAYLOAD_TOO_LARGE`. */
export function encodeOpen(
  agent: AgentId,
  header: SentHeader,
  remainingMs: number,
  credit: number,
  message: unknown,
  maxBytes: number,
): Uint8Array {
  return write(maxBytes, (out) => {
    out.u8(frameType.open);
    putRemaining(out, remainingMs);
    out.u32(credit);
    putHeader(out, agent, header);
    out.value(message);
  });
}

export function encodeCancel(id: number): Uint8Array {
  return Uint8Array.of(frameType.cancel, id >>> 24, id >>> 16, id >>> 8, id);
}

function putHead(out: PayloadWriter, head: ReplyHead | undefined): void {
  if (head === undefined) {
    out.u8(0);
    return;
  }
  out.u8(flag.head);
  out.u64(head.epoch);
  out.u64(head.seq);
}

/** Throws `UNSUPPORTED_VALUE` or `PAYLOAD_TOO_LARGE`. */
export function encodeReply(id: number, head: ReplyHead | undefined, value: unknown, maxBytes: number): Uint8Array {
  return write(maxBytes, (out) => {
    out.u8(frameType.reply);
    out.u32(id);
    putHead(out, head);
    out.value(value);
  });
}

/** The limit for the message and data of an error. */
const maxErrorBytes = 8_192;
/** The limit for an error with its cause. It keeps the frame on the call channel. */
const maxCausedErrorBytes = 16_384;
/** With less room than this, the cause is left out. */
const leastCauseBytes = 1_024;
/** Room for the field name `cause`. */
const causeNameBytes = 8;

export function encodeError(id: number, head: ReplyHead | undefined, error: QuorateError): Uint8Array {
  return withError(error, maxCausedErrorBytes, (out) => {
    out.u8(frameType.error);
    out.u32(id);
    putHead(out, head);
  });
}

/** `maxBytes` is the limit for a message, which also applies to the channel of a stream. */
export function encodeFailed(error: QuorateError, maxBytes: number): Uint8Array {
  return withError(error, Math.min(maxCausedErrorBytes, maxBytes + maxHeaderBytes), (out) => out.u8(frameType.failed));
}

/**
 * Encodes an error. If its data, which comes from the handler, is too large or not encodable, only a few short text
 * fields are kept. The cause is cut to the room that is left of `frameBytes`.
 */
function withError(error: QuorateError, frameBytes: number, start: (out: PayloadWriter) => void): Uint8Array {
  // A code without a wire number must not be mapped to one that declares a retry safe.
  const wireCode = wireCodes.indexOf(wireCodes.includes(error.code) ? error.code : 'UNKNOWN_OUTCOME');
  // It has no extensions, because the receiver reads its fields (`decodeFrame`).
  const attempt = (maxBytes: number, details: object): Uint8Array =>
    write(
      maxBytes,
      (out) => {
        start(out);
        out.u8(wireCode);
        out.value({ message: error.message.slice(0, 2_048).toWellFormed(), ...details });
      },
      {},
    );
  let { data } = error;
  let plain: Uint8Array;
  // biome-ignore lint/plugin/no-swallowed-errors: a getter in the handler's data may throw anything.
  try {
    plain = attempt(Math.min(maxErrorBytes, frameBytes - maxHeaderBytes), { data });
  } catch {
    const { agent, method, reason, name, message, code } = data;
    const texts = Object.entries({ agent, method, reason, name, message, code }).filter(
      ([, value]) => typeof value === 'string' && value.length <= 1_024,
    );
    data = Object.fromEntries(texts);
    plain = attempt(maxErrorBytes, { data });
  }
  const room = frameBytes - plain.length - causeNameBytes;
  if (error.cause === undefined || room < leastCauseBytes) return plain;
  return attempt(frameBytes, { data, cause: describeThrown(error.cause, room) });
}

export function encodeMoved(id: number, node: NodeId): Uint8Array {
  return write(0, (out) => {
    out.u8(frameType.moved);
    out.u32(id);
    out.text(node);
  });
}

export const drainingFrame: Uint8Array = Uint8Array.of(frameType.draining);
export const endFrame: Uint8Array = Uint8Array.of(frameType.end);

/** Throws `UNSUPPORTED_VALUE` or `PAYLOAD_TOO_LARGE`. */
export function encodeItem(value: unknown, maxBytes: number): Uint8Array {
  return write(maxBytes, (out) => {
    out.u8(frameType.item);
    out.value(value);
  });
}

export function encodeCredit(type: 20 | 21, credit: number): Uint8Array {
  return Uint8Array.of(type, credit >>> 24, credit >>> 16, credit >>> 8, credit);
}

/** Returns the credit that an item consumes: its bytes, plus an allowance for the object that holds it. */
export function itemCost(frameBytes: number): number {
  return frameBytes + 64;
}

/** Reads the frames of clients (docs/protocol/clients.md). */
import { isAscii } from 'node:buffer';
import * as v from 'valibot';
import { attempt } from '../../base/catching.ts';
import { type Refusal, refusal } from '../http/problems.ts';
import { parsed } from '../http/routes.ts';
import type { HeapShare } from '../web/heap-share.ts';

const maxSignalBytes = 16 * 1024;
/** What a request takes of the heap while it is open, besides its input. */
const requestBytes = 4_096;

const signal = v.variant('type', [
  v.object({ type: v.picklist(['cancel', 'credit']), id: v.number() }),
  v.object({ type: v.literal('renew'), token: v.string() }),
]);
const request = v.object({
  op: v.pipe(v.string(), v.maxLength(100)),
  args: v.optional(v.unknown()),
  key: v.nullish(v.pipe(v.string(), v.minLength(1), v.maxLength(256))),
});

export const malformed = (why: string): Refusal =>
  refusal(400, 'INVALID_ARGUMENT', `This frame is not valid: ${why}. See docs/protocol/clients.md.`, {
    reason: 'frame',
  });

/** Returns the id if the frame is a request. So a request can be refused before it is parsed. */
export function idOfRequest(data: Buffer): number | undefined {
  const id = /^\{\s*"type":\s*"request",\s*"id":\s*(\d{1,15})\s*,/.exec(data.toString('latin1', 0, 80))?.[1];
  return id === undefined ? undefined : Number(id);
}

export function readRequest(data: Buffer, share: HeapShare): v.InferOutput<typeof request> {
  // Each character is held twice, and one wide character makes V8 use two bytes for all.
  share.take(requestBytes + (isAscii(data) ? 2 : 4) * data.length);
  const frame = parsed(data.toString(), share);
  if (v.is(request, frame)) return frame;
  throw malformed('a request has a route as "op", and may have "args" and a "key" of 1 to 256 characters');
}

/** Reads any other frame. */
export function readSignal(data: Buffer): v.InferOutput<typeof signal> {
  const frame: unknown = data.length <= maxSignalBytes && attempt(() => JSON.parse(data.toString()), SyntaxError);
  if (v.is(signal, frame)) return frame;
  throw malformed('it must be a cancel, a credit, a renew, or a request that begins with "type" and "id"');
}

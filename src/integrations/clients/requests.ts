/** Serves `quorate/client` (docs/protocol/clients.md): the requests of one line, each with its own flow control. */

import { isAscii } from 'node:buffer';
import { createHash, randomUUID } from 'node:crypto';
import * as v from 'valibot';
import { attempt } from '../../base/catching.ts';
import { partsOf } from '../../base/encoding/frame-parts.ts';
import { QuorateError } from '../../base/errors.ts';
import { Condition } from '../../base/runtime/condition.ts';
import { fairnessOf, type Place } from '../../control/access/fairness.ts';
import { admit, demand } from '../../control/access/guard.ts';
import { writeValue } from '../../control/json-form.ts';
import type { Fields, Input, Operation } from '../../control/operation.ts';
import type { Mesh } from '../../index.ts';
import { refusal } from '../http/problems.ts';
import type { Replies } from '../http/replies.ts';
import { inputOfFields, operationAt, parsed } from '../http/routes.ts';
import { problemFor, Runner } from '../http/runner.ts';
import { HeapShare } from '../web/heap-share.ts';
import { cutOffCheck } from './cut-off.ts';
import { accountOf, type Line, leaving, malformed, type Protocol, type Speaker } from './line.ts';
import type { GatewaySettings } from './options.ts';

interface Shared {
  readonly mesh: Mesh;
  readonly settings: GatewaySettings;
  readonly runner: Runner;
  /** Tells a client whether two connections lead here. Unlike the node's id, it reveals nothing. */
  readonly gateway: string;
  readonly isCutOff: () => boolean;
}

interface OpenRequest {
  readonly id: number;
  readonly operation: Operation;
  /** The input as the grant has confined it. */
  readonly admitted: Input<Fields>;
  readonly over: AbortController;
  /** Whether the request goes on when the line is lost, so that the client's retry finds the answer. */
  readonly outlivesLine: boolean;
  /** The batches that were sent, and have not been credited. */
  uncredited: number;
  /** Set once the replies stream. Notified when more of them may be sent. */
  room?: Condition;
  deadline?: NodeJS.Timeout;
}

const batch = { items: 64, characters: 256 * 1024, most: 4 } as const;
const partLength = 128 * 1024;
/** For a client that listens for pulses: even a link of 32 kbit/s carries a part in the time of one. */
const shortPartLength = 8 * 1024;
/** Smaller parts of a client would cost more memory than they count. */
const minPartBytes = 16 * 1024;
const maxRenewals = 16;
const outliveMs = 60_000;
const freeRenewalMs = 1_000;

const cancelled = (): Error => new QuorateError('UNKNOWN_OUTCOME', 'The client has left.', { reason: 'cancelled' });
const idOfKey = (subject: string, key: string): string =>
  createHash('sha256')
    .update(JSON.stringify([subject, key]))
    .digest('hex')
    .slice(0, 32);

const maxSignalBytes = 16 * 1024;
/** An open request takes this much of the heap, besides its input. */
const requestBytes = 4_096;

const signalFrame = v.variant('type', [
  v.object({ type: v.picklist(['cancel', 'credit']), id: v.number() }),
  v.object({ type: v.literal('mark') }),
  v.object({ type: v.literal('pulse') }),
  v.object({ type: v.literal('renew'), token: v.string() }),
]);
const requestFrame = v.object({
  op: v.pipe(v.string(), v.maxLength(100)),
  args: v.optional(v.unknown()),
  hints: v.optional(v.unknown()),
  key: v.nullish(v.pipe(v.string(), v.minLength(1), v.maxLength(256))),
});

/** Returns the id if the frame is a request. So a request can be refused before it is parsed. */
function idOfRequest(data: Buffer): number | undefined {
  const id = /^\{\s*"type":\s*"request",\s*"id":\s*(\d{1,15})\s*,/.exec(data.toString('latin1', 0, 80))?.[1];
  return id === undefined ? undefined : Number(id);
}

function readRequest(data: Buffer, share: HeapShare): v.InferOutput<typeof requestFrame> {
  // Each character is held twice, and one wide character makes V8 use two bytes for all.
  share.take(requestBytes + (isAscii(data) ? 2 : 4) * data.length);
  const frame = parsed(data.toString(), share);
  if (v.is(requestFrame, frame)) return frame;
  throw malformed('a request has a route as "op", and may have "args" and a "key" of 1 to 256 characters');
}

/** Reads a frame that is not a request. */
function readSignal(data: Buffer): v.InferOutput<typeof signalFrame> {
  const frame: unknown = data.length <= maxSignalBytes && attempt(() => JSON.parse(data.toString()), SyntaxError);
  if (v.is(signalFrame, frame)) return frame;
  throw malformed(
    'it must be a cancel, a credit, a mark, a pulse, a renew, or a request that begins with "type" and "id"',
  );
}

export function requestProtocol(mesh: Mesh, settings: GatewaySettings): Protocol {
  const isCutOff = cutOffCheck(mesh, settings.pulseMs / 4);
  const shared = { mesh, settings, runner: new Runner(mesh, settings), gateway: randomUUID(), isCutOff };
  return {
    name: 'quorate.v1',
    farewell: (error) => writeValue({ type: 'error', error }),
    open: (line) => new Requests(shared, line),
  };
}

class Requests implements Speaker {
  readonly #shared: Shared;
  readonly #line: Line;
  readonly #open = new Map<number, OpenRequest>();
  /** The socket keeps the limit of its first token. */
  readonly #maxBytes: number;
  readonly #parts: Buffer[] = [];
  #partBytes = 0;
  /** The tokens that are not answered yet. The first is being checked. */
  readonly #renewals: string[] = [];
  #pulse: NodeJS.Timeout | undefined;
  #renewedAt = Number.NEGATIVE_INFINITY;

  constructor(shared: Shared, line: Line) {
    this.#shared = shared;
    this.#line = line;
    this.#maxBytes = accountOf(line.client).limits.maxBytes;
    this.#sayReady();
  }

  isUrgent(data: Buffer): boolean {
    return /^\{\s*"type":\s*"renew"/.test(data.toString('latin1', 0, 40));
  }

  onMessage(message: Buffer, isBinary: boolean): void {
    if (isBinary) throw malformed('it must be text');
    const data = this.#join(message);
    if (data === undefined) return;
    const id = idOfRequest(data);
    if (id !== undefined) {
      if (this.#open.has(id)) throw malformed(`request ${id} is still open`);
      this.#answer(id, data).catch((error) => this.#line.close(error));
      return;
    }
    const frame = readSignal(data);
    if (frame.type === 'renew') {
      if (this.#renewals.push(frame.token) > maxRenewals)
        throw refusal(429, 'RATE_LIMITED', 'Too many renewals wait for their answers. Connect again.');
      if (this.#renewals.length === 1) this.#renewAll().catch((error) => this.#line.close(error));
      return;
    }
    if (frame.type === 'mark') {
      this.#line.send('{"type":"mark"}');
      return;
    }
    if (frame.type === 'pulse') {
      this.#pulse ??= setInterval(() => this.#onPulse(), this.#shared.settings.pulseMs).unref();
      return;
    }
    const open = this.#open.get(frame.id);
    if (open === undefined) return;
    if (frame.type === 'cancel') open.over.abort(cancelled());
    else {
      open.uncredited = Math.max(0, open.uncredited - 1);
      open.room?.notify();
    }
  }

  onHeartbeat(): void {
    this.#line.send(this.#shared.isCutOff() ? '{"type":"heartbeat","cutOff":true}' : '{"type":"heartbeat"}');
  }

  #onPulse(): void {
    if (!this.#line.isFull) this.onHeartbeat();
  }

  onClose(): void {
    clearInterval(this.#pulse);
    for (const open of this.#open.values()) {
      if (open.outlivesLine) open.deadline = setTimeout(() => open.over.abort(cancelled()), outliveMs).unref();
      else open.over.abort(cancelled());
    }
  }

  /** Returns the frame that a message completes, if any. */
  #join(message: Buffer): Buffer | undefined {
    const sign = message.toString('latin1', 0, 1);
    if (sign !== '+' && sign !== '=') return message;
    if (sign === '+' && message.length < minPartBytes) throw malformed(`a part has at least ${minPartBytes} bytes`);
    this.#partBytes += message.length - 1;
    if (this.#partBytes > this.#maxBytes) throw malformed(`its parts have over ${this.#maxBytes} bytes`);
    this.#parts.push(Buffer.from(message.subarray(1)));
    if (sign === '+') return undefined;
    this.#partBytes = 0;
    return Buffer.concat(this.#parts.splice(0));
  }

  async #renewAll(): Promise<void> {
    for (; this.#renewals[0] !== undefined; this.#renewals.shift()) await this.#renew(this.#renewals[0]);
  }

  #sayReady(): void {
    const { client } = this.#line;
    const { gateway, settings } = this.#shared;
    const { heartbeatMs, pulseMs, keepKeysMs } = settings;
    const maxBytes = Math.min(this.#maxBytes, accountOf(client).limits.maxBytes);
    const token = client && { subject: client.subject, expiresInMs: client.expiresAt - Date.now() };
    this.#line.send(
      JSON.stringify({
        type: 'ready',
        ...token,
        ...(this.#shared.isCutOff() && { cutOff: true }),
        gateway,
        heartbeatMs,
        pulseMs,
        keepKeysMs,
        maxBytes,
        marks: true,
        after: true,
        hints: true,
      }),
    );
  }

  async #renew(token: string): Promise<void> {
    // A client that is at the limit of its rate must still be able to renew.
    if (performance.now() - this.#renewedAt < freeRenewalMs)
      fairnessOf(this.#shared.mesh).pace(accountOf(this.#line.client));
    await this.#line.renew(token);
    this.#renewedAt = performance.now();
    const { client } = this.#line;
    for (const { operation, admitted, over } of this.#open.values()) {
      if (client === undefined || typeof operation.access !== 'object') continue;
      // A write that has begun may have had its effect, and a refusal would deny that.
      if (!operation.isReading && !operation.isStreamed) continue;
      try {
        for (const need of operation.access.needs(admitted)) demand(client, need);
      } catch (error) {
        over.abort(error);
      }
    }
    this.#sayReady();
  }

  async #answer(id: number, data: Buffer): Promise<void> {
    const { mesh, settings, runner } = this.#shared;
    const { client } = this.#line;
    const share = new HeapShare();
    let place: Place | undefined;
    let operation: Operation | undefined;
    let open: OpenRequest | undefined;
    try {
      place = fairnessOf(mesh).enter(accountOf(client), 'openRequests');
      place.take(data.length);
      const frame = readRequest(data, share);
      operation = operationAt(frame.op, 'POST', settings.admin && client === undefined);
      const given = inputOfFields(operation, frame.args ?? {}, share);
      const asked = operation.isReading ? undefined : (frame.key ?? undefined);
      // An operation that derives its id from the key is idempotent, so the key need not be stored.
      const named =
        asked === undefined ? undefined : operation.repeatable?.(given, idOfKey(accountOf(client).subject, asked));
      const [input, key] = named === undefined ? [given, asked] : [named, undefined];
      // The grant is checked before a key is stored or a stored answer is replayed.
      const admitted = client === undefined ? input : admit(operation, input, client);
      const outlivesLine = key !== undefined && !operation.isStreamed;
      open = { id, operation, admitted, over: new AbortController(), outlivesLine, uncredited: 0 };
      this.#open.set(id, open);
      const request = { operation, input, client, key, hints: frame.hints === true, signal: open.over.signal };
      const value = await (operation.isStreamed ? this.#stream(open, runner.replies(request)) : runner.reply(request));
      this.#reply(open, `{"type":"end","id":${id}${value === undefined ? '' : `,"value":${value}`}}`);
    } catch (error) {
      const hasFailed = open?.over.signal.aborted === false;
      open?.over.abort(error);
      // If a request has failed only because this node is stopping, another node can complete it.
      if (hasFailed && mesh.status().state !== 'running') throw leaving();
      this.#line.send(writeValue({ type: 'error', id, error: problemFor(client, operation, error) }));
    } finally {
      this.#open.delete(id);
      clearTimeout(open?.deadline);
      place?.leave();
      share.release();
    }
  }

  /** Asks for each reply only when the socket and the client's loop have room for it. */
  async #stream(open: OpenRequest, replies: Replies): Promise<undefined> {
    const { signal } = open.over;
    open.room = new Condition();
    signal.addEventListener('abort', open.room.notify);
    let [items, characters] = [0, 0];
    for await (const { json = 'null' } of replies) {
      characters += json.length;
      const endsBatch = ++items >= batch.items || characters >= batch.characters;
      if (endsBatch) [items, characters, open.uncredited] = [0, 0, open.uncredited + 1];
      this.#reply(open, `{"type":"item","id":${open.id},${endsBatch ? '"credit":true,' : ''}"value":${json}}`);
      while (!signal.aborted && (open.uncredited >= batch.most || this.#line.isFull)) {
        const unsubscribe = this.#line.isFull ? this.#line.onRoom(open.room.notify) : undefined;
        await open.room.wait();
        unsubscribe?.();
      }
      signal.throwIfAborted();
    }
  }

  #reply({ operation, over }: OpenRequest, frame: string): void {
    over.signal.throwIfAborted();
    if (!this.#line.takes(frame.length)) {
      const detail = 'The reply was dropped, because this subject has too many unread ones. Ask for less at once.';
      throw operation.isReading
        ? refusal(429, 'RATE_LIMITED', detail, { reason: 'unread', retryAfterMs: 1_000 })
        : refusal(504, 'UNKNOWN_OUTCOME', detail, { reason: 'unread' });
    }
    // A page sees only whole messages, and on a slow link would take a long one for silence.
    const length = this.#pulse === undefined ? partLength : shortPartLength;
    let sent = 0;
    for (const part of partsOf(frame, length)) {
      this.#line.send(part);
      sent += length;
      if (part[0] === '+' && sent % partLength === 0) this.#line.ping();
    }
  }
}

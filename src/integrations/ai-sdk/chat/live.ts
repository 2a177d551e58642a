/**
 * Brings an answer to pages while it is written. The stream is only a view: the run decides how a turn ends, and the
 * history keeps the answer.
 */
import { randomUUID } from 'node:crypto';
import type { UIMessage, UIMessageChunk } from 'ai';
import { ignoring } from '../../../base/catching.ts';
import { passive } from '../../../base/forwarding.ts';
import { type Clock, every, pause } from '../../../base/runtime/clock.ts';
import { type Flow, isQuorateError, type Mesh, type Stream } from '../../../index.ts';
import { keepAliveMs } from '../responses.ts';
import { append, chunksOf } from './chunks.ts';
import { isEnding, ofMesh, type Start, type StreamCall, tailTimeoutMs } from './following.ts';
import { idFrom } from './opening.ts';
import { isToken, Tail } from './tail.ts';

export const retention = { keepMs: 60_000 };

export const answerName = (runId: string): string => `answer-${idFrom(runId)}`;

/** How long tokens wait to be stored. A reader without a tail gets them in steps of this length. */
const storeEveryMs = 250;

const ticks = new WeakMap<Clock, Promise<unknown>>();

/** All answers of a node wait for the same tick, so that their tokens share a command. */
function nextTick(clock: Clock): Promise<unknown> {
  return ticks.getOrInsertComputed(clock, () => pause(clock, storeEveryMs).then(() => ticks.delete(clock)));
}

interface LiveParts {
  readonly stream: Stream<string>;
  readonly flow: Flow;
  readonly clock: Clock;
  /** The chat's open tails, by id. */
  readonly tails: Map<string, Tail>;
}

/** Each item is the JSON of the chunks since the previous one. Neither the model nor the tail waits for it. */
export class LiveAnswer {
  /** Settles when the stream is closed. */
  readonly written: Promise<void>;
  readonly #clock: Clock;
  readonly #tail = new Tail();
  #waiting: UIMessageChunk[] = [];
  #due = Promise.withResolvers<unknown>();

  constructor({ stream, flow: { token, signal }, clock, tails }: LiveParts, before: UIMessage) {
    const id = randomUUID();
    const start: Start = { type: 'start', messageId: before.id, before: chunksOf(before), tail: id };
    this.#clock = clock;
    this.push(start);
    tails.set(id, this.#tail);
    // During a silence, this shows readers that the host lives, and frees the loops of those who have left.
    const stopBeating = every(clock, tailTimeoutMs / 3, () => this.#tail.wake());
    signal.addEventListener('abort', () => this.#due.resolve(undefined), { once: true });
    this.written = this.#write(stream, token, signal)
      .catch(ignoring(() => signal.aborted))
      .finally(() => {
        stopBeating();
        tails.delete(id);
        this.#tail.close();
      });
  }

  push(chunk: UIMessageChunk): void {
    if (!isToken(chunk)) this.#due.resolve(undefined);
    else if (this.#waiting.length === 0) void nextTick(this.#clock).then(this.#due.resolve);
    append(this.#waiting, chunk);
    this.#tail.push(chunk);
  }

  async #write(stream: Stream<string>, token: number, signal: AbortSignal): Promise<void> {
    await using writer = await stream.open({ token });
    for (await this.#due.promise; !signal.aborted; await this.#due.promise) {
      const [chunks, { length }] = [this.#waiting, this.#tail];
      this.#waiting = [];
      this.#due = Promise.withResolvers();
      await writer.write(JSON.stringify(chunks));
      this.#tail.onStored(length);
      if (chunks.some(isEnding)) return await writer.end();
    }
  }
}

/** Answers a `view` that names a tail. An attempt that is over has an empty one. */
export async function tailReply(tail: Tail | undefined): Promise<AsyncIterable<string>> {
  return Object.assign(tail?.read() ?? ReadableStream.from<string>([]), { [passive]: true });
}

const uncounted = { [passive]: true };

/** Reads a tail for `respond`. Limiters and breakers have counted the request already. */
export const tailsIn =
  (mesh: Mesh): StreamCall =>
  (chat, message, options) =>
    (mesh.agents.messagingFor(chat) ?? mesh).stream(chat, message, { ...options, ...uncounted });

/** Yields a server-sent event at once, and whenever a turn begins. If it ends, an `EventSource` connects again. */
export async function* changesIn(topic: Stream, left: AbortSignal): AsyncGenerator<string, void> {
  const event = 'retry: 1000\ndata: changed\n\n';
  try {
    let after = (await topic.info())?.lastOffset;
    yield event;
    for (;;) {
      try {
        for await (const { offset } of topic.items({ after, signal: left, timeoutMs: keepAliveMs })) {
          after = offset;
          yield event;
        }
        return;
      } catch (error) {
        if (!isQuorateError(error, 'TIMED_OUT')) throw error;
        yield ':\n\n';
      }
    }
  } catch (error) {
    ofMesh(error);
  }
}

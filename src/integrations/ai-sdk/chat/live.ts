/**
 * Brings an answer to pages while it is written. The stream is only a view: the run decides how a turn ends, and the
 * history keeps the answer.
 */
import type { UIMessage, UIMessageChunk } from 'ai';
import { ignoring } from '../../../base/catching.ts';
import { type Flow, isQuorateError, type Stream } from '../../../index.ts';
import { keepAliveMs } from '../responses.ts';
import { append, chunksOf } from './chunks.ts';
import { isEnding, ofMesh, type Start } from './following.ts';
import { idFrom } from './turns.ts';

export const retention = { keepMs: 60_000 };

export const answerName = (runId: string): string => `answer-${idFrom(runId)}`;

/** Each item is the JSON of the chunks that came while the previous one was stored. The model never waits for it. */
export class LiveAnswer {
  /** Settles when the stream is closed. */
  readonly written: Promise<void>;
  #waiting: UIMessageChunk[];
  #news = Promise.withResolvers<void>();

  constructor(stream: Stream<string>, flow: Flow, before: UIMessage) {
    const start: Start = { type: 'start', messageId: before.id, before: chunksOf(before) };
    const { token, signal } = flow;
    this.#waiting = [start];
    this.#news.resolve();
    signal.addEventListener('abort', () => this.#news.resolve(), { once: true });
    this.written = this.#write(stream, token, signal).catch(ignoring(() => signal.aborted));
  }

  push(chunk: UIMessageChunk): void {
    append(this.#waiting, chunk);
    this.#news.resolve();
  }

  async #write(stream: Stream<string>, token: number, signal: AbortSignal): Promise<void> {
    await using writer = await stream.open({ token });
    for (await this.#news.promise; !signal.aborted; await this.#news.promise) {
      const chunks = this.#waiting;
      [this.#waiting, this.#news] = [[], Promise.withResolvers()];
      await writer.write(JSON.stringify(chunks));
      if (chunks.some(isEnding)) return await writer.end();
    }
  }
}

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

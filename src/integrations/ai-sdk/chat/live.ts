/**
 * Brings an answer to pages while it is written. The stream is only a view: the run decides how a turn ends, and the
 * history keeps the answer.
 */
import type { UIMessage, UIMessageChunk } from 'ai';
import { ignoring } from '../../../base/catching.ts';
import { type Flow, isQuorateError, type Stream, type StreamEntry, type WorkflowRun } from '../../../index.ts';
import { ReplayedAnswer } from '../replayed-answer.ts';
import { incomplete, keepAliveMs, rewritten } from '../responses.ts';
import { append, chunksOf } from './chunks.ts';
import { type Ending, idFrom, outdated } from './turns.ts';

export const retention = { keepMs: 60_000 };

/** A topic with an empty item for each turn that begins. */
export const changesName = 'changes';
export const answerName = (runId: string): string => `answer-${idFrom(runId)}`;

/** The first chunk also has the message so far, for the pages that resume. */
type Start = UIMessageChunk & { readonly type: 'start'; readonly before: UIMessage };

/** Each item is the JSON of the chunks that came while the previous one was stored. The model never waits for it. */
export class LiveAnswer {
  /** Settles when the stream is closed. */
  readonly written: Promise<void>;
  #waiting: UIMessageChunk[];
  #news = Promise.withResolvers<void>();

  constructor(stream: Stream<string>, flow: Flow, before: UIMessage) {
    const start: Start = { type: 'start', messageId: before.id, before };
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

export const isEnding = (chunk: UIMessageChunk): chunk is Ending => chunk.type === 'finish' || chunk.type === 'error';

const ofMesh = ignoring((error) => isQuorateError(error));

/** Yields the chunks of a turn. The last comes when the run has ended, so the history then has what the page has. */
export async function* follow(
  run: WorkflowRun<Ending>,
  stream: Stream<string>,
  isResumed: boolean,
  left: AbortSignal,
): AsyncGenerator<UIMessageChunk, void> {
  const ended = new AbortController();
  const signal = AbortSignal.any([left, ended.signal]);
  const outcome = Promise.allSettled([run.result({ signal })]).finally(() => ended.abort());
  const replayed = new ReplayedAnswer();
  let isWhole = false;
  async function* entries(): AsyncGenerator<StreamEntry<string>, void> {
    let after: string | undefined;
    try {
      for await (const entry of stream.read({ signal })) {
        after = entry.offset;
        yield entry;
      }
      if (!isWhole) yield* stream.read({ after, live: false, signal: left });
    } catch (error) {
      ofMesh(error);
    }
  }
  try {
    for await (const entry of entries()) {
      if (entry.type === 'restart') replayed.restart();
      for (const chunk of entry.type === 'item' ? (JSON.parse(entry.value) as UIMessageChunk[]) : []) {
        isWhole = isEnding(chunk);
        const due = isWhole ? [] : replayed.take(chunk);
        if (due === undefined) return yield rewritten;
        yield* due.flatMap((one) => (one.type === 'start' ? begin(one as Start, isResumed) : one));
      }
    }
    const [result] = await outcome;
    const ending = result.status === 'fulfilled' ? result.value : incomplete;
    yield isWhole || ending.type === 'error' ? ending : { type: 'error', errorText: outdated };
  } finally {
    ended.abort();
  }
}

const begin = ({ before, ...start }: Start, isResumed: boolean): UIMessageChunk[] =>
  isResumed ? [start, ...chunksOf(before)] : [start];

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

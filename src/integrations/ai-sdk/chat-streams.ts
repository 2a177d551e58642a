/** The answers of `useChat` in durable streams: one for each answer, named `chats/<chat>/<random id>`. */
import { randomUUID } from 'node:crypto';
import { createUIMessageStreamResponse, type UIMessageChunk } from 'ai';
import * as v from 'valibot';
import { checkCall, checked, custom, text, wholeFrom } from '../../base/checks/arguments.ts';
import { ignorePromise } from '../../base/runtime/emitter.ts';
import {
  type Flow,
  isQuorateError,
  type Mesh,
  NonRetryableError,
  QuorateError,
  type Stream,
  type StreamEntry,
  type StreamStatus,
} from '../../index.ts';
import type { ChatStreams, ChatStreamsOptions } from './chats.ts';
import { ReplayedAnswer } from './replayed-answer.ts';

const prefix = 'chats/';
/** Proxies close a connection that is silent for longer, as during a slow tool or a takeover. */
const keepAliveMs = 15_000;
/** The cause stays on the server, in the stream's `info()`: it may hold what users must not see. */
const incomplete: UIMessageChunk = { type: 'error', errorText: 'The answer is incomplete. Please ask again.' };
const rewritten: UIMessageChunk = { type: 'error', errorText: 'The answer was begun again. Please reload the page.' };

const dayMs = 86_400_000;
const optionArguments = v.object({
  keepMs: v.optional(wholeFrom(1_000, 365 * dayMs), 600_000),
  graceMs: v.optional(wholeFrom(1, dayMs), 60_000),
});
const resumeArguments = v.object({ ended: v.optional(v.boolean('must be true or false')) });
const chatArgument = v.object({ chat: text(128) });
const streamArgument = v.object({
  stream: custom((given) => (given instanceof ReadableStream ? undefined : 'must be what toUIMessageStream returns')),
});

function folderOf(chat: string): string {
  checked(chatArgument, { chat });
  return `${prefix}${chat.replace(/[%/]/g, encodeURIComponent)}/`;
}

/**
 * Returns the routes of a chat whose answers outlive their requests. It does not check who may read or write a chat.
 *
 * @example
 * const chats = chatStreams(mesh);
 * const post = () => chats.respond(id, toUIMessageStream({ stream: streamText({ model, messages }).stream }));
 * const get = () => chats.resume(id);
 */
export function chatStreams(mesh: Mesh, options?: ChatStreamsOptions): ChatStreams {
  const { keepMs, graceMs } = checkCall('chatStreams', optionArguments, options);
  const named = (name: string): Stream<string> => mesh.streams.get<string>(name, { keepMs });
  return {
    async respond(chat, stream) {
      checked(streamArgument, { stream });
      const answer = named(folderOf(chat) + randomUUID());
      const opened = Promise.withResolvers<void>();
      const source = {
        [Symbol.asyncIterator]() {
          opened.resolve();
          return textsOf(stream);
        },
      };
      // Once the stream is open, its readers are told of a failure. No other writer will come, so they need not wait.
      answer.pipeFrom(source, { graceMs: 0 }).catch(opened.reject);
      await opened.promise.catch((error) => {
        ignorePromise(stream.cancel(error));
        throw error;
      });
      return responseOf(answer);
    },
    async start(chat, workflow, input) {
      const answer = named(folderOf(chat) + randomUUID());
      // An interrupted stream can be found at once, and fails if no process takes the run.
      const placeholder = await answer.open({ graceMs });
      await placeholder[Symbol.asyncDispose]();
      try {
        await workflow.start(input, { id: answer.name });
      } catch (error) {
        if (!isQuorateError(error, 'UNKNOWN_OUTCOME')) ignorePromise(answer.delete());
        throw error;
      }
      return responseOf(answer);
    },
    async write(flow, stream) {
      checked(streamArgument, { stream });
      if (!flow.id.startsWith(prefix)) {
        throw new QuorateError('INVALID_ARGUMENT', `Run '${flow.id}' belongs to no chat. Start it with chats.start.`);
      }
      await writeInRun(named(flow.id), flow, stream, graceMs);
    },
    async resume(chat, given) {
      const { ended = false } = checkCall('resume', resumeArguments, given);
      let latest: StreamStatus | undefined;
      for await (const one of mesh.streams.list({ prefix: folderOf(chat) })) {
        if (latest === undefined || isLater(one, latest)) latest = one;
      }
      if (latest === undefined || (latest.state === 'ended' && !ended)) return new Response(null, { status: 204 });
      return responseOf(named(latest.name), latest.lastOffset);
    },
  };
}

const isOver = ({ state }: StreamStatus): boolean => state === 'ended' || state === 'failed';
const isLater = (one: StreamStatus, other: StreamStatus): boolean =>
  one.createdAt === other.createdAt ? isOver(other) : one.createdAt > other.createdAt;

async function writeInRun(
  answer: Stream<string>,
  { token, signal }: Flow,
  stream: ReadableStream<UIMessageChunk>,
  graceMs: number,
): Promise<void> {
  if ((await answer.info())?.state === 'ended') {
    // The answer is whole. The replay must still make the calls that produced it.
    for await (const _ of textsOf(stream, signal));
    return;
  }
  // A run that moves only interrupts its answer. One that is cancelled fails it, through `textsOf`.
  const moved = new AbortController();
  const onAbort = (): void => {
    if (!isQuorateError(signal.reason, 'WORKFLOW_FAILED')) moved.abort(signal.reason);
  };
  signal.throwIfAborted();
  signal.addEventListener('abort', onAbort, { once: true });
  await answer.pipeFrom(textsOf(stream, signal), { token, graceMs, signal: moved.signal });
}

/** Yields the chunks as the JSON that the page gets. Throws at the end unless the answer is whole. */
async function* textsOf(stream: ReadableStream<UIMessageChunk>, signal?: AbortSignal): AsyncGenerator<string, void> {
  let problem: string | undefined;
  try {
    for await (const chunk of stream.pipeThrough<UIMessageChunk>(new TransformStream(), signal && { signal })) {
      if (typeof chunk?.type !== 'string') throw new TypeError('This is no stream of toUIMessageStream.');
      if (chunk.type === 'error') problem ??= chunk.errorText;
      if (chunk.type === 'abort') problem ??= 'It was aborted.';
      yield JSON.stringify(chunk);
    }
  } catch (cause) {
    throw new NonRetryableError('The answer broke off.', { cause });
  }
  if (problem !== undefined) throw new NonRetryableError(`The answer is incomplete: ${problem}`);
}

function responseOf(answer: Stream<string>, seenAt?: string): Response {
  const left = new AbortController();
  const chunks = chunksOf(entriesOf(answer, seenAt, left.signal));
  const stream = new ReadableStream<UIMessageChunk>({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (left.signal.aborted) return;
      if (done) controller.close();
      else controller.enqueue(value);
    },
    async cancel() {
      left.abort();
      await chunks.return();
    },
  });
  return createUIMessageStreamResponse({ stream, keepAliveMs });
}

/** Reads an answer from its start. If it was seen at an offset and is gone, this throws, where `read` would wait for it. */
async function* entriesOf(
  answer: Stream<string>,
  seenAt: string | undefined,
  signal: AbortSignal,
): AsyncGenerator<StreamEntry<string>, void> {
  let after = seenAt;
  for await (const entry of seenAt === undefined ? [] : answer.read({ live: false, signal })) {
    after = entry.offset;
    yield entry;
  }
  yield* answer.read({ after, signal });
}

/** Ends with an `error` chunk unless the answer is whole. */
async function* chunksOf(entries: AsyncIterable<StreamEntry<string>>): AsyncGenerator<UIMessageChunk, void> {
  const replayed = new ReplayedAnswer();
  try {
    for await (const entry of entries) {
      if (entry.type === 'restart') replayed.restart();
      if (entry.type !== 'item') continue;
      const chunk: UIMessageChunk = JSON.parse(entry.value);
      const due = replayed.take(chunk) ?? [rewritten];
      yield* due;
      if (due.at(-1)?.type === 'error') return;
    }
    if (!replayed.isLevel) yield rewritten;
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    yield incomplete;
  }
}

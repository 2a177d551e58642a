/** The answers of `useChat` in durable streams: one for each answer, named `chats/<chat>/<random id>`. */
import { randomUUID } from 'node:crypto';
import type { UIMessageChunk } from 'ai';
import * as v from 'valibot';
import { ignorePromise, warnUnless } from '../../base/catching.ts';
import { checkCall, checked, custom, text, wholeFrom } from '../../base/checks/arguments.ts';
import {
  type Flow,
  isQuorateError,
  type Mesh,
  NonRetryableError,
  QuorateError,
  type Stream,
  type StreamEntry,
  type StreamStatus,
  type WorkflowRun,
} from '../../index.ts';
import type { ChatStreams, ChatStreamsOptions } from './chats.ts';
import { incomplete, rewritten } from './reading.ts';
import { ReplayedAnswer } from './replayed-answer.ts';
import { responseOf } from './responses.ts';

const prefix = 'chats/';
const dayMs = 86_400_000;
const optionArguments = v.object({
  keepMs: v.optional(wholeFrom(1_000, 365 * dayMs), 600_000),
  graceMs: v.optional(wholeFrom(1, dayMs), 60_000),
});
const resumeArguments = v.object({ ended: v.optional(v.boolean('must be true or false')) });
const toolQuestion = v.object({ tool: v.string() });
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
 * @deprecated Use `defineChat`, which also stores the messages and runs one turn at a time.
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
      return responseOf((signal) => chunksOf(answer.read({ signal })));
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
      return responseOf((signal) => chunksOf(answer.read({ signal })));
    },
    async write(flow, stream) {
      checked(streamArgument, { stream });
      const answer = named(await answerOf(mesh, flow.id));
      await writeInRun(answer, flow, stream.pipeThrough(questions(mesh.workflows.get(flow.id), flow.signal)), graceMs);
    },
    async resume(chat, given) {
      const { ended = false } = checkCall('resume', resumeArguments, given);
      const kept = (await Array.fromAsync(mesh.streams.list({ prefix: folderOf(chat) }))).sort(byAge);
      const latest = kept.at(-1);
      if (latest === undefined || (latest.state === 'ended' && !ended)) return new Response(null, { status: 204 });
      return responseOf((left) =>
        wholeMessage(kept, ({ name, lastOffset }) => chunksOf(entriesOf(named(name), lastOffset, left))),
      );
    },
  };
}

const isOver = ({ state }: StreamStatus): boolean => state === 'ended' || state === 'failed';
const byAge = (one: StreamStatus, other: StreamStatus): number =>
  one.createdAt - other.createdAt || Number(isOver(other)) - Number(isOver(one));

/** Returns the name of a run's stream. A rerun writes a new answer in the chat of the run that it repeats. */
async function answerOf(mesh: Mesh, id: string): Promise<string> {
  if (id.startsWith(prefix)) return id;
  const { rerunOf } = await mesh.workflows.get(id).status();
  if (rerunOf !== undefined) return (await answerOf(mesh, rerunOf)).replace(/[^/]*$/, encodeURIComponent(id));
  throw new QuorateError('INVALID_ARGUMENT', `Run '${id}' belongs to no chat. Start it with chats.start.`);
}

/** Adds a part for each approval that the run waits for. An answer without tool calls costs no watch. */
function questions(run: WorkflowRun, over: AbortSignal): TransformStream<UIMessageChunk, UIMessageChunk> {
  const ended = new AbortController();
  let isWatching = false;
  async function watch(page: TransformStreamDefaultController<UIMessageChunk>): Promise<void> {
    for await (const { waitsFor } of run.watch({ signal: AbortSignal.any([over, ended.signal]) })) {
      for (const { id, kind, question } of waitsFor) {
        // The other questions of a run may not be meant for its user.
        const isOfTool = kind === 'approval' && v.is(toolQuestion, question);
        if (isOfTool) page.enqueue({ type: 'data-approval', id, data: { run: run.id, question } });
      }
    }
  }
  return new TransformStream({
    transform(chunk, page) {
      page.enqueue(chunk);
      if (isWatching || chunk?.type !== 'tool-input-available') return;
      isWatching = true;
      watch(page).catch(warnUnless(`The approvals of run '${run.id}'`, () => over.aborted));
    },
    flush: () => ended.abort(),
  });
}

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

/**
 * Yields the last of `answers`. A page that resumes empties its message, so an answer that goes on after an approval is
 * preceded by the one that asked.
 */
async function* wholeMessage(
  answers: readonly StreamStatus[],
  read: (answer: StreamStatus) => AsyncIterable<UIMessageChunk>,
): AsyncGenerator<UIMessageChunk, void> {
  const earlier = answers.slice(0, -1);
  const approvals = new Map<string, string>();
  let mayContinue = earlier.at(-1)?.state === 'ended';
  for await (const chunk of read(answers.at(-1) as StreamStatus)) {
    if ('toolCallId' in chunk) {
      for await (const one of mayContinue && chunk.type.startsWith('tool-output') ? wholeMessage(earlier, read) : []) {
        if (one.type === 'tool-approval-request') approvals.set(one.toolCallId, one.approvalId);
        if (one.type !== 'start' && one.type !== 'finish') yield one;
      }
      mayContinue = false;
      const approvalId = approvals.get(chunk.toolCallId);
      const approved = chunk.type !== 'tool-output-denied';
      if (approvalId !== undefined) yield { type: 'tool-approval-response', approvalId, approved };
    }
    if (chunk.type === 'start-step') approvals.clear();
    yield chunk;
  }
}

/** Reads an answer from its start. If it is gone since it was seen, this throws, where `read` would wait for it. */
async function* entriesOf(
  answer: Stream<string>,
  seenAt: string,
  signal: AbortSignal,
): AsyncGenerator<StreamEntry<string>, void> {
  let after = seenAt;
  for await (const entry of answer.read({ live: false, signal })) {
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

/** Reads the answer of a turn, on a server or in a page. So it imports only types of the mesh and of `ai`. */
import type { UIMessage, UIMessageChunk } from 'ai';
import { ignoring, isOneOf } from '../../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { ClientRun, ClientStream } from '../../../client.ts';
import type { StreamEntry } from '../../../index.ts';
import { incomplete, rewritten } from '../reading.ts';
import { ReplayedAnswer } from '../replayed-answer.ts';
import { joined, type OpenTail } from './joining.ts';
import { type SubAgentStatus, subAgentsType } from './sub-agent-status.ts';
import { waitType } from './wait.ts';

/** A topic with the id of each run whose turn begins. */
export const changesName = 'changes';
export const outdated = 'The chat has changed meanwhile. Please reload the page.';

/** The last chunk of a turn, and the result of its run. */
export type Ending = Extract<UIMessageChunk, { type: 'finish' | 'error' }>;

/** The result of a chat that serves as a sub-agent. `text` is its answer, without what it has said between its tools. */
export type SubAgentEnding = Ending & { readonly text?: string };

/** The first chunk also has those of the message so far, for the pages that resume, and the id of its tail. */
export type Start = UIMessageChunk & {
  readonly type: 'start';
  readonly before: readonly UIMessageChunk[];
  readonly tail?: string;
};

export interface Refusal {
  readonly refused: string;
  /** As in HTTP. */
  readonly status: number;
}

export interface OpenAnswer {
  readonly run: string;
  readonly stream: string;
}

/** The answer that is being written, or else the chunks of the last one, if any. */
export type LatestAnswer = OpenAnswer | UIMessageChunk[] | null;

export interface View {
  readonly messages: UIMessage[];
  readonly answer: LatestAnswer;
  /** The application expects data URLs, which the reader must put in the place of references. */
  readonly wantsDataUrls?: boolean;
  /** Sub-agents may be running in the background. */
  readonly hasBackground?: boolean;
  readonly subAgents?: SubAgentStatus[];
}

/** The methods of a chat that clients may call. Each can be repeated. */
export interface PageMethods {
  /**
   * `body` is the JSON of a POST. `key` tells a repeat from a second wish to regenerate or edit. A decision has no answer
   * to follow, so its reply is only a status: 204 if it counts.
   */
  submit(asked: { body: string; key: string }): Promise<OpenAnswer | Refusal>;
  /** Without `loadsFiles`, a host of 0.6.0 puts the files into the reply. With `subAgents`, the reply has only those. */
  view(asked: { last?: number | undefined; loadsFiles?: boolean; subAgents?: boolean }): Promise<View>;
  /** Stops the turn of that run, those before it, and the sub-agents in the background. */
  halt(asked: { run: string }): Promise<void>;
}

export const isEnding = (chunk: UIMessageChunk): chunk is Ending => chunk.type === 'finish' || chunk.type === 'error';

export const errorOfRefusal = ({ status, refused }: Refusal): QuorateError =>
  new QuorateError(status === 429 ? 'LIMIT_EXCEEDED' : 'INVALID_ARGUMENT', refused);

/** Returns whether a decision counts, given the reply of `submit`. */
export function countsBy(reply: OpenAnswer | Refusal): boolean {
  const { status } = reply as Refusal;
  if (status === 204 || status === 404) return status === 204;
  throw errorOfRefusal(reply as Refusal);
}

export const ofMesh = ignoring((error) => isQuorateError(error));

/** `stream` of a mesh or a client. */
export type StreamCall = (
  chat: string,
  message: object,
  options: { method: string; timeoutMs: number; signal: AbortSignal },
) => AsyncIterable<unknown>;

export const tailTimeoutMs = 30_000;

/** Yields the chunks of a turn. The last comes when the run has ended, so the history then has what the page has. */
export async function* follow(
  run: Pick<ClientRun<Ending>, 'result'>,
  stream: Pick<ClientStream<string>, 'name' | 'read'>,
  call: StreamCall,
  isResumed: boolean,
  left: AbortSignal,
): AsyncGenerator<UIMessageChunk, void> {
  const ended = new AbortController();
  const signal = AbortSignal.any([left, ended.signal]);
  const outcome = Promise.allSettled([run.result({ signal })]).finally(() => ended.abort());
  const replayed = new ReplayedAnswer();
  let isWhole = false;
  let hasSubAgents = false;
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
  const chat = stream.name.slice(0, stream.name.lastIndexOf('/'));
  const openTail: OpenTail = (tail, closed) =>
    call(chat, { tail }, { method: 'view', timeoutMs: tailTimeoutMs, signal: closed });
  try {
    for await (const news of joined(entries(), openTail)) {
      if (news === 'restart') replayed.restart();
      // The new attempt tells of its sub-agents only if it has any.
      if (news === 'restart' && hasSubAgents) yield { type: subAgentsType, data: [], transient: true };
      for (const chunk of news === 'restart' ? [] : news) {
        isWhole = isEnding(chunk);
        hasSubAgents ||= chunk.type === subAgentsType;
        // These are not parts of the message, so a replay need not repeat them.
        const isNotice = chunk.type === waitType || chunk.type === subAgentsType;
        const due = isWhole ? replayed.end() : isNotice ? [chunk] : replayed.take(chunk);
        if (due === undefined) return yield rewritten;
        for (const one of due) {
          if (one.type === 'start') yield* begin(one as Start, isResumed);
          else yield one;
        }
      }
    }
    const [result] = await outcome;
    const { text: _text, ...ending }: SubAgentEnding =
      result.status === 'fulfilled' ? result.value : endingFor(result.reason);
    yield isWhole || ending.type === 'error' ? ending : { type: 'error', errorText: outdated };
  } finally {
    ended.abort();
  }
}

/** A run goes on when its reader loses a node or a token. To ask again would then repeat the turn, with its tools. */
const endingFor = (error: unknown): Ending =>
  isOneOf(error, 'WORKFLOW_FAILED', 'DEFINITION_CONFLICT', 'LIMIT_EXCEEDED', 'NOT_FOUND')
    ? incomplete
    : { type: 'error', errorText: 'The connection to the chat was lost. Please reload the page.' };

const begin = ({ before, tail: _tail, ...start }: Start, isResumed: boolean): UIMessageChunk[] =>
  isResumed ? [start, ...before] : [start];

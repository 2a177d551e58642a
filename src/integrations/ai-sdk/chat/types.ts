/** A whole chat for `useChat`, as one agent for each key. */
import type { ModelMessage, StaticToolResult, streamText, ToolSet, UIMessage, UIMessageStreamOptions } from 'ai';
import type { ActionContext, AgentContext, DurableMethod, QueryContext, WorkflowRun } from '../../../index.ts';
import type { ToolStepOptions } from '../tool-steps.ts';
import type { Ending, PageMethods } from './following.ts';
import type { Turn } from './opening.ts';
import type { ChatMessage } from './stored-message.ts';
import type { ChatDecision, SubAgentStatus } from './sub-agent-status.ts';

/** An alarm with `{ method: 'send', input: text }` starts a turn. Set alarms in tools. */
export interface ChatContext extends Pick<AgentContext, 'id' | 'alarms'> {
  /** Whose chat this is: the key that was given to `respond`, or that the client has named. */
  readonly key: string;
  /** The subject of the client whose turn this is. For `respond` and `send`, it is their option `subject`. */
  readonly subject: string | undefined;
}

/** The settings of `streamText`, without the messages. `stopWhen` is 20 steps by default. */
export type ChatSettings<Tools extends ToolSet = ToolSet> = Omit<
  Parameters<typeof streamText<Tools>>[0],
  'prompt' | 'messages' | 'abortSignal' | 'streamRetries' | 'experimental_toolApprovalSecret'
> & {
  /** What the user reads when the answer or a tool fails. Default: a reason that quotes nothing of the error. */
  readonly errorText?: (error: unknown) => string | undefined;
  /** By the name of a tool: the options of its steps, such as `retries` and `timeoutMs`. */
  readonly toolSteps?: Readonly<Record<string, Omit<ToolStepOptions, 'undo'>>>;
  /** As for `toUIMessageStream`. */
  readonly ui?: Pick<UIMessageStreamOptions<UIMessage>, 'messageMetadata' | 'sendReasoning' | 'sendSources'>;
};

export interface ChatOptions {
  /**
   * How many earlier turns, each a question with its answer, the model reads. Default: all that the provider accepts.
   */
  readonly promptTurns?: number | undefined;
  /** The model reads who has written each message, as in `[ada]`. Use it where several people share a chat. */
  readonly promptAuthors?: boolean | undefined;
  /**
   * What a message does that arrives during a turn. Default `'queue'`.
   *
   * - `'queue'`: it waits until the answer has ended.
   * - `'steer'`: the model reads it in its next call, after the running call and its tools have ended.
   * - `'interrupt'`: the running call and its tools are aborted, as by Stop, and the model reads it at once.
   *
   * @remarks
   * With the last two, the answer so far ends as `stopped`, and the work goes on in the turn of the new message. That has
   * its own hooks, subject and count of steps. The two turns count as one for `promptTurns`. A message that does not come
   * from a page takes up to a second to interrupt. A turn that serves as a sub-agent neither ends early nor ends another.
   */
  readonly overlap?: 'queue' | 'steer' | 'interrupt' | undefined;
  /**
   * The largest message that a page may send, as JSON with its files. Default: 32 MiB, of which 4 MiB may be other than
   * files. A client is also bound by the `maxBytes` of its grant, whose default has room for a file of 6 MB.
   */
  readonly maxMessageBytes?: number | undefined;
  /**
   * What the `url` of a file is in a history that is read. A reference is loaded on demand, with `useChatFile` or
   * `GET ?file=`. Data URLs load every file with each history. Default `'references'`.
   */
  readonly files?: 'references' | 'data-urls' | undefined;
  /** A turn fails if its model sends nothing for this long, or its settings take this long. May be `Infinity`. Default 300,000. */
  readonly stallMs?: number | undefined;
  /**
   * The longest wait of one call for a budget, a rate limit or a `Retry-After`. A turn that would wait longer fails at
   * once, and tells the user when to try again. May be `Infinity`. Default 600,000.
   */
  readonly maxWaitMs?: number | undefined;
}

/** A turn begins with a question, or goes on with an answer after the page has replied to a tool call. */
export interface ChatTurn {
  /** Unique within its chat, and the same after a crash. */
  readonly id: string;
  /** The user's message that is being answered. */
  readonly question: ChatMessage;
  /** The text of `question`. */
  readonly text: string;
  /** True if the turn goes on with an earlier turn's answer, after the page has replied to a tool call. */
  readonly isContinuation?: boolean;
}

/** A turn before one of its model calls. */
export interface ChatStep<Tools extends ToolSet = ToolSet> extends ChatTurn {
  /** How many model calls the turn has had answered. */
  readonly stepNumber: number;
  /**
   * Of the calls that have succeeded in the previous step, also if that has waited for the user. A turn that ends with its
   * tools, as by `stopWhen`, has their results only in `afterTurn`.
   */
  readonly toolResults: readonly StaticToolResult<Tools>[];
  /** The size of the next prompt: the tokens of the last call, and a guess for what has come since. */
  readonly contextTokens: number;
  /** Returns what the model is about to read. */
  messages(): Promise<ModelMessage[]>;
  /**
   * Has this and later prompts keep the turn's question, and this text in the place of all else so far. The history keeps
   * everything. The summary is stored when the hook returns. Call it outside of steps.
   */
  compact(summary: string): void;
}

export interface ChatUsage {
  readonly inputTokens: number;
  readonly outputTokens: number;
  readonly totalTokens: number;
}

export interface EndedChatTurn extends ChatTurn {
  readonly answer: UIMessage;
  readonly outcome: 'finished' | 'stopped' | 'failed';
  /**
   * Of this turn's model calls, also those that were stopped or broke off. Where the provider has reported no number, a
   * token is counted for every four bytes, and 1,000 for a file. A call counts nothing if the provider fails before any
   * output, or if the process dies during it.
   */
  readonly usage: ChatUsage;
  /** Without estimates: only what the provider has reported of the calls that finished. */
  readonly reportedUsage: ChatUsage;
  /** The input and output tokens of the last call in `usage`, with which the next prompt will begin. */
  readonly contextTokens: number;
  /** Returns what the model has read, and its answer. */
  messages(): Promise<ModelMessage[]>;
  /**
   * Has later prompts begin with this text, in the place of all messages so far. The history keeps them. The summary
   * goes when this answer is regenerated or continued, or an earlier message is edited. Call it outside of steps.
   */
  compact(summary: string): void;
}

/** The first argument of `settings`. Its `state` has the changes of `beforeTurn`. */
export interface ChatSettingsContext<State, Local = unknown>
  extends ChatContext,
    Pick<QueryContext<State, Local>, 'state' | 'lists' | 'local' | 'agents'> {
  /** Calls `close` when these settings are no longer used, or at once if that is so already. Its error is logged. */
  readonly defer: (close: () => unknown) => void;
}

type Awaitable<T> = T | PromiseLike<T>;
// biome-ignore lint/suspicious/noConfusingVoidType: a hook that never refuses has no return statement.
type Verdict = { readonly refused: string } | undefined | void;

/** What a chat has besides the options of `defineAgent`. */
export interface ChatCode<State, Local, Tools extends ToolSet = ToolSet> {
  /**
   * Returns the settings of `streamText`. It is called for each turn, and again after a crash or a failed model call, so
   * keep side effects in tools. It may query other agents, without a step. If it throws, the turn fails.
   */
  readonly settings: (context: ChatSettingsContext<State, Local>, turn: ChatTurn) => Awaitable<ChatSettings<Tools>>;
  /**
   * Runs first, as a part of the turn's action. If it returns `{ refused }`, the user reads that text, and the model never
   * gets the question. If it throws, the turn fails. Stop aborts its steps, and cancels the actions that it calls.
   */
  readonly beforeTurn?: (context: ActionContext<State, Local>, turn: ChatTurn) => Awaitable<Verdict>;
  /**
   * Runs before each model call, and before the `prepareStep` of the settings. If it returns `{ refused }` or throws, the
   * turn ends as with `beforeTurn`, and keeps its steps so far.
   *
   * @remarks
   * A replay runs it again for each step, and its calls of `flow` get their recorded results. For a step that is over, a
   * new call rejects, and its summary and refusal are ignored. So a deploy may change the hook freely. Its `flow` has
   * `step`, `call`, `send`, `sleep`, `event`, `approve`, `child`, `all`, `map` and `variable`. The others throw.
   */
  readonly beforeStep?: (context: ActionContext<State, Local>, step: ChatStep<NoInfer<Tools>>) => Awaitable<Verdict>;
  /**
   * Runs last, however the turn has ended. Its changes are stored together with the answer, so they count once. If it
   * throws, that is logged, and the turn and the changes so far are kept. The page's status is `streaming` until it
   * returns. After Stop it has 10 s.
   */
  readonly afterTurn?: (context: ActionContext<State, Local>, turn: EndedChatTurn) => unknown;
}

/** The methods of every chat. All but `send` are for the transport and for {@link Chats}. */
export interface ChatApi extends PageMethods {
  readonly send: DurableMethod<string, Ending>;
  readonly turn: DurableMethod<Turn, Ending>;
}

export interface ChatAuthor {
  /** The user for whom the server acts. Her message has her as its `author`, and her limits, bans and erasures apply. */
  readonly subject?: string | undefined;
}

export interface ChatMessageOptions extends ChatAuthor {
  /** A repeat with the same key, such as the id of a webhook's event, has no effect. */
  readonly idempotencyKey?: string;
}

/** The chats of one kind. Each is the agent `KIND/KEY`, so `mesh.agents.delete` erases it with its files. */
export interface Chats {
  /**
   * Serves a request of a page. Take `key` from the user's session: nothing in the request chooses the chat.
   *
   * - `POST` starts a turn, and streams its answer.
   * - `POST` with `{ approval: { id, approved, reason } }` is `approve`. The status is 204, or 404 if it is not open.
   * - `GET` streams the answer that is being written, or else the last one. An empty chat gives status 204.
   * - `GET ?messages` returns the history as JSON, and `?messages=50` its end.
   * - `GET ?file=URL` returns a file of this chat, given the encoded `url` of its part. Only plain images, audio and
   *   video are shown by a browser. Anything else is a download.
   * - `GET ?subAgents` returns `subAgents` as JSON.
   * - `GET ?changes` tells an `EventSource` when it connects, and when a turn begins.
   * - `DELETE` stops the answer.
   *
   * @remarks
   * Serve the route and the paths below it. Give `useChat` the result of `messages`, and `resume: true`. Over HTTP,
   * `chat.stop()` only closes the connection, so send `DELETE`. `useChat` uploads all its messages, unless
   * `prepareSendMessagesRequest` returns `{ body: { message: messages.at(-1), trigger, messageId } }`.
   */
  respond(key: string, request: Request, options?: ChatAuthor): Promise<Response>;
  /** Returns the history, or its `last` messages. A turn that has not ended has its question, and an empty answer. */
  messages(key: string, options?: { readonly last?: number | undefined }): Promise<ChatMessage[]>;
  /**
   * Starts a turn from the server, and resolves when it is stored. The run's result is the answer's last chunk. The
   * text becomes a user's message with `metadata: { from: 'server' }`, which no page can set. An alarm's turn is shown
   * only once it has begun.
   */
  send(key: string, text: string, options?: ChatMessageOptions): Promise<WorkflowRun<Ending>>;
  /**
   * Adds a user's message without a turn, and resolves when it is stored. The model reads it in the next turn. It denies
   * nothing: an answer that waits for approval stays last, so the message goes before that.
   */
  add(key: string, text: string, options?: ChatMessageOptions): Promise<void>;
  /**
   * Decides an approval of the chat's own tools, or one that `subAgents` lists. The answer goes on once all its calls are
   * decided. Resolves with false if the approval is not open, as when another decision has come first.
   */
  approve(key: string, id: string, decision: boolean | ChatDecision, options?: ChatAuthor): Promise<boolean>;
  /** Returns the sub-agents that wait for an approval, show their progress, or run in the background. */
  subAgents(key: string): Promise<SubAgentStatus[]>;
  /**
   * Ends the turns that run or wait, and the sub-agents in the background. The history keeps what they have said so far.
   * A stuck or paused run is cancelled.
   */
  stop(key: string): Promise<void>;
}

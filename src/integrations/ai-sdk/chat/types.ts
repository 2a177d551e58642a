/** A whole chat for `useChat`, as one agent for each key. */
import type { streamText, ToolSet, UIMessage, UIMessageStreamOptions } from 'ai';
import type { AgentContext, AgentKindOptions, WorkflowRun } from '../../../index.ts';
import type { ToolStepOptions } from '../tool-steps.ts';
import type { Ending } from './following.ts';

/** An alarm with `{ method: 'send', input: text }` starts a turn. Set alarms in tools. */
export interface ChatContext extends Pick<AgentContext, 'id' | 'alarms'> {
  /** Whose chat this is: the key that was given to `respond`, or that the client has named. */
  readonly key: string;
  /** The subject of the client whose turn this is. Undefined for `respond`, `send` and alarms. */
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

/** `idleMs` is 60,000 by default. With `home: 'zone'`, a key begins with the name of a home, as in `shop-7/ada`. */
export interface ChatAgentOptions
  extends Pick<AgentKindOptions, 'idleMs' | 'home' | 'replace' | 'placement' | 'requires'> {
  /**
   * How many earlier turns, each a question with its answer, the model reads. Default: all. Set it if a chat may
   * outgrow the model's context.
   */
  readonly promptTurns?: number;
  /** The largest message that a page may send, as JSON with its files. Default 4 MiB. */
  readonly maxMessageBytes?: number;
}

/** The chats of one kind. Each is the agent `KIND/KEY`, so `mesh.agents.delete` erases it. */
export interface ChatAgent extends AsyncDisposable {
  /**
   * Serves a request of a page. Take `key` from the user's session: nothing in the request chooses the chat.
   *
   * - `POST` starts a turn, and streams its answer.
   * - `GET` streams the answer that is being written, or else the last one. An empty chat gives status 204.
   * - `GET ?messages` returns the history as JSON, and `?messages=50` its end.
   * - `GET ?changes` tells an `EventSource` when it connects, and when a turn begins.
   * - `DELETE` stops the answer.
   *
   * @remarks
   * Serve the route and the paths below it. Give `useChat` the result of `messages`, and `resume: true`. Over HTTP,
   * `chat.stop()` only closes the connection, so send `DELETE`. `useChat` uploads all its messages, unless
   * `prepareSendMessagesRequest` returns `{ body: { message: messages.at(-1), trigger, messageId } }`.
   */
  respond(key: string, request: Request): Promise<Response>;
  /** Returns the history, or its `last` messages. A turn that has not ended has its question, and an empty answer. */
  messages(key: string, options?: { readonly last?: number | undefined }): Promise<UIMessage[]>;
  /**
   * Starts a turn from the server, and resolves when it is stored. The run's result is the answer's last chunk. The
   * text becomes a user's message with `metadata: { from: 'server' }`, which no page can set. An alarm's turn is shown
   * only once it has begun.
   */
  send(key: string, text: string, options?: { readonly idempotencyKey?: string }): Promise<WorkflowRun<Ending>>;
  /**
   * Ends the turns that run or wait. The history keeps what they have said so far. A stuck or paused run is cancelled.
   */
  stop(key: string): Promise<void>;
}

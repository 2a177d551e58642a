/** Connects `useChat` to the agent of a chat. The exported types name nothing of `ai`, which an application may lack. */
import type { UIMessage } from 'ai';
import { useEffect, useMemo, useState } from 'react';
import { QuorateError } from '../base/errors.ts';
import type { Client } from '../client/client.ts';
import type { ChatDecision, SubAgentStatus } from '../integrations/ai-sdk/chat/sub-agent-status.ts';
import type { ChatWait } from '../integrations/ai-sdk/chat/wait.ts';
import { useClient, useOpen } from './provider.ts';
import { recovering } from './retrying.ts';
import { Transport } from './transport.ts';

/** A `ChatTransport` of the AI SDK, for any type of message. */
export interface AgentChatTransport {
  /** `KIND/KEY`. As the `id` of `useChat`, it keeps the messages of different chats apart. */
  readonly id: string;
  sendMessages(options: { readonly messages: readonly unknown[] }): Promise<ReadableStream<never>>;
  reconnectToStream(options: object): Promise<ReadableStream<never> | null>;
  /** Reads the history, or its `last` messages. In a component, use `useChatHistory`. */
  messages<Message = unknown>(options?: { readonly last?: number | undefined }): Promise<Message[]>;
  /** Decides an approval, such as one in `subAgents`, also during an answer. Resolves with false if it is not open. */
  approve(id: string, decision: boolean | ChatDecision): Promise<boolean>;
  /** Stops the running answer and the sub-agents in the background. Unlike `chat.stop()`, it needs no answer. */
  stop(): Promise<void>;
}

/** Like `useChatTransport`, outside of a component. */
export const chatTransport = (client: Client, kind: string, key: string): AgentChatTransport =>
  new Transport(() => client, `${kind}/${key}`) as unknown as AgentChatTransport;

/**
 * Returns a transport to a chat of `defineChat`. The client needs the grant `agents: ['KIND/KEY']`.
 *
 * @remarks
 * Sending, editing, `regenerate`, approvals and the page's own tools work as usual. The `headers` and `body` of a
 * request are not sent, so use the message's `metadata`. `chat.stop()` stops the answer for all tabs, while closing the
 * page lets it continue. If the page's node dies, the answer continues through another node.
 *
 * `@ai-sdk/react` brings its own version of `ai`. Give it yours with `{ "overrides": { "ai": "$ai" } }`.
 *
 * @example
 * const transport = useChatTransport('chat', user);
 * const chat = useChat({ id: transport.id, transport });
 * useChatHistory(chat, transport);
 */
export function useChatTransport(kind: string, key: string): AgentChatTransport {
  const open = useOpen();
  const transport = useMemo(() => new Transport(open, `${kind}/${key}`), [open, kind, key]);
  useEffect(() => transport.mount(), [transport]);
  return transport as unknown as AgentChatTransport;
}

/** What `useChatHistory` needs of the result of `useChat`. */
export interface ChatHelpers {
  readonly status: string;
  readonly setMessages: (messages: never[]) => void;
  readonly resumeStream: () => Promise<void>;
}

export interface ChatHistory {
  readonly isLoaded: boolean;
  /**
   * An answer is being written, or waits for its turn. Use it in place of the `status` of `useChat` if the page can send
   * during an answer: that is `ready` from the end of the first answer until the second has a word.
   */
  readonly isAnswering: boolean;
  /** Why the messages may be behind, or why one that was sent during an answer has failed. */
  readonly error: QuorateError | undefined;
  /** Why the answer does not go on, and until when. */
  readonly wait?: ChatWait | undefined;
  /** The sub-agents that wait for an approval, show their progress, or run in the background. */
  readonly subAgents: readonly SubAgentStatus[];
}

/** How often an idle page asks about the sub-agents in the background. Milliseconds. */
const lookEveryMs = 2_000;
const none: readonly SubAgentStatus[] = [];

/**
 * Loads the history, or its `last` messages, and resumes the answer: at first, after a lost connection, and when
 * another tab or the server begins a turn. Leave out the `resume` option of `useChat`. Each load replays the last
 * answer, so `onFinish` is called for it again.
 */
export function useChatHistory(
  { status, setMessages, resumeStream }: ChatHelpers,
  given: AgentChatTransport,
  { last }: { readonly last?: number | undefined } = {},
): ChatHistory {
  const transport: unknown = given;
  if (!(transport instanceof Transport))
    throw new QuorateError('INVALID_ARGUMENT', 'useChatHistory needs the transport that useChatTransport returns.');
  const connection = useClient();
  const open = useOpen();
  const [news, setNews] = useState(0);
  const [loaded, setLoaded] = useState<Transport>();
  const [failure, setFailure] = useState<{ transport: Transport; error: unknown }>();
  const { isBusy, unsent } = useRequests(transport);
  const isIdle = !isBusy && status !== 'submitted' && status !== 'streaming';
  const isConnected = connection.phase === 'connected';
  const [wait, setWait] = useState<ChatWait>();

  useEffect(() => {
    transport.onWait = setWait;
    if (isIdle) setWait(undefined);
  }, [transport, isIdle]);

  const [seen, setSeen] = useState<{ transport: Transport; subAgents: readonly SubAgentStatus[] }>();
  const subAgents = seen?.transport === transport ? seen.subAgents : none;
  const hasSubAgents = subAgents.length > 0;

  useEffect(() => {
    transport.onSubAgents = (all) => setSeen({ transport, subAgents: all });
    if (!isIdle || !hasSubAgents) return undefined;
    const left = new AbortController();
    const fail = (error: unknown): void => void (left.signal.aborted || setFailure({ transport, error }));
    async function follow(): Promise<void> {
      for (; !left.signal.aborted; await new Promise((resolve) => setTimeout(resolve, lookEveryMs)))
        await (transport as Transport).loadSubAgents(left.signal);
    }
    recovering(open(), left.signal, follow, fail).catch(fail);
    return () => left.abort();
  }, [open, transport, isIdle, hasSubAgents]);

  // It begins anew with each connection. It also runs without one, since only a request wakes a refused client.
  useEffect(() => {
    const left = new AbortController();
    const fail = (error: unknown): void => void (left.signal.aborted || setFailure({ transport, error }));
    transport.onNews = (error) => (error === undefined ? setNews((count) => count + 1) : fail(error));
    recovering(open(), left.signal, () => transport.watch(left.signal), fail).catch(fail);
    return () => left.abort();
  }, [open, transport, isConnected]);

  useEffect(() => {
    if (!isIdle) return undefined;
    const left = new AbortController();
    const fail = (error: unknown): void => void (left.signal.aborted || setFailure({ transport, error }));
    function show(messages: UIMessage[]): Promise<void> {
      setMessages(beforeReplay(messages) as never[]);
      setLoaded(transport as Transport);
      setFailure(undefined);
      return resumeStream();
    }
    recovering(open(), left.signal, () => transport.load(last, left.signal, show), fail).catch(fail);
    return () => left.abort();
  }, [open, transport, isIdle, news, last, setMessages, resumeStream]);

  const error = failure?.transport === transport ? (failure.error as QuorateError) : undefined;
  return {
    isLoaded: loaded === transport,
    isAnswering: !isIdle,
    error: connection.error ?? error ?? unsent,
    wait: isIdle ? undefined : wait,
    subAgents,
  };
}

/** What `useChat` loses when requests overlap, because they share its `status` and its `error`. */
function useRequests(transport: Transport): { isBusy: boolean; unsent: QuorateError | undefined } {
  const [busy, setBusy] = useState<Transport>();
  const [unsent, setUnsent] = useState<{ transport: Transport; error: unknown }>();
  useEffect(() => {
    transport.onBusy = (isBusy) => setBusy((one) => (isBusy ? transport : one === transport ? undefined : one));
    transport.onUnsent = (error) => setUnsent({ transport, error });
  }, [transport]);
  return {
    isBusy: busy === transport,
    unsent: unsent?.transport === transport ? (unsent.error as QuorateError | undefined) : undefined,
  };
}

/** An SDK that does not heed `resumeStreamIsReplay` would add the replay to an answer with a call under way. */
function beforeReplay(messages: UIMessage[]): UIMessage[] {
  const last = messages.at(-1);
  const goesOn = last?.parts.some(
    (part) =>
      'toolCallId' in part &&
      (part.state === 'approval-responded' || (part.state === 'input-available' && part.providerExecuted)),
  );
  return last && goesOn ? messages.with(-1, { ...last, parts: [] }) : messages;
}

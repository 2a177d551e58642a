/** Carries the requests of `useChat` to a chat, and knows when the page's messages are behind. */
import type { ChatTransport, UIMessage, UIMessageChunk } from 'ai';
import { isOneOf } from '../base/catching.ts';
import type { Client } from '../client/client.ts';
import { asWanted } from '../integrations/ai-sdk/chat/file-references.ts';
import {
  changesName,
  countsBy,
  type Ending,
  errorOfRefusal,
  follow,
  type LatestAnswer,
  type OpenAnswer,
  outdated,
  type PageMethods,
  type View,
} from '../integrations/ai-sdk/chat/following.ts';
import { type ChatDecision, type SubAgentStatus, subAgentsType } from '../integrations/ai-sdk/chat/sub-agent-status.ts';
import { type ChatWait, waitType } from '../integrations/ai-sdk/chat/wait.ts';
import { readableOf, rewritten } from '../integrations/ai-sdk/reading.ts';
import { retrying } from './retrying.ts';

/** How long a request is repeated. Another process takes a chat over well within this. */
const patienceMs = 60_000;

type Chunks = ReadableStream<UIMessageChunk>;
type Stock = ChatTransport<UIMessage>;

export class Transport implements Stock {
  readonly id: string;
  readonly resumeStreamIsReplay = true;
  /** Called when `load` may have something to do, and with the error of a stop that has failed. */
  onNews: ((error?: unknown) => void) | undefined;
  /** Called when the answer that is being read begins to wait, and when that is over. */
  onWait: ((wait: ChatWait | undefined) => void) | undefined;
  /** Called with the list of sub-agents whenever an answer or a read brings one. */
  onSubAgents: ((subAgents: SubAgentStatus[]) => void) | undefined;
  /** Called when the page begins to send or read, and when it has ceased. */
  onBusy: ((isBusy: boolean) => void) | undefined;
  /** Called with the error of a message that was sent during an answer, and without one when the next is sent. */
  onUnsent: ((error?: unknown) => void) | undefined;
  readonly #open: () => Client;
  /** The runs that have begun since the last load, and an object for each other reason to load. */
  readonly #news = new Set<unknown>();
  /** The runs whose questions the page has. To load for them could undo a decision that it has not sent yet. */
  readonly #followed = new Set<unknown>();
  #mounted = new AbortController();
  #loaded: LatestAnswer | undefined;
  #stopping: Promise<void> | undefined;
  #sends = 0;
  /** How many answers are being asked for or read. `useChat` is idle when the first of several has ended. */
  #reading = 0;
  #resumes = 0;

  constructor(open: () => Client, id: string) {
    this.#open = open;
    this.id = id;
  }

  /** Returns a function that ends all reading. Answers go on without their page. */
  mount(): () => void {
    if (this.#mounted.signal.aborted) this.#mounted = new AbortController();
    return () => this.#mounted.abort();
  }

  async sendMessages({
    messages,
    trigger,
    messageId,
    abortSignal,
  }: Parameters<Stock['sendMessages']>[0]): Promise<Chunks> {
    this.#sends += 1;
    const body = JSON.stringify({ message: messages.at(-1), trigger, messageId });
    const overlaps = this.#reading > 0;
    this.onUnsent?.();
    this.#count(1);
    try {
      // A stop does not abort this, since only the reply tells which run to stop.
      const answer = await this.#ask('submit', { body, key: crypto.getRandomValues(new Uint32Array(4)).join() });
      if ('refused' in answer) throw errorOfRefusal(answer);
      this.#followed.add(answer.run);
      // `useChat` puts an answer behind all questions so far, and the history behind its own.
      if (overlaps) this.#note({});
      return this.#read(answer, false, abortSignal);
    } catch (error) {
      // `useChat` forgets this error with the next word of the running answer.
      if (overlaps) this.onUnsent?.(error);
      throw error;
    } finally {
      this.#count(-1);
    }
  }

  async reconnectToStream({ abortSignal }: Parameters<Stock['reconnectToStream']>[0]): Promise<Chunks | null> {
    const resumes = ++this.#resumes;
    const loaded = this.#loaded;
    this.#loaded = undefined;
    const answer = loaded === undefined ? (await this.#view(1)).answer : loaded;
    if (answer === null || resumes !== this.#resumes) return null;
    if ('run' in answer) return this.#read(answer, true, abortSignal);
    return readableOf(async function* () {
      yield* answer;
    });
  }

  async messages({ last }: { readonly last?: number | undefined } = {}): Promise<UIMessage[]> {
    return (await this.#view(last)).messages;
  }

  async approve(id: string, decision: boolean | ChatDecision): Promise<boolean> {
    const approval = { id, ...(typeof decision === 'object' ? decision : { approved: decision }) };
    const counts = countsBy(await this.#ask('submit', { body: JSON.stringify({ approval }), key: '' }));
    await this.#refresh();
    return counts;
  }

  async stop(): Promise<void> {
    const { answer } = await this.#view(1);
    await this.#ask('halt', { run: answer !== null && 'run' in answer ? answer.run : '' });
    await this.#refresh();
  }

  /** An answer that is being read brings the list itself, in order. */
  async #refresh(): Promise<void> {
    if (this.#reading === 0) await this.loadSubAgents();
  }

  async loadSubAgents(signal?: AbortSignal): Promise<void> {
    const { subAgents = [] } = await this.#ask('view', { last: 1, subAgents: true }, signal);
    if (this.#reading === 0 && !signal?.aborted) this.onSubAgents?.(subAgents);
  }

  /** Notes each turn that begins. What came before is unknown, so that is news too. */
  async watch(signal: AbortSignal): Promise<void> {
    const changes = this.#open().streams.get(`${this.id}/${changesName}`);
    while (!signal.aborted) {
      const after = (await changes.info({ signal }))?.lastOffset;
      this.#note({});
      try {
        for await (const { value } of changes.items({ after, signal })) this.#note(value);
      } catch (error) {
        // The chat was deleted, or the topic has dropped what comes next.
        if (!isOneOf(error, 'NOT_FOUND', 'OUT_OF_RANGE')) throw error;
      }
    }
  }

  /** Calls `show` if the page is behind. The next resume gives the answer that belongs to those messages. */
  async load(
    last: number | undefined,
    signal: AbortSignal,
    show: (messages: UIMessage[]) => Promise<void>,
  ): Promise<void> {
    const sends = this.#sends;
    await this.#stopping;
    const news = [...this.#news];
    if (this.#reading > 0 || news.every((one) => this.#followed.has(one))) return;
    const { messages, answer, hasBackground } = await this.#view(last, signal);
    if (hasBackground) await this.loadSubAgents(signal);
    if (signal.aborted) return;
    if (sends !== this.#sends) return this.onNews?.();
    for (const one of news) this.#news.delete(one);
    if (answer !== null && 'run' in answer) this.#followed.add(answer.run);
    this.#loaded = answer;
    await show(messages);
  }

  #note(news: unknown): void {
    if (this.#followed.has(news)) return;
    this.#news.add(news);
    this.onNews?.();
  }

  #count(change: number): void {
    this.#reading += change;
    this.onBusy?.(this.#reading > 0);
    if (this.#reading === 0 && !this.#news.isSubsetOf(this.#followed)) this.onNews?.();
  }

  async #view(last: number | undefined, signal?: AbortSignal): Promise<View> {
    return asWanted(this.#open().streams, await this.#ask('view', { last, loadsFiles: true }, signal));
  }

  #ask<Name extends keyof PageMethods>(method: Name, asked: Parameters<PageMethods[Name]>[0], signal?: AbortSignal) {
    return retrying(AbortSignal.timeout(patienceMs), () =>
      this.#open().call<Awaited<ReturnType<PageMethods[Name]>>>(this.id, asked, { method, signal }),
    );
  }

  #read({ run, stream }: OpenAnswer, isResumed: boolean, stop: AbortSignal | undefined): Chunks {
    const { workflows, streams, stream: call } = this.#open();
    const [unmounted, resumes] = [this.#mounted.signal, this.#resumes];
    const fallBehind = (): void => this.#note({});
    let wait: ChatWait | undefined;
    // Any other chunk ends a wait too: the process that told of it may have died.
    const noteWait = (chunk: UIMessageChunk): void => {
      const next = chunk.type === waitType ? ((chunk.data as ChatWait | null) ?? undefined) : undefined;
      if (next !== wait) this.onWait?.(next);
      wait = next;
    };
    const note = (chunk: UIMessageChunk): void =>
      chunk.type === subAgentsType ? this.onSubAgents?.(chunk.data as SubAgentStatus[]) : noteWait(chunk);
    const count = (change: number): void => this.#count(change);
    // The SDK also aborts a request just before it resumes again, and when it is disposed of. Neither is a stop.
    const halt = (): void =>
      queueMicrotask(() => {
        if (unmounted.aborted || (isResumed && resumes !== this.#resumes)) return;
        this.#stopping = this.#ask('halt', { run }).catch((error) => this.onNews?.(error));
        fallBehind();
      });
    if (stop?.aborted) halt();
    else stop?.addEventListener('abort', halt, { once: true });
    return readableOf(async function* (left) {
      const signal = AbortSignal.any([left, unmounted]);
      count(1);
      try {
        for await (const chunk of follow(workflows.get<Ending>(run), streams.get(stream), call, isResumed, signal)) {
          if (signal.aborted) return;
          if (chunk.type === 'error' && [outdated, rewritten.errorText].includes(chunk.errorText)) fallBehind();
          note(chunk);
          yield chunk;
        }
      } finally {
        count(-1);
      }
    });
  }
}

/** Keeps a `Y.Doc` level with the mesh: one watch at a time, beside which one edit and one state are on their way. */
import { Awareness, applyAwarenessUpdate, encodeAwarenessUpdate, removeAwarenessStates } from 'y-protocols/awareness';
import * as Y from 'yjs';
import { applicationYjs } from '../base/application-yjs.ts';
import { callUncaught, isOneOf } from '../base/catching.ts';
import { QuorateError } from '../base/errors.ts';
import type { DocumentCounters } from '../crdt/documents/counters/counter.ts';
import { countersOf } from '../crdt/documents/counters/counters.ts';
import { CounterWriter } from '../crdt/documents/counters/writer.ts';
import type { Client, RequestOptions } from './client.ts';
import { after, backoff } from './connection.ts';
import { hasUserLeft } from './tokens.ts';

/** Yjs' own `isSynced` and `sync` event say whether it follows the mesh now. */
export interface ClientDocument extends Y.Doc, DocumentCounters, AsyncDisposable {
  readonly name: string;
  /**
   * The state of each other client has its verified `$subject`. So all readers see your subject. A client has one state
   * of up to 8 KiB, which ends with its connection.
   */
  readonly awareness: Awareness;
  /**
   * Whether the grant had `write` when the document last connected. A reader has presence, but its edits stay local.
   */
  readonly canWrite: boolean;
  /** Whether the validators have all edits that were made here. */
  readonly isSaved: boolean;
  /**
   * Why it was destroyed, or why its edits or its awareness state are refused. It is destroyed when it is deleted, its
   * grant ends, its user leaves, or the client is closed. With `keepTrying`, it outlasts a refused token.
   */
  readonly error: QuorateError | undefined;
  /** Resolves when the validators have the edits so far. It waits through an outage, and rejects if they are refused. */
  saved(options?: RequestOptions): Promise<void>;
  /** Waits for `saved`, by default for 30 s, and destroys the document either way. `destroy()` does not wait. */
  close(options?: RequestOptions): Promise<void>;
}

interface Start {
  readonly visit: string;
  readonly generation: number;
  readonly vector: Uint8Array;
  readonly canWrite: boolean;
  /** The same for each visit of this subject to this node. Nodes before 0.6.0 send none. */
  readonly writer?: string;
}
type News = { readonly start?: Start; readonly update?: Uint8Array; readonly awareness?: Uint8Array };
type Kind = 'edits' | 'state';

/** So that typing and pointing stay below the usual rate of a grant. */
const pauseMs = 40;
/** Merging takes quadratic time. */
const maxMerged = 128;

/**
 * Resolves with the document once it has the mesh's content. From then on it can be edited offline.
 *
 * @remarks
 * Opening needs a connection and a quorum, and makes the document durable. Unsaved edits exist only in memory, and
 * those made offline must fit into one request (the grant's `maxBytes`). A page needs a bundler for this entry point.
 *
 * A client with `write` can change all content, pose as its author, and make copies differ. Yjs cannot prevent that.
 *
 * @example
 * const plan = await openDocument(client, 'plan');
 * plan.getText('body').insert(0, 'Ship on Friday');
 * await plan.saved();
 */
export async function openDocument(client: Client, name: string, options?: RequestOptions): Promise<ClientDocument> {
  const link = new Link(client, name);
  try {
    await link.opened(options);
    return link.doc;
  } catch (error) {
    link.doc.destroy();
    throw error;
  }
}

class Link {
  readonly doc: ClientDocument;
  readonly #yjs = applicationYjs({
    Doc: Y.Doc,
    applyUpdate: Y.applyUpdate,
    encodeStateAsUpdate: Y.encodeStateAsUpdate,
  });
  readonly #client: Client;
  readonly #waiters = new Set<() => void>();
  readonly #isDue = { edits: false, state: false };
  readonly #refusals: { [Of in Kind]?: unknown } = {};
  #ended: unknown;
  #start: Start | undefined;
  #writer: CounterWriter | undefined;
  #watch = new AbortController();
  /** Undefined stands for all that the node lacked when the watch began. */
  #unsent: Uint8Array[] | undefined = [];
  #edits = 0;
  #savedEdits = 0;

  constructor(client: Client, name: string) {
    const doc = new this.#yjs.Doc();
    const awareness = new Awareness(doc);
    const saved = (options?: RequestOptions): Promise<void> => this.#saved(options);
    const close = async (options?: RequestOptions): Promise<void> => {
      if (!doc.isDestroyed) await saved({ timeoutMs: 30_000, ...options }).finally(() => doc.destroy());
    };
    this.#client = client;
    Object.assign(doc, {
      ...countersOf(doc, () => (this.#writer ??= new CounterWriter(this.#start?.writer ?? `${doc.clientID}`))),
      name,
      awareness,
      saved,
      close,
      [Symbol.asyncDispose ?? Symbol.for('Symbol.asyncDispose')]: close,
    });
    this.doc = Object.defineProperties(doc as ClientDocument, {
      canWrite: { get: () => this.#start?.canWrite },
      isSaved: { get: () => this.#savedEdits === this.#edits },
      error: { get: () => this.#ended ?? this.#refusals.edits ?? this.#refusals.state },
    });
    // A listener that throws would leave the transaction unfinished, and the document would report no more edits.
    const emit = doc.emit.bind(doc);
    doc.emit = (event, values) => callUncaught(() => emit(event, values));
    doc.on('update', (update, origin) => {
      if (origin === this) return;
      this.#edits += 1;
      if (this.#unsent?.push(update) === maxMerged) this.#unsent = [Y.mergeUpdates(this.#unsent)];
      this.#markDue('edits');
    });
    awareness.on('update', (changed: Record<string, number[]>) => {
      if (Object.values(changed).flat().includes(awareness.clientID)) this.#markDue('state');
    });
    const subscriptions = [
      client.onStatus((status, error) => (status === 'closed' || hasUserLeft(error)) && this.#end(error)),
      // The new grant may allow what the last one did not.
      client.onRenew(() => isOneOf(this.#refusals.edits, 'NOT_PERMITTED') && this.#markDue('edits')),
    ];
    doc.on('destroy', () => {
      this.#ended ??= new QuorateError(
        'STOPPED',
        `Document '${name}' is closed, and its edits are not sent. Open it again.`,
      );
      doc.isSynced = false;
      for (const unsubscribe of subscriptions) unsubscribe();
      this.#watch.abort();
      this.#wake();
    });
    this.#run().catch((error) => this.#end(error));
  }

  opened(options: RequestOptions | undefined): Promise<void> {
    return this.#require('opened', () => this.#start !== undefined, options);
  }

  async #saved(options: RequestOptions | undefined): Promise<void> {
    await undefined; // In an observer, Yjs has not reported the edit yet.
    if (this.#ended) throw this.#ended;
    const edits = this.#edits;
    if (this.#savedEdits < edits && this.#refusals.edits) this.#markDue('edits');
    let refusal: unknown;
    const isDecided = (): boolean => {
      refusal ??= this.#refusals.edits;
      return this.#savedEdits >= edits || refusal !== undefined;
    };
    await this.#require('saved', isDecided, options);
    if (this.#savedEdits < edits) throw refusal;
  }

  async #run(): Promise<void> {
    const { doc } = this;
    const { name, awareness } = doc;
    const pauses = backoff(5_000);
    while (!this.#ended) {
      this.#watch = new AbortController();
      const { signal } = this.#watch;
      const known = this.#start && { generation: this.#start.generation, vector: Y.encodeStateVector(doc) };
      try {
        for await (const news of this.#client.subscribe<News>('documents/watch', { name, ...known }, { signal })) {
          callUncaught(() => news.update && this.#yjs.applyUpdate(doc, news.update, this));
          callUncaught(() => news.awareness && applyAwarenessUpdate(awareness, news.awareness, this));
          // Otherwise a state that returns after a partition would count as old.
          if (news.awareness) this.#forgetAbsent();
          if (news.start) this.#begin(news.start, signal);
          pauses.reset();
        }
      } catch (error) {
        if (known ? this.#isFinal(error) && !isOneOf(error, 'LIMIT_EXCEEDED') : !isOneOf(error, 'UNKNOWN_OUTCOME'))
          throw error;
      }
      if (this.#client.status === 'closed') throw this.#client.error;
      this.#watch.abort();
      if (this.#start) this.#unsent = undefined;
      const others = [...awareness.getStates().keys()].filter((id) => id !== awareness.clientID);
      callUncaught(() => removeAwarenessStates(awareness, others, this));
      this.#forgetAbsent();
      // Other pages of this user may fold its sheet while it is away, so offline adds go on one that they do not know.
      if (doc.isSynced) this.#writer = undefined;
      if (doc.isSynced) doc.emit('sync', [false, doc]);
      await this.#until(() => false, { timeoutMs: pauses.next() });
    }
  }

  #isFinal(error: unknown): boolean {
    // The client's status decides whether a refused token ends the document.
    if (isOneOf(error, 'NOT_PERMITTED')) return this.#client.phase !== 'refused';
    return isOneOf(error, 'NOT_FOUND', 'INVALID_ARGUMENT', 'PAYLOAD_TOO_LARGE', 'CONFLICT', 'LIMIT_EXCEEDED');
  }

  #forgetAbsent(): void {
    const { meta, states, clientID } = this.doc.awareness;
    for (const id of meta.keys()) if (id !== clientID && !states.has(id)) meta.delete(id);
  }

  #begin(start: Start, signal: AbortSignal): void {
    const { doc } = this;
    const { name, awareness } = doc;
    const { visit, generation, vector, canWrite } = start;
    // A writer also hands in the edits of others that were lost with a node.
    if (this.#start && (canWrite || !doc.isSaved)) this.#markDue('edits');
    this.#start = start;
    callUncaught(() => awareness.setLocalState(awareness.getLocalState()));
    void this.#send('state', signal, () => {
      const own = encodeAwarenessUpdate(awareness, [awareness.clientID]);
      return this.#client.request('documents/present', { name, visit, awareness: own }, { signal });
    });
    void this.#send('edits', signal, async () => {
      const edits = this.#edits;
      const update = this.#unsent ? Y.mergeUpdates(this.#unsent) : this.#yjs.encodeStateAsUpdate(doc, vector);
      this.#unsent = [];
      await this.#client.request('documents/edit', { name, generation, update }, { signal });
      this.#savedEdits = edits;
    });
    doc.emit('sync', [true, doc]);
    this.#wake();
  }

  /** Sends what is due until the watch ends. What was refused is sent again with the next change. */
  async #send(kind: Kind, signal: AbortSignal, request: () => Promise<unknown>): Promise<void> {
    const pauses = backoff(5_000);
    for (;;) {
      await this.#until(() => this.#isDue[kind], { signal });
      if (signal.aborted) return;
      this.#isDue[kind] = false;
      let timeoutMs = pauseMs;
      try {
        await request();
        pauses.reset();
      } catch (error) {
        if (signal.aborted) return;
        if (isDeletion(error)) return this.#end(error);
        if (kind === 'edits') this.#unsent = undefined;
        if (!this.#isFinal(error) && !(error instanceof TypeError)) this.#isDue[kind] = true;
        else if (!this.#isDue[kind]) this.#refusals[kind] = error;
        timeoutMs = pauses.next();
      }
      this.#wake();
      await this.#until(() => false, { signal, timeoutMs });
    }
  }

  #markDue(kind: Kind): void {
    this.#isDue[kind] = true;
    this.#refusals[kind] = undefined;
    this.#wake();
  }

  #end(error: unknown): void {
    if (this.#ended) return;
    const text = `Document '${this.doc.name}' was deleted, and its edits are not kept. Open it again for an empty one.`;
    this.#ended = isDeletion(error) ? new QuorateError('STOPPED', text, { reason: 'deleted' }) : error;
    this.doc.destroy();
  }

  async #require(done: string, isSo: () => boolean, options: RequestOptions = {}): Promise<void> {
    const { signal, timeoutMs = Number.POSITIVE_INFINITY } = options;
    const deadline = Date.now() + timeoutMs;
    while (!isSo()) {
      signal?.throwIfAborted();
      if (this.#ended) throw this.#ended;
      if (!(Date.now() < deadline)) {
        const next = this.#client.error?.message ?? 'A higher timeoutMs waits longer.';
        throw new QuorateError(
          'TIMED_OUT',
          `Document '${this.doc.name}' was not ${done} within ${timeoutMs} ms. ${next}`,
        );
      }
      await this.#until(isSo, { signal, timeoutMs: deadline - Date.now() });
    }
  }

  /** Also resolves with the signal, the time and the end of the document. */
  #until(isSo: () => boolean, { signal, timeoutMs }: RequestOptions): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', finish);
        this.#waiters.delete(check);
        resolve();
      };
      const check = (): void => {
        if (this.#ended || signal?.aborted || isSo()) finish();
      };
      const timer = timeoutMs === undefined ? undefined : after(timeoutMs, finish);
      signal?.addEventListener('abort', finish);
      this.#waiters.add(check);
      check();
    });
  }

  #wake(): void {
    for (const check of this.#waiters) check();
  }
}

const isDeletion = (error: unknown): boolean => (error as Partial<QuorateError>).data?.['reason'] === 'deleted';

/** The SDK's `Session`, kept in the mesh. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { isDeepStrictEqual } from 'node:util';
import {
  type AgentInputItem,
  MemorySession,
  type SessionHistoryRewriteArgs,
  type SessionHistoryRewriteAwareSession,
  type SessionHistoryTransactionArgs,
  type SessionHistoryTransactionAwareSession,
  UserError,
} from '@openai/agents';
import { invalid, refuseUnknown } from '../../base/checks/arguments.ts';
import { type MeshOfMaps, mapsOf } from '../homed-maps.ts';
import { checkMesh, digest } from '../rows.ts';
import { History, type Once, type Revision, type Row } from './history.ts';
import { stored } from './steps.ts';

/** An attempt of a workflow's step that uses sessions. Rows are counted by the prefix of their history. */
export interface SessionStep {
  readonly key: string;
  /** The newest rows that the run knew of before this step. An earlier attempt can have written only after them. */
  readonly since: ReadonlyMap<string, number>;
  /** Receives the newest rows that this attempt has seen. */
  readonly seen: Map<string, number>;
  changes: number;
  /**
   * A compaction clears a session and then adds the summary, and a crash between the two would lose the conversation.
   * So in its step a session only notes here that it was cleared, and replaces its history with the next items.
   */
  readonly cleared?: Set<MeshSession> | undefined;
}

/** It is no parameter, so that it also reaches a `MeshSession` inside a subclass or another session. */
export const sessionStep = new AsyncLocalStorage<SessionStep>();

export interface MeshSessionOptions {
  /**
   * Keeps the session in the home that begins its id, as in `shop-7/ada`. It goes on there while that home is cut off.
   * An id that names no home throws `NOT_FOUND`. A session that was stored without this option is another one.
   */
  readonly home?: 'byKey' | undefined;
}

/**
 * The history of a conversation, which any process of the mesh can continue. The id is any text.
 *
 * @remarks
 * It has every method of `MemorySession`. The items of one `addItems` appear together, even with several writers, and
 * may be as large as a map entry. Adding does not read the history, and `getItems(10)` reads only its end. A session,
 * including its popped items, counts towards the storage quota until `clearSession`. Every member can read it.
 *
 * @example
 * await run(agent, 'And tomorrow?', { session: new MeshSession(mesh, userId) });
 */
export class MeshSession implements SessionHistoryRewriteAwareSession, SessionHistoryTransactionAwareSession {
  readonly id: string;
  readonly #history: History;
  /** Calls take effect in their order, even if they are not awaited. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(mesh: MeshOfMaps, id: string, options?: MeshSessionOptions) {
    checkMesh('MeshSession', mesh);
    refuseUnknown('MeshSession', options, { home: true });
    if (typeof id !== 'string' || id === '') {
      throw invalid('Cannot create a MeshSession', { id: 'must be a text that names the conversation' });
    }
    this.id = id;
    this.#history = new History(mapsOf<Row>('MeshSession', mesh, 'openai-agents/sessions', options?.home).of(id), id);
  }

  async getSessionId(): Promise<string> {
    return this.id;
  }

  async getItems(limit = Number.POSITIVE_INFINITY): Promise<AgentInputItem[]> {
    if (typeof limit !== 'number' || Number.isNaN(limit)) {
      throw invalid('Cannot read a session', { limit: 'must be a number' });
    }
    const { items, newest } = await this.#inTurn(() => this.#history.read(limit));
    sessionStep.getStore()?.seen.set(this.#history.prefix, newest);
    return stored.unpack(items) as AgentInputItem[];
  }

  async addItems(items: AgentInputItem[]): Promise<void> {
    if (items?.length === 0) return;
    await this.#write(sessionStep.getStore()?.cleared?.has(this) ? 'replace' : 'add', items);
  }

  /** Replaces the whole history at once. The SDK calls it when a model has compacted the conversation. */
  replaceHistoryWithCompaction(items: AgentInputItem[]): Promise<void> {
    return this.#write('replace', items);
  }

  async popItem(): Promise<AgentInputItem | undefined> {
    const once = this.#once();
    return stored.unpack(await this.#inTurn(() => this.#history.pop(once))) as AgentInputItem | undefined;
  }

  async clearSession(): Promise<void> {
    const cleared = sessionStep.getStore()?.cleared;
    if (cleared === undefined) await this.#write('replace', []);
    else cleared.add(this);
  }

  /** Replaces calls of tools in the history, at once. It stores a new copy of the history. */
  async applyHistoryMutations(args: SessionHistoryRewriteArgs): Promise<void> {
    if (!Array.isArray(args?.mutations)) throw invalid('Cannot change a session', { mutations: 'must be an array' });
    const copy = copyOf(args);
    await this.#revise({
      kind: 'replace',
      async decide(before) {
        const after = await changed(before, (memory) => memory.applyHistoryMutations(copy));
        return isDeepStrictEqual(after, before) ? undefined : after;
      },
    });
  }

  /**
   * Adds items or replaces the last ones, once for each `operationId`. The SDK calls it to keep the calls of tools when
   * a guardrail has blocked the answer. Rejects with a `UserError` where `MemorySession` does. It reads the whole
   * history, and with `replace_suffix` stores a new copy.
   */
  async applyHistoryTransaction(args: SessionHistoryTransactionArgs): Promise<void> {
    const copy = copyOf(args);
    const operation = { id: digestOf(copy?.operationId), content: digestOf(copy?.transaction) };
    await this.#revise({
      kind: copy?.transaction?.type === 'replace_suffix' ? 'replace' : 'add',
      operation,
      async decide(before, earlier) {
        if (earlier === undefined) return changed(before, (memory) => memory.applyHistoryTransaction(copy));
        if (earlier.content === operation.content) return undefined;
        throw new UserError(
          `The session has had the operation '${copy.operationId}' with another transaction. Give each its own operationId.`,
        );
      },
    });
  }

  async #revise(revision: Revision): Promise<void> {
    const once = this.#once();
    const row = await this.#inTurn(() => this.#history.revise(revision, once));
    sessionStep.getStore()?.seen.set(this.#history.prefix, row);
  }

  async #write(kind: 'add' | 'replace', items: AgentInputItem[]): Promise<void> {
    if (!Array.isArray(items)) throw invalid('Cannot change a session', { items: 'must be an array' });
    const [copy, once] = [stored.pack(items) as unknown[], this.#once()];
    sessionStep.getStore()?.cleared?.delete(this);
    const row = await this.#inTurn(() => this.#history.write(kind, copy, once));
    sessionStep.getStore()?.seen.set(this.#history.prefix, row);
  }

  #once(): Once | undefined {
    const step = sessionStep.getStore();
    return step && { id: `${step.key} ${step.changes++}`, since: step.since.get(this.#history.prefix) ?? 0 };
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    if (sessionStep.getStore()?.cleared?.has(this)) {
      return Promise.all([this.#write('replace', []), this.#inTurn(work)]).then(([, result]) => result);
    }
    const result = this.#last.then(work, work);
    this.#last = result;
    return result;
  }
}

const copyOf = <T>(value: T): T => stored.unpack(stored.pack(value)) as T;

/** The same for values that differ only in the order of their keys. */
function digestOf(value: unknown): string {
  const sorted = (_key: string, item: unknown): unknown =>
    typeof item === 'object' && item !== null && !Array.isArray(item) && !(item instanceof Uint8Array)
      ? Object.fromEntries(Object.entries(item).sort(([a], [b]) => (a < b ? -1 : 1)))
      : item;
  return digest(JSON.stringify([stored.pack(value)], sorted));
}

/** Lets the SDK's own session check and make a change of these packed items, so that both have the same rules. */
async function changed(items: unknown[], change: (memory: MemorySession) => Promise<void>): Promise<unknown[]> {
  const memory = new MemorySession({ initialItems: stored.unpack(items) as AgentInputItem[] });
  await change(memory);
  return stored.pack(await memory.getItems()) as unknown[];
}

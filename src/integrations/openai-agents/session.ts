/** The SDK's `Session`, kept in the mesh. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { AgentInputItem, Session } from '@openai/agents';
import { invalid } from '../../base/checks/arguments.ts';
import type { Mesh } from '../../index.ts';
import { checkMesh } from '../rows.ts';
import { History, type Once, type Row } from './history.ts';
import { stored } from './steps.ts';

/** An attempt of a workflow's step that uses sessions. Rows are counted by the prefix of their history. */
export interface SessionStep {
  readonly key: string;
  /** The newest rows that the run knew of before this step. An earlier attempt can have written only after them. */
  readonly since: ReadonlyMap<string, number>;
  /** Receives the newest rows that this attempt has seen. */
  readonly seen: Map<string, number>;
  changes: number;
}

/** It is no parameter, so that it also reaches a `MeshSession` inside a subclass or another session. */
export const sessionStep = new AsyncLocalStorage<SessionStep>();

/**
 * The history of a conversation, which any process of the mesh can continue. The id is any text.
 *
 * @example
 * await run(agent, 'And tomorrow?', { session: new MeshSession(mesh, userId) });
 */
export class MeshSession implements Session {
  readonly id: string;
  readonly #history: History;
  /** Calls take effect in their order, even if they are not awaited. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(mesh: Pick<Mesh, 'coordination'>, id: string) {
    checkMesh('MeshSession', mesh);
    if (typeof id !== 'string' || id === '') {
      throw invalid('Cannot create a MeshSession', { id: 'must be a text that names the conversation' });
    }
    this.id = id;
    this.#history = new History(mesh.coordination.map<Row>('openai-agents/sessions'), id);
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
    if (items?.length !== 0) await this.#write('add', items);
  }

  /** Replaces the whole history at once. The SDK calls it when a model has compacted the conversation. */
  replaceHistoryWithCompaction(items: AgentInputItem[]): Promise<void> {
    return this.#write('replace', items);
  }

  async popItem(): Promise<AgentInputItem | undefined> {
    const once = this.#once();
    return stored.unpack(await this.#inTurn(() => this.#history.pop(once))) as AgentInputItem | undefined;
  }

  clearSession(): Promise<void> {
    return this.#write('replace', []);
  }

  async #write(kind: 'add' | 'replace', items: AgentInputItem[]): Promise<void> {
    if (!Array.isArray(items)) throw invalid('Cannot change a session', { items: 'must be an array' });
    const [copy, once] = [stored.pack(items) as unknown[], this.#once()];
    const row = await this.#inTurn(() => this.#history.write(kind, copy, once));
    sessionStep.getStore()?.seen.set(this.#history.prefix, row);
  }

  #once(): Once | undefined {
    const step = sessionStep.getStore();
    return step && { id: `${step.key} ${step.changes++}`, since: step.since.get(this.#history.prefix) ?? 0 };
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work, work);
    this.#last = result;
    return result;
  }
}

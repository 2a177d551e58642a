/** Makes each use of a session a step, so that a replay sees the history of the first time, and changes nothing. */
import { isDeepStrictEqual } from 'node:util';
import {
  type AgentInputItem,
  type AgentOutputItem,
  MemorySession,
  type Session,
  type SessionHistoryTransactionArgs,
  UserError,
} from '@openai/agents';
import type { Flow } from '../../index.ts';
import { withMembers } from '../wrappers.ts';
import { MeshSession, type SessionStep, sessionStep } from './session.ts';
import { type Steps, stored } from './steps.ts';

/** What an execution of a run has learnt from its steps. */
interface Known {
  readonly rows: Map<string, number>;
  /** The last history that was read of each session, packed. */
  readonly histories: Map<unknown, readonly unknown[]>;
}

const knownIn = new WeakMap<Flow, Known>();

/** The names of the steps of the SDK's methods. Any other method may reach the storage too, and is a step as well. */
const stepNames = new Map([
  ['getSessionId', 'open session'],
  ['addItems', 'add to session'],
  ['popItem', 'pop from session'],
  ['clearSession', 'clear session'],
  ['replaceHistoryWithCompaction', 'replace session'],
  ['applyHistoryMutations', 'change session'],
  ['applyHistoryTransaction', 'change session'],
]);
/** These only compute, and the SDK does not await them. */
const conversions = [
  'prepareHistoryItemForModelInput',
  'prepareHistoryItemsForPersistenceComparison',
  'preserveReasoningItemIdsForPersistence',
];

export function sessionSteps(steps: Steps, session: Session): Session {
  // A replay must fill it again: another process has none of its items.
  if (session instanceof MemorySession) return session;
  const calls = new SessionCalls(steps, session);
  return withMembers(session, (method) => {
    if (typeof method === 'symbol' || method in Object.prototype || conversions.includes(method)) return undefined;
    if (typeof Reflect.get(session, method) !== 'function' || steps.isInStep) return undefined;
    return (...given: unknown[]) => calls.call(method, given);
  });
}

/** Without transactions, the SDK added a blocked turn if its input was not stored yet, or if a tool had ended it. */
function wasAdded({ transaction }: SessionHistoryTransactionArgs, output: readonly AgentOutputItem[]): boolean {
  const isInput = (item: AgentInputItem): boolean => 'role' in item && item.role !== 'assistant';
  const hasInput = transaction.type === 'append_items' && transaction.items.some(isInput);
  return hasInput || output.some(({ type }) => type === 'function_call');
}

type Outcome<T> = { readonly seen: Map<string, number> } & ({ readonly result: T } | { readonly refusal: UserError });

class SessionCalls {
  readonly #steps: Steps;
  readonly #session: Session;
  readonly #id: string | undefined;
  readonly #known: Known;
  /**
   * A session compacts only for the holder of a receipt from its last read. Receipts cannot be stored, so the SDK gets
   * placeholders. One from a replay stands for none, and the compaction is left to the next turn.
   */
  readonly #receipts = new WeakMap<object, object>();

  constructor(steps: Steps, session: Session) {
    this.#steps = steps;
    this.#session = session;
    this.#id = session instanceof MeshSession ? session.id : undefined;
    this.#known = knownIn.get(steps.flow) ?? { rows: new Map(), histories: new Map() };
    knownIn.set(steps.flow, this.#known);
  }

  async call(method: string, given: readonly unknown[]): Promise<unknown> {
    const invoke = <T>(values = given): Promise<T> => Reflect.get(this.#session, method).apply(this.#session, values);
    const withReceipt = (at: number): unknown[] =>
      given.map((value, index) => (index === at && value ? (this.#receipts.get(value) ?? null) : value));
    if (method === 'getSessionId' && this.#id !== undefined) return this.#id;
    const { earlierOutput } = this.#steps;
    if (method === 'applyHistoryTransaction' && this.#id !== undefined && earlierOutput !== undefined) {
      const args = given[0] as SessionHistoryTransactionArgs;
      return wasAdded(args, earlierOutput) ? this.#step('add to session', invoke) : undefined;
    }
    switch (method) {
      case 'getItems':
        return this.#read(invoke, given[0] === undefined);
      case 'getItemsWithCompactionOwnership': {
        const ownership = {};
        const items = await this.#read(async () => {
          const found = await invoke<{ readonly items: AgentInputItem[]; readonly ownership: object }>();
          this.#receipts.set(ownership, found.ownership);
          return found.items;
        }, true);
        return { items, ownership };
      }
      case 'addItemsWithCompactionOwnership':
        return this.#step('add to session', () => invoke(withReceipt(1)));
      case 'runCompaction':
        return this.#step('compact session', () => invoke(withReceipt(2)), new Set());
      default:
        return this.#step(stepNames.get(method) ?? `session ${method}`, invoke);
    }
  }

  async #step<T>(name: string, work: () => Promise<T>, cleared?: SessionStep['cleared']): Promise<T> {
    const since = new Map(this.#known.rows);
    const attempt = async (key: string): Promise<Outcome<T>> => {
      const seen = new Map<string, number>();
      try {
        const result = await sessionStep.run({ key, since, seen, changes: 0, cleared }, async () => {
          const value = await work();
          for (const session of cleared ?? []) await session.replaceHistoryWithCompaction([]);
          return value;
        });
        return { result, seen };
      } catch (error) {
        // A retry would be refused again.
        if (this.#id !== undefined && error instanceof UserError) return { refusal: error, seen };
        throw error;
      }
    };
    // Only a MeshSession is known to take a change twice without harm.
    const options = this.#id === undefined ? {} : { input: this.#id, retries: 3 };
    const outcome = await this.#steps.run(name, ({ key }) => attempt(key), options);
    for (const [prefix, row] of outcome.seen) this.#known.rows.set(prefix, row);
    if ('refusal' in outcome) throw outcome.refusal;
    return outcome.result;
  }

  /** Stores only what differs from the last read, or a run of many turns would store the square of its conversation. */
  async #read(read: () => Promise<AgentInputItem[]>, isWhole: boolean): Promise<AgentInputItem[]> {
    const [{ histories }, key] = [this.#known, this.#id ?? this.#session];
    const before = histories.get(key) ?? [];
    const { kept, added } = await this.#step('read session', async () => {
      const items = await read();
      const differs = items.findIndex((item, at) => !isDeepStrictEqual(stored.pack(item), before[at]));
      return differs === -1 ? { kept: items.length, added: [] } : { kept: differs, added: items.slice(differs) };
    });
    const items = [...before.slice(0, kept), ...(stored.pack(added) as unknown[])];
    if (isWhole) histories.set(key, items);
    return stored.unpack(items) as AgentInputItem[];
  }
}

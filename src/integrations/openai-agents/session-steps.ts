/** Makes each use of a session a step, so that a replay sees the history of the first time, and changes nothing. */
import { isDeepStrictEqual } from 'node:util';
import { type AgentInputItem, MemorySession, type Session } from '@openai/agents';
import type { Flow } from '../../index.ts';
import { MeshSession, sessionStep } from './session.ts';
import { type Steps, stored } from './steps.ts';

/** What an execution of a run has learnt from its steps. */
interface Known {
  readonly rows: Map<string, number>;
  /** The last history that was read of each session, packed. */
  readonly histories: Map<unknown, readonly unknown[]>;
}

const knownIn = new WeakMap<Flow, Known>();

/** The methods that reach the storage, and the names of their steps. */
const effects = {
  addItems: 'add to session',
  popItem: 'pop from session',
  clearSession: 'clear session',
  replaceHistoryWithCompaction: 'replace session',
  applyHistoryMutations: 'change session',
  applyHistoryTransaction: 'change session',
  runCompaction: 'compact session',
};
const conversions = [
  'prepareHistoryItemForModelInput',
  'prepareHistoryItemsForPersistenceComparison',
  'preserveReasoningItemIdsForPersistence',
];

type Methods = Readonly<Record<string, ((...given: unknown[]) => unknown) | undefined>>;

export function sessionSteps(steps: Steps, session: Session): Session {
  // A replay must fill it again: another process has none of its items.
  if (session instanceof MemorySession) return session;
  const known = knownIn.get(steps.flow) ?? { rows: new Map(), histories: new Map() };
  knownIn.set(steps.flow, known);
  const id = session instanceof MeshSession ? session.id : undefined;
  const methods = session as unknown as Methods;

  async function step<T>(name: string, work: () => T | Promise<T>): Promise<T> {
    const since = new Map(known.rows);
    const { result, seen } = await steps.run(
      name,
      async ({ key }) => {
        const seen = new Map<string, number>();
        return { result: await sessionStep.run({ key, since, seen, changes: 0 }, work), seen };
      },
      // Only a MeshSession is known to take a change twice without harm.
      id === undefined ? {} : { input: id, retries: 3 },
    );
    for (const [prefix, row] of seen) known.rows.set(prefix, row);
    return result;
  }

  /** Stores only what differs from the last read, or a run of many turns would store the square of its conversation. */
  async function getItems(...given: Parameters<Session['getItems']>): Promise<AgentInputItem[]> {
    const before = known.histories.get(id ?? session) ?? [];
    const { kept, added } = await step('read session', async () => {
      const items = await session.getItems(...given);
      const differs = items.findIndex((item, at) => !isDeepStrictEqual(stored.pack(item), before[at]));
      return differs === -1 ? { kept: items.length, added: [] } : { kept: differs, added: items.slice(differs) };
    });
    const items = [...before.slice(0, kept), ...(stored.pack(added) as unknown[])];
    if (given[0] === undefined) known.histories.set(id ?? session, items);
    return stored.unpack(items) as AgentInputItem[];
  }

  const made: Record<string, unknown> = {
    getItems,
    getSessionId: async () => id ?? step('open session', () => session.getSessionId()),
    acceptsRunContext: methods['acceptsRunContext'],
  };
  for (const [method, name] of Object.entries(effects)) {
    if (methods[method] !== undefined)
      made[method] = (...given: unknown[]) => step(name, () => methods[method]?.(...given));
  }
  for (const method of conversions) made[method] = methods[method]?.bind(session);
  return made as unknown as Session;
}

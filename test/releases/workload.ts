/** A steady load on everything that the validators keep, for the last release and today's code. `history.ts` checks it. */
import { setTimeout as pause } from 'node:timers/promises';
import type { AgentContext, Mesh, MeshFlow } from '../../src/index.ts';
import { longWait, type Node, until } from './contents.ts';
import { defineSleeping, durableOf, isToday, type SleepingContext } from './earlier-agents.ts';
import { type Fact, now, type Operation, operations, type Remains } from './history.ts';
import { hostRefunds } from './open-calls.ts';

const report = (fact: Fact): void => void process.send?.({ fact });

interface Holding {
  readonly token: number | undefined;
  readonly signal: AbortSignal;
  readonly held?: boolean;
}

/** Reports the time from `from` until now, if the holding has lasted. */
export function reportHeld(what: string, holding: Holding, from: number, permits = 1): void {
  const until = now();
  if (holding.held ?? !holding.signal.aborted)
    report({ type: 'held', what, token: holding.token ?? 0, from, until, permits });
}

async function use(what: string, holding: Holding, permits?: number): Promise<number> {
  const from = now();
  await pause(50);
  reportHeld(what, holding, from, permits);
  return holding.token ?? 0;
}

function tally({ id, state = 0, save, token }: AgentContext<number>) {
  return {
    async add() {
      const [from, sum] = [now(), ++state];
      await save(sum);
      // An instance that has saved was not replaced before that save began.
      report({ type: 'held', what: id, token: token ?? 0, from, until: from });
      return sum;
    },
    get: () => state,
  };
}

const tallyOf = ({ agents }: Mesh, kind: string) => agents.get<ReturnType<typeof tally>>(kind, '0');

const stopping = new AbortController();
let running: Promise<unknown> | undefined;

async function add(flow: MeshFlow, state: { sum: number }): Promise<number> {
  await flow.step('work', (step) => use(`call ${flow.id}`, step));
  return ++state.sum;
}

/** The last release hosts the kind from a factory, beside today's nodes with a definition. */
function hostDurable({ mesh, quorate }: Node): void {
  const [idleMs, initialState] = [300, { sum: 0 }];
  if (isToday(quorate)) {
    const definition = quorate.defineAgent({
      name: 'durable',
      idleMs,
      state: initialState,
      actions: { add: ({ flow, state }) => add(flow, state), get: ({ state }) => state.sum },
    });
    mesh.agents.host(definition);
    return;
  }
  const durable = durableOf(quorate);
  const factory = ({ state }: SleepingContext<typeof initialState>) => ({
    add: durable((flow) => add(flow, state)),
    get: durable(() => state.sum),
  });
  defineSleeping(mesh, 'durable', factory, { idleMs, initialState });
}

/** Hosts the agents, and works on the tasks and runs. */
async function serve(node: Node): Promise<void> {
  const { mesh, quorate } = node;
  hostRefunds(node);
  hostDurable(node);
  mesh.agents.define('strong', tally, { consistency: 'strong', concurrency: 1 });
  const sleeper = quorate.defineAgent({
    name: 'sleeper',
    idleMs: 300,
    state: { sum: 0 },
    actions: { add: ({ state }) => ++state.sum },
    queries: { get: ({ state }) => state.sum },
  });
  mesh.agents.host(sleeper);
  mesh.workflows.define('two-steps', async (flow) => {
    for (const name of ['first', 'second']) await flow.step(name, (step) => use(`run ${flow.id}`, step));
    return flow.id;
  });
  void mesh.coordination.tasks('load').work((task) => use(`task ${task.key}`, task), { concurrency: 4 });
}

function clientOf(
  mesh: Mesh,
  by: string,
  pair: readonly string[],
): Record<Operation, (key: string) => Promise<number | string>> {
  const { coordination } = mesh;
  const grant = { leaseMs: 5_000, ...longWait };
  return {
    counter: () => coordination.counter('load').add(1, longWait),
    sequence: () => coordination.sequence('load').next(longWait),
    async lock() {
      await using lock = await coordination.lock('load-lock', grant);
      return await use('lock', lock);
    },
    async permit() {
      await using permit = await coordination.semaphore('load-permit', { permits: 2, ...grant });
      return await use('permit', permit, 2);
    },
    task: (key) => coordination.tasks('load').add({ key, input: null }, longWait),
    run: async (id) => (await mesh.workflows.start('two-steps', null, { id, ...longWait })).id,
    topic: (key) =>
      mesh.streams
        .get('load')
        .append(key)
        .then(() => key),
    strong: () => tallyOf(mesh, 'strong').add(undefined, longWait),
    sleeper: () => tallyOf(mesh, 'sleeper').add(undefined, longWait),
    durable: () => tallyOf(mesh, 'durable').add(undefined, longWait),
    async vote(id) {
      const participants = mesh.registry
        .query({ capabilities: 'voting' })
        .map(({ id, node, zone }) => ({ agent: id, node, zone }));
      const { value } = await coordination.propose({
        id,
        participants,
        proposal: id,
        rule: { quorum: 2 },
        deadlineMs: 120_000,
      });
      return String(value);
    },
    async barrier() {
      const barrier = await coordination.barrier({ id: 'load', participants: pair, onLost: 'wait', ...longWait });
      return (await barrier.arrive({ as: by, signal: stopping.signal, ...longWait })).generation;
    },
  };
}

/** Repeats every operation until `stopWorkload`. The nodes that `pair` names meet at a barrier. */
async function startWorkload(node: Node, { by, pair }: { by: string; pair: readonly string[] }): Promise<void> {
  const { mesh } = node;
  await serve(node);
  const voter = `voter-${process.pid}`;
  await mesh.registry.register(voter, () => null, { capabilities: ['voting'] });
  mesh.coordination.voter(voter, () => ({ accept: true }));
  await until(() => mesh.registry.count({ capabilities: 'voting' }) >= 3);
  const client = clientOf(mesh, by, pair);
  const repeat = async (operation: Operation): Promise<void> => {
    for (let round = 0; !stopping.signal.aborted && mesh.status().state === 'running'; round++) {
      const from = now();
      report({ type: 'begun', operation, by, at: from });
      try {
        const value = await client[operation](`${by}-${process.pid}-${round}`);
        report({ type: 'acknowledged', operation, by, value, from, until: now() });
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException;
        const isEnding = mesh.status().state !== 'running' || (operation === 'barrier' && stopping.signal.aborted);
        if (!isEnding) report({ type: 'failed', operation, code, message });
      }
      // Slow answers lower the load, so that it leaves room for renewals on a busy machine.
      await pause(3_000 + Math.random() * 4_000 + Math.min(now() - from, 5_000));
    }
  };
  running = Promise.all(operations.filter((one) => one !== 'barrier' || pair.includes(by)).map(repeat));
}

async function stopWorkload(): Promise<void> {
  stopping.abort();
  await running;
}

/** Waits for the acknowledged tasks and runs, and returns what the mesh has. */
async function remains(
  { mesh }: Node,
  acknowledged: Readonly<Record<'task' | 'run' | 'vote', readonly string[]>>,
): Promise<Remains> {
  const { coordination } = mesh;
  const found = async (keys: readonly string[], read: (key: string) => Promise<unknown>): Promise<string[]> => {
    const there: string[] = [];
    for (const key of keys) {
      await read(key).then(
        (value) => there.push(typeof value === 'string' ? value : key),
        (error) => error.code === 'NOT_FOUND' || Promise.reject(error),
      );
    }
    return there;
  };
  const topic = await Array.fromAsync(mesh.streams.get<string>('load').items({ live: false, ...longWait }));
  return {
    counter: await coordination.counter('load').get(longWait),
    sequence: (await coordination.sequence('load').next(longWait)) - 1,
    strong: await tallyOf(mesh, 'strong').get(undefined, longWait),
    sleeper: await tallyOf(mesh, 'sleeper').get(undefined, longWait),
    durable: await tallyOf(mesh, 'durable').get(undefined, longWait),
    task: await found(acknowledged.task, (key) => coordination.tasks('load').result(key, longWait)),
    run: await found(acknowledged.run, (id) => mesh.workflows.get(id).result(longWait)),
    vote: await found(acknowledged.vote, async (id) => (await coordination.decision(id, longWait)).value),
    topic: topic.map(({ value }) => value),
  };
}

export const workloadSteps = { serve, startWorkload, stopWorkload, remains };

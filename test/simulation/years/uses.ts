/** What each generation does. Every use ends what it has begun, so whatever stays is a leftover. */
import { defineAgent, defineStateMachine, type Mesh } from '../../../src/index.ts';
import { clauses } from '../../contract/agent/clauses.ts';
import { differenceOf } from '../../contract/agent/differences.ts';
import { defineVariable, defineWorkflow, member, visitorOf } from '../../contract/agent/member.ts';
import { Scene, type Stage } from '../../contract/agent/scene.ts';
import { type Uses, usesOfAgents, usesOfCoordination, usesOfWork } from '../../linearizability/cluster/names.ts';

export type { Uses };

export const grant = {
  agents: [{ prefix: 'till/', methods: ['note', 'ask'] }],
  maps: ['prices'],
  variables: [{ name: 'model', can: ['read', 'report'] as const }],
  limits: { storedBytes: 1e8 },
};

export const tally = defineStateMachine({
  name: 'tally',
  version: 1,
  initial: () => 0,
  apply: (state: number, amount: number) => ({ state: state + amount, result: state }),
  query: (state: number) => state,
});

const actor = member('actor', { home: 'spread', idleMs: 5_000, keepMs: 60_000 });

const till = defineAgent({
  name: 'till',
  home: 'byKey',
  keepMs: 60_000,
  state: { notes: 0 },
  actions: {
    note: ({ state }) => ++state.notes,
    report({ send }, key: string) {
      const { note } = send<{ note(text: string): number }>('till', key);
      // Only a backlog of a few kilobytes is listed by its size.
      const text = 'x'.repeat(2_000);
      for (const delayMs of [60_000, 0, 0]) note(text, { delayMs, replace: true, expiresInMs: 3_600_000 });
    },
    ask: ({ flow }, key: string): Promise<number> => flow.call<{ note(): number }>('till', key).note(),
  },
});

function usesOfUsers({ access, coordination, infrastructure }: Mesh): Uses {
  const limiters = [
    infrastructure.rateLimiter({ id: 'budget', total: 1_000, per: 'day' }),
    infrastructure.rateLimiter({ id: 'strict budget', total: 1_000, per: 'day', strict: true }),
    infrastructure.rateLimiter({ id: 'shared', requestsPerSecond: 100 }),
    infrastructure.rateLimiter({ id: 'strict', requestsPerSecond: 100, strict: true }),
  ];
  return {
    spend: (key) => Promise.all(limiters.map((limiter) => limiter.acquire({ key }))),
    async signOut(subject) {
      await access.verify(await access.grant({ subject, maps: [subject] }));
      await access.revoke({ subject });
    },
    async count(name) {
      await coordination.counter(name).add(1);
      await coordination.counter(name).delete();
    },
    async ban(subject) {
      await access.ban(subject);
      await access.unban(subject);
      await access.erase(subject);
    },
  };
}

/** The names here last, and only their writers and keys change. */
function usesOfLastingNames({ coordination, documents, infrastructure, registry, variables }: Mesh): Uses {
  const level = variables.float('level', { min: 0, max: 100, default: 0 });
  const floor = variables.float('floor', { min: 0, max: 100, default: 0, sync: 'strong' });
  const latency = infrastructure.monitor({ id: 'latency', metric: 'latency', aggregation: 'p95' });
  return {
    async tune() {
      latency.record(1);
      await level.set(1);
      await floor.set(1);
    },
    async price(name) {
      await coordination.map('prices').set(name, 1);
      await coordination.map('prices').delete(name);
    },
    async edit() {
      await using document = await documents.open('handbook', { durable: true });
      document.getMap('fields').set('isRead', true);
      await document.saved();
    },
    number: () => coordination.sequence('invoices').next(),
    async plan(name) {
      const queue = coordination.tasks<number, string>('plans', { keepDoneMs: 60_000 });
      await queue.add([
        { key: `${name}-first`, input: 1 },
        { key: name, input: 2, after: [`${name}-first`] },
      ]);
      const done = new AbortController();
      const working = queue.work((task) => task.progress(name).then(() => name.repeat(500)), { signal: done.signal });
      await Promise.all([working, queue.result(name).finally(() => done.abort())]);
    },
    tally: () => coordination.stateMachine(tally).submit(1),
    async strongName(name) {
      await using _agent = await registry.register(name, () => null, {}, { consistency: 'strong' });
    },
  };
}

/** What a process still holds when it ends. */
function usesUntilTheEnd({ coordination, registry, workflows }: Mesh): Uses {
  for (let count = 0; count < 101; count++) workflows.define(`report-${count}`, async () => count);
  return {
    heldLock: (name) => coordination.lock(name),
    heldName: (name) => registry.register(name, () => null, {}, { consistency: 'strong' }),
  };
}

function usesOfHome({ agents, coordination }: Mesh, home: string): Uses {
  agents.host(till);
  return {
    async till(name) {
      await agents.get(till, `${home}/${name}`).report('west/ledger');
      await agents.get(till, `${home}/${name}`).ask('west/ledger');
      await agents.delete(`till/${home}/${name}`);
    },
    async lock(name) {
      await using _lock = await coordination.lock(name, { scope: 'home' });
    },
    price: (name) => coordination.map('prices').get(name),
  };
}

/** Starts the application on a node, and returns what that node does in each generation. */
export function deploy(mesh: Mesh, role: string): Uses {
  if (role === 'shop') return usesOfHome(mesh, 'east');
  if (role === 'kiosk') return usesOfHome(mesh, 'kiosk');
  mesh.agents.host(actor);
  mesh.agents.host(visitorOf(actor));
  defineVariable(mesh);
  defineWorkflow(mesh, 'chore');
  defineWorkflow(mesh, 'errand');
  if (role === 'west' || role === 'westServer') return usesOfHome(mesh, 'west');
  const kinds = [usesOfAgents, usesOfWork, usesOfCoordination, usesOfUsers, usesOfLastingNames];
  if (role === 'server') kinds.push(usesUntilTheEnd);
  return Object.assign({}, ...kinds.map((usesOf) => usesOf(mesh)));
}

/** Runs all clauses of the agents' contract, which every new feature extends, and deletes their agents. */
export async function performContract(
  office: Mesh,
  { pause, patienceMs }: Pick<Stage, 'pause' | 'patienceMs'>,
  prefix: string,
): Promise<void> {
  const stage: Stage = {
    kind: actor,
    keyOf: (name) => name,
    ask: (operation) => operation(office),
    pause,
    patienceMs,
    interlude: () => pause(0),
  };
  const holding = Object.entries(clauses).filter(([title]) => !differenceOf(title, { home: 'spread' }));
  const performing = holding.map(async ([, clause], index) => {
    const scene = new Scene(stage, `${prefix}scene${index}x`);
    await clause(scene);
    for (const agent of [scene.ada, scene.bo, scene.cy]) await agent.delete();
  });
  await Promise.all(performing);
}

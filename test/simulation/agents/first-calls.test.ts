/** A wake stores the call that has caused it, and callers cannot tell. Node 0 validates, and node 3 only calls. */
import * as v from 'valibot';
import { expect, it, onTestFinished } from 'vitest';
import type { PlacementCandidate } from '../../../src/agents/api/placement.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { count } from '../round-trips/count.ts';

async function scene(options: object = {}) {
  const mesh = await simulateMesh({ nodes: 4, validators: 1, latency: 1 });
  onTestFinished(() => mesh.stop());
  const [validator, host, other, caller] = mesh.nodes;
  const steps: string[] = [];
  const definitionWith = (more: object) =>
    defineAgent({
      name: 'log',
      eager: true,
      state: { lines: [] as string[] },
      actions: {
        async add({ state, flow }, line: string) {
          await flow.step('note', () => steps.push(line));
          return state.lines.push(line);
        },
      },
      queries: { lines: ({ state }) => state.lines },
      ...more,
    });
  const log = definitionWith(options);
  const deploy = async (node: Mesh, more: object = {}): Promise<void> => {
    node.agents.host(definitionWith(more), { replace: true });
    await mesh.advance(5_000);
  };
  await deploy(host, options);
  const agentOf = (key: string, node = caller) => node.agents.get(log, key);
  await agentOf('first').lines(); // Opens the channels.
  const sleep = async (): Promise<void> => {
    await caller.agents.stop('log/a');
    await mesh.advance(200);
  };
  return { mesh, validator, host, other, caller, steps, deploy, agentOf, agent: agentOf('a'), sleep };
}

const startsOf = async (job: () => Promise<unknown>): Promise<number> =>
  (await count(job)).commands['journal.start'] ?? 0;
const fail = (): never => {
  throw new Error('broken');
};

it('keeps the order of a sender, and runs a repeat once', async () => {
  const { agent, steps, sleep } = await scene();
  const add = (line: string) => agent.add(line, { idempotencyKey: line });
  expect(await startsOf(() => Promise.all([...'abc'].map(add)))).toBe(2);
  await sleep();
  expect(await add('a')).toBe(1);
  await sleep();
  await expect(agent.add('x', { idempotencyKey: 'a' })).rejects.toThrow('was used with another message');
  await sleep();
  const startThenWait = async () => (await agent.add.start('d')).result();
  expect(await startsOf(startThenWait)).toBe(0);
  await sleep();
  expect(await Promise.all([agent.lines(), add('e')])).toEqual([[...'abcd'], 5]);
  expect(steps).toEqual([...'abcde']);
});

it('runs each call once if two hosts wake the agent at the same moment', async () => {
  const { host, other, deploy, agentOf, steps } = await scene();
  for (const node of [host, other]) {
    const strategy = (candidate: PlacementCandidate) => Number(candidate.node.id === node.id);
    await deploy(node, { placement: { strategy } });
  }
  const { commands } = await count(() => Promise.all([agentOf('a', host).add('a'), agentOf('a', other).add('b')]));
  expect(commands).toMatchObject({ 'states.take': 2, 'journal.start': 1 });
  expect(steps.toSorted()).toEqual(['a', 'b']);
  expect(await agentOf('a').lines()).toEqual(steps);
});

it.each([
  ['a schema', { methods: { add: { input: v.number() } } }, 'REJECTED'],
  ['local', { local: fail }, 'REJECTED'],
  ['migrate', { stateVersion: 3, migrate: fail }, 'REJECTED'],
  ['older code', { stateVersion: 1 }, 'NOT_DELIVERED'],
  ['code without the action', { actions: {} }, 'REJECTED'],
])('stores no call that %s refuses', async (_, change, code) => {
  const versioned = { stateVersion: 2, migrate: (state: object) => state };
  const { host, agent, deploy, sleep, steps } = await scene(versioned);
  await agent.add('a');
  await sleep();
  await deploy(host, { ...versioned, ...change });
  await expect(agent.add('x', { timeoutMs: 2_000 })).rejects.toMatchObject({ code });
  await deploy(host, versioned);
  await sleep();
  expect(await startsOf(() => agent.add('b'))).toBe(0);
  expect(steps).toEqual(['a', 'b']);
});

it('stores no call of a banned subject, nor one for a subject from a node that may not host the kind', async () => {
  const { mesh, host, deploy, agentOf, steps } = await scene();
  await host.access.ban('ada');
  await expect(agentOf('a').add('x', { subject: 'ada' })).rejects.toMatchObject({ cause: { code: 'NOT_PERMITTED' } });
  await deploy(host, { hosts: [host.id] });
  await expect(agentOf('b').add('x', { subject: 'bob' })).rejects.toThrow('Only the hosts');
  await mesh.advance(5_000);
  expect(steps).toEqual([]);
});

it('stores no call that is cancelled at once', async () => {
  const { mesh, agent, steps } = await scene();
  const caller = new AbortController();
  const adding = agent.add('x', { signal: caller.signal });
  caller.abort();
  await expect(adding).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
  await mesh.advance(5_000);
  expect(steps).toEqual([]);
});

it('starts a call anew whose copy was stored long ago, and has been deleted', async () => {
  const { mesh, agent, steps } = await scene();
  const early = agent.add('a', { idempotencyKey: 'a', timeoutMs: 2 });
  await expect(early).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' });
  await mesh.advance(5_000);
  await agent.add.attach('a').delete();
  expect(await agent.add('a', { idempotencyKey: 'a' })).toBe(2);
  expect(steps).toEqual(['a', 'a']);
});

it('says that nothing has run while the host knows that it has no quorum', async () => {
  const { mesh, validator, agent } = await scene();
  mesh.crash(validator);
  await mesh.advance(15_000);
  await expect(agent.add('x', { timeoutMs: 500 })).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
});

it('says that nothing has run while the host waits for an instance to end', async () => {
  const { mesh, validator, host, agent, steps } = await scene();
  await agent.lines();
  mesh.slowDisk(validator, 1_000);
  const stopping = host.agents.stop(agent.id);
  await mesh.advance(200);
  await expect(agent.add('x', { timeoutMs: 200 })).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
  await stopping;
  await mesh.advance(10_000);
  expect(steps).toEqual([]);
});

it('does not say so once the copy is sent, and runs that without its sender', async () => {
  const { mesh, validator, agent, steps } = await scene();
  mesh.slowDisk(validator, 300);
  await expect(agent.add('a', { timeoutMs: 100 })).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' });
  await mesh.advance(5_000);
  expect(steps).toEqual(['a']);
});

it.each(['host', 'validator'] as const)('without eager, says that nothing has run if the %s is lost', async (lost) => {
  const all = await scene({ eager: false });
  all.mesh.partition([all[lost]]);
  await expect(all.agent.add('a', { timeoutMs: 30_000 })).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
  all.mesh.heal();
  await all.mesh.advance(30_000);
  expect(all.steps).toEqual([]);
});

it('keeps an agent awake and its result for a call that arrives after its run has ended', async () => {
  const { mesh, host, caller, agent } = await scene({ idleMs: 1 });
  const adding = agent.add('a');
  await mesh.advance(1.5);
  mesh.pause(caller);
  await mesh.advance(200);
  expect(await host.agents.get<{ lines(): string[] }>('log', 'a').lines()).toEqual(['a']);
  await mesh.advance(200);
  mesh.resume(caller);
  expect(await count(async () => expect(await adding).toBe(1))).toMatchObject({ commits: 0, queries: {} });
});

it.each([0.5, 1.5, 3.5, 4.5, 5.5])('keeps calls in order and once if the host is lost after %d ms', async (ms) => {
  const { mesh, host, other, agent, deploy, steps } = await scene();
  const adding = Promise.all([agent.add('a'), agent.add('b')]);
  await mesh.advance(ms);
  mesh.crash(host);
  await deploy(other);
  expect(await adding).toEqual([1, 2]);
  expect(steps).toEqual(['a', 'b']);
});

it.each(['byKey', 'spread'] as const)('stores the call of an agent whose home is by %s', async (home) => {
  await using mesh = await simulateMesh({ nodes: [{}, { home: 'eu' }], validators: 1, latency: 1 });
  const [office, shop] = mesh.nodes;
  const till = defineAgent({
    name: 'till',
    eager: true,
    home,
    state: { sold: 0 },
    actions: { sell: ({ state }) => ++state.sold },
  });
  shop.agents.host(till);
  await mesh.advance(15_000);
  await office.agents.get(till, 'eu/first').sell();
  const agent = office.agents.get(till, 'eu/a');
  expect(await startsOf(() => agent.sell())).toBe(0);
  await office.agents.stop(agent.id);
  expect(await startsOf(() => agent.sell())).toBe(0);
  expect(await agent.sell()).toBe(3);
});

it('drops a copy that is old or large', async () => {
  const { mesh, caller, agentOf } = await scene();
  expect(await startsOf(() => agentOf('large').add('x'.repeat(10_000)))).toBe(1);
  mesh.stepClock(caller, -20_000);
  expect(await startsOf(() => agentOf('old').add('a'))).toBe(1);
});

/** What happens while an agent ends. */
import { expect, it } from 'vitest';
import type { AgentContext, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { seeds } from '../seeds.ts';
import { type Account, account, bank, stateOf } from './bank.ts';

type Counter = { add(): number; done(): void };

/** Its agents save only at their end, which takes a while. */
async function counters(seed: number): Promise<SimulatedMesh> {
  const mesh: SimulatedMesh = await simulateMesh({ nodes: 3, seed });
  const counter = ({ state = 0, save, done }: AgentContext<number>) => ({
    add: () => ++state,
    done,
    async [Symbol.asyncDispose]() {
      await mesh.advance(50);
      await save(state);
    },
  });
  for (const node of mesh.nodes)
    node.agents.define('counter', counter, { consistency: 'eventual', restart: 'transient' });
  await mesh.advance(2_000);
  return mesh;
}

it.each(seeds(3))('a start on another node gets the state that was saved at the stop (seed %i)', async (seed) => {
  await using mesh = await counters(seed);
  let count = 0;
  for (const { agents } of [...mesh.nodes, ...mesh.nodes]) {
    const agent = await agents.start<Counter>('counter', { id: 'a' });
    expect(await agent.add()).toBe(++count);
    await agents.stop('a');
  }
});

it.each(['done', 'stopped'])('a call by key that comes while the agent ends starts it again (%s)', async (how) => {
  await using mesh = await counters(1);
  let count = 0;
  for (const { agents } of mesh.nodes) {
    const agent = agents.get<Counter>('counter', 'a');
    expect(await agent.add()).toBe(++count);
    const stopped = how === 'done' ? await agent.done() : agents.stop(agent.id);
    expect((await Promise.all([agent.add(), agent.add()])).sort()).toEqual([++count, ++count]);
    await stopped;
  }
});

it('a cast by key that comes while the agent ends starts it again', async () => {
  await using mesh = await counters(1);
  let count = 0;
  for (const { agents } of mesh.nodes) {
    const agent = agents.get<Counter>('counter', 'a');
    await agent.done();
    await Promise.all([agent.add.cast(), agent.add.cast()]);
    await mesh.advance(1_000);
    count += 3;
    expect(await agent.add()).toBe(count);
  }
});

it.each(['call', 'cast'])('every %s by key reaches an agent that finishes after each message', async (how) => {
  await using mesh = await simulateMesh({ nodes: 3, seed: 1 });
  let count = 0;
  const brief = ({ done }: AgentContext) => ({
    add() {
      count += 1;
      done();
    },
  });
  for (const node of mesh.nodes) node.agents.define('brief', brief, { restart: 'transient' });
  await mesh.advance(2_000);
  const senders = [...mesh.nodes, ...mesh.nodes, ...mesh.nodes].map(({ agents }) => agents.get<Counter>('brief', 'a'));
  await Promise.all(senders.map((agent) => (how === 'call' ? agent.add() : agent.add.cast())));
  await mesh.advance(1_000);
  expect(count).toBe(senders.length);
});

const numbers = Array.from({ length: 10 }, (_, number) => number);

/** Casts the numbers while the agent leaves its node, and returns them as it has handled them. */
async function castsDuring(how: 'move' | 'drain', seed: number, finishes = false): Promise<number[]> {
  await using mesh = await simulateMesh({ nodes: 3, seed });
  const [{ agents, registry }] = mesh.nodes;
  const disposing = Promise.withResolvers<void>();
  const disposed = Promise.withResolvers<void>();
  const got: number[] = [];
  const brief = ({ done }: AgentContext) => ({
    ping: () => null,
    add(number: number) {
      got.push(number);
      if (finishes) done();
    },
    [Symbol.asyncDispose]() {
      disposing.resolve();
      return disposed.promise;
    },
  });
  for (const node of mesh.nodes) node.agents.define('brief', brief, { restart: 'transient' });
  await mesh.advance(2_000);
  const agent = agents.get<ReturnType<typeof brief>>('brief', 'a');
  await agent.ping();
  const host = mesh.nodes.find(({ id }) => id === registry.lookup(agent.id)?.node) as Mesh;
  const moving = how === 'move' ? agents.move(agent.id) : host.drain();
  const moved = finishes ? Promise.allSettled([moving]) : moving; // It may finish before this node has seen it move.
  await disposing.promise;
  for (const number of numbers) await agent.add.cast(number);
  disposed.resolve();
  await moved;
  await mesh.advance(5_000);
  return got;
}

it.each([1, 4, 5, 6, 7])('casts that wait during a move or a drain keep their order (seed %i)', async (seed) => {
  expect([await castsDuring('move', seed), await castsDuring('drain', seed)]).toEqual([numbers, numbers]);
});

it.each([1, 5])('casts that follow a move are not lost when the agent finishes after each (seed %i)', async (seed) => {
  // Its second host then forwards what it has accepted, and the first what was refused. Two senders have no order.
  expect((await castsDuring('move', seed, true)).sort()).toEqual(numbers);
});

it('an agent is disposed of even when a call outlasts stopTimeoutMs', async () => {
  await using mesh = await simulateMesh({ nodes: 1 });
  const [{ agents }] = mesh.nodes as [Mesh];
  let disposed = 0;
  const kind = agents.define('slow', () => ({
    think: () => mesh.advance(20_000),
    [Symbol.asyncDispose]: async () => void disposed++,
  }));
  const agent = await kind.start();
  const thinking = Promise.allSettled([agent.think()]);
  await mesh.advance(100);
  await agents.stop(agent.id);
  await thinking;
  expect(disposed).toBe(1);
});

it('lists an agent for an hour after its last end, not its first, and keeps its state beyond that', async () => {
  await using mesh = await simulateMesh({ nodes: 1 });
  const [{ agents }] = mesh.nodes as [Mesh];
  agents.define(
    'counter',
    ({ state = 0, save }: AgentContext<number>) => ({
      add: () => save(++state).then(() => state),
    }),
    { consistency: 'eventual' },
  );
  const agent = agents.get<Counter>('counter', 'a');
  const counts: number[] = [];
  const listed: number[] = [];
  for (const minutes of [31, 31, 61, 0]) {
    counts.push(await agent.add());
    await agents.stop(agent.id);
    await mesh.advance(minutes * 60_000);
    listed.push(agents.list().length);
  }
  expect(listed).toEqual([1, 1, 0, 1]);
  expect(counts).toEqual([1, 2, 3, 4]);
});

it('all nodes forget an ended agent after an hour, whichever of them does so first', async () => {
  await using mesh = await simulateMesh({ nodes: 2, validators: 1 });
  for (const node of mesh.nodes) node.agents.define('idle', () => () => null);
  await mesh.advance(2_000);
  for (let round = 0; round < 8; round++) {
    for (const { agents } of mesh.nodes) await agents.stop((await agents.start('idle')).id);
  }
  const counts = () => mesh.nodes.map(({ agents }) => agents.list().length);
  await mesh.advance(59 * 60_000);
  expect(counts()).toEqual([16, 16]);
  await mesh.advance(2 * 60_000);
  expect(counts()).toEqual([0, 0]);
});

it.each([
  ['transient', 'its factory called done()'],
  ['permanent', "done() starts it again; use 'transient'"],
] as const)('says why an agent does not run whose factory calls done() (%s)', async (restart, why) => {
  await using mesh = await simulateMesh({ nodes: 1 });
  const [{ agents }] = mesh.nodes as [Mesh];
  const hasty = ({ done }: AgentContext) => {
    done();
    return { add: () => 1 };
  };
  agents.define('hasty', hasty, { restart });
  await expect(agents.start('hasty')).rejects.toThrow(why);
  await expect(agents.get<Counter>('hasty', 'a').add()).rejects.toThrow(why);
});

it('an agent that is stopped ends its running calls first', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 2, seed: 1 });
  const [a, b] = mesh.nodes as [Mesh, Mesh];
  const slow = async () => {
    await mesh.advance(3_000);
    return 'done';
  };
  b.agents.define('slow', () => slow);
  await mesh.advance(1_000);
  await a.agents.start('slow', { id: 'x' });
  const call = a.call('x', null);
  await mesh.advance(100);
  b.agents.define('other', () => () => 1);
  await a.agents.stop('x');
  expect(await call).toBe('done');
});

it.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'what has ended stays so, and keeps its state, while all nodes restart one after the other, seed %i',
  async (seed) => {
    await using mesh = await bank(3, { count: 2 }, seed);
    await mesh.advance(5_000); // Until the kind has its two agents.
    const [a] = mesh.nodes as [Mesh];
    await a.call('account-1', 100, { method: 'deposit' });
    await a.agents.stop('account-1');
    for (const node of [...mesh.nodes]) {
      const again = await mesh.restart(node);
      again.agents.define('account', account, { consistency: 'eventual', count: 2 });
      await mesh.advance(20_000);
    }
    for (const node of mesh.nodes) expect(stateOf(node, 'account-1')?.state).toBe('ended');
    const back = await (mesh.nodes[2] as Mesh).agents.start<Account>('account', { id: 'account-1' });
    expect(await back.balance()).toBe(100);
  },
);

it('agents that ended do not fill their node', { tags: ['large'] }, async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 1, seed: 1 });
  const [a] = mesh.nodes as [Mesh];
  a.agents.define('job', ({ save }) => ({ run: () => save('x'.repeat(16_000)) }), { consistency: 'eventual' });
  for (let n = 0; n < 300; n++) {
    const job = await a.agents.start<{ run(): Promise<void> }>('job', { id: `${n}`, input: 'y'.repeat(8_000) });
    await job.run();
    await a.agents.stop(`${n}`);
  }
  expect(a.agents.list().every(({ state }) => state === 'ended')).toBe(true);
});

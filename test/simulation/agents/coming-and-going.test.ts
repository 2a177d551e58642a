import { expect, it } from 'vitest';
import type { AgentContext, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { seeds } from '../seeds.ts';
import { bank, stateOf } from './bank.ts';

async function hosts(nodes: number): Promise<SimulatedMesh> {
  const mesh: SimulatedMesh = await simulateMesh({ nodes, seed: 1 });
  for (const node of mesh.nodes) node.agents.define('echo', () => ({ say: (text: string) => text }));
  await mesh.advance(1_000); // Until all nodes know which host it.
  return mesh;
}

it('nodes that shut down together do not wait for each other to take their agents', async () => {
  await using mesh = await hosts(3);
  const [a] = mesh.nodes as [Mesh];
  for (let n = 1; n <= 9; n++) await a.agents.start('echo', { id: `echo-${n}` });
  const began = mesh.now;
  await Promise.all(mesh.nodes.map((node) => node.drain()));
  expect(mesh.now - began).toBeLessThan(2_000);
});

it('calls wait for an agent whose node was killed, until it runs elsewhere', async () => {
  await using mesh = await hosts(4);
  const [a, ...others] = mesh.nodes as [Mesh, ...Mesh[]];
  const [host] = others as [Mesh];
  const echo = await a.agents.start<{ say(text: string): string }>('echo', { id: 'echo' });
  await a.agents.move('echo', { to: host.id });
  mesh.crash(host);
  while (a.registry.lookup('echo') !== undefined) await mesh.advance(1);
  expect(await echo.say('still here')).toBe('still here');
  await a.agents.stop('echo');
  await expect(echo.say('gone')).rejects.toMatchObject({ code: 'REJECTED' });
});

const define = (node: Mesh) =>
  node.agents.define(
    'counter',
    ({ state: count = 0, save }: AgentContext<number>) => ({
      add: async (by: number) => {
        const sum = count + by;
        count = sum;
        await save(sum);
        return sum;
      },
    }),
    { consistency: 'eventual' },
  );

it.each(seeds(5))('seed %i: a node that has just joined finds the agents that run already', async (seed) => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 5, seed });
  const [a, , , , last] = mesh.nodes as Mesh[] as [Mesh, Mesh, Mesh, Mesh, Mesh];
  mesh.crash(last);
  for (const node of mesh.nodes.slice(0, 4)) define(node);
  await mesh.advance(1_000);
  for (let n = 0; n < 5; n++) await a.agents.get<{ add(by: number): number }>('counter', `${n}`).add(5);
  await mesh.advance(1_000);
  const joined = await mesh.restart(last);
  define(joined);
  const calls = [0, 1, 2, 3, 4].map((n) => joined.agents.get<{ add(by: number): number }>('counter', `${n}`).add(1));
  expect(await Promise.all(calls)).toEqual([6, 6, 6, 6, 6]);
});

it('what an agent has just saved is not lost when a node that has not heard of it moves or stops the agent', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 3, seed: 1 });
  const [a, b, c] = mesh.nodes as [Mesh, Mesh, Mesh];
  for (const node of mesh.nodes) define(node);
  await mesh.advance(1_000);
  await a.agents.start('counter', { id: 'ada' });
  await a.agents.move('ada', { to: c.id });
  await mesh.advance(1_000);
  expect(await c.call('ada', 1, { method: 'add' })).toBe(1);
  await a.agents.move('ada', { to: b.id });
  await mesh.advance(1_000);
  expect(await b.call('ada', 1, { method: 'add' })).toBe(2);
  await a.agents.stop('ada');
  await mesh.advance(1_000); // Until all nodes have heard of the last state.
  const ada = await a.agents.start<{ add(by: number): number }>('counter', { id: 'ada' });
  expect(await ada.add(1)).toBe(3);
});

it('a strategy that is a function chooses the node', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 4, seed: 1 });
  const [a, , chosen] = mesh.nodes as [Mesh, Mesh, Mesh];
  const strategy = ({ node }: { readonly node: { readonly id: string } }) => (node.id === chosen.id ? 1 : 0);
  for (const node of mesh.nodes) node.agents.define('echo', () => () => 'here', { placement: { strategy } });
  await mesh.advance(1_000);
  for (const id of ['x', 'y', 'z']) await a.agents.start('echo', { id });
  expect(['x', 'y', 'z'].map((id) => a.registry.lookup(id)?.node)).toEqual([chosen.id, chosen.id, chosen.id]);
});

it.each(seeds(4))('seed %i: a node that stops loses no call, drained before or not', async (seed) => {
  await using mesh = await bank(3, {}, seed);
  const [a, b] = mesh.nodes as [Mesh, Mesh];
  await a.agents.start('account', { id: 'x' });
  if (stateOf(a, 'x')?.node !== b.id) await a.agents.move('x', { to: b.id });
  if (seed % 2 === 0) void b.drain();
  const stopped = b.stop();
  const calls: Promise<unknown>[] = [];
  for (let n = 0; n < 40; n++) {
    calls.push(a.call('x', 1, { method: 'deposit' }));
    await mesh.advance(1);
  }
  await Promise.all(calls);
  await stopped;
  expect(await a.call('x', null, { method: 'balance' })).toBe(40);
});

it('a call, cast or stream by capability waits for the only agent that has it while that starts elsewhere', async () => {
  await using mesh = await simulateMesh({ nodes: 4, seed: 1 });
  const [a, b, c] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh];
  const make = () => ({
    add: (n: number) => n + 1,
    async *list() {
      yield 1;
    },
  });
  for (const node of [b, c]) node.agents.define('adder', make, { capabilities: ['adding'] });
  await a.agents.start('adder', { id: 'only' });
  const host = mesh.nodes.find((node) => node.id === a.agents.list()[0]?.node) as Mesh;
  mesh.crash(host);
  for await (const _ of a.registry.watch({ id: 'only' })) if (a.registry.lookup('only') === undefined) break;
  const asked = { capabilities: 'adding' };
  const called = a.call(asked, 1, { method: 'add' });
  const cast = a.cast(asked, 1, { method: 'add' });
  const streamed = Array.fromAsync(a.stream(asked, null, { method: 'list' }));
  expect(await Promise.all([called, cast, streamed])).toEqual([2, undefined, [1]]);
  await expect(a.call({ capabilities: 'subtracting' }, 1)).rejects.toMatchObject({ code: 'NO_MATCH' });
});

/** A value that was set outlives the process that set it. */
import { expect, it } from 'vitest';
import type { Mesh, Variable } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../links/mirrors.ts';

const limitAt = (node: Mesh, more = {}): Variable<number> =>
  node.variables.float('limit', { min: 0, max: 1_000, default: 500, ...more });
const three = { nodes: [quiet, quiet, quiet] } as const;
const settleMs = 30_000;

it.each([
  [{}, 75],
  [{ resolve: 'lastWriter' }, 50],
  [{ scope: 'zone' }, 75],
])('with %o, a rolling deploy changes no value, and the next set replaces it', async (options, value) => {
  await using sim = await simulateMesh(three);
  const limits = sim.nodes.map((node) => limitAt(node, options));
  await limits[1]?.set(100);
  await sim.advance(100);
  await limits[0]?.set(50);
  await sim.advance(100);
  for (const index of [0, 1, 2]) {
    limits[index] = limitAt(await sim.restart(sim.nodes[index] as Mesh), options);
    await sim.advance(settleMs);
    expect(limits.map((limit) => limit.value)).toEqual([value, value, value]);
  }
  await limits[2]?.set(10);
  await sim.advance(100);
  expect(limits.map((limit) => limit.value)).toEqual([10, 10, 10]);
});

it('outlasts a restart of all nodes, also with another default, until its node withdraws it', async () => {
  await using sim = await simulateMesh(three);
  await limitAt(sim.nodes[0]).set(50);
  for (const node of sim.nodes) sim.crash(node);
  const nodes = await Promise.all(sim.nodes.map((node) => sim.restart(node)));
  const limits = nodes.map((node) => limitAt(node, { default: 600 }));
  await sim.advance(settleMs);
  expect(limits.map((limit) => limit.value)).toEqual([50, 50, 50]);
  limits[0]?.withdraw();
  await sim.advance(settleMs);
  sim.crash(nodes[0] as Mesh);
  await sim.advance(settleMs);
  expect(limits.map((limit) => limit.value)).toEqual([600, 600, 600]);
});

it('reaches a new node after all that defined it have stopped, until it is forgotten', async () => {
  await using sim = await simulateMesh({ nodes: [quiet] });
  const first = await sim.add(quiet);
  const limit = limitAt(first);
  await limit.set(40);
  await limit.set(50);
  await first.stop();
  await sim.advance(settleMs);
  const second = await sim.add(quiet);
  {
    using again = limitAt(second);
    expect(await again.get()).toBe(50);
  }
  expect(await second.variables.forget('limit')).toBe(true);
  expect(await limitAt(second).get()).toBe(500);
});

it('is stored by a witness if its node had no quorum, and has crashed', async () => {
  await using sim = await simulateMesh({ nodes: [quiet] });
  const [setter, witness] = [await sim.add(quiet), await sim.add(quiet)];
  const seen = limitAt(witness);
  sim.partition([sim.nodes[0]]);
  await limitAt(setter).set(50);
  await sim.advance(100);
  sim.crash(setter);
  await sim.advance(settleMs);
  expect(seen.value).toBe(50);
  sim.heal();
  await sim.advance(4 * settleMs);
  sim.crash(witness);
  await sim.advance(settleMs);
  expect(await limitAt(sim.nodes[0]).get()).toBe(50);
});

it('ends with a withdrawal, even if its handle is disposed of at once and nobody stores it', async () => {
  await using sim = await simulateMesh({ nodes: 3, validators: 1 });
  const [own, other] = [limitAt(sim.nodes[1]), limitAt(sim.nodes[2])];
  sim.crash(sim.nodes[0]);
  const before = other.value;
  await own.set(50);
  await sim.advance(5_000);
  expect(other.value).toBe(50);
  own.withdraw();
  own[Symbol.dispose]();
  await sim.advance(5_000);
  expect(other.value).toBe(before);
});

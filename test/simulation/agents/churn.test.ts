/** Many agents on nodes that are killed, cut off and started again: in the end each runs exactly once, with the state that it saved. */
import { describe, expect, it } from 'vitest';
import type { AgentContext, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { costly, seeds, size } from '../seeds.ts';

const host = (node: Mesh) =>
  node.agents.define(
    'counter',
    ({ state = 0, save }: AgentContext<number>) => {
      let count = state;
      return {
        async add(by: number) {
          count += by;
          await save(count);
          return count;
        },
      };
    },
    { consistency: 'eventual' },
  );

async function until(mesh: SimulatedMesh, isSo: () => boolean): Promise<void> {
  for (let waited = 0; !isSo(); waited += 100) {
    if (waited > 600_000) throw new Error(`Not so after ten minutes: ${isSo}`);
    await mesh.advance(100);
  }
}

/** Where each node believes that the agents run. */
const placesSeen = (mesh: SimulatedMesh): readonly string[] =>
  mesh.nodes.map((node) =>
    node.registry
      .query({ kind: 'counter' })
      .map(({ id, node: at }) => `${id} ${at}`)
      .join(),
  );

async function runsOnceEverywhere(mesh: SimulatedMesh, agents: number): Promise<void> {
  await until(
    mesh,
    () => new Set(placesSeen(mesh)).size === 1 && mesh.nodes[0]?.registry.count({ kind: 'counter' }) === agents,
  );
  await mesh.advance(20_000);
  expect(new Set(placesSeen(mesh)).size).toBe(1);
  // Each node runs those that all believe to run there, and no others.
  const here = mesh.nodes.map((node) => node.registry.count({ kind: 'counter' }, { scope: 'node' }));
  expect(here.reduce((sum, count) => sum + count, 0)).toBe(agents);
}

describe.each(seeds(costly(2)))('seed %i', (seed) => {
  it('100 agents on ten nodes, one of which is killed every 5 s and started again', { tags: ['large'] }, async () => {
    await using mesh = await simulateMesh({ nodes: 10, seed });
    for (const node of mesh.nodes) host(node);
    const ids = Array.from({ length: 100 }, (_, index) => `agent-${index}`);
    await Promise.all(ids.map((id, index) => (mesh.nodes[index % 10] as Mesh).agents.start('counter', { id })));
    const counts = new Map<string, number>();
    for (let round = 0; round < 10; round++) {
      const caller = mesh.nodes[(round + 5) % 10] as Mesh;
      const answers = await Promise.allSettled(ids.map((id) => caller.call<number>(id, 1, { method: 'add' })));
      for (const [index, answer] of answers.entries())
        if (answer.status === 'fulfilled') counts.set(ids[index] as string, answer.value);
      await mesh.advance(1_000);
      const victim = mesh.nodes[round % 10] as Mesh;
      mesh.crash(victim);
      await mesh.advance(2_000);
      host(await mesh.restart(victim));
      await mesh.advance(2_000);
    }
    await runsOnceEverywhere(mesh, 100);
    const caller = mesh.nodes[0] as Mesh;
    for (const id of ids)
      expect(await caller.call<number>(id, 0, { method: 'add' }), id).toBeGreaterThanOrEqual(counts.get(id) ?? 0);
  });

  it('agents on ten nodes that are cut in two, again and again', { tags: ['large'] }, async () => {
    await using mesh = await simulateMesh({ nodes: 10, seed });
    for (const node of mesh.nodes) host(node);
    const ids = Array.from({ length: size(50, 200) }, (_, index) => `agent-${index}`);
    await Promise.all(ids.map((id, index) => (mesh.nodes[index % 10] as Mesh).agents.start('counter', { id })));
    for (let round = 0; round < size(4, 12); round++) {
      await Promise.all(ids.map((id) => mesh.nodes[0].call(id, 1, { method: 'add' })));
      await mesh.advance(1_000);
      mesh.partition(mesh.nodes.filter((_, index) => (index + round) % 3 === 0));
      await mesh.advance(10_000);
      mesh.heal();
      await mesh.advance(5_000);
    }
    await runsOnceEverywhere(mesh, ids.length);
    for (const id of ids) expect(await mesh.nodes[0].call(id, 0, { method: 'add' }), id).toBe(size(4, 12));
  });

  it('agents on many nodes, one of which shuts down each second', { tags: ['large'] }, async () => {
    const agents = size(150, 1_000);
    await using mesh = await simulateMesh({ nodes: size(20, 100), seed });
    const runs = new Map<string, number>();
    for (const node of mesh.nodes) {
      const worker = ({ id, signal }: AgentContext) => {
        runs.set(id, (runs.get(id) ?? 0) + 1);
        signal.addEventListener('abort', () => runs.set(id, (runs.get(id) ?? 0) - 1));
        return () => 'done';
      };
      node.agents.define('worker', worker, { consistency: 'eventual', count: agents });
    }
    const [first] = mesh.nodes as readonly Mesh[] as [Mesh];
    await until(mesh, () => first.registry.count({ kind: 'worker' }) === agents);
    const leavers = mesh.nodes.slice(1, size(9, 21));
    const stopped = leavers.map(async (node, index) => {
      await mesh.advance(1_000 * index);
      await node.stop();
    });
    await Promise.all(stopped);
    await mesh.advance(30_000);
    expect(first.registry.count({ kind: 'worker' })).toBe(agents);
    expect([...runs.values()].filter((count) => count !== 1)).toEqual([]);
  });
});

/** What kinds ask for per zone and per node, through a partition between the zones. */
import { expect, it } from 'vitest';
import type { AgentContext, AgentKindOptions, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

/** Three nodes in `north` and two in `south`, which all can run counters that save each number before they answer. */
async function zones(options: AgentKindOptions<number>): Promise<{ mesh: SimulatedMesh; starts: string[] }> {
  const mesh: SimulatedMesh = await simulateMesh({
    nodes: ['north', 'north', 'north', 'south', 'south'].map((zone, index) => ({ zone, name: `n${index}` })),
    seed: 1,
  });
  const starts: string[] = [];
  const counter = ({ id, state = 0, save }: AgentContext<number>) => {
    starts.push(id);
    let count = state;
    return async () => {
      count += 1;
      await save(count);
      return count;
    };
  };
  for (const node of mesh.nodes) node.agents.define('c', counter, { consistency: 'eventual', ...options });
  await mesh.advance(10_000);
  return { mesh, starts };
}

const running = (node: Mesh): readonly string[] =>
  node.agents.list().flatMap(({ id, state }) => (state === 'running' ? [id] : []));

it.each([
  [{ perZone: 1 }, 'c-south-1', ['c-north-1', 'c-south-1']],
  [{ onEveryNode: true }, 'c@n3', ['c@n0', 'c@n1', 'c@n2', 'c@n3', 'c@n4']],
] as const)('agents of a zone that is cut off go on, with what they save meanwhile: %j', async (options, id, all) => {
  const { mesh, starts } = await zones(options);
  await using _ = mesh;
  const [a, , , d, e] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh, Mesh];
  expect(running(a)).toEqual(all);
  expect(await a.call(id, null)).toBe(1);
  mesh.partition([d, e]);
  await mesh.advance(20_000);
  expect(await e.call(id, null)).toBe(2);
  await mesh.advance(20_000);
  expect(await e.call(id, null)).toBe(3);
  mesh.heal();
  await mesh.advance(20_000);
  expect(await a.call(id, null)).toBe(4);
  expect(running(a)).toEqual(all);
  expect(starts.sort()).toEqual(all);
});

it('when a zone is lost, its agents start again in it, with their state', async () => {
  const { mesh } = await zones({ perZone: 1 });
  await using _ = mesh;
  const [a, , , d, e] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh, Mesh];
  expect(await a.call('c-south-1', null)).toBe(1);
  await mesh.advance(1_000);
  mesh.crash(d);
  mesh.crash(e);
  await mesh.advance(30_000);
  expect(running(a)).toEqual(['c-north-1']);
  const back = await mesh.restart(d);
  back.agents.define(
    'c',
    ({ state = 0 }: AgentContext<number>) =>
      () =>
        state,
    { consistency: 'eventual', perZone: 1 },
  );
  await mesh.advance(20_000);
  expect(await a.call('c-south-1', null)).toBe(1);
});

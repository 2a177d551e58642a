/** Several callers ask for agents at the same moment. */
import { expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { type Account, account, bank, stateOf } from './bank.ts';

it('of two moves at the same moment one is told so', async () => {
  await using mesh = await bank(4);
  const [a, b, c, d] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh];
  await a.agents.start('account', { id: 'x' });
  if (stateOf(a, 'x')?.node !== b.id) await a.agents.move('x', { to: b.id });
  const moves = await Promise.allSettled([c, d].map(({ id }) => a.agents.move('x', { to: id })));
  expect(moves.map((move) => (move.status === 'rejected' ? move.reason.code : 'moved')).sort()).toEqual([
    'CONFLICT',
    'moved',
  ]);
});

it('a move back at once is carried out, also if the caller has seen the registration before the spec', async () => {
  await using mesh = await bank(5);
  const [caller, ...hosts] = mesh.nodes as [Mesh, ...Mesh[]];
  await caller.agents.start('account', { id: 'x' });
  const route = [0, 1, 0, 2, 0, 3, 1, 3, 2, 3, 2, 1];
  for (const index of [...route, ...route]) {
    const { id: to } = hosts[index] as Mesh;
    await caller.agents.move('x', { to });
    expect(caller.registry.lookup('x')?.node).toBe(to);
  }
});

it('agents that must be apart are, also when many nodes place them at once', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 6, seed: 3 });
  for (const node of mesh.nodes) node.agents.define('solo', () => () => 1, { placement: { apart: ['solo'] } });
  await mesh.advance(2_000);
  await Promise.all(mesh.nodes.map((node, index) => node.agents.start('solo', { id: `s${index}` })));
  await mesh.advance(1_000); // Until this node has heard of the last change.
  const hosts = (mesh.nodes[0] as Mesh).agents.list().map(({ node }) => node);
  expect(new Set(hosts).size).toBe(6);
});

it('nodes that define a kind and ask for one agent at the same moment share it', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 4, seed: 1 });
  const sums = await Promise.all(
    mesh.nodes.map((node) => {
      node.agents.define('account', account);
      return node.agents.get<Account>('account', 'acme').deposit(10);
    }),
  );
  expect(sums.sort()).toEqual([10, 20, 30, 40]);
});

it('a caller that gives up, or whose mesh stops, harms nobody else', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 3, seed: 1 });
  const [a, b, c] = mesh.nodes as [Mesh, Mesh, Mesh];
  const hasty = a.agents.start('w', { id: 'x', timeoutMs: 1_000 });
  const patient = b.agents.start('w', { id: 'x' });
  await expect(hasty).rejects.toMatchObject({ code: 'TIMED_OUT' });
  const pending = a.agents.start('nobody hosts this');
  const refused = expect(pending).rejects.toMatchObject({ code: 'STOPPED' });
  await a.stop();
  await refused;
  c.agents.define('w', () => () => 1);
  expect((await patient).id).toBe('x');
});

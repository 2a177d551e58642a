import { expect, it } from 'vitest';
import type { AgentContext, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { costly, seeds } from '../seeds.ts';

/** Written by agents, as a database that compares fencing tokens. */
class Store {
  highest = 0;
  readonly refused: number[] = [];
  readonly accepted: number[] = [];
  write(token: number): boolean {
    if (token < this.highest) this.refused.push(token);
    else this.accepted.push(token);
    this.highest = Math.max(token, this.highest);
    return this.accepted.at(-1) === token;
  }
}

it.each(seeds(costly(3)))(
  'seed %i: an exclusive agent has one holder of a valid token at a time, whatever fails',
  async (seed) => {
    await using mesh = (await simulateMesh({ nodes: 5, seed })) as SimulatedMesh;
    const store = new Store();
    /** Runs that have a grant now. */
    const holders = new Map<number, Mesh>();
    const define = (node: Mesh): void => {
      node.agents.define(
        'leader',
        ({ token = 0, signal }: AgentContext) => {
          for (const [other, where] of holders) {
            // A run whose node was cut off may not know yet that it has lost the grant, but the store refuses it.
            expect(other, `${where.id} holds a token as high`).toBeLessThan(token);
          }
          holders.set(token, node);
          signal.addEventListener('abort', () => holders.delete(token));
          return { write: () => store.write(token) };
        },
        { consistency: 'strong' },
      );
    };
    for (const node of mesh.nodes) define(node);
    const [a] = mesh.nodes as [Mesh];
    await a.agents.start('leader', { id: 'boss', timeoutMs: 600_000 });
    for (let round = 0; round < 8; round++) {
      const host = mesh.nodes.find((node) => node.id === a.registry.lookup('boss')?.node);
      const victim = host ?? (mesh.nodes[round % 5] as Mesh);
      if (round % 2 === 0) {
        mesh.partition([victim]);
        await mesh.advance(45_000);
        mesh.heal();
      } else if (victim !== a) {
        mesh.crash(victim);
        await mesh.advance(40_000);
        define(await mesh.restart(victim));
      }
      await mesh.advance(20_000);
      for (const node of mesh.nodes) await node.call('boss', null, { method: 'write' }).catch(() => undefined);
    }
    await mesh.advance(60_000);
    const places = new Set(mesh.nodes.map((node) => node.registry.lookup('boss')?.node));
    expect([places.size, places.has(undefined)]).toEqual([1, false]);
    expect(store.accepted.length).toBeGreaterThan(10);
    expect(store.accepted).toEqual([...store.accepted].sort((x, y) => x - y));
  },
);

it('does not give up an exclusive agent because the validators were out of reach', async () => {
  await using mesh = await simulateMesh({ nodes: 2, seed: 1, validators: 1 });
  const [validator, host] = mesh.nodes;
  host.agents.define('leader', () => () => 'here', { consistency: 'strong', maxFailures: 0 });
  await host.agents.start('leader', { id: 'boss' });
  mesh.partition([validator]);
  await mesh.advance(40_000);
  expect(host.registry.lookup('boss')).toBeUndefined();
  mesh.heal();
  expect(await host.call('boss', null)).toBe('here');
});

/** Calls between nodes that are not neighbours, whose connection is closed when it is no longer used. */
import { afterEach, expect, it, vi } from 'vitest';
import type { Mesh } from '../../../src/node/mesh.ts';
import { SimulatedNetwork } from '../../../src/p2p/simulated/network.ts';
import { simulateMesh } from '../../../src/testing.ts';

afterEach(() => void vi.restoreAllMocks());

it('a call that begins while the callee closes the connection as surplus is answered', async () => {
  await using sim = await simulateMesh({ nodes: 14, validators: 1, latency: 50 });
  const others = sim.nodes.slice(1);
  const handler = vi.fn();
  for (const node of others) await node.registry.register(node.id, () => void handler());
  await sim.advance(25_000);
  const isConnected = (from: Mesh, to: Mesh): boolean => from.status().peers.some(({ id }) => id === to.id);
  const strangers = others.flatMap((from, index) =>
    others.slice(0, index).flatMap((to) => (isConnected(from, to) ? [] : [{ from, to }])),
  );
  for (const { from, to } of strangers) await from.call(to.id, null);

  // The second call of each pair leaves before its node learns that the connection has been closed.
  const calls: Promise<unknown>[] = [];
  const waiting = new Set(strangers);
  const { disconnect } = SimulatedNetwork.prototype;
  vi.spyOn(SimulatedNetwork.prototype, 'disconnect').mockImplementation(function (this: SimulatedNetwork, peer) {
    for (const pair of waiting) {
      if (pair.to.id !== this.self || pair.from.id !== peer) continue;
      waiting.delete(pair);
      calls.push(pair.from.call(pair.to.id, null).catch((error: Error) => error.message));
    }
    return disconnect.call(this, peer);
  });
  await sim.advance(200_000);

  expect(calls.length).toBeGreaterThan(0);
  expect(await Promise.all(calls)).toEqual(calls.map(() => undefined));
  expect(handler).toHaveBeenCalledTimes(strangers.length + calls.length);
  expect([...waiting].some(({ from, to }) => !isConnected(from, to))).toBe(true);
});

it('connections with validators are not closed as surplus, since they would be dialled again at once', async () => {
  await using sim = await simulateMesh({ nodes: 14, validators: 2 });
  await sim.advance(90_000);
  const disconnect = vi.spyOn(SimulatedNetwork.prototype, 'disconnect');
  await sim.advance(70_000);
  expect(disconnect).not.toHaveBeenCalled();
});

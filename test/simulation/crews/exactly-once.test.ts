/**
 * Four devices and their office exchange numbered messages through random partitions and crashes, over connections,
 * shared uplinks and couriers. The couriers drop, repeat and reorder. Each message must run once and in order.
 */
import { expect, it, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh } from '../../../src/index.ts';
import { seam } from '../links/bare-link.ts';
import { agent, photoOf, upTo } from '../links/mail.ts';
import { seeds, size } from '../seeds.ts';
import { notesOf, shop } from './shop.ts';

const parties = ['hub', 'a', 'b', 'c', 'd'];
/** Longer than the agents keep their runs, so only the cursors can recognise a repeat. */
const longMs = 70_000;

/** Each party has an agent for each other one. */
const agentAt = (at: string, other: string): string => (at === 'hub' ? `ledger/${other}` : `till/${at}/${other}`);

it.each(seeds(8))('each message runs once and in order, with no false loss (seed %i)', async (seed) => {
  const rng = seededRng(seed);
  const below = (limit: number): number => rng.below(limit);
  await using world = await shop(parties.slice(1), { seed, zoneLatency: { minMs: 1, maxMs: 30 } });
  const { sim } = world;
  const meshOf = (party: string): Mesh => sim.nodes[parties.indexOf(party)] as Mesh;
  const off = new Set<string>();
  const pairs = parties.flatMap((from) =>
    parties.filter((to) => to !== from).map((to) => ({ from, to, sent: [] as number[] })),
  );

  let isFaulty = true;
  let carried = 0;
  function makeUnreliable(mesh: Mesh): void {
    const links = seam(mesh);
    const { ask } = links;
    const earlier: Parameters<typeof ask>[] = [];
    vi.spyOn(links, 'ask').mockImplementation(async (...call) => {
      const [peer, request, input] = call;
      if (request.name !== 'courier.offer') return ask(...call);
      carried += (input as { items: unknown[] }).items.length;
      const fault = isFaulty ? below(8) : -1;
      const [, , old] = earlier[below(earlier.push(call))] ?? call;
      if (fault === 0) await Promise.allSettled([ask(peer, request, old)]);
      if (fault === 1) await ask(...call);
      if (fault === 1 || fault === 2) throw new QuorateError('UNKNOWN_OUTCOME', 'The courier has dropped it.');
      return ask(...call);
    });
  }
  sim.nodes.forEach(makeUnreliable);

  // A photo is noted as its length.
  let next = 40_000;
  async function trade(): Promise<void> {
    for (const { from, to, sent } of pairs) {
      if (off.has(from) || below(3) > 0) continue;
      const items = upTo(1 + below(below(6) === 0 ? 60 : 3)).map(() => next++);
      sent.push(...items);
      const withPhotos = items.map((item) => (below(40) === 0 ? photoOf(item) : item));
      await agent(meshOf(from), agentAt(from, to)).tell({ to: agentAt(to, from), items: withPhotos });
    }
  }
  async function check(isComplete: boolean): Promise<void> {
    for (const { from, to, sent } of pairs.filter((pair) => !off.has(pair.to))) {
      const notes = await notesOf(meshOf(to), agentAt(to, from));
      expect(notes, `from ${from} to ${to}`).toEqual(isComplete ? sent : sent.slice(0, notes.length));
    }
  }
  async function switchOn(party: string): Promise<void> {
    if (off.delete(party)) makeUnreliable(world.deploy(await sim.restart(meshOf(party))));
  }

  for (let round = 0; round < size(10, 30); round++) {
    await trade();
    // The fault meets the batches or their receipts on the way.
    await sim.advance(below(below(2) === 0 ? 100 : 4_000));
    const victim = parties[below(parties.length)] as string;
    if (below(3) > 0) {
      sim.heal();
      for (const { from, to } of pairs.filter(() => below(5) < 2)) sim.cut([meshOf(from)], [meshOf(to)]);
    } else if (off.has(victim)) await switchOn(victim);
    else {
      off.add(victim);
      sim.crash(meshOf(victim));
    }
    await trade();
    await sim.advance(below(longMs) + below(longMs));
    await check(false);
  }

  // In the end, the parties only ever meet in pairs, and most of them never do.
  isFaulty = false;
  for (const party of parties) await switchOn(party);
  const chain = parties.slice(1).map((party, at) => [parties[at] as string, party]);
  for (const pair of upTo(3)
    .flatMap(() => [...chain, ...chain.toReversed().slice(1, -1)])
    .concat(chain.slice(0, 1))) {
    world.split(pair.map(meshOf));
    await sim.advance(100_000);
  }
  await check(true);
  expect(carried).toBeGreaterThan(0);
  for (const mesh of sim.nodes)
    for (const channel of mesh.health().channels ?? []) expect(channel).toMatchObject({ backlog: 0, losses: [] });
  sim.heal();
  await sim.advance(100_000);
  expect(sim.nodes.flatMap((mesh) => seam(mesh).carried())).toEqual([]);
});

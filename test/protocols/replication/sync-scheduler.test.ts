import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';
import { SyncScheduler } from '../../../src/protocols/replication/sync-scheduler.ts';

const peers = ['p0', 'p1', 'p2', 'p3', 'p4', 'p5'] as NodeId[];
const [peer] = peers as [NodeId];

describe('SyncScheduler', () => {
  function scheduler(run: (peer: NodeId) => Promise<string>) {
    const world = new SimulatedWorld({ seed: 1 });
    return { world, scheduler: new SyncScheduler(world.clock, seededRng(1), run) };
  }

  it('runs few at a time and one per peer, and none is forgotten', async () => {
    const ends: (() => void)[] = [];
    const started: NodeId[] = [];
    const { world, scheduler: each } = scheduler((which) => {
      started.push(which);
      return new Promise((resolve) => ends.push(() => resolve('')));
    });
    for (const which of [...peers, ...peers]) each.request(which, 'urgent');
    await world.run(1);
    expect(started).toEqual(peers.slice(0, 3));
    expect(each.running).toBe(3);
    while (started.length < 9) {
      ends.splice(0).forEach((end) => {
        end();
      });
      await world.run(200);
    }
    expect(started.slice(3, 6).sort()).toEqual(peers.slice(3));
    // Asked again while they ran: what came too late for the first run is in the second.
    expect(started.slice(6).sort()).toEqual(peers.slice(0, 3));
  });

  it('keeps an interval, doubled with each fruitless run and short again after a fruitful one', async () => {
    const times: number[] = [];
    let state = 'same';
    const { world, scheduler: each } = scheduler(async () => {
      times.push(world.now);
      return state;
    });
    const gapOfNext = async (): Promise<number> => {
      const before = times.length;
      each.request(peer, 'relaxed');
      await world.until(() => times.length > before, 100_000);
      return (times.at(-1) as number) - (times.at(-2) ?? Number.NaN);
    };
    await gapOfNext();
    const first = await gapOfNext();
    expect(first).toBeGreaterThanOrEqual(1_000);
    expect(first).toBeLessThanOrEqual(1_200);
    await gapOfNext();
    const third = await gapOfNext();
    expect(third).toBeGreaterThanOrEqual(4_000);
    for (let i = 0; i < 8; i++) await gapOfNext();
    expect(await gapOfNext()).toBeLessThanOrEqual(36_000);
    state = 'new';
    await gapOfNext();
    expect(await gapOfNext()).toBeLessThanOrEqual(1_200);
  });

  it('lets an urgent reason overtake a relaxed one, and drops what is gone', async () => {
    let runs = 0;
    const { world, scheduler: each } = scheduler(async () => `${runs++}`);
    each.request(peer, 'urgent');
    await world.run(1);
    each.request(peer, 'relaxed');
    each.request(peer, 'urgent');
    await world.run(150);
    expect(runs).toBe(2);
    each.request(peer, 'urgent');
    each.drop(peer);
    await world.run(10_000);
    expect(runs).toBe(2);
    each.stop();
    each.request(peer, 'urgent');
    await world.run(10_000);
    expect(runs).toBe(2);
  });
});

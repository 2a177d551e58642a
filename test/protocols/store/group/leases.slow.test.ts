/** A live holder keeps what it holds: on links that lose a fifth of the packets, and through a moment in which everything takes long. */
import { expect, test } from 'vitest';
import type { Rng } from '../../../../src/base/runtime/clock.ts';
import { OrderedLocks } from '../../../../src/protocols/coordination/primitives/locks/ordered-locks.ts';
import { LockReducer } from '../../../../src/protocols/coordination/primitives/locks/reducer.ts';
import { seeds } from '../../../simulation/seeds.ts';
import { toolsOver } from '../local-store.ts';
import { GroupWorld } from './group-world.ts';

const leaseMs = 3_000;

/** What TCP makes of lost packets: it sends them again, and later ones wait behind them. */
function lossy(rng: Rng, share: number): number {
  let delayMs = 4 + 2 * rng.float();
  while (rng.float() < share) delayMs += 200;
  return delayMs;
}

/** Holds a lock for a minute, from a node that is no validator; gives when it was lost, in seconds. */
async function holdForAMinute(seed: number, delay: (rng: Rng, now: number) => number): Promise<number | undefined> {
  let now = 0;
  const group = new GroupWorld({
    seed,
    reducers: () => [new LockReducer()],
    world: { delay: (rng) => delay(rng, now) },
  });
  const { world } = group;
  await group.found();
  const { ordering, identity, network } = await group.join(1);
  const grants = new OrderedLocks(toolsOver(ordering, identity, network.clock));
  const lock = await world.settled(grants.lock('door', { leaseMs }));
  for (now = 1; now <= 60; now++) {
    await world.run(1_000);
    if (!lock.held) return now;
  }
  return undefined;
}

test.each(seeds(4))('at a loss of 20 percent, seed %i', async (seed) => {
  expect(await holdForAMinute(seed, (rng) => lossy(rng, 0.2))).toBeUndefined();
});

test.each([5, 6])('when every link takes 300 ms for 10 s, seed %i', async (seed) => {
  const delay = (rng: Rng, now: number): number => (now > 10 && now <= 20 ? 300 : 2) * (1 + 0.1 * rng.float());
  expect(await holdForAMinute(seed, delay)).toBeUndefined();
});

import { expect, it } from 'vitest';
import { LockReducer } from '../../../../src/protocols/coordination/primitives/locks/reducer.ts';
import { localNode } from '../local-store.ts';

it.each([-600_000, 600_000])('deadlines are kept when somebody sets the wall clock: by %i ms', async (ms) => {
  const { store, clock, ordering } = localNode([new LockReducer()]);
  const limits = { permits: 1, count: 1, leaseMs: 30_000, waitMs: 0 };
  const lock = { kind: 'grant.acquire', name: 'l', id: '0'.repeat(32), sort: 'lock', ...limits };
  const isHeld = async (): Promise<boolean> => {
    const answer = await store.client.query({ kind: 'grant.inspect', name: 'l' } as never);
    return answer.ok && (answer.value as { holders: unknown[] } | undefined)?.holders.length === 1;
  };
  await clock.advance(1_000);
  await store.client.submit(lock as never);
  clock.jumpWall(ms);
  // Holders give up a tenth before the end, so it may come that much earlier or later.
  await clock.advance(27_000);
  expect(await isHeld()).toBe(true);
  await clock.advance(7_000);
  expect(await isHeld()).toBe(false);
  ordering.stop();
});

import { expect, it } from 'vitest';
import { DrainWaiters } from '../../../src/p2p/channels/drain-waiters.ts';

it('settles all who wait, each once', async () => {
  const waiters = new DrainWaiters();
  const drained = [waiters.wait(), waiters.wait()];
  waiters.resolveAll();
  waiters.rejectAll(() => new Error('too late'));
  expect(await Promise.all(drained)).toEqual([undefined, undefined]);

  const closed = waiters.wait();
  waiters.rejectAll(() => new Error('closed'));
  await expect(closed).rejects.toThrow('closed');
});

import { expect, it } from 'vitest';
import { FaultBoundary } from '../../../src/base/runtime/fault-boundary.ts';
import type { FeedStore } from '../../../src/crdt/feeds/feed-store.ts';
import { Publisher } from '../../../src/protocols/replication/publisher.ts';
import { storeOf } from '../../crdt/feeds/feed-harness.ts';
import { ManualClock } from '../../manual-clock.ts';

it('sends what could not be sent at once, and the process goes on', async () => {
  const clock = new ManualClock();
  const faultBoundary = new FaultBoundary(clock, () => undefined);
  const envelope = new Uint8Array(1);
  let failures = 2;
  const store = {
    dirty: true,
    on: () => () => undefined,
    flush: () => {
      if (failures-- > 0) throw new Error('A fault.');
      store.dirty = false;
      return [envelope];
    },
  };
  const sent: Uint8Array[] = [];
  const publisher = new Publisher({
    store: store as unknown as FeedStore,
    clock: faultBoundary.clockOf('replication'),
    send: async (bytes) => void sent.push(bytes),
  });
  publisher.start();
  await undefined;
  expect(sent).toEqual([]);
  for (let turn = 0; turn < 10; turn++) clock.turn(50);
  expect(sent).toEqual([envelope]);
  expect(faultBoundary.failing()).toMatchObject([{ part: 'replication', failures: 1 }]);
});

it('settles when the only pending writes were sent by `flushStore`', async () => {
  const clock = new ManualClock();
  const store = storeOf('ada');
  const publisher = new Publisher({ store, clock, send: async () => undefined });
  publisher.start();
  store.set('registry', 'key', 1);
  const settled = publisher.settled();
  publisher.flushStore('registry');
  await expect(settled).resolves.toBeUndefined();
});

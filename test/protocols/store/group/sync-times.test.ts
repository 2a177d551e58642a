import { expect, test } from 'vitest';
import { SyncTimes } from '../../../../src/protocols/store/group/state/sync-times.ts';
import { ManualClock } from '../local-store.ts';

function measured() {
  const clock = new ManualClock();
  const syncs = new SyncTimes(clock);
  const write = async (times: readonly number[], bytes = 100): Promise<void> => {
    for (const ms of times) {
      const end = syncs.onWrite(bytes);
      await clock.advance(ms);
      end();
    }
  };
  return { clock, syncs, write };
}

test('the typical time ignores single slow writes, and is forgotten when the disk rests', async () => {
  const { clock, syncs, write } = measured();
  await write([2_000, 2_000]);
  expect(syncs.typicalMs).toBeUndefined();
  await write([4, 4, 4]);
  expect(syncs.typicalMs).toBe(4);
  await clock.advance(301_000);
  expect([syncs.typicalMs, clock.pending]).toEqual([undefined, 0]);
});

test('a large write counts with its time for one mebibyte', async () => {
  const { syncs, write } = measured();
  await write([800, 800, 800], 16 << 20);
  expect(syncs.typicalMs).toBe(50);
});

test('a blocked event loop is not taken for a slow disk', async () => {
  const { clock, syncs } = measured();
  for (let writes = 0; writes < 4; writes++) {
    const end = syncs.onWrite(100);
    clock.sleep(8_000);
    // Either the timers or the end of the write may come first.
    if (writes % 2 === 0) await clock.advance(0);
    expect(syncs.typicalMs ?? 0).toBeLessThanOrEqual(50);
    end();
  }
  expect(syncs.typicalMs).toBe(50);
});

test('a write that does not end counts while it lasts', async () => {
  const { clock, syncs, write } = measured();
  await write([4, 4, 4]);
  syncs.onWrite(100);
  await clock.advance(6_000);
  expect(syncs.typicalMs).toBe(6_000);
});

test('writes that overlap each count with their own time', async () => {
  const { clock, syncs, write } = measured();
  syncs.onWrite(100);
  await write([4, 4, 4]);
  expect(syncs.typicalMs).toBe(4);
  await clock.advance(6_000);
  expect(syncs.typicalMs).toBe(6_012);
});

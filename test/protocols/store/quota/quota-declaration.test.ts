/** A validator's quota follows its disk. */
import { expect, it } from 'vitest';
import { MapReducer } from '../../../../src/protocols/coordination/primitives/atoms/map-reducer.ts';
import { atomsOver } from '../../../../src/protocols/coordination/primitives/atoms/ordered-atoms.ts';
import { unwrap } from '../../../../src/protocols/store/client/answers.ts';
import { declareQuota } from '../../../../src/protocols/store/quota/quota-declaration.ts';
import { localNode } from '../local-store.ts';
import { noise } from '../values/samples.ts';

it('is declared at once, again when the free space has changed much, and not while that is unknown', async () => {
  const { store, clock } = localNode([new MapReducer()]);
  let commands = 0;
  store.client.onLatency(() => commands++);
  let freeDiskBytes: number | undefined = 30e9;
  const room = async () => (freeDiskBytes ? { freeDiskBytes, memoryBytes: Number.POSITIVE_INFINITY } : undefined);
  const over = new AbortController();
  const declaring = declareQuota(store, { chosenBytes: undefined, room, hasRunOut: () => false, f: 0 }, over.signal);
  const after = async (free: number | undefined) => {
    freeDiskBytes = free;
    await clock.advance(300_000);
    const answer = await store.client.query({ kind: 'storage.usage' });
    return [answer.ok && Math.round((answer.value as { quota: number }).quota / 1e9), commands];
  };
  expect(await after(30e9)).toEqual([10, 1]);
  expect(await after(29e9)).toEqual([10, 1]);
  expect(await after(9e9)).toEqual([3, 2]);
  expect(await after(undefined)).toEqual([3, 2]);
  expect(await after(60e9)).toEqual([20, 3]);
  over.abort();
  await declaring;
  expect(await after(3e9)).toEqual([20, 3]);
});

it('grows with cold values far beyond the disk, and still stops those that stay there', async () => {
  const { store, clock } = localNode([new MapReducer()]);
  let [cold, freeDiskBytes] = [0, 3_300_000];
  const room = async () => ({ freeDiskBytes, memoryBytes: Number.POSITIVE_INFINITY });
  const source = { chosenBytes: undefined, room, hasRunOut: () => false, f: 0 };
  const over = new AbortController();
  const declaring = declareQuota(store, { ...source, coldBytes: () => cold }, over.signal);
  const write = async (seed: number) => {
    await clock.advance(30_000);
    await atomsOver(store).map('m').set(String(seed), noise(500_000, seed));
  };
  for (; cold < 8e6; cold += 500_000) await write(cold);
  const { bytes, quota } = unwrap(await store.client.query({ kind: 'storage.usage' })) as {
    bytes: number;
    quota: number;
  };
  expect(bytes / quota).toBeLessThan(0.75);
  for (const seed of [1, 2]) {
    await write(seed);
    freeDiskBytes -= 1e6;
  }
  await expect(write(3)).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  over.abort();
  await declaring;
});

/** A validator's quota follows its disk. */
import { expect, it } from 'vitest';
import { MapReducer } from '../../../../src/protocols/coordination/primitives/atoms/map-reducer.ts';
import { declareQuota } from '../../../../src/protocols/coordination/storage/quota-declaration.ts';
import { localNode } from '../local-tools.ts';

it('is declared at once, again when the free space has changed much, and not while that is unknown', async () => {
  const { tools, clock } = localNode([new MapReducer()]);
  let commands = 0;
  tools.client.onLatency(() => commands++);
  let freeDiskBytes: number | undefined = 30e9;
  const room = async () => (freeDiskBytes ? { freeDiskBytes, memoryBytes: Number.POSITIVE_INFINITY } : undefined);
  const over = new AbortController();
  const declaring = declareQuota(
    tools,
    { chosenBytes: undefined, room, hasRunOut: () => false, f: 0, takesRoom: async () => true },
    over.signal,
  );
  const after = async (free: number | undefined) => {
    freeDiskBytes = free;
    await clock.advance(300_000);
    const answer = await tools.client.query({ kind: 'storage.usage' });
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

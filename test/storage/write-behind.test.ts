import { expect, it, vi } from 'vitest';
import { OrderedMap } from '../../src/base/collections/ordered-map.ts';
import { MemoryChunkStore } from '../../src/storage/chunk-store.ts';
import { type Changes, WriteBehindStore } from '../../src/storage/write-behind.ts';

it('lists a few names without looking at all the writes that wait', () => {
  const medium = Object.assign(new MemoryChunkStore(), { write: async () => undefined });
  const store = new WriteBehindStore(medium);
  const names = Array.from({ length: 5_000 }, (_, n) => String(n).padStart(4, '0'));
  for (const name of names) for (const into of [medium, store]) into.put(name, new Uint8Array(1));
  store.delete('0002');

  const lookups = vi.spyOn(OrderedMap.prototype, 'has');
  expect(store.names('0000', 3)).toEqual(['0001', '0003', '0004']);
  expect(lookups.mock.calls.length).toBeLessThan(20);
  lookups.mockRestore();
});

it('gathers changes until they are many, are flushed, or have waited two seconds', async ({ onTestFinished }) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const writes: string[] = [];
  const write = async (changes: Changes) => void writes.push([...changes.keys()].join(''));
  const store = new WriteBehindStore(Object.assign(new MemoryChunkStore(), { write }), 100);
  for (const name of 'abcd') {
    store.put(name, new Uint8Array(40));
    await vi.advanceTimersByTimeAsync(100);
  }
  expect(writes).toEqual(['abc']);
  await store.flush();
  store.delete('a');
  await vi.advanceTimersByTimeAsync(2_100);
  store.delete('b');
  await store.close();
  expect(writes).toEqual(['abc', 'd', 'a', 'b']);
});

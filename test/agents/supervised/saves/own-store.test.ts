import { expect, it } from 'vitest';
import { OwnStore } from '../../../../src/agents/supervised/saves/own-store.ts';
import { QuorateError } from '../../../../src/base/errors.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { MemoryChunkStore } from '../../../../src/storage/chunk-store.ts';
import { ManualClock } from '../../../manual-clock.ts';

const bytesOf = (length: number, seed = 1): Uint8Array => seededRng(seed).bytes(length);
const same = (a: Uint8Array | undefined, b: Uint8Array): boolean => a !== undefined && Buffer.compare(a, b) === 0;

it('keeps what is named or in use, also across a restart, and frees the rest', async () => {
  const [clock, disk] = [new ManualClock(), new MemoryChunkStore()];
  const values = [100, 100_000, 200, 200_000, 300, 300_000].map(bytesOf);
  const first = new OwnStore(clock, async () => disk);
  const references = await Promise.all(values.map((value) => first.put(value)));
  await first.close();

  const store = new OwnStore(clock, async () => disk);
  const kept = () =>
    Promise.all(values.map(async (value, at) => same(await store.read(references[at] as never), value)));
  await store.sweep([]);
  expect(await kept()).toEqual(values.map(() => true));
  const pins = references.slice(2, 4).map((reference) => store.pin(reference));
  clock.turn(60_000);
  await store.sweep(references.slice(0, 2));
  expect(await kept()).toEqual([true, true, true, true, false, false]);
  for (const pin of pins) pin[Symbol.dispose]();
  clock.turn(60_000);
  await store.sweep([]);
  expect(disk.bytes).toBe(0);
});

it('a value that has left a spec outlasts a full disk, and is written when there is room', async () => {
  const [full, mended] = [new MemoryChunkStore(), new MemoryChunkStore()];
  full.flush = () => Promise.reject(new QuorateError('DATA_DIR_UNUSABLE', 'The disk is full.'));
  const disks = [full, mended];
  const store = new OwnStore(new ManualClock(), async () => disks.shift() as MemoryChunkStore);
  const value = bytesOf(1_000);
  const reference = store.putShort(value);
  await expect(store.flush()).rejects.toThrow('The disk is full.');
  expect(store.chunk(reference.hash)).toBe(value);
  await store.flush();
  expect(await new OwnStore(new ManualClock(), async () => mended).read(reference)).toBe(value);
});

it('a short value that was damaged counts as missing', async () => {
  const disk = new MemoryChunkStore();
  const store = new OwnStore(new ManualClock(), async () => disk);
  const reference = await store.put(bytesOf(1_000));
  disk.put(disk.names('', 1)[0] as string, bytesOf(1_000, 2));
  expect([await store.read(reference), store.has(reference)]).toEqual([undefined, false]);
});

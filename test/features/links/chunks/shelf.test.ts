/** What a node's disk keeps of the values that have partly arrived. */
import { expect, it } from 'vitest';
import { QuorateError } from '../../../../src/base/errors.ts';
import { ChunkCache } from '../../../../src/features/links/chunks/chunk-cache.ts';
import { type Presence, Shelf } from '../../../../src/features/links/chunks/shelf.ts';
import { SimulatedWorld } from '../../../../src/p2p/simulated/world.ts';
import { hashOf, MemoryChunkStore } from '../../../../src/storage/chunk-store.ts';

const chunkBytes = 8_000;
const dayMs = 86_400_000;
const chunkOf = (name: string, index: number): Uint8Array => Buffer.alloc(chunkBytes, `${name} ${index},`);

class Disk extends MemoryChunkStore {
  puts = 0;
  failure: Error | undefined;

  override put(name: string, bytes: Uint8Array): void {
    this.puts += 1;
    super.put(name, bytes);
  }

  override async flush(): Promise<void> {
    if (this.failure !== undefined) throw this.failure;
  }
}

/** A node whose disk has `sizeBytes`, or which has no disk. */
function receiver(sizeBytes: number | 'no disk' = 1e12) {
  const world = new SimulatedWorld({ seed: 1 });
  const state = { disk: new Disk(), presence: 'apart' as Presence, sizeBytes: Number(sizeBytes), aheadMs: 0 };
  const clock = { ...world.clock, wallNow: () => world.clock.wallNow() + state.aheadMs };
  const warnings: string[] = [];
  const file = {
    async open(discard: boolean) {
      if (discard) state.disk = new Disk();
      return state.disk;
    },
    freeBytes: async () => state.sizeBytes - state.disk.bytes,
  };
  const logger = { warn: (text: string) => void warnings.push(text) };
  const start = () =>
    new ChunkCache({
      clock,
      shelf: sizeBytes === 'no disk' ? undefined : new Shelf({ file, clock, logger }),
      presenceOf: () => state.presence,
    });
  let cache = start();
  const reserve = (peer: string, hash: string) =>
    cache.reserve({ peer, id: peer }, [{ hash, bytes: 4_000_000 }], new AbortController().signal, () => undefined);
  return {
    world,
    state,
    warnings,
    reserve,
    /** Receives the first `count` chunks of a value, and returns how many of them were there already. */
    async receive(peer: string, name: string, count: number, end: 'interrupted' | 'spare' = 'interrupted') {
      const { values, onProgress, release } = await reserve(peer, name);
      const known = values[0]!.fragments().length;
      for (let index = 0; index < count; index++)
        values[0]!.append(hashOf(chunkOf(name, index)), index < known ? new Uint8Array() : chunkOf(name, index), true);
      onProgress();
      release(end);
      await world.run(3_000);
      return known;
    },
    /** Without `stop`, it is a crash. */
    async restart({ stop = true } = {}) {
      if (stop) await cache.stop();
      cache = start();
    },
    kept: (peer: string) => cache.keysOf(peer).then((keys) => keys.length),
  };
}

it('a value outlasts a crash and a day apart without further writes, and leaves the disk when it is complete', async () => {
  const { world, state, receive, restart } = receiver();
  await receive('bus', 'film', 10);
  await restart({ stop: false });
  const { puts } = state.disk;
  await world.run(dayMs);
  expect(state.disk.puts).toBe(puts);
  expect(await receive('bus', 'film', 20)).toBe(10);
  expect(state.disk.puts).toBe(puts + 10 + 1);
  expect(await receive('tram', 'film', 1, 'spare')).toBe(0);
  expect(await receive('bus', 'film', 30, 'spare')).toBe(20);
  expect(state.disk.bytes).toBe(0);
});

it('a value that arrives at once is never written', async () => {
  const { state, receive } = receiver();
  await receive('bus', 'film', 10, 'spare');
  expect(state.disk.puts).toBe(0);
});

it('a stop saves the beginning of a chunk, and the next edition borrows whole chunks from the disk', async () => {
  const { reserve, restart } = receiver();
  const [whole, begun] = [chunkOf('film', 0), chunkOf('film', 1)];
  const first = await reserve('bus', 'film');
  first.values[0]!.append(hashOf(whole), whole, true);
  first.values[0]!.append(hashOf(begun), begun.subarray(0, 100), false);
  first.onProgress();
  await restart();
  const edition = await reserve('bus', 'edited film');
  expect([edition.borrow(hashOf(whole))?.length, edition.borrow(hashOf(begun))]).toEqual([chunkBytes, undefined]);
  expect((await reserve('tram', 'film')).borrow(hashOf(whole))).toBeUndefined();
  expect((await reserve('bus', 'film')).values[0]!.beginningOf(hashOf(begun))).toHaveLength(100);
});

it('a value goes after ten minutes of link in which it is not sent, over several contacts and restarts', async () => {
  const { world, state, receive, restart, kept } = receiver();
  await receive('bus', 'withdrawn', 10);
  const found = [];
  for (let contact = 0; contact < 3; contact++) {
    await restart();
    state.presence = 'up';
    await receive('bus', 'film', 10);
    await world.run(240_000);
    found.push(await kept('bus'));
  }
  expect(found).toEqual([2, 2, 1]);
});

it('the values of a peer that was banned while this node was off go soon after its start', async () => {
  const { world, state, receive, restart } = receiver();
  await receive('bus', 'film', 10);
  await restart();
  state.presence = 'gone';
  await world.run(31_000);
  expect(state.disk.bytes).toBe(0);
});

it('a site that sends many values pushes out only its own, and all stay within a tenth of the disk', async () => {
  const { world, state, receive, restart, kept } = receiver(20_000_000);
  for (const peer of ['bus', 'tram']) await receive(peer, 'film', 40);
  for (let count = 0; count < 20; count++) {
    await world.run(60_000);
    await receive('flood', `${count}`, 40);
    expect(state.disk.bytes).toBeLessThan(2_000_000);
  }
  await world.run(60_000);
  await receive('ferry', 'film', 60);
  await restart();
  expect(await Promise.all(['bus', 'tram', 'ferry', 'flood'].map(kept))).toEqual([1, 1, 1, 1]);
  expect(await receive('ferry', 'film', 0)).toBe(60);

  state.sizeBytes = 5_000_000;
  await world.run(31_000);
  expect(state.disk.bytes).toBeLessThan(500_000);
});

it('more sites than fit take turns and all finish, although sites that never return had filled the disk', async () => {
  const { world, state, receive, restart } = receiver(20_000_000);
  for (const peer of 'uvwxyz') await receive(peer, 'film', 60);
  state.aheadMs = 8 * dayMs;
  const left = new Set('abcdefghijkl');
  for (let tour = 0; tour < 20; tour++) {
    for (const peer of left) {
      await restart();
      const count = (await receive(peer, 'film', 0)) + 20;
      await receive(peer, 'film', count, count >= 60 ? 'spare' : 'interrupted');
      if (count >= 60) left.delete(peer);
      await world.run(60_000);
    }
  }
  expect([...left]).toEqual([]);
});

it('a disk that fails costs nothing while memory has the value, and is used again later', async () => {
  const { world, state, warnings, receive, restart } = receiver();
  await receive('bus', 'film', 10);
  state.disk.failure = new QuorateError('DATA_DIR_UNUSABLE', 'The disk is full.');
  await receive('bus', 'film', 20);
  await world.run(7_200_000);
  expect(await receive('bus', 'film', 30)).toBe(20);
  await restart();
  expect(await receive('bus', 'film', 30)).toBe(30);
  expect(warnings).toEqual([expect.stringContaining('The disk is full.')]);
});

it('a chunk that has changed on the disk is fetched again', async () => {
  const { state, receive, restart } = receiver();
  await receive('bus', 'film', 10);
  await restart();
  const [name] = state.disk.names('c/', 1) as [string];
  state.disk.put(name, state.disk.get(name)!.with(9, 0));
  expect(await receive('bus', 'film', 0)).toBe(9);
});

it('without a disk, memory keeps a value for any time apart', async () => {
  const { world, receive } = receiver('no disk');
  await receive('bus', 'film', 10);
  await world.run(dayMs);
  expect(await receive('bus', 'film', 10)).toBe(10);
});

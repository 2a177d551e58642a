import { expect, it } from 'vitest';
import { ignoring } from '../../../../src/base/catching.ts';
import { sameBytes } from '../../../../src/base/encoding/byte-fields.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { atOnce } from '../../../../src/base/runtime/slices.ts';
import { ChunkCache } from '../../../../src/features/links/chunks/chunk-cache.ts';
import { encodeFrame, type Frame } from '../../../../src/features/links/session/frames.ts';
import { SimulatedWorld } from '../../../../src/p2p/simulated/world.ts';
import { cut } from '../../../../src/protocols/store/store.ts';
import { seeds } from '../../../simulation/seeds.ts';
import { type PairOptions, sessionPair } from './session-pair.ts';

const photo = seededRng(1).bytes(200_000);
const lengthOf = async (_: string, input: unknown): Promise<number> => (input as Uint8Array).length;

/** Each connection finds the chunks that the earlier ones have left. */
function redialling(common: PairOptions = {}) {
  const world = new SimulatedWorld({ seed: 1 });
  const cache = new ChunkCache({ clock: world.clock, presenceOf: () => 'up' });
  return async (options: PairOptions = {}) => {
    const pair = sessionPair({ world, cache, bytesPerSecond: 16_000, ...common, ...options });
    await world.run(100);
    return pair;
  };
}

it.each(seeds(5))('a request and its reply cross a line that breaks within each chunk, with seed %i', async (seed) => {
  const rng = seededRng(seed);
  const file = Buffer.concat([rng.bytes(40_000), new Uint8Array(50_000), rng.bytes(rng.below(30_000))]);
  let runs = 0;
  const connect = redialling({ handle: async (_, input) => ({ input, run: ++runs }) });
  for (let attempt = 0; attempt < 150; attempt++) {
    const { world, site, errors } = await connect({ cutAfterBytes: 2_400 + rng.below(600) });
    const before = runs;
    const outcome = await world.settled(site.ask('echo', { attempt, file }).catch((error: unknown) => error));
    await world.run(1_000);
    expect(errors).toEqual([]);
    const { code, input } = outcome as { code?: string; input?: { file: Uint8Array } };
    if (code === 'NOT_DELIVERED') expect(runs).toBe(before);
    if (input !== undefined) return expect(sameBytes(input.file, file)).toBe(true);
  }
  expect.unreachable();
});

it('large values share the line, small ones pass them, and ordered ones keep their order', async () => {
  const started: string[] = [];
  const { world, site } = await redialling()({ handle: async (name) => started.push(name) });
  const asked = [
    site.ask('first', photo, { inOrder: true }),
    site.ask('second', 0, { inOrder: true }),
    site.ask('modest', seededRng(2).bytes(40_000)),
  ];
  await world.run(2_000);
  asked.push(site.ask('sale', 0));
  await world.run(1_000);
  expect(started).toEqual(['sale']);
  await world.settled(Promise.all(asked));
  expect(started).toEqual(['sale', 'modest', 'first', 'second']);
});

it('a preloaded value or its edit is not sent again, except by another peer', async () => {
  const connect = redialling({ handle: lengthOf });
  const { world, site } = await connect({ handle: () => expect.unreachable() });
  expect(await world.settled(site.preload(photo))).toBe(true);
  const costOf = async (value: Uint8Array, siteName = 'shop'): Promise<number> => {
    const pair = await connect({ siteName });
    expect(await world.settled(pair.site.ask('keep', value))).toBe(value.length);
    return pair.line.bytes;
  };
  expect(await costOf(photo)).toBeLessThan(100);
  expect(await costOf(photo.subarray(1))).toBeLessThan(20_000);
  expect(await costOf(photo, 'other')).toBeGreaterThan(photo.length);
});

it('a peer that keeps no chunks gets values whole', async () => {
  const { world, site, line } = sessionPair({ handle: lengthOf });
  expect([await site.preload(photo), line.bytes]).toEqual([false, 0]);
  expect(await world.settled(site.ask('keep', photo))).toBe(photo.length);
});

it.each([
  [{ maxBytes: 100_000 }, 'PAYLOAD_TOO_LARGE'],
  [{ openRequests: 1 }, 'RATE_LIMITED'],
])('%o refuses a value before its chunks', async (limits, code) => {
  const { world, site, line } = await redialling()({ limits });
  void site.preload(photo.subarray(0, 90_000));
  await expect(world.settled(site.preload(photo))).rejects.toMatchObject({ code });
  expect(line.bytes).toBeLessThan(2_000);
});

const { reference } = atOnce(cut(photo));
const outline = {
  type: 'outline',
  transfer: 0,
  isItem: false,
  length: photo.length,
  spans: [{ ...reference, at: 0 }],
} as const;
const piece = { type: 'piece', transfer: 0, isLast: true, bytes: photo.subarray(0, 9) } as const;

it.each<[string, Frame[]]>([
  [
    'an unknown chunk',
    [{ type: 'want', transfer: 0, span: 0, first: reference.hash, skip: 0, following: Uint8Array.of() }],
  ],
  ['an invalid outline', [{ ...outline, length: 10 }]],
  ['an invalid outline', [outline, outline]],
  ['does not match its hash', [outline, piece]],
  ['longer than announced', [outline, { ...piece, isLast: false, bytes: photo.subarray(0, 13_000) }]],
  ['a rest that does not fit', [outline, { type: 'rest', id: 0, lane: 0, length: 0, bytes: Uint8Array.of() }]],
])('a bad frame closes the connection, and spoils no later one: %s', async (why, frames) => {
  const connect = redialling({ handle: lengthOf });
  const { world, hub, fromSite, errors } = await connect();
  void hub.ask('keep', seededRng(2).bytes(100_000)).catch(ignoring('NOT_DELIVERED'));
  for (const frame of frames) {
    await world.run(200);
    fromSite.send(encodeFrame(frame));
  }
  expect([(await world.settled(hub.closed)).message, errors]).toEqual([expect.stringContaining(why), []]);
  expect(await world.settled((await connect()).site.ask('keep', photo))).toBe(photo.length);
});

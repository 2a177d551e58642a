import { describe, expect, it } from 'vitest';
import { type Rng, seededRng } from '../../../../src/base/runtime/clock.ts';
import { ChunkCache } from '../../../../src/features/links/chunks/chunk-cache.ts';
import { decodeFrame, encodeFrame, type Frame } from '../../../../src/features/links/session/frames.ts';
import { writeValue } from '../../../../src/features/links/session/values.ts';
import { SimulatedWorld } from '../../../../src/p2p/simulated/world.ts';
import { seeds } from '../../../simulation/seeds.ts';
import { sessionPair } from './session-pair.ts';

function randomFrame(rng: Rng): Frame {
  const number = (): number => (rng.below(8) === 0 ? 2 ** rng.below(54) - 1 : rng.below(4));
  const bytes = rng.below(2) === 0 ? rng.bytes(rng.below(200)) : Uint8Array.from(writeValue(['echo', number()]));
  const [id, lane] = [number(), number()];
  const head = { id, lane, length: rng.below(2) === 0 ? bytes.length : number(), bytes };
  const hash = Buffer.from(rng.bytes(32)).toString('hex');
  const frames: Frame[] = [
    { type: 'ping' },
    { type: 'pong' },
    { type: 'close', bytes },
    ...(['request', 'reply', 'item', 'error', 'rest'] as const).map((type) => ({ type, ...head })),
    { type: 'part', lane, bytes },
    { type: 'end', id },
    { type: 'cancel', id },
    { type: 'credit', id, amount: number() },
    { type: 'resumes' },
    { type: 'outline', transfer: id, isItem: lane > 1, length: 40_003, spans: [{ at: number(), hash, bytes: 40_000 }] },
    { type: 'want', transfer: id, span: lane, first: hash, skip: number(), following: bytes },
    { type: 'piece', transfer: id, isLast: lane > 1, bytes },
    { type: 'taken', transfer: id },
  ];
  return frames[rng.below(frames.length)] as Frame;
}

const damaged = (bytes: Uint8Array, rng: Rng): Uint8Array =>
  bytes.with(rng.below(Math.min(8, bytes.length)), rng.below(256));

it('writes the documented bytes', () => {
  const bytes = writeValue(['echo', 7]);
  const frame = encodeFrame({ type: 'request', id: 300, lane: 0, length: bytes.length, bytes });
  expect(Buffer.from(frame).toString('hex')).toBe('03ac0200070782646563686f07');
  const types = Array.from({ length: 11 }, (_, type) => (decodeFrame(Uint8Array.of(type, 0, 0, 0, 0)) as Frame).type);
  expect(types.join(' ')).toBe('ping pong close request reply item error part end cancel credit');
});

describe.each(seeds(3))('with seed %i', (seed) => {
  it('reads what it wrote, ignores appended fields, and refuses a truncated frame', () => {
    const rng = seededRng(seed);
    for (let round = 0; round < 500; round++) {
      const frame = randomFrame(rng);
      const bytes = encodeFrame(frame);
      expect(decodeFrame(Buffer.concat([bytes, rng.bytes(rng.below(3))]))).toEqual(frame);
      expect(decodeFrame(bytes.subarray(0, rng.below(bytes.length)))).toBe('malformed');
    }
  });

  it('accepts only bytes that it would write', () => {
    const rng = seededRng(seed);
    for (let round = 0; round < 2_000; round++) {
      const bytes = damaged(encodeFrame(randomFrame(rng)), rng);
      const frame = decodeFrame(bytes);
      if (typeof frame === 'string') continue;
      const again = encodeFrame(frame);
      expect(again).toEqual(bytes.subarray(0, again.length));
    }
  });

  it('a session takes any frames without a fault of its own, and settles its requests', async () => {
    const rng = seededRng(seed);
    for (let round = 0; round < 100; round++) {
      const world = new SimulatedWorld({ seed });
      const { hub, fromSite, errors } = sessionPair({
        world,
        cache: new ChunkCache({ clock: world.clock, presenceOf: () => 'up' }),
      });
      const asked = Promise.allSettled([0, 1, 2].map((input) => hub.ask('echo', input)));
      for (let sent = 0; sent < 10; sent++) {
        const bytes = encodeFrame(randomFrame(rng));
        fromSite.send(rng.below(4) === 0 ? damaged(bytes, rng) : bytes);
      }
      await world.settled(asked);
      expect(errors).toEqual([]);
    }
  });
});

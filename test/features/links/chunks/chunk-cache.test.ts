import { expect, it } from 'vitest';
import { ChunkCache, type Reservation } from '../../../../src/features/links/chunks/chunk-cache.ts';
import { SimulatedWorld } from '../../../../src/p2p/simulated/world.ts';

function setUp() {
  const world = new SimulatedWorld({ seed: 1 });
  const cache = new ChunkCache({ clock: world.clock, presenceOf: () => 'up' });
  const granted = new Map<string, Reservation>();
  const evicted: string[] = [];
  async function reserve(peer: string, hash: string, megabytes: number): Promise<Reservation> {
    const value = { hash, bytes: megabytes * 2 ** 20 };
    const reservation = await cache.reserve({ peer, id: peer }, [value], new AbortController().signal, () =>
      evicted.push(hash),
    );
    granted.set(hash, reservation);
    return reservation;
  }
  return { world, cache, granted, evicted, reserve };
}

it('300 sites take turns within the limit, a cut loses no place, and a modest value does not wait', async () => {
  const { world, cache, granted, reserve } = setUp();
  for (let site = 0; site < 300; site++) void reserve(`shop-${site}`, `${site}`, 8);
  await world.run(1_000);
  expect([granted.size, cache.fill.used]).toEqual([32, cache.fill.most]);

  const first = granted.get('0') as Reservation;
  first.release('interrupted');
  await world.run(60_000);
  const again = await reserve('shop-0', '0', 8);
  expect(again.values[0]).toBe(first.values[0]);
  await reserve('shop-299', 'receipt', 0.5);
  again.release('spare');
  await world.run(1);
  expect([...granted.keys()].slice(32)).toEqual(['receipt', '32']);
});

it('a site gets its share and no more, and a stalled value gives way', async () => {
  const { world, granted, evicted, reserve } = setUp();
  for (const hash of 'abcde') void reserve('shop', hash, 8);
  await world.run(100_000);
  expect([...granted.keys()].join('')).toBe('abcd');
  for (const hash of 'abd') granted.get(hash)?.onProgress();
  await world.run(60_000);
  expect([granted.has('e'), evicted]).toEqual([true, ['c']]);
});

it.each([
  ['an interrupted', 60],
  ['a used', 5],
])('%s value expires after %i minutes', async (which, minutes) => {
  const { world, reserve } = setUp();
  const reservation = await reserve('shop', 'a', 1);
  reservation.release('interrupted');
  for (const [afterMinutes, isKept] of [
    [minutes - 1, true],
    [minutes + 1, false],
  ] as const) {
    const use = await reserve('shop', 'a', 1);
    use.release('interrupted');
    if (which === 'a used') use.onUsed();
    await world.run(afterMinutes * 60_000);
    const later = await reserve('shop', 'a', 1);
    later.release('interrupted');
    expect(later.values[0] === reservation.values[0]).toBe(isKept);
  }
});

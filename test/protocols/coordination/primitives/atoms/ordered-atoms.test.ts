import { describe, expect, test } from 'vitest';
import type { Atoms } from '../../../../../src/protocols/coordination/primitives/atoms/atoms.ts';
import { MapReducer, maxPageEntries } from '../../../../../src/protocols/coordination/primitives/atoms/map-reducer.ts';
import {
  CounterReducer,
  SequenceReducer,
} from '../../../../../src/protocols/coordination/primitives/atoms/number-reducers.ts';
import { atomsOver } from '../../../../../src/protocols/coordination/primitives/atoms/ordered-atoms.ts';
import { localNode, SharedOrder } from '../../../store/local-store.ts';

const reducers = () => [new SequenceReducer(), new CounterReducer(), new MapReducer()];
const alone = (): Atoms => atomsOver(localNode(reducers()).store);

test('numbers are reserved in ranges', async () => {
  const ids = alone().sequence('ids');
  expect(await ids.next()).toBe(1);
  expect(await ids.next({ count: 5 })).toBe(2);
  expect(await ids.next()).toBe(7);
  for (const count of [0, -1, 0.5, 2 ** 33]) {
    await expect(ids.next({ count })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  }
});

test('a counter counts, and says so when it cannot', async () => {
  const seats = alone().counter('seats');
  expect(await seats.add(3)).toBe(3);
  expect(await seats.add(-1)).toBe(2);
  expect(await seats.get()).toBe(2);
  await expect(seats.add(Number.MAX_SAFE_INTEGER)).rejects.toMatchObject({
    code: 'LIMIT_EXCEEDED',
    data: { reason: 'unsafe-integer' },
  });
  await expect(seats.add(1.5)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(await seats.get({ consistency: 'local' })).toBe(2);
});

test('an unknown outcome is told as such, and leaves a gap at most', async () => {
  const shared = new SharedOrder(reducers());
  const store = shared.node();
  const ids = atomsOver(store).sequence('ids');
  shared.fail(store.self, 'after', 'before');
  await expect(ids.next()).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' });
  await expect(ids.next()).rejects.toMatchObject({ code: 'NO_QUORUM' });
  expect(await ids.next()).toBe(2);
});

describe('maps', () => {
  test('say how large an entry can be', async () => {
    await expect(alone().map('m').set('k', 'x'.repeat(70_000_000))).rejects.toThrow(
      'A map entry can have at most 64 MiB (67108864 bytes), encoded; this has at least 70000000.',
    );
  });

  test('read, write, compare and set', async () => {
    const map = alone().map<{ n: number }>('m');
    expect(await map.get('a')).toBeUndefined();
    const { version } = await map.set('a', { n: 1 }, { ifVersion: 0 });
    expect(await map.get('a')).toEqual({ value: { n: 1 }, version });
    const won = await map.compareAndSet('a', version, { n: 2 });
    expect(won.ok).toBe(true);
    expect(await map.compareAndSet('a', version, { n: 3 })).toEqual({
      ok: false,
      version: won.version,
      value: { n: 2 },
    });
    expect(await map.compareAndSet('b', version, { n: 3 })).toEqual({ ok: false, version: 0, value: undefined });
    const data = { key: 'a', expected: version, actual: won.version };
    await expect(map.set('a', { n: 4 }, { ifVersion: version })).rejects.toMatchObject({ code: 'CONFLICT', data });
    await expect(map.delete('a', { ifVersion: version })).rejects.toMatchObject({ code: 'CONFLICT', data });
    expect(await map.delete('a', { ifVersion: won.version })).toBe(true);
    expect(await map.delete('a')).toBe(false);
  });

  test('undefined and null are values like others', async () => {
    const map = alone().map<undefined | null>('m');
    await map.set('a', undefined);
    await map.set('b', null);
    expect(await map.get('a')).toEqual({ value: undefined, version: 1 });
    expect(await map.get('b')).toEqual({ value: null, version: 2 });
  });

  test('what cannot be stored is refused before anything is sent', async () => {
    const map = alone().map<unknown>('m');
    await expect(map.set('a', () => 1)).rejects.toMatchObject({ code: 'UNSUPPORTED_VALUE' });
    await expect(map.set('a', 'x'.repeat(70_000_000))).rejects.toMatchObject({ code: 'PAYLOAD_TOO_LARGE' });
    await expect(map.set('\ud800', 1)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await expect(map.set('a', 1, { ifVersion: -1 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(() => map.entries({ prefix: '\ud800' })).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }));
    expect(() => alone().map('')).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }));
    expect(await Array.fromAsync(map.entries())).toEqual([]);
  });

  test('entries are all there, however many answers they need', async () => {
    const map = alone().map<number>('m');
    const keys = Array.from({ length: 2 * maxPageEntries + 1 }, (_, index) => `x/${String(index).padStart(4, '0')}`);
    for (const key of ['y', ...keys.toReversed()]) await map.set(key, 1);
    const read = await Array.fromAsync(map.entries({ prefix: 'x/' }));
    expect(read.map(({ key }) => key)).toEqual(keys);
    expect(read.at(-1)).toEqual({ key: keys.at(-1), value: 1, version: 2 });
  });

  test('entries keep to their range, also as the reply of a promise', async () => {
    const map = alone().map<number>('m');
    for (const key of ['a', 'ab', 'b']) await map.set(key, 1);
    const keysIn = async (range: Parameters<typeof map.entries>[0]) =>
      Array.fromAsync(await Promise.resolve(map.entries(range)), ({ key }) => key);
    expect(await keysIn({ limit: 2 })).toEqual(['a', 'ab']);
    expect(await keysIn({ after: 'a' })).toEqual(['ab', 'b']);
    expect(await keysIn({ after: 'aa', limit: 1 })).toEqual(['ab']);
    expect(await keysIn({ prefix: 'b', after: 'a' })).toEqual(['b']);
    expect(await keysIn({ prefix: 'a', after: 'b' })).toEqual([]);
    expect(() => map.entries({ limit: 0 })).toThrow('limit must be');
  });

  test('a watch refuses a key in place of its options, which would watch all entries', () => {
    const map = alone().map('m');
    expect(() => map.watch('a' as never)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }));
  });

  test('of many that swap at once, each version is won by one', async () => {
    const shared = new SharedOrder(reducers());
    const nodes = [shared.node(), shared.node(), shared.node()].map((store) => atomsOver(store));
    const increment = async (atoms: Atoms): Promise<void> => {
      const map = atoms.map<number>('m');
      for (let done = 0; done < 20;) {
        const seen = await map.get('n');
        const swap = await map.compareAndSet('n', seen?.version ?? 0, (seen?.value ?? 0) + 1);
        if (swap.ok) done += 1;
      }
    };
    await Promise.all(nodes.map(increment));
    expect(await nodes[0]?.map('m').get('n')).toMatchObject({ value: 60 });
  });
});

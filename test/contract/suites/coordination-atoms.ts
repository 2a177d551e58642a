/** Conformance suite for `Atoms`. */
import assert from 'node:assert/strict';
import { failure, nodeAt, numbers, suiteWith, three } from '../../../src/conformance/suite.ts';
import type { Atoms, MapChange } from '../../../src/protocols/coordination/primitives/atoms/atoms.ts';

async function take(changes: AsyncIterator<MapChange<number>>): Promise<string> {
  const { done, value } = await changes.next();
  assert.ok(done !== true, 'the watch ended');
  return value.deleted ? `-${value.key}` : `${value.key}=${value.value}`;
}

export const atomsConformance = suiteWith(three<Atoms>, {
  'a sequence has no duplicates and no gaps': async ([one], subject) => {
    const ranges = await Promise.all(
      numbers(40).map(async (index) => {
        const count = (index % 3) + 1;
        const first = await nodeAt(subject, index).sequence('ids').next({ count });
        return numbers(count).map((more) => first + more);
      }),
    );
    const given = ranges.flat().sort((a, b) => a - b);
    assert.deepEqual([0, ...given], numbers(given.length + 1));
    assert.equal(await one.sequence('others').next(), 1);
    await failure('INVALID_ARGUMENT', () => one.sequence('ids').next({ count: 0 }));
  },

  'a counter holds the sum of all additions, and returns each intermediate sum once': async ([one, two], subject) => {
    const sums = await Promise.all(numbers(30).map((index) => nodeAt(subject, index).counter('n').add(2)));
    const expected = numbers(30).map((index) => 2 * index + 2);
    assert.deepEqual(new Set(sums), new Set(expected));
    assert.equal(await two.counter('n').get(), 60);
    await failure('LIMIT_EXCEEDED', () => one.counter('n').add(Number.MAX_SAFE_INTEGER));
    assert.equal(await two.counter('n').get(), 60);
  },

  'a written value is readable on every node, with its version': async ([one, two]) => {
    const written = { text: 'x', big: 12n, bytes: Uint8Array.of(1), when: new Date(0), none: undefined };
    const { version } = await one.map('m').set('key', written);
    assert.deepEqual(await two.map('m').get('key'), { value: written, version });
    assert.equal(await two.map('another').get('key'), undefined);
    assert.equal(await two.map('m').delete('key'), true);
    assert.equal(await one.map('m').get('key'), undefined);
  },

  'a conditional write succeeds only at the expected version': async ([a, b]) => {
    const [one, two] = [a.map<number>('m'), b.map<number>('m')];
    const { version } = await one.set('k', 1, { ifVersion: 0 });
    await failure('CONFLICT', () => two.set('k', 2, { ifVersion: 0 }), { key: 'k', expected: 0, actual: version });
    const swap = await two.compareAndSet('k', version, 2);
    assert.ok(swap.ok && swap.version > version);
    assert.deepEqual(await one.compareAndSet('k', version, 3), { ok: false, version: swap.version, value: 2 });
    await failure('CONFLICT', () => one.delete('k', { ifVersion: version }));
    assert.equal(await one.delete('k', { ifVersion: swap.version }), true);
    // A recreated key never reuses an old version.
    assert.ok((await two.set('k', 4)).version > swap.version);
  },

  'compare-and-set increments are never lost': async ([one], subject) => {
    const increment = async (index: number): Promise<void> => {
      const map = nodeAt(subject, index).map<number>('m');
      for (let done = 0; done < 5;) {
        const { value = 0, version = 0 } = (await map.get('n')) ?? {};
        if ((await map.compareAndSet('n', version, value + 1)).ok) done += 1;
      }
    };
    await Promise.all(numbers(4).map(increment));
    assert.equal((await one.map('m').get('n'))?.value, 20);
  },

  'entries lists all matching keys in order': async ([one, two]) => {
    for (const key of ['b/2', 'a', 'b/3', 'b/1', 'c']) await one.map('m').set(key, 0);
    const read = await Array.fromAsync(two.map('m').entries({ prefix: 'b/' }));
    assert.deepEqual(
      read.map(({ key }) => key),
      ['b/1', 'b/2', 'b/3'],
    );
  },

  'a watch yields the existing entries, then each change in order': async ([one, two]) => {
    const map = one.map<number>('m');
    await map.set('x/a', 1);
    const watch = two.map<number>('m').watch({ prefix: 'x/' })[Symbol.asyncIterator]();
    assert.equal(await take(watch), 'x/a=1');
    await map.set('y', 0);
    await map.set('x/b', 2);
    assert.equal(await take(watch), 'x/b=2');
    await map.delete('x/a');
    assert.equal(await take(watch), '-x/a');
    await watch.return?.();
    assert.deepEqual(await watch.next(), { done: true, value: undefined });
  },

  'a large value is read, listed, watched and compared like a small one': async ([one, two]) => {
    const [writer, reader] = [one.map<string>('m'), two.map<string>('m')];
    const first = numbers(40_000).join();
    const second = `${first}, and more`;
    const { version } = await writer.set('k', first);
    assert.deepEqual(await reader.get('k'), { value: first, version });
    assert.deepEqual(await Array.fromAsync(reader.entries()), [{ key: 'k', value: first, version }]);
    assert.deepEqual(await reader.compareAndSet('k', 0, second), { ok: false, value: first, version });
    const watch = reader.watch()[Symbol.asyncIterator]();
    assert.equal((await watch.next()).value?.value, first);
    await writer.set('k', second, { ifVersion: version });
    assert.equal((await watch.next()).value?.value, second);
    await watch.return?.();
  },

  'writes of one key keep their order, although the first is large': async ([node]) => {
    const map = node.map<string>('m');
    await Promise.all([map.set('k', numbers(40_000).join()), map.set('k', 'small')]);
    assert.equal((await map.get('k'))?.value, 'small');
  },

  'unsupported values, oversized values and invalid names are rejected': async ([node]) => {
    const map = node.map<unknown>('m');
    await failure('UNSUPPORTED_VALUE', () => map.set('k', () => 1));
    await failure('PAYLOAD_TOO_LARGE', () => map.set('k', 'x'.repeat(70_000_000)));
    await failure('INVALID_ARGUMENT', () => node.map(''));
    await failure('INVALID_ARGUMENT', () => node.counter('x'.repeat(257)));
    assert.deepEqual(await Array.fromAsync(map.entries()), []);
  },
});

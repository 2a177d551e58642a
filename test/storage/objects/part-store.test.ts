import { setImmediate as settled } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { EncryptionKeys } from '../../../src/storage/encryption/keys.ts';
import { archiveStoresOn } from '../../../src/storage/objects/open.ts';
import { graceMs } from '../../../src/storage/objects/part-store.ts';
import { ManualClock } from '../../manual-clock.ts';
import { infoOf, plain, storeContract } from './contract.ts';
import { MemoryObjectStore, type Operation } from './memory-store.ts';

const [first, second] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
const [old, fresh, both] = [new EncryptionKeys(first), new EncryptionKeys(second), new EncryptionKeys(second, first)];
const damaged = { code: 'ARCHIVE_UNAVAILABLE', data: { reason: 'damaged' } };
const refused = { code: 'KEY_INVALID' };
const text = plain('a known text');

/** The store uses no timers, so all background work is done or waits for the clock after `settled`. */
function world() {
  const store = new MemoryObjectStore(Date.now);
  const clock = new ManualClock();
  return {
    store,
    clock,
    node: (keys?: EncryptionKeys, readOnly = false) => archiveStoresOn(store, keys, { clock, readOnly }).ofGroup('ab'),
    inClear: () => [...store.objects.values()].filter(({ content }) => Buffer.from(content).includes('known')).length,
    async pass(ms: number) {
      await settled();
      clock.turn(ms);
      await settled();
    },
    /** Runs `meanwhile` while that request is on its way. */
    during(operation: Operation, key: string, meanwhile: () => Promise<unknown>) {
      store.fault = async (...call) => {
        if (call[0] !== operation || call[1] !== key) return;
        store.fault = undefined;
        await meanwhile();
      };
    },
  };
}

describe('in memory', () => {
  storeContract(async () => {
    const { store } = world();
    return [store, store];
  });
});

describe.each([undefined, old])('a part, with the keys %o', (keys) => {
  storeContract(async () => {
    const { node } = world();
    return [node(keys), node(keys)];
  });
});

test.each([undefined, fresh])('the keys %o are refused before anything is written', async (keys) => {
  const { store, node, inClear } = world();
  await node(old).put('a', text);
  const { bytesWritten } = store;
  await expect(node(keys).get('none')).rejects.toMatchObject(refused);
  await expect(node(keys).put('a', text)).rejects.toMatchObject(refused);
  await expect(node(keys).delete(await infoOf(node(old), 'a'))).rejects.toMatchObject(refused);
  expect([store.bytesWritten, store.objects.size, inClear()]).toEqual([bytesWritten, 2, 0]);
});

test.each(['ab/a', 'ab/key'])('%s is damaged if any byte is changed, or it is cut, swapped or plain', async (key) => {
  const { store, node } = world();
  for (const name of ['a', 'b']) await node(old).put(name, text);
  const good = (await store.get(key)) as Uint8Array;
  const changed = [...good].flatMap((byte, i) => [good.with(i, byte ^ 1), good.slice(0, i)]);
  for (const bad of [...changed, text, (await store.get('ab/b')) as Uint8Array]) {
    await store.put(key, bad);
    await expect(node(old).get('a')).rejects.toMatchObject(damaged);
  }
});

test('a new key replaces the old one, and running nodes go on', async () => {
  const { node } = world();
  const running = node(old);
  await running.put('a', text);
  expect(await node(both).get('a')).toEqual(text);
  await expect(node(fresh).get('a')).rejects.toMatchObject(refused);
  await node(both).put('c', text);
  await running.put('b', text);
  expect([await node(fresh).get('a'), await node(fresh).get('b')]).toEqual([text, text]);
  await expect(node(old).get('a')).rejects.toMatchObject(refused);
});

test('plain objects are converted, also late ones, and then refused', async () => {
  const { store, node, inClear, pass } = world();
  const [without, keyed] = [node(), node(old)];
  await without.put('a', text);
  await expect(node(old, true).put('b', text)).rejects.toThrow('only for reading');
  expect([await keyed.get('a'), store.objects.size]).toEqual([text, 1]);
  await keyed.put('b', text);
  await pass(0);
  expect(inClear()).toBe(0);
  await without.put('late', text);
  expect([await keyed.get('late'), inClear()]).toEqual([text, 1]);
  await pass(graceMs);
  await expect(without.put('later', text)).rejects.toMatchObject(refused);
  expect([await node(old).get('a'), await keyed.get('late'), inClear()]).toEqual([text, text, 0]);
  await store.put('ab/a', text);
  await expect(keyed.get('a')).rejects.toMatchObject(damaged);
});

test('a conversion outlasts failures, and goes on from its cursor after a restart', async () => {
  const { store, clock, node, inClear, pass } = world();
  for (let i = 100; i < 400; i++) await store.put(`ab/${i}`, text);
  store.fault = (_, key) => (key === 'ab/390' ? 'refused' : undefined);
  const stores = archiveStoresOn(store, old, { clock });
  await stores.ofGroup('ab').put('a', text);
  await pass(graceMs);
  stores.root.close();
  expect(clock.pending).toBe(0);
  store.fault = undefined;
  expect(await node(old, true).get('390')).toEqual(text);
  await pass(graceMs);
  expect(inClear()).toBeGreaterThan(0);
  store.calls.get = 0;
  await node(old).put('b', text);
  await pass(0);
  expect([inClear(), clock.pending]).toEqual([0, 0]);
  expect(store.calls.get).toBeLessThan(100);
});

test('a plain first object is taken back if the key overtakes it', async () => {
  const { node, during } = world();
  during('create', 'ab/a', () => node(old).put('b', text));
  await expect(node().create('a', text)).rejects.toMatchObject(refused);
  expect(await node(old).get('a')).toBeUndefined();
});

test('a plain first object is kept if it overtakes the key', async () => {
  const { node, during } = world();
  during('create', 'ab/key', () => node().create('a', text));
  await node(old).put('b', text);
  expect(await node(old).get('a')).toEqual(text);
});

test.each([false, true])('a write to an emptied store can be read (another node was first: %s)', async (isSecond) => {
  const { store, node } = world();
  const running = node(old);
  await running.put('a', text);
  store.objects.clear();
  if (isSecond) await node(old).put('c', text);
  expect(await running.create('b', text)).toBe(true);
  expect(await node(old).get('b')).toEqual(text);
});

test('a lost data key is not replaced by a new one, but put back by a node that has it', async () => {
  const { store, node } = world();
  const running = node(old);
  await running.put('a', text);
  store.objects.delete('ab/key');
  await expect(node(old).put('b', text)).rejects.toMatchObject(damaged);
  await expect(node().get('a')).rejects.toMatchObject(damaged);
  await running.put('b', text);
  expect(await node(old).get('a')).toEqual(text);
});

/** What every object store must do. */
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import type { ObjectInfo, ObjectStore } from '../../../src/storage/objects/object-store.ts';

/** Returns an object that begins as those of the archive do. */
export const plain = (text: string): Uint8Array => new TextEncoder().encode(`Q${text}`);

async function listed(store: ObjectStore, folder: string): Promise<ObjectInfo[]> {
  const objects: ObjectInfo[] = [];
  for await (const object of store.list(folder)) objects.push(object);
  return objects;
}

export const keysIn = async (store: ObjectStore, folder: string): Promise<string[]> =>
  (await listed(store, folder)).map(({ key }) => key);

export const infoOf = async (store: ObjectStore, key: string): Promise<ObjectInfo> =>
  (await store.stat(key)) ?? expect.unreachable(`${key} is missing`);

/** `open` returns two clients of one empty store. */
export function storeContract(open: () => Promise<readonly [ObjectStore, ObjectStore]>): void {
  test('what one client writes, another reads', async () => {
    const [one, other] = await open();
    expect([await one.get('a/b'), await one.stat('a/b'), await listed(one, '')]).toEqual([undefined, undefined, []]);
    for (const bytes of [plain('x'), new Uint8Array(0), randomBytes(3_000_000).fill(0x51, 0, 9).subarray(8)]) {
      await one.put('a/b', bytes);
      const read = (await other.get('a/b')) ?? expect.unreachable();
      expect([read.constructor, Buffer.compare(read, bytes)]).toEqual([Uint8Array, 0]);
      const { version, bytes: size, modifiedAt } = await infoOf(other, 'a/b');
      expect(await listed(other, 'a/')).toMatchObject([{ key: 'a/b', version, bytes: size }]);
      expect(size).toBeGreaterThanOrEqual(bytes.length);
      expect(modifiedAt).toBeGreaterThan(Date.UTC(2020));
    }
  });

  test('of racing calls of create, and of replace, one wins', async () => {
    const [one, other] = await open();
    const racers = [one, other, one, other, one, other];
    const created = await Promise.all(racers.map((store, i) => store.create('log/1', plain(`c${i}`))));
    expect(created.filter(Boolean)).toHaveLength(1);
    expect(await one.get('log/1')).toEqual(plain(`c${created.indexOf(true)}`));
    const object = await infoOf(one, 'log/1');
    const replaced = await Promise.all(racers.map((store, i) => store.replace(object, plain(`r${i}`))));
    expect(replaced.filter(Boolean)).toHaveLength(1);
    expect(await one.get('log/1')).toEqual(plain(`r${replaced.indexOf(true)}`));
  });

  test('delete spares a later version, and replace brings nothing back', async () => {
    const [one, other] = await open();
    await one.put('a', plain('1'));
    const first = await infoOf(one, 'a');
    await other.put('a', plain('2'));
    await one.delete(first);
    const second = await infoOf(one, 'a');
    await one.delete(second);
    await other.delete(second);
    expect(await one.replace(second, plain('3'))).toBe(false);
    expect([await one.get('a'), await one.stat('a')]).toEqual([undefined, undefined]);
    expect(await keysIn(one, '')).not.toContain('a');
    expect(await one.create('a', plain('4'))).toBe(true);
  });

  test('a listing has all that is below its folder, in order', async () => {
    const [store] = await open();
    const keys = ['f/a/1', 'f/a/10', 'f/a/2', 'f/a/x/y', 'f/a0', 'f/b-1', 'f/c/d'];
    await Promise.all([...keys, 'f0/a', 'e'].reverse().map((key) => store.put(key, plain(key))));
    expect(await keysIn(store, 'f/')).toEqual(keys);
    expect(await keysIn(store, 'f/a/')).toEqual(keys.slice(0, 4));
    expect(await keysIn(store, 'g/')).toEqual([]);
  });

  test('a call rejects with the reason of its signal', async () => {
    const [store] = await open();
    const signal = AbortSignal.abort(new Error('unwanted'));
    await expect(store.create('a', plain(''), signal)).rejects.toBe(signal.reason);
    await expect(store.get('a', signal)).rejects.toBe(signal.reason);
    await expect(store.list('', signal)[Symbol.asyncIterator]().next()).rejects.toBe(signal.reason);
    expect(await store.stat('a')).toBeUndefined();
  });
}

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, open, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { build } from 'esbuild';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { seededRng } from '../../src/base/runtime/clock.ts';
import { openChunkFile, removeChunkFile, viewChunkFile } from '../../src/storage/chunk-file.ts';
import { type ChunkStore, hashOf, isDamage, MemoryChunkStore } from '../../src/storage/chunk-store.ts';
import { ChunkWriter } from '../../src/storage/chunk-writer.ts';
import { pollUntil } from '../mesh/poll.ts';
import { followsContract } from './chunk-contract.ts';

let dir: string;
let file: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-chunks-'));
  file = join(dir, 'validator', 'chunks.db');
});
afterEach(() => rm(dir, { recursive: true, force: true }));

describe('the contract of chunk stores', () => {
  it('holds in memory', async () => {
    const store = new MemoryChunkStore();
    expect(await followsContract(async () => store, 1, 400)).toBeGreaterThan(0);
  });

  it('holds in a file', async () => {
    expect(await followsContract(() => openChunkFile(file), 1, 400)).toBeGreaterThan(0);
  });

  it('holds in a file that gathers its changes', async () => {
    expect(await followsContract(() => openChunkFile(file, undefined, 20_000), 2, 400)).toBeGreaterThan(0);
  });
});

const chunk = (fill: number): Uint8Array => new Uint8Array(8_000).fill(fill);
const sizeOf = async (path: string): Promise<number> => (await stat(path)).size;

async function fill(store: ChunkStore, count: number, value = 1): Promise<void> {
  for (let index = 0; index < count; index++) store.put(`c${index}`, chunk(value));
  await store.flush();
}

it('writes the log of a former owner again, because a failed sync may have left it only in the page cache', async () => {
  const [former, copy] = [await openChunkFile(file), join(dir, 'copy.db')];
  await fill(former, 200);
  for (const end of ['', '-wal']) await writeFile(copy + end, await readFile(file + end));
  await former.close();
  const { size } = await stat(`${copy}-wal`);
  await using any = await open(copy);
  using writes = vi.spyOn(Object.getPrototypeOf(any), 'write');
  const store = await openChunkFile(copy);
  expect(size).toBeGreaterThan(1 << 20);
  expect(writes.mock.calls.reduce((sum, [, , length]) => sum + Number(length), 0)).toBe(size);
  expect(store.get('c199')).toEqual(chunk(1));
  await store.close();
});

it('puts new chunks where those were that the same write deletes', async () => {
  const store = await openChunkFile(file);
  await fill(store, 100);
  for (let index = 0; index < 100; index++) store.put(`new${index}`, chunk(2));
  for (let index = 0; index < 100; index++) store.delete(`c${index}`);
  await store.close();
  expect(await sizeOf(file)).toBeLessThan(1.2 * 100 * chunk(2).length);
});

it('ends the thread of an idle file, and writes and closes as usual afterwards', async () => {
  const store = await openChunkFile(file);
  for (const value of [1, 2]) {
    const [[thread]] = await Promise.all([once(process, 'worker'), fill(store, 3, value)]);
    await vi.waitUntil(() => ChunkWriter.endIdleThreads().then(() => thread.threadId === -1), { timeout: 60_000 });
    expect(store.get('c2')).toEqual(chunk(value));
  }
  await store.close();
  expect(await readdir(dirname(file))).toEqual(['chunks.db']);
  const reopened = await openChunkFile(file);
  expect(reopened.get('c2')).toEqual(chunk(2));
  await reopened.close();
});

it('keeps nothing of a deleted chunk, also where SQLite has moved rows between pages', async () => {
  const [store, rng] = [await openChunkFile(file), seededRng(1)];
  const live: string[] = [];
  for (let index = 0; index < 20_000; index++) {
    store.put(`${index}`, Buffer.alloc(40 + rng.below(index % 50 === 0 ? 10_000 : 1_500), `<${index}>`));
    if (live.push(`${index}`) > 3_000) store.delete(live.splice(rng.below(live.length), 1)[0] as string);
    if (index % 500 === 0) await store.flush();
  }
  await store.close();
  const found = new Set((await readFile(file, 'latin1')).matchAll(/<(\d+)><\1>/g).map(([, name]) => name));
  expect([...found.difference(new Set(live))]).toEqual([]);
  const view = await viewChunkFile(file);
  expect(live.filter((name) => view.get(name) === undefined)).toEqual([]);
  await view.close();
});

it('empties the log that a killed process has left, although nothing is written', async () => {
  const body = `store.put('a', Buffer.from('a secret')); await store.flush();
    store.delete('a'); await store.flush(); process.kill(process.pid, 'SIGKILL');`;
  spawnSync(process.execPath, await program(body));
  expect(await readFile(`${file}-wal`, 'latin1')).toContain('a secret');
  const store = await openChunkFile(file);
  await expect.poll(() => sizeOf(`${file}-wal`), { timeout: 20_000 }).toBe(0);
  await store.close();
  expect(await readFile(file, 'latin1')).not.toContain('a secret');
});

/** Runs `body` in a process that has the file open as `store`. The program is bundled as an application might do it. */
async function program(body: string): Promise<string[]> {
  const contents = `import { openChunkFile } from '../../src/storage/chunk-file.ts';
    const store = await openChunkFile(process.argv[2]);
    ${body}`;
  const outfile = join(dir, 'program.mjs');
  const how = { bundle: true, minify: true, keepNames: true, format: 'esm', platform: 'node' } as const;
  await build({ ...how, stdin: { contents, resolveDir: import.meta.dirname }, outfile });
  return [outfile, file];
}

describe('a chunk file', () => {
  it('wipes deleted chunks when its log overflows, in a bundled program', async () => {
    const args = await program(`for (let index = 0; index < 3000; index++) {
        store.put('c' + index, Buffer.alloc(40 + ((index * 7919) % 1500), index % 3 === 0 ? 'kept' : 'secret'));
      }
      await store.flush();
      for (let index = 0; index < 3000; index++) if (index % 3 > 0) store.delete('c' + ((index * 7) % 3000));
      await store.flush();
      // This overfills the log, so the wipe comes before the last write.
      store.put('large', Buffer.alloc(9 << 20));
      await store.flush();
      store.delete('large');
      await store.close();`);
    const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
    expect(status, stderr).toBe(0);
    expect((await readFile(file)).includes('secret')).toBe(false);
  });

  it('creates nothing until a chunk is put, and then only private files', async () => {
    const store = await openChunkFile(file);
    store.delete('none');
    await store.flush();
    expect(await readdir(dir)).toEqual([]);
    await fill(store, 1);
    const names = await readdir(dirname(file));
    const modes = await Promise.all(names.map(async (name) => (await stat(join(dirname(file), name))).mode & 0o777));
    expect(modes).toEqual([0o600, 0o600, 0o600]);
    await store.close();
    expect(await readdir(dirname(file))).toEqual(['chunks.db']);
    expect(() => store.get('c0')).toThrow(expect.objectContaining({ code: 'STOPPED' }));
  });

  it('keeps its process alive until all is written, and no longer', async () => {
    const body = `store.put('a', Uint8Array.of(1)); await store.flush(); store.put('b', Uint8Array.of(2));`;
    const ran = spawnSync(process.execPath, await program(body), { encoding: 'utf8', timeout: 25_000 });
    expect(ran).toMatchObject({ status: 0, stderr: '' });
    const view = await viewChunkFile(file);
    expect(view.names('', 9)).toEqual(['a', 'b']);
    await view.close();
  });

  it('is as it was between two runs of code, and has all that was flushed, after its process is killed', async () => {
    const args = await program(`
      for (let round = Number(store.names('round ', 1)[0]?.slice(6) ?? 0) + 1; ; round++) {
        store.delete('round ' + (round - 1));
        for (let index = 0; index < 100; index++) store.put('c' + index, new Uint8Array(8_000).fill(round));
        store.put('round ' + round, new Uint8Array());
        if (round % 2 === 0) await store.flush().then(() => console.log(round));
        else await new Promise((resolve) => setImmediate(resolve));
      }`);
    for (const lines of [1, 4, 12]) {
      const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
      const ended = once(child, 'exit');
      const flushed: number[] = [];
      for await (const line of createInterface(child.stdout)) {
        if (flushed.push(Number(line)) === lines) setTimeout(() => child.kill('SIGKILL'), lines);
      }
      expect(await ended).toEqual([null, 'SIGKILL']);
      const store = await openChunkFile(file);
      const marks = store.names('round ', 9);
      expect(marks).toHaveLength(1);
      const round = Number(marks[0]!.slice(6));
      expect(round).toBeGreaterThanOrEqual(flushed.at(-1)!);
      for (let index = 0; index < 100; index++) expect(Buffer.compare(store.get(`c${index}`)!, chunk(round))).toBe(0);
      await store.close();
    }
  });

  it('keeps its log short while it is read, and returns the space of what is deleted', {
    tags: ['large'],
  }, async () => {
    const store = await openChunkFile(file);
    for (let round = 0; round < 60; round++) {
      const written = fill(store, 250, round);
      for (let index = 0; index < 250; index++) await Promise.resolve(store.has(`other${index}`));
      await written;
      expect(await sizeOf(`${file}-wal`)).toBeLessThan(30 << 20);
    }
    for (let index = 1; index < 250; index++) store.delete(`c${index}`);
    await pollUntil(() => store.bytes < 50_000);
    expect((await sizeOf(file)) + (await sizeOf(`${file}-wal`))).toBe(store.bytes);
    expect(store.get('c0')).toEqual(chunk(59));
    await store.close();
  });

  it('has views that stay the same, and do not hold up writes', async () => {
    const store = await openChunkFile(file);
    expect((await viewChunkFile(file)).names('', 9)).toEqual([]);
    await fill(store, 2);
    const view = await viewChunkFile(file);
    for (const value of [2, 3]) await fill(store, 1_200, value);
    store.delete('c0');
    await store.close();
    expect(view.names('', 9)).toEqual(['c0', 'c1']);
    expect(view.get('c1')).toEqual(chunk(1));
    await view.close();
  });

  it.each<[string, () => Promise<unknown>]>([
    ['empty', () => truncate(file, 0)],
    ['cut short', () => truncate(file, 50_000)],
    ['something else', () => writeFile(file, 'x'.repeat(10_000))],
    [
      'overwritten in the middle',
      async () => {
        await using handle = await open(file, 'r+');
        await handle.write(chunk(255), 0, 8_000, 2 * 4_096);
      },
    ],
  ])('says that it is damaged when it is %s, and can be replaced', async (_, damage) => {
    let store = await openChunkFile(file);
    await fill(store, 20);
    await store.close();
    await damage();
    const read = async () => {
      store = await openChunkFile(file);
      store.get('c19');
    };
    await expect(read()).rejects.toSatisfy(isDamage);
    await store.close();
    await removeChunkFile(file);
    store = await openChunkFile(file);
    await fill(store, 1);
    expect(store.names('', 9)).toEqual(['c0']);
    await store.close();
  });

  it('notices a changed record, and leaves a changed chunk to the user, who knows its hash', async () => {
    let store = await openChunkFile(file);
    const text = Buffer.from('original');
    for (const name of [hashOf(text), 'record']) store.put(name, text);
    await store.close();
    await writeFile(file, (await readFile(file, 'latin1')).replaceAll('original', 'modified'), 'latin1');
    store = await openChunkFile(file);
    expect(Buffer.from(store.get(hashOf(text))!).toString()).toBe('modified');
    await expect(async () => store.get('record')).rejects.toSatisfy(isDamage);
    await store.close();
  });

  it('fails for good on a full disk, and opens whole when there is room again', async ({ skip }) => {
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', dir]).status !== 0) skip('only root may mount');
    const isFull = expect.objectContaining({
      code: 'DATA_DIR_UNUSABLE',
      cause: expect.objectContaining({ code: 'ENOSPC' }),
    });
    const ballast = join(dir, 'ballast');
    const fillDisk = () => expect(writeFile(ballast, new Uint8Array(2 << 20))).rejects.toThrow('ENOSPC');
    try {
      await fillDisk();
      let store = await openChunkFile(file);
      store.put('unflushed', chunk(1));
      await expect(store.close()).rejects.toThrow(isFull);
      await rm(ballast);
      store = await openChunkFile(file);
      await fill(store, 2);
      await expect(fill(store, 200, 2)).rejects.toThrow(isFull);
      expect(() => store.get('c0')).toThrow(isFull);
      await store.close();
      expect(spawnSync('mount', ['-o', 'remount,size=1500k', dir]).status).toBe(0);
      store = await openChunkFile(file);
      expect(store.names('', 9).map((name) => store.get(name))).toEqual([chunk(1), chunk(1)]);
      await fill(store, 1);
      await store.close();
      // SQLite reports only that it cannot create the index of its log.
      await fillDisk();
      await expect(openChunkFile(file)).rejects.toThrow(isFull);
    } finally {
      spawnSync('umount', ['--lazy', dir]);
    }
  });
});

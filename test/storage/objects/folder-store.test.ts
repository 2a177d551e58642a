import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rename, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { withClaim } from '../../../src/storage/objects/folder-claim.ts';
import { FolderStore } from '../../../src/storage/objects/folder-store.ts';
import { openArchiveStores } from '../../../src/storage/objects/open.ts';
import { sortedNames } from '../../../src/storage/objects/sorted-names.ts';
import { keysIn, plain, storeContract } from './contract.ts';

async function folder(): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'quorate-objects-'));
  onTestFinished(() => rm(path, { recursive: true, force: true }));
  return path;
}

storeContract(async () => {
  const path = join(await folder(), 'not yet', 'there');
  const { root } = await openArchiveStores(pathToFileURL(path).href, undefined);
  expect(existsSync(path)).toBe(false);
  return [root, (await openArchiveStores(path, undefined)).root];
});

test('temporary files are not listed, and abandoned ones are removed', async () => {
  const store = new FolderStore(await folder());
  const scratch = join(store.location, '.tmp');
  const [old, young] = [randomUUID(), randomUUID()];
  await mkdir(scratch);
  for (const name of [old, young, 'notes']) await writeFile(join(scratch, name), '');
  for (const name of [old, 'notes']) await utimes(join(scratch, name), 1, 1);
  await store.put('a', plain('1'));
  await store.put('a', plain('2'));
  expect(await keysIn(store, '')).toEqual(['a']);
  expect((await readdir(scratch)).sort()).toEqual([young, 'notes']);
});

test('a process that was paused loses its claim, and then cannot change the object', async () => {
  const path = await folder();
  const { signal } = new AbortController();
  const paused = withClaim(path, 'a', signal, async (slot) => {
    await writeFile(slot, 'late');
    await withClaim(path, 'a', signal, () => writeFile(join(path, 'a'), 'next'), 0);
    await rename(slot, join(path, 'a'));
  });
  await expect(paused).rejects.toMatchObject({ code: 'ENOENT', syscall: 'rename' });
});

test('many names are listed in order', async () => {
  const path = await folder();
  const names = Array.from({ length: 150 }, (_, i) => String((i * 7_919) % 1_000));
  await Promise.all(names.map((name) => writeFile(join(path, name), '')));
  for (const runLength of [1, 7, 150]) expect([...(await sortedNames(path, runLength))]).toEqual(names.sort());
  expect(await keysIn(new FolderStore(path), '')).toEqual(names);
});

test('a path that is a file is not an empty store, and no key leads out of the folder', async () => {
  const path = await folder();
  await writeFile(join(path, 'file'), '');
  await expect(new FolderStore(join(path, 'file')).get('a')).rejects.toThrow('Check that the path is a folder');
  await expect(new FolderStore(join(path, 'store')).get('../file')).rejects.toThrow('a name may have only');
});

test.each(['', 's3://', 's3:/bucket', 's3://id:hidden@bucket/a', 's3://bucket/a/../b', 'gs://bucket', 's3://a--x-s3'])(
  'the URL "%s" is refused',
  async (url) => {
    const message = expect.not.stringContaining('hidden');
    await expect(openArchiveStores(url, undefined)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', message });
  },
);

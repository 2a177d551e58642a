import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { defaultNodeName } from '../../../src/base/identity/node-name.ts';
import { systemOf } from '../../../src/base/system.ts';
import { createMesh } from '../../../src/index.ts';
import { ensureNodeKey } from '../../../src/node/files/node-key.ts';
import { groupMemory } from '../../../src/node/files/validator-files.ts';
import { foldersOf } from '../../../src/node/neighbours/folders.ts';
import { defineGroup, encodeDefinition } from '../../../src/protocols/store/group/definition.ts';

/** A disk that ignores case is one on which other spellings lead to a folder, and are not listed. */
function unlist(spelling: string) {
  const listed = async (path: string) => readdirSync(path).filter((name) => name !== spelling);
  vi.spyOn(fs, 'readdir').mockImplementation(listed as never);
  syncBuiltinESMExports();
}

let folder: string;
let state: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-home-'));
  state = join(folder, 'state');
});
afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  rmSync(folder, { recursive: true, force: true });
});

const folderOf = async (mesh: string, zone?: string, platform: NodeJS.Platform = 'linux') =>
  (await foldersOf(state, { mesh, zone }, { creates: true, system: systemOf(platform) })).folder;

async function storeNode(at: string, group: string) {
  mkdirSync(join(at, 'node-1'), { recursive: true });
  const id = await ensureNodeKey(join(at, 'node-1'));
  await groupMemory(join(at, 'node-1')).save(encodeDefinition(defineGroup(group, [id], 0)));
}

it.each(['shop', 'Shop', 'CON', 'shop.', '...'])('leaves %s where earlier releases look for it', async (name) => {
  expect(await folderOf(name)).toBe(join(state, name));
  expect(await folderOf(name, name)).toBe(join(state, name, 'zones', name));
});

it.each([
  ['linux', ['.', '..']],
  ['win32', ['.', '..', '...', 'shop.', 'CON', 'con', 'Nul.txt', 'com1', 'LPT9.a.b']],
] as const)('on %s gives each of %j a folder of its own', async (platform, names) => {
  const meshes = await Promise.all(names.map((name) => folderOf(name, undefined, platform)));
  const zones = await Promise.all(names.map((name) => folderOf('console', name, platform)));
  expect(new Set(meshes.map(dirname))).toEqual(new Set([state]));
  expect(new Set(zones.map(dirname))).toEqual(new Set([join(state, 'console', 'zones')]));
  expect(new Set(meshes.map((path) => path.toLowerCase())).size).toBe(names.length);
  for (const path of [...meshes, ...zones]) expect(basename(path)).toMatch(/^\+[\w.]+\+[0-9a-f]{8}$/);
  expect(readdirSync(folder)).toEqual(['state']);
});

it.each(['a link', 'the disk'])('keeps two spellings apart that %s would join, for good', async (by) => {
  await storeNode(await folderOf('shop'), 'shop');
  if (!existsSync(join(state, 'Shop'))) symlinkSync('shop', join(state, 'Shop'));
  if (by === 'the disk') unlist('Shop');
  const other = await folderOf('Shop');
  expect(basename(other)).toMatch(/^\+Shop\+/);
  expect(await folderOf('shop')).toBe(join(state, 'shop'));
  mkdirSync(other);
  rmSync(join(state, 'shop'), { recursive: true });
  expect(await folderOf('Shop')).toBe(other);
});

it('finds the nodes that an earlier release stored under another spelling', async () => {
  await storeNode(await folderOf('shop'), 'Shop');
  if (!existsSync(join(state, 'Shop'))) symlinkSync('shop', join(state, 'Shop'));
  unlist('Shop');
  expect(await folderOf('Shop')).toBe(join(state, 'Shop'));
});

it('follows a link to another disk', async () => {
  mkdirSync(join(folder, 'shop'));
  mkdirSync(state);
  symlinkSync(join(folder, 'shop'), join(state, 'Shop'));
  expect(await folderOf('Shop')).toBe(join(state, 'Shop'));
});

it("does not take the mesh's own nodes for those of the zone '..'", async () => {
  await storeNode(await folderOf('shop'), 'shop');
  expect(dirname(await folderOf('shop', '..'))).toBe(join(state, 'shop', 'zones'));
});

it('names a node after its zone, not after the folder', async () => {
  const dataDir = join(await folderOf('shop', 'AUX', 'win32'), 'node-2');
  expect(defaultNodeName(await ensureNodeKey(folder), dataDir, 'laptop')).toBe('laptop-AUX-2');
});

it.each(['a/b', '../a', 'a\\b', 'C:', 'a ', 'caf\u00e9', 'cafe\u0301', '+a', '@repositories', ''])(
  'refuses the name %j',
  async (name) => {
    for (const options of [{ mesh: name }, { zone: name }]) {
      await expect(createMesh({ mode: 'hybrid', ...options })).rejects.toMatchObject({ code: 'INVALID_OPTIONS' });
    }
  },
);

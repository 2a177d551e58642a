/** A state directory or a `dataDir` gets another path. */
import { cp, mkdtemp, readFile, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { createMesh, type Mesh, type MeshOptions } from '../../../src/index.ts';

let folder: string;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-moves-'));
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await rm(folder, { recursive: true });
});

const at = (name: string): string => join(folder, name);
const logger = { debug() {}, info() {}, warn() {}, error() {} };

function start(state: string, dataDir?: string, options: Partial<MeshOptions> = {}): Promise<Mesh> {
  vi.stubEnv('QUORATE_STATE_DIR', at(state));
  return createMesh({ mode: 'cluster', mesh: 'app', logger, ...(dataDir && { dataDir: at(dataDir) }), ...options });
}

/** Runs a node, and returns how many have run with its data. */
async function count(...node: Parameters<typeof start>): Promise<number> {
  await using mesh = await start(...node);
  const scope = (node[2]?.home ?? node[2]?.zone) === undefined ? undefined : 'home';
  return await mesh.coordination.counter('starts', { scope }).add(1);
}

it.each([{}, { home: 'eu' }, { mode: 'hybrid', zone: 'till' }] as const)(
  'a state directory keeps its data when it is moved: %o',
  async (options) => {
    await count('old', undefined, options);
    await rename(at('old'), at('new'));
    expect(await count('new', undefined, options)).toBe(2);
  },
);

it('a copy of a state directory leaves the original alone, and names its own validator to earlier releases', async () => {
  await count('old');
  await cp(at('old'), at('new'), { recursive: true });
  expect([await count('new'), await count('new'), await count('old')]).toEqual([2, 3, 2]);
  expect(await readFile(at('new/app/seat'), 'utf8')).toBe(at('new/app/node-1'));
});

it.each([{}, { home: 'eu' }])('a dataDir keeps its data when it is moved: %o', async (options) => {
  await count('state', 'old', options);
  await count('state', undefined, options);
  await rename(at('old'), at('new'));
  await expect(start('state', undefined, options)).rejects.toThrow('If it was moved');
  expect([await count('state', 'new', options), await count('state', undefined, options)]).toEqual([3, 4]);
});

it('a dataDir that looks like a numbered directory stays where it is', async () => {
  await count('state', 'disk/app/node-1');
  await count('state');
  await rename(at('state'), at('moved'));
  expect(await count('moved')).toBe(3);
  await rename(at('disk'), at('unmounted'));
  await expect(start('moved')).rejects.toThrow('Mount its disk');
  expect([await count('moved', 'unmounted/app/node-1'), await count('moved')]).toEqual([4, 5]);
});

it('neither a follower nor the validator of other data takes the seat of a missing disk', async () => {
  {
    await using _ = await start('state', 'validator');
    await count('state', 'follower');
    await count('state');
  }
  await count('elsewhere', 'foreign');
  await rename(at('validator'), at('unmounted'));
  await rename(at('follower'), at('moved'));
  await expect(start('state', 'moved')).rejects.toThrow('Mount its disk');
  expect(await count('state', 'foreign')).toBe(2);
  await rename(at('unmounted'), at('validator'));
  expect(await count('state', 'moved')).toBe(3);
});

import { expect, it } from 'vitest';
import { createMesh, type MeshOptions } from '../../src/index.ts';
import { folderOfHome, homeOfFolder } from '../../src/node/files/group-directories.ts';
import { resolveOptions } from '../../src/node/resolve-options.ts';

it.each<[MeshOptions, string, string | undefined]>([
  [{ mode: 'cluster', zone: 'eu' }, 'eu', undefined],
  [{ mode: 'cluster', home: 'eu', coordination: { zoneValidators: ['self'] } }, 'eu', 'eu'],
  [{ mode: 'cluster', home: 'shard-2', zone: 'eu-1a' }, 'eu-1a', 'shard-2'],
  [{ mode: 'hybrid', zone: 'shop' }, 'shop', 'shop'],
  [{ mode: 'hybrid', home: 'shop' }, 'shop', 'shop'],
])('%j has the zone %s and the home %s', (options, zone, home) => {
  expect(resolveOptions(options)).toMatchObject({ zone, home });
});

it.each<MeshOptions>([
  { mode: 'hybrid', zone: 'shop', home: 'eu' },
  { mode: 'cluster', home: '' },
  { mode: 'cluster', home: 'eu/west' },
  { mode: 'cluster', home: 'e'.repeat(65) },
])('refuses %j', (options) => {
  expect(() => resolveOptions(options)).toThrow(
    expect.objectContaining({ code: 'INVALID_OPTIONS', data: { fields: { home: expect.any(String) } } }),
  );
});

it('is accepted in a single process, as zone is', async () => {
  await using mesh = await createMesh({ home: 'eu' });
  expect(mesh.status()).toMatchObject({ home: 'eu', zone: 'eu' });
});

it('gives each home a folder of its own on any disk, and reads the name back', () => {
  const homes = ['eu', 'EU', 'eu.', '.', '..', 'CON', 'Z_9-z'];
  const folders = homes.map(folderOfHome);
  expect(folders.filter((folder) => /[A-Z.]/.test(folder))).toEqual([]);
  expect([...folders, 'home-%', 'mesh'].map(homeOfFolder)).toEqual([...homes, undefined, undefined]);
});

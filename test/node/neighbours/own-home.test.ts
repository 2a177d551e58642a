import { randomBytes } from 'node:crypto';
import { cp, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Mesh, MeshOptions } from '../../../src/index.ts';
import { directory, node } from '../../mesh/mesh-nodes.ts';

async function usedBy(options: MeshOptions): Promise<string> {
  const dataDir = await directory();
  const mesh = await node({ ...options, dataDir, coordination: { zoneValidators: ['self'] } });
  await mesh.coordination.map('stock', { scope: 'zone' }).set('tea', 1);
  await mesh.stop();
  return dataDir;
}

it.each(['cluster', 'hybrid'] as const)("a %s node's directory refuses another home, and stays whole", async (mode) => {
  const dataDir = await usedBy({ mode, home: 'eu' });
  const before = await readdir(dataDir);
  await expect(node({ mode, dataDir, home: 'EU' })).rejects.toMatchObject({
    code: 'DATA_DIR_UNUSABLE',
    message: expect.stringContaining("belongs to the home 'eu', not to 'EU'"),
  });
  expect(await readdir(dataDir)).toEqual(before);
  const mesh = await node({ mode, dataDir, home: 'eu', coordination: { zoneValidators: ['self'] } });
  expect((await mesh.coordination.map('stock', { scope: 'zone' }).get('tea'))?.value).toBe(1);
});

it.each([{}, { encryptionKey: randomBytes(32).toString('hex') }])(
  'a hybrid node without data takes a zone (%#)',
  async (more) => {
    const options = { mode: 'hybrid', dataDir: await directory(), ...more } as const;
    const stockOf = (mesh: Mesh) => mesh.coordination.map('stock', { scope: 'home' });
    await using first = await node(options);
    await first.registry.register('echo', (message) => message);
    await stockOf(first).get('tea');
    await first.stop();
    await using second = await node({ ...options, zone: 'shop' });
    await stockOf(second).set('tea', 1);
    await second.stop();
    await expect(node({ ...options, zone: 'other' })).rejects.toMatchObject({ data: { home: 'shop' } });
    await using third = await node({ ...options, zone: 'shop' });
    expect(await stockOf(third).get('tea')).toMatchObject({ value: 1 });
  },
);

it('a directory in which a release has left two homes opens for each, and without one', async () => {
  const dataDir = await usedBy({ home: 'eu' });
  await cp(join(await usedBy({ home: 'us' }), 'home-us', 'validators'), join(dataDir, 'home-us', 'validators'));
  for (const options of [{ home: 'eu' }, { home: 'us' }, {}]) {
    await using mesh = await node({ dataDir, ...options });
    expect(mesh.status().home).toBe(options.home);
  }
});

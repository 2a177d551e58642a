/** The real files of a validator with cold values. */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { backupDataDir, checkStoredFiles } from '../../src/admin.ts';
import { defineAgent } from '../../src/index.ts';
import { watchSaves } from '../agents/shared/states/watch-saves.ts';
import { FakeArchive } from '../protocols/store/values/fake-archive.ts';
import { noise, same } from '../protocols/store/values/samples.ts';
import { directory, node } from './mesh-nodes.ts';

test('the file shrinks, and a backup and the check of the files count what is only in the archive', async () => {
  using archive = new FakeArchive();
  Object.assign(archive, { coldAfterMs: 0, isLogRead: false });
  const dataDir = await directory();
  const start = () => node({ dataDir, coordination: { validators: ['self'] } });
  const mesh = await start();
  for (const seed of [1, 2]) await mesh.coordination.map('m').set(String(seed), noise(5_000_000, seed));
  const size = async () => (await stat(join(dataDir, 'validator/values.db'))).size;
  await expect.poll(size, { timeout: 60_000 }).toBeGreaterThan(4_000_000);
  archive.isLogRead = true;
  await expect.poll(size, { timeout: 60_000 }).toBeLessThan(200_000);
  await mesh.stop();
  const onCold = vi.fn();
  await backupDataDir(dataDir, join(await directory(), 'backup'), { onCold });
  expect(onCold.mock.calls).toEqual([[2]]);
  expect(await checkStoredFiles(dataDir)).toMatchObject([
    { level: 'ok', found: expect.stringMatching(/archive.*: 2$/) },
  ]);
  expect(same((await (await start()).coordination.map('m').get('1'))?.value, noise(5_000_000, 1))).toBe(true);
});

test('a patch leaves its base cold, and both are read after a restart from encrypted files', async () => {
  using archive = new FakeArchive();
  using saves = watchSaves();
  Object.assign(archive, { coldAfterMs: 0, isLogRead: true });
  const options = { dataDir: await directory(), encryptionKey: 'ab'.repeat(32) };
  const start = () => node({ ...options, coordination: { validators: ['self'] } });
  const state = { views: 0, image: noise(1_000_000, 1) };
  const photo = defineAgent({ name: 'photo', state, actions: { view: ({ state }) => ++state.views } });
  const mesh = await start();
  const coldBytes = () => mesh.coordination.status().coldBytes ?? 0;
  const first = mesh.agents.host(photo).get('a');
  await first.view();
  await expect.poll(coldBytes, { timeout: 60_000 }).toBeGreaterThan(1_000_000);
  await first.view();
  expect(coldBytes()).toBeGreaterThan(1_000_000);
  await mesh.stop();
  expect(await (await start()).agents.host(photo).get('a').view()).toBe(3);
  expect([saves.count('whole'), saves.count('patch')]).toEqual([1, 2]);
});

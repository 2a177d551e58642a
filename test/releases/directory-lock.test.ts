/** Processes of 0.3.0 and of today keep each other out of a data directory. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, expect, it } from 'vitest';
import { isHeld, lockDataDir } from '../../src/storage/data-dir.ts';
import { pollUntil } from '../mesh/poll.ts';
import { newPath, startOwner } from '../storage/owners.ts';
import { sourcesOf } from './sources.ts';

const sources = sourcesOf('9a22271f', 'package.json', 'src/base', 'src/storage');
afterAll(() => sources[Symbol.dispose]());
const startReleased = (dir: string) =>
  startOwner([dir, pathToFileURL(join(sources.folder, 'src/storage/data-dir.ts')).href]);

it('a released owner keeps its directory until it is killed, on Linux also after it has read its files', async () => {
  const dir = newPath();
  const released = startReleased(dir);
  expect(await released.ask('lock')).toBe('done');
  await expect(lockDataDir(dir)).rejects.toMatchObject({ code: 'DATA_DIR_LOCKED' });
  if (process.platform === 'linux') await released.ask('read');
  await expect(lockDataDir(dir)).rejects.toMatchObject({ code: 'DATA_DIR_LOCKED' });
  await released.kill();
  await (await lockDataDir(dir)).release();
});

it("today's owner keeps a released process out, or else confirms nothing more", async () => {
  const dir = newPath();
  const owner = startOwner([dir]);
  const released = startReleased(dir);
  await owner.ask('lock');
  expect(await released.ask('lock')).toBe('DATA_DIR_LOCKED');
  await owner.ask('read');
  await pollUntil(() => isHeld(dir));
  expect([await released.ask('lock'), await owner.ask('append')]).toEqual(['DATA_DIR_LOCKED', 'done']);
  // The released code asks only for the lock.
  expect(await owner.whileBlocked(() => released.ask('lock'))).toBe('done');
  expect(await owner.ask('append')).toBe('DATA_DIR_UNUSABLE');
});

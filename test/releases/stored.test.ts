/** A release runs here and now, and today's code goes on with what it has stored. Copies stand in for older ones. */
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryFolder } from './folders.ts';
import { lastRelease, releasedPackage, releases } from './releases.ts';
import { RemoteNode } from './remote-node.ts';
import { ownDirectory, stored } from './stored.ts';

/** `rolling-upgrade.test.ts` lets the release write an encrypted directory and an archive. */
const ofNewest = Object.entries(stored).filter(
  ([name, { release }]) => release === lastRelease && /killed|backup/.test(name),
);

test.each(ofNewest)('%s opens whole', async (_, { release, write, read }) => {
  using place = temporaryFolder();
  const written = await write({ ...place, from: await releasedPackage(release) });
  await expect(read(place, written as never)).resolves.toBeUndefined();
});

test('every release has stored something', () => {
  expect(new Set(Object.values(stored).map(({ release }) => release))).toEqual(new Set(releases));
});

test('the directory of a running node of d54ad5b0 is left alone, and that node can go back to its log', async () => {
  using place = temporaryFolder();
  const setup = { state: join(place.folder, 'state'), options: ownDirectory(place) };
  const from = await releasedPackage('d54ad5b0');
  await using old = new RemoteNode({ ...setup, from });
  await old.call('count', 2);
  await using early = new RemoteNode(setup);
  await expect(early.call('status')).rejects.toMatchObject({ code: 'DATA_DIR_LOCKED' });
  await old.call('count', 1);
  await old.kill();

  await using upgraded = new RemoteNode(setup);
  expect(await upgraded.call('count', 1)).toBe(4);
  await upgraded.stop();
  const log = join(setup.options.dataDir, 'validator/pbft.log');
  renameSync(`${log}.format-1`, log);
  await using again = new RemoteNode({ ...setup, from });
  expect(await again.call('count', 2)).toBe(5);
  await again.stop();
  await using last = new RemoteNode(setup);
  expect(await last.call('count', 0)).toBe(5);
});

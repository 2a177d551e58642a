/** The first release and today's code take turns in one directory. */
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryFolder } from '../folders.ts';
import { releasedPackage } from '../releases.ts';
import { RemoteNode } from '../remote-node.ts';
import { ownDirectory } from '../stored.ts';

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

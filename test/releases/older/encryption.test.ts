import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { hashOf } from '../../../src/storage/chunk-store.ts';
import { filesIn, filesWith } from '../../node/files/plain-text.ts';
import { temporaryFolder, unpackCopy } from '../folders.ts';
import { releasedPackage, releases } from '../releases.ts';
import { RemoteNode } from '../remote-node.ts';
import { ownDirectory, type Stored, stored } from '../stored.ts';

test.each(releases)('a directory of %s is encrypted whole, and that release then leaves it alone', async (release) => {
  using place = temporaryFolder();
  const { folder } = place;
  const { written, now } = unpackCopy(`${release}-killed`, folder);
  expect(filesWith(folder, 'early')).not.toEqual([]);
  vi.stubEnv('QUORATE_ENCRYPTION_KEY', 'a'.repeat(64));
  onTestFinished(() => void vi.unstubAllEnvs());
  await (stored[`${release}-killed`] as Stored).read({ folder, now }, written);
  expect(filesWith(folder, 'early')).toEqual([]);

  vi.unstubAllEnvs();
  // The first release knows no layouts, and stops at the node's key. From ca58568b on, they ask for the encryption key.
  const code = release === 'bfe389bf' || release === '40d65591' ? 'DATA_DIR_UNUSABLE' : 'KEY_INVALID';
  const options = release === 'd54ad5b0' ? ownDirectory(place) : {};
  const hashes = () =>
    [...filesIn(folder)]
      .filter(([name]) => !/owner|running/.test(name))
      .map(([name, content]) => [name, hashOf(content)]);
  const before = hashes();
  await using old = new RemoteNode({ from: await releasedPackage(release), state: join(folder, 'state'), options });
  await expect(old.call('status')).rejects.toMatchObject({ code });
  expect(hashes()).toEqual(before);
});

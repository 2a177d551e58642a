/**
 * `node scripts/store-releases.ts` lets released commits write the directories of `test/releases/stored.ts`, and keeps a
 * copy of each for the quick tests. Run it after adding a release or a directory. An existing copy is never replaced.
 */
import { existsSync } from 'node:fs';
import { copyOf, keepCopy, temporaryFolder } from '../test/releases/folders.ts';
import { changedValidators, hosts } from '../test/releases/hosts.ts';
import { releasedPackage } from '../test/releases/releases.ts';
import { stored } from '../test/releases/stored.ts';

for (const [name, { release, write }] of Object.entries(stored)) {
  if (existsSync(copyOf(name))) continue;
  using place = temporaryFolder();
  const { folder } = place;
  keepCopy(name, folder, await write({ folder, from: await releasedPackage(release) }));
  console.log(`Wrote ${copyOf(name)}`);
}

if (!existsSync(copyOf(changedValidators.name))) {
  await using site = await hosts(4);
  keepCopy(changedValidators.name, site.folder, await changedValidators.write(site, await releasedPackage('d54ad5b0')));
  console.log(`Wrote ${copyOf(changedValidators.name)}`);
}

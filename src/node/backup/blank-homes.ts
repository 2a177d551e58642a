/** Finds out whether a data directory has anything to lose in its homes. */
import { readDirectoryKey } from '../../storage/encryption/directory-key.ts';
import { rootName } from '../../work/homes/names.ts';
import { openDirectory } from './read-directory.ts';
import { type Replaying, withReplayed } from './replayed-groups.ts';
import { validatedIn } from './stored-rows.ts';

/** Resolves with true if the directory `source` has no home's state, or only states in which nothing was decided. */
export async function areHomesBlank(replaying: Replaying): Promise<boolean> {
  const { source, keys } = replaying;
  const cipher = (await readDirectoryKey(source, keys))?.cipher;
  const losses: string[] = [];
  await using data = await openDirectory(source, { purpose: 'recovery', cipher, onLoss: (what) => losses.push(what) });
  const groups = validatedIn(data.files).filter(({ home }) => home !== rootName);
  const areBlank = await withReplayed(data, groups, replaying, (all) => all.every(({ isBlank }) => isBlank));
  return areBlank && losses.length === 0;
}

/** The numbered directories of a neighbourhood pass from one process to another, so they have one encryption key. */
import { dirname, join } from 'node:path';
import { readDirectoryKey } from '../../storage/encryption/directory-key.ts';
import type { EncryptionKeys } from '../../storage/encryption/keys.ts';
import { type Opening, openDataDir } from '../files/open-data-dir.ts';
import { nodesIn } from '../files/stored-nodes.ts';
import { takeIfFree } from './neighbourhood.ts';

/**
 * Throws `KEY_INVALID` unless the keys open all directories beside `dataDir`. Then brings the stopped ones to the first
 * key, because they may never start again.
 */
export async function shareKeysBeside(
  dataDir: string,
  keys: EncryptionKeys | undefined,
  opening: Opening,
): Promise<void> {
  const root = dirname(dataDir);
  const others = (await nodesIn(root)).filter((path) => path !== dataDir && path !== join(root, 'seat'));
  for (const path of [dataDir, ...others]) await readDirectoryKey(path, keys);
  if (keys === undefined) return;
  for (const path of others) {
    const taken = await takeIfFree(path);
    if (taken !== undefined) await openDataDir(path, keys, opening).finally(() => taken.lock.release());
  }
}

/** Creates a node's key before its first start, so that its id can be put in allow-lists. */
import type { NodeId } from '../../base/identity/node-id.ts';
import { lockDataDir, prepareDataDir } from '../../storage/data-dir.ts';
import { readDirectoryKey } from '../../storage/encryption/directory-key.ts';
import { type EncryptionOptions, readEncryptionKeys } from '../../storage/encryption/keys.ts';
import { loadOrCreateIdentity, readNodeId } from '../../storage/key-file.ts';
import { openDataDir } from './open-data-dir.ts';

/** With an encryption key, a directory that has no node key yet is encrypted first. Reading an id needs none. */
export function ensureNodeKey(dataDir: string, options: EncryptionOptions): Promise<NodeId>;
/**
 * Returns the id of the node whose key is in `dataDir`, even while that node runs.
 * Creates the directory and the key if they are missing. Throws `DATA_DIR_UNUSABLE` and `KEY_INVALID`.
 */
export function ensureNodeKey(dataDir: string): Promise<NodeId>;
// Two signatures, so that `directories.map(ensureNodeKey)` compiles.
export async function ensureNodeKey(dataDir: string, { encryptionKey }: EncryptionOptions = {}): Promise<NodeId> {
  await prepareDataDir(dataDir);
  const known = await readNodeId(dataDir);
  if (known !== undefined) return known;
  const keys = readEncryptionKeys(encryptionKey);
  await readDirectoryKey(dataDir, keys);
  const lock = keys && (await lockDataDir(dataDir));
  try {
    return (await loadOrCreateIdentity(dataDir, keys && (await openDataDir(dataDir, keys)))).id;
  } finally {
    await lock?.release();
  }
}

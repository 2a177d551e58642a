/** Creates a node's key before its first start, so that its id can be put in allow-lists. */
import type { NodeId } from '../../base/identity/node-id.ts';
import { prepareDataDir } from '../../storage/data-dir.ts';
import { loadOrCreateIdentity } from '../../storage/key-file.ts';

/**
 * Returns the id of the node whose key is in `dataDir`, even while that node runs.
 * Creates the directory and the key if they are missing. Throws `DATA_DIR_UNUSABLE` and `KEY_INVALID`.
 */
export async function ensureNodeKey(dataDir: string): Promise<NodeId> {
  await prepareDataDir(dataDir);
  return (await loadOrCreateIdentity(dataDir)).id;
}

import { join } from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { stateDirectory } from '../../storage/state-directory.ts';
import { foldersOf } from './folders.ts';
import { holdsIdentity } from './neighbourhood.ts';

/**
 * Returns the directory that the first node of a mesh on this machine takes if it has no `dataDir`: the place to
 * restore to. `zone` is for `hybrid` mode. Throws `DATA_DIR_UNUSABLE` if this machine has a node of that mesh already.
 */
export async function vacantDataDir(mesh = 'default', zone?: string): Promise<string> {
  const state = stateDirectory(undefined);
  if (state === undefined) {
    const message = 'This user has no state directory. Name a directory with dataDir, or set QUORATE_STATE_DIR.';
    throw new QuorateError('DATA_DIR_UNUSABLE', message);
  }
  // The names may come from an archive, and become a path.
  if (![mesh, zone ?? mesh].every((name) => /^[\w.-]{1,64}$/.test(name))) {
    throw new QuorateError('INVALID_ARGUMENT', 'A mesh or zone has 1 to 64 characters of a-z A-Z 0-9 . _ -');
  }
  const { folder } = await foldersOf(state, { mesh, zone });
  if (!(await holdsIdentity(state, { mesh, zone }))) return join(folder, 'node-1');
  const message = `This machine still has the mesh '${mesh}', in ${folder}. Stop its nodes, move that folder away, and try again.`;
  throw new QuorateError('DATA_DIR_UNUSABLE', message, { path: folder });
}

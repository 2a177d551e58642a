/**
 * A machine keeps its nodes of one mesh in `<state>/<mesh>`. Earlier releases kept them in `<state>/<mesh>/joined`,
 * unless the machine came first in its bootstrap list. Such a directory is used where it is.
 */
import { dirname, join } from 'node:path';
import { QuorateError } from '../base/errors.ts';

export const joinedIn = (folder: string): string => join(folder, 'joined');

interface FolderReader {
  nodesIn(root: string): Promise<string[]>;
  validatorDirIn(root: string): Promise<string | undefined>;
  groupIdIn(dataDir: string | undefined): Promise<string | undefined>;
}

/** Returns `folder` or its `joined`. Throws `DATA_DIR_UNUSABLE` if both hold nodes, and nothing says which is meant. */
export async function chooseRoot(folder: string, dataDir: string | undefined, files: FolderReader): Promise<string> {
  const { nodesIn, validatorDirIn, groupIdIn } = files;
  const joined = joinedIn(folder);
  const [here, there] = await Promise.all([nodesIn(folder), nodesIn(joined)]);
  if (there.length === 0) return folder;
  if (here.length === 0) return joined;
  const [ownValidator, joinedValidator] = await Promise.all([validatorDirIn(folder), validatorDirIn(joined)]);
  const [ownGroup, joinedGroup] = await Promise.all([groupIdIn(ownValidator), groupIdIn(joinedValidator)]);
  if (dataDir !== undefined) {
    if (dataDir === joinedValidator || dirname(dataDir) === joined) return joined;
    if (dataDir === ownValidator || dirname(dataDir) === folder || ownGroup === joinedGroup) return folder;
    return joinedGroup !== undefined && joinedGroup === (await groupIdIn(dataDir)) ? joined : folder;
  }
  if (ownGroup !== undefined && ownGroup === joinedGroup) return folder;
  const describe = (nodes: readonly string[], group: string | undefined): string =>
    `${nodes.join(', ')} (${group === undefined ? 'no validators' : `validators ${group.slice(0, 8)}`})`;
  throw new QuorateError(
    'DATA_DIR_UNUSABLE',
    `This machine has two sets of data for this mesh: ${describe(here, ownGroup)}, and ${describe(there, joinedGroup)}. Which should it use? 'quorate validators' on another host shows the group of the mesh. Move the other set out of ${folder}, or name the node's directory with dataDir.`,
    { path: folder, reason: 'two-directories', directories: [...here, ...there] },
  );
}

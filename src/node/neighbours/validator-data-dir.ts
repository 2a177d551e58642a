import { dirname } from 'node:path';
import { idOf } from '../../protocols/store/group/definition.ts';
import { stateDirectory } from '../../storage/state-directory.ts';
import { groupIdIn, groupIn, validatorDirIn } from '../files/stored-nodes.ts';
import { validatorFiles } from '../files/validator-files.ts';
import { foldersOf } from './folders.ts';
import { setsOf } from './sets.ts';

/**
 * Returns the directory to back up for the mesh of the node in `dataDir`: that one if it has a validator's log, or else
 * that of the validator which the nodes of this machine share. Undefined if neither has one.
 */
export async function validatorDataDir(dataDir: string): Promise<string | undefined> {
  const group = await groupIn(dataDir);
  if (group === undefined) return undefined;
  const validates = async (path: string): Promise<boolean> =>
    (await groupIdIn(path)) === idOf(group) && (await validatorFiles(path, true).beganAt(group)) !== undefined;
  if (await validates(dataDir)) return dataDir;
  const [mesh = '', zone] = group.name.split('/');
  const state = stateDirectory(undefined);
  const sets = state === undefined ? [] : await setsOf((await foldersOf(state, { mesh, zone })).folder);
  for (const root of [dirname(dataDir), ...sets]) {
    const shared = await validatorDirIn(root);
    if (shared !== undefined && (await validates(shared))) return shared;
  }
  return undefined;
}

/**
 * Finds the directory in which a machine keeps its nodes of one mesh. Only the files decide, never the bootstrap list.
 *
 * It is `<state>/<mesh>`. Earlier releases kept a machine's nodes in `<state>/<mesh>/joined` unless it came first in
 * its bootstrap list. Such a directory is used where it is.
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { codeOf } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { decodeDefinition, type GroupDefinition, idOf } from '../../protocols/coordination/group/definition.ts';
import { unusable } from '../../storage/whole-file.ts';
import { groupMemory } from '../files/validator-files.ts';

export const joinedIn = (home: string): string => join(home, 'joined');

/** Returns `home` or its `joined`. Throws `DATA_DIR_UNUSABLE` if both hold nodes, and nothing says which is meant. */
export async function chooseRoot(home: string, dataDir: string | undefined): Promise<string> {
  const joined = joinedIn(home);
  const [here, there] = await Promise.all([nodesIn(home), nodesIn(joined)]);
  if (there.length === 0) return home;
  if (here.length === 0) return joined;
  const [ownValidator, joinedValidator] = await Promise.all([validatorDirIn(home), validatorDirIn(joined)]);
  const [ownGroup, joinedGroup] = await Promise.all([groupIdIn(ownValidator), groupIdIn(joinedValidator)]);
  if (dataDir !== undefined) {
    if (dataDir === joinedValidator || dirname(dataDir) === joined) return joined;
    if (dataDir === ownValidator || dirname(dataDir) === home || ownGroup === joinedGroup) return home;
    return joinedGroup !== undefined && joinedGroup === (await groupIdIn(dataDir)) ? joined : home;
  }
  if (ownGroup !== undefined && ownGroup === joinedGroup) return home;
  const describe = (nodes: readonly string[], group: string | undefined): string =>
    `${nodes.join(', ')} (${group === undefined ? 'no validators' : `validators ${group.slice(0, 8)}`})`;
  throw new QuorateError(
    'DATA_DIR_UNUSABLE',
    `This machine has two sets of data for this mesh: ${describe(here, ownGroup)}, and ${describe(there, joinedGroup)}. Which should it use? 'quorate validators' on another host shows the group of the mesh. Move the other set out of ${home}, or name the node's directory with dataDir.`,
    { path: home, reason: 'two-directories', directories: [...here, ...there] },
  );
}

/** Returns the data directories under `root` that hold an identity, and its file `seat` if that names another one. */
export async function nodesIn(root: string): Promise<string[]> {
  const names = (await ifPresent(root, readdir(root))) ?? [];
  const found: string[] = [];
  for (const name of names.filter((one) => /^node-\d+$/.test(one)).sort()) {
    if (await hasIdentity(join(root, name))) found.push(join(root, name));
  }
  const validatorDir = await validatorDirIn(root);
  return validatorDir === undefined || dirname(validatorDir) === root ? found : [...found, join(root, 'seat')];
}

/** Returns the data directory of the validator, as the file `seat` names it. */
export const validatorDirIn = (root: string): Promise<string | undefined> =>
  ifPresent(root, readFile(join(root, 'seat'), 'utf8'));

export async function hasIdentity(dataDir: string): Promise<boolean> {
  return (await ifPresent(dataDir, stat(join(dataDir, 'node.key')))) !== undefined;
}

/** Returns the group that the node of a data directory follows. */
export async function groupIn(dataDir: string | undefined): Promise<GroupDefinition | undefined> {
  const saved = await groupMemory(dataDir).load();
  return saved && decodeDefinition(saved);
}

export async function groupIdIn(dataDir: string | undefined): Promise<string | undefined> {
  const group = await groupIn(dataDir);
  return group && idOf(group);
}

/** Resolves with undefined if the path does not exist. A path that cannot be read may hold a node, so that throws. */
export async function ifPresent<T>(directory: string, reading: Promise<T>): Promise<T | undefined> {
  try {
    return await reading;
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return undefined;
    throw unusable(directory, error);
  }
}

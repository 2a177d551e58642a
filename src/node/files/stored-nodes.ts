/** Reads the directory in which a machine keeps its nodes of one mesh. Only the files decide, never the bootstrap list. */
import { readdir, readFile, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { codeOf } from '../../base/catching.ts';
import { decodeDefinition, type GroupDefinition, idOf } from '../../protocols/store/group/definition.ts';
import { unusable } from '../../storage/whole-file.ts';
import { groupMemory } from './validator-files.ts';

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

/** Reads the directory in which a machine keeps its nodes of one mesh. Only the files decide, never the bootstrap list. */
import { hash } from 'node:crypto';
import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { codeOf } from '../../base/catching.ts';
import { readWithCopy } from '../../migrate/verbatim-files.ts';
import { decodeDefinition, type GroupDefinition, idOf } from '../../protocols/store/group/definition.ts';
import { checksummed } from '../../storage/checksum.ts';
import { makeDirectory, replaceWhole, unusable } from '../../storage/whole-file.ts';
import { groupMemory, validatorFiles } from './validator-files.ts';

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

/** Returns the data directory of the validator, as the file `seat` in `folder` names it. */
export async function validatorDirIn(folder: string): Promise<string | undefined> {
  const path = await ifPresent(folder, readWithCopy(join(folder, 'seat')));
  if (path === undefined || !/^node-\d+$/.test(basename(path))) return path;
  // The path is absolute, but a numbered directory moves with its state directory.
  const root = /[\\/]homes[\\/]home-[^\\/]+$/.test(folder) ? dirname(dirname(folder)) : folder;
  const own = join(root, basename(path));
  if (own === path || basename(dirname(path)) !== basename(root)) return path;
  // The user may have given a `dataDir` that only looks like one.
  if ((await isMember(root, path)) === false) return own;
  return !(await hasIdentity(path)) && (await hasLog(own)) ? own : path;
}

/** Reports whether the node of a directory has validated the group that it follows. */
export async function hasLog(directory: string): Promise<boolean> {
  const group = await groupIn(directory);
  return group !== undefined && (await validatorFiles(directory, true).beganAt(group)) !== undefined;
}

export const nameOfPath = (dataDir: string): string => hash('sha256', dataDir, 'hex').slice(0, 16);
export const membersIn = (root: string): string => join(root, 'members');
export const memberFile = (root: string, dataDir: string): string => join(membersIn(root), nameOfPath(dataDir));
export const exists = async (path: string): Promise<boolean> => (await ifPresent(path, stat(path))) !== undefined;

/** Reports whether a node has started in the set with this `dataDir`. Undefined if the set keeps no list. */
export const isMember = async (root: string, dataDir: string): Promise<boolean | undefined> =>
  (await exists(membersIn(root))) ? exists(memberFile(root, dataDir)) : undefined;

/** Lists `dataDir` in its set. Only a set that has no validator yet begins a list, so every list is complete. */
export async function enrol(root: string, dataDir: string | undefined, isNewSet: boolean): Promise<void> {
  if (isNewSet) await makeDirectory(membersIn(root));
  if (dataDir === undefined || (await isMember(root, dataDir)) !== false) return;
  await replaceWhole(memberFile(root, dataDir), checksummed(dataDir));
}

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

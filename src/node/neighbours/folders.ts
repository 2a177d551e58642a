/**
 * Finds the folder of a mesh, and that of a zone.
 *
 * A folder has the name itself wherever it can, because nodes of earlier releases look there. It cannot if the name is
 * no file name (`..`, or `CON` on Windows), or if the disk ignores case and another spelling came first. The folder is
 * then `+<name>+<hash>`, which no name can be. What an earlier release has stored under such a name is used in place.
 */

import { createHash } from 'node:crypto';
import { readdir, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { isFileName, type System, systemOf } from '../../base/system.ts';
import { joinedIn } from '../../migrate/joined-folder.ts';
import { prepareDataDir } from '../../storage/data-dir.ts';
import { groupIn, ifPresent, nodesIn, validatorDirIn } from '../files/stored-nodes.ts';

const zonesName = 'zones';

export interface FolderNames {
  readonly mesh: string;
  /** The zone, for a hybrid node. */
  readonly zone?: string | undefined;
}

export interface Folders {
  /** The folder of the mesh. */
  readonly whole: string;
  /** The folder of the zone, or else that of the mesh. */
  readonly folder: string;
}

/** With `creates`, the folders are created, which settles the spelling that has them. Throws `DATA_DIR_UNUSABLE`. */
export async function foldersOf(
  state: string,
  { mesh, zone }: FolderNames,
  { creates = false, system = systemOf() } = {},
): Promise<Folders> {
  const whole = await folderOf(state, mesh, {
    creates,
    system,
    foldersIn: async (folder) => [folder, ...(await zonesIn(folder))],
    isOwn: (group) => group.split('/')[0] === mesh,
  });
  if (zone === undefined) return { whole, folder: whole };
  const folder = await folderOf(join(whole, zonesName), zone, {
    creates,
    system,
    foldersIn: async (folder) => [folder],
    isOwn: (group) => group === `${mesh}/${zone}`,
  });
  return { whole, folder };
}

/** Returns the folders of a mesh's zones. */
export async function zonesIn(whole: string): Promise<string[]> {
  const zones = join(whole, zonesName);
  return (await namesIn(zones)).map((zone) => join(zones, zone));
}

interface Search {
  readonly creates: boolean;
  readonly system: System;
  /** Returns the folders that may hold nodes. */
  foldersIn(folder: string): Promise<readonly string[]>;
  /** Reports whether the name of a group of validators is that of the wanted mesh or zone. */
  isOwn(group: string): boolean;
}

async function folderOf(parent: string, name: string, { creates, system, foldersIn, isOwn }: Search): Promise<string> {
  const plain = join(parent, name);
  const escaped = `+${name}+${createHash('sha256').update(name).digest('hex').slice(0, 8)}`;
  if ((await namesIn(parent)).includes(escaped)) return join(parent, escaped);
  const isPossible = isFileName(name, system);
  if (isPossible) {
    if (creates) await prepareDataDir(plain);
    if (!(await isOfOtherSpelling(parent, name))) return plain;
  }
  // A node that knows no validators yet belongs to the spelling that the folder has.
  const isStored = (await groupsIn(await foldersIn(plain))).some((one) =>
    one === undefined ? !isPossible : isOwn(one),
  );
  return isStored ? plain : join(parent, escaped);
}

/** Reports whether `name` leads to a folder whose name differs in case, by a link or because the disk ignores case. */
async function isOfOtherSpelling(parent: string, name: string): Promise<boolean> {
  const real = await ifPresent(parent, realpath(join(parent, name)));
  if (real === undefined) return false;
  const spellings = (await namesIn(parent)).filter((other) => other.toLowerCase() === name.toLowerCase());
  if (!spellings.includes(name)) return true;
  const realParent = await realpath(parent);
  return spellings.some((other) => other !== name && real === join(realParent, other));
}

/** Returns, for each node in the folders, the name of the group that it follows. */
async function groupsIn(folders: readonly string[]): Promise<(string | undefined)[]> {
  const groups: (string | undefined)[] = [];
  for (const root of folders.flatMap((folder) => [folder, joinedIn(folder)])) {
    for (const node of await nodesIn(root)) {
      groups.push((await groupIn(node === join(root, 'seat') ? await validatorDirIn(root) : node))?.name);
    }
  }
  return groups;
}

const namesIn = async (folder: string): Promise<string[]> => (await ifPresent(folder, readdir(folder))) ?? [];

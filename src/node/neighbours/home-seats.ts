/**
 * Which directory of a machine holds the validator of each home of cluster nodes. As for the root, a machine has one, so
 * any one of the home's processes can start alone. `homes/home-NAME/` has the same `seat`, `kept/` and `wanted/` as the
 * neighbourhood's root.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { folderOfHome, homeOfFolder } from '../files/group-directories.ts';
import { groupIn, ifPresent, validatorDirIn } from '../files/stored-nodes.ts';

export const seatFolder = (root: string, home: string): string => join(root, 'homes', folderOfHome(home));

/** Returns the folder of the seat of a home or of the root, and the folder of that group within a data directory. */
export const placeOfSeat = (root: string, home: string | undefined): readonly [folder: string, within: string] =>
  home === undefined ? [root, ''] : [seatFolder(root, home), folderOfHome(home)];

/** Returns the homes that have a folder in the directory. */
export async function homesIn(directory: string): Promise<string[]> {
  const names = (await ifPresent(directory, readdir(directory))) ?? [];
  return names.flatMap((name) => homeOfFolder(name) ?? []).sort();
}

/** Returns the homes whose validator on this machine is in `dataDir`. */
export async function homesSeatedIn(root: string, dataDir: string): Promise<string[]> {
  const seated: string[] = [];
  for (const home of await homesIn(dataDir)) {
    if ((await validatorDirIn(seatFolder(root, home))) === dataDir) seated.push(home);
  }
  return seated;
}

/** A directory without a `dataDir` stays with its home, so that its data is there when a process of that home starts. */
export async function suits(dataDir: string, home: string | undefined): Promise<boolean> {
  return (await homesIn(dataDir)).every((other) => other === home);
}

/** Returns the homes whose groups a directory has followed. A restore may have left several. */
export async function homesKeptIn(dataDir: string, mesh: string): Promise<string[]> {
  const folders = (await homesIn(dataDir)).map((home) => join(dataDir, folderOfHome(home)));
  const groups = await Promise.all([dataDir, ...folders].map(groupIn));
  return groups.flatMap((group) => (group?.name.startsWith(`${mesh}/`) ? group.name.slice(mesh.length + 1) : []));
}

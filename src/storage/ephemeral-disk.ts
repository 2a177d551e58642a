/** Tells whether a directory will be gone when its container is replaced. */
import { existsSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { hostingPlatformOf, mustKeepData } from '../base/hosting.ts';
import { fileSystemTypeOf } from './file-system.ts';

const inMemory = 'in memory';
const inContainer = "on the container's own file system";
/** By the magic numbers of statfs(2): tmpfs, ramfs and overlayfs. */
const places = new Map([
  [0x0102_1994, inMemory],
  [0x8584_58f6, inMemory],
  [0x794c_7630, inContainer],
]);

/** Returns where a directory is or will be, if that does not last although it must. */
export async function ephemeralPlaceOf(path: string, env = process.env): Promise<string | undefined> {
  if (!mustKeepData(env)) return undefined;
  let directory = resolve(path);
  while (!existsSync(directory) && directory !== dirname(directory)) directory = dirname(directory);
  const isHosted = hostingPlatformOf(env) !== undefined;
  // On a platform that runs containers as virtual machines, the root looks like any disk.
  const isOnRoot = isHosted && statSync(directory).dev === statSync('/').dev;
  return places.get(await fileSystemTypeOf(directory)) ?? (isOnRoot ? inContainer : undefined);
}

/** Checks whether a directory is still writable, without writing to it. */
import { constants } from 'node:fs';
import { access, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { lockName } from './data-dir.ts';
import { ifThere, unusable } from './whole-file.ts';

export interface DiskRoom {
  readonly freeBytes: number;
  /** Why the directory is not writable, regardless of free space. */
  readonly problem?: string;
}

/** Returns the free space of the directory's disk, or why the directory is not writable. Never rejects. */
export async function lookAtDisk(directory: string): Promise<DiskRoom> {
  try {
    await access(directory, constants.W_OK);
    // Writes to deleted files succeed, and are lost.
    if ((await ifThere(stat(join(directory, lockName)))) === undefined) {
      throw new Error('its files were deleted, or its disk was unmounted. Restart this node');
    }
    const { bavail, bsize } = await statfs(directory);
    return { freeBytes: bavail * bsize };
  } catch (error) {
    return { freeBytes: 0, problem: unusable(directory, error).message };
  }
}

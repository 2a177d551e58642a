/** Checks whether a directory is still writable, without writing to it. */
import { constants } from 'node:fs';
import { access } from 'node:fs/promises';
import { freeBytesIn } from './file-system.ts';
import { fenceOf } from './ownership.ts';
import { unusable } from './whole-file.ts';

export interface DiskRoom {
  readonly freeBytes: number;
  /** Why the directory is not writable, regardless of free space. */
  readonly problem?: string;
}

/** Returns the free space of the directory's disk, or why the directory is not writable. Never rejects. */
export async function lookAtDisk(directory: string): Promise<DiskRoom> {
  try {
    fenceOf(directory)();
    await access(directory, constants.W_OK);
    return { freeBytes: await freeBytesIn(directory) };
  } catch (error) {
    return { freeBytes: 0, problem: unusable(directory, error).message };
  }
}

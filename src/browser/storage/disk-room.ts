/** Returns the free part of this origin's storage quota. */
import type { DiskRoom } from '../../storage/disk-room.ts';

export async function lookAtDisk(): Promise<DiskRoom> {
  const { quota = Number.POSITIVE_INFINITY, usage = 0 } = await navigator.storage.estimate();
  return { freeBytes: quota - usage };
}

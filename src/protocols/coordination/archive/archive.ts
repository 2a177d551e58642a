/** What a node gives to the archive of its validator, and what it learns from it. */
import type { ObjectStore } from '../../../storage/objects/object-store.ts';

/** A bucket with a prefix, or a folder. */
export interface ArchiveStores {
  readonly root: ObjectStore;
  /** Returns the part of the group with this hexadecimal id. It encrypts, if the node has a key. */
  ofGroup(group: string): ObjectStore;
}

export interface ArchiveSettings {
  readonly stores: ArchiveStores;
  readonly keepMs: number;
  readonly coldAfterMs: number;
}

/** The archive as one validator sees it. */
export interface ArchiveStatus {
  readonly location: string;
  /** The age of the oldest change that the archive lacks, in milliseconds. 0 if it has all. */
  readonly lagMs: number;
  /** The earliest point that can be restored, in milliseconds since 1970. Undefined before the first snapshot. */
  readonly earliest: number | undefined;
  /** Why the last attempt to use the store failed, and the next step. Undefined while it works. */
  readonly failure: string | undefined;
}

/** What a backup holds of a data directory: small files whole, and stores as a stream of records. */

import { feedsName } from '../../protocols/replication/feed-journal.ts';
import { decodeDefinition, type GroupDefinition } from '../../protocols/store/group/definition.ts';
import { hashOf } from '../../storage/chunk-store.ts';
import { keyName } from '../../storage/key-file.ts';
import { isStore, ownStores } from '../files/store-names.ts';
import { memoryFile } from '../files/validator-files.ts';

/** Files by their names in the data directory, as a plain directory has them. */
export type NodeFiles = Readonly<Record<string, Uint8Array>>;

export type StoredRecord = readonly [name: string, bytes: Uint8Array];

/** About a megabyte of one store. */
export interface RecordBatch {
  /** Its name in the data directory. */
  readonly store: string;
  readonly records: readonly StoredRecord[];
}

/** An open backup or data directory. */
export interface NodeData extends AsyncDisposable {
  readonly files: NodeFiles;
  /** Can be read once. Pages and chunks have been checked against their hashes. */
  readonly batches: AsyncIterable<RecordBatch> | Iterable<RecordBatch>;
}

export { isStore, keyName, ownStores };

/** Reports whether a file is backed up. The epoch is not: a node that has lost it picks a higher one. */
export const isKept = (name: string): boolean =>
  [keyName, feedsName].includes(name) || isGroup(name) || isOfValidator(name);
/** A node with `mode: 'hybrid'` has a group in its zone, and may have another one in `mesh`. */
const isGroup = (name: string): boolean => [memoryFile, `mesh/${memoryFile}`].includes(name);
export const isOfValidator = (name: string): boolean =>
  /^(mesh\/)?validator(-[0-9a-f]{16})?\/(started|volatile|pbft\.log)$/.test(name);

/** Stores also have records whose names are not hashes, such as counts. Those have only a checksum. */
export const matchesName = ([name, bytes]: StoredRecord): boolean =>
  !/^[0-9a-f]{64}$/.test(name) || hashOf(bytes) === name;

/** Returns the group in `file`. A zone's group is named `<mesh>/<zone>`. */
export function groupInFiles(files: NodeFiles, file: string): GroupDefinition | undefined {
  return decodeDefinition(Buffer.from(Buffer.from(files[file] ?? []).toString('latin1'), 'hex'));
}

/** Keeps the process alive, which a clock's `pause` does not: a backup may be all that the process does. */
export const wait = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

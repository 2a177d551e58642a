/** What a backup holds of a data directory: small files whole, and stores as a stream of records. */

import { feedsName } from '../../protocols/replication/feed-journal.ts';
import { decodeDefinition, type GroupDefinition } from '../../protocols/store/group/definition.ts';
import { verified } from '../../storage/checksum.ts';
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
const isGroup = (name: string): boolean => name === folderOf(name) + memoryFile;
export const isOfValidator = (name: string): boolean =>
  /^validator(-[0-9a-f]{16})?\/(started|volatile|pbft\.log)$/.test(name.slice(folderOf(name).length));

/** Returns the folder of the group that a file belongs to, with its slash. That of the node's first group is ''. */
export const folderOf = (name: string): string => /^(mesh|home-[\w%-]+)\//.exec(name)?.[0] ?? '';

/** Stores also have records whose names are not hashes, such as counts. Those have only a checksum. */
export const matchesName = ([name, bytes]: StoredRecord): boolean =>
  !/^[0-9a-f]{64}$/.test(name) || hashOf(bytes) === name;

/** Returns the group in `file`. A zone's group is named `<mesh>/<zone>`. */
export function groupInFiles(files: NodeFiles, file: string): GroupDefinition | undefined {
  return decodeDefinition(Buffer.from(verified(Buffer.from(files[file] ?? []).toString()) ?? '', 'hex'));
}

export interface StoredGroup {
  readonly folder: string;
  /** The name of its home, which is '' for the root. */
  readonly home: string;
  readonly definition: GroupDefinition;
}

/** Returns the groups that a node follows. Its first group comes first. */
export function groupsInFiles(files: NodeFiles): StoredGroup[] {
  return [...new Set(Object.keys(files).map(folderOf))].sort().flatMap((folder) => {
    const definition = groupInFiles(files, folder + memoryFile);
    return definition === undefined ? [] : [{ folder, definition, home: definition.name.split('/')[1] ?? '' }];
  });
}

/** The options that a node must be started with to find these groups. */
export interface NodeNames {
  /** The name of the node's mesh. Undefined if the node knew no validators. */
  readonly mesh: string | undefined;
  /** The zone, for a node with `mode: 'hybrid'`. */
  readonly zone: string | undefined;
  /** The option `home`, for a cluster node that has one. */
  readonly home?: string | undefined;
}

export function namesOf(groups: readonly StoredGroup[]): NodeNames {
  const home = groups.find(({ folder, home: name }) => folder !== '' && name !== '')?.home;
  return {
    mesh: groups[0]?.definition.name.split('/')[0],
    zone: groups.find(({ folder }) => folder === '')?.home || undefined,
    ...(home !== undefined && { home }),
  };
}

/** Keeps the process alive, which a clock's `pause` does not: a backup may be all that the process does. */
export const wait = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

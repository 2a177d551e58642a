/** A validator's files in the data directory: its log, its stores, and markers that a log existed for a group. */
import { readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { wrongOptions } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import { groupOfLog, headerBytes } from '../../protocols/pbft/driver/log-frames.ts';
import {
  createMemoryLog,
  logName,
  openFileLog,
  type WriteAheadLog,
} from '../../protocols/pbft/driver/write-ahead-log.ts';
import type { GroupDefinition } from '../../protocols/store/group/definition.ts';
import type { GroupMemory } from '../../protocols/store/group/finder.ts';
import type { StoreFiles, StoreName } from '../../protocols/store/group/state/stores.ts';
import type { StandingFiles } from '../../protocols/store/group/votes/standing.ts';
import { checksummed, verified } from '../../storage/checksum.ts';
import { openChunkFile, removeChunkFile } from '../../storage/chunk-file.ts';
import { salvageHashedChunks } from '../../storage/chunk-salvage.ts';
import { MemoryChunkStore } from '../../storage/chunk-store.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { openFile } from '../../storage/file-system.ts';
import type { PageBudget } from '../../storage/tree/page-budget.ts';
import { createWhole, ifThere, makeDirectory, renameOver, replaceWhole, unusable } from '../../storage/whole-file.ts';
import { openVoteFiles } from './vote-files.ts';

/** The validator state that a node persists across restarts. */
export interface ValidatorFiles extends StoreFiles, StandingFiles {
  /** The group that this node follows. */
  readonly memory: GroupMemory;
  /** Its latest anchor. Omitted if the node keeps nothing. */
  readonly anchorMemory?: GroupMemory;
  /** The groups that it has left (`modes/former-groups.ts`). Omitted if the node keeps nothing. */
  readonly formerMemory?: GroupMemory;
  /** Writes the export of a group that it has left, and resolves with the path. Omitted if the disk is encrypted. */
  writeExport?(definition: GroupDefinition, lines: AsyncIterable<string>): Promise<string>;
  /** Returns when this node created its log for the group, in milliseconds since 1970, or undefined if it has none. */
  beganAt(definition: GroupDefinition): Promise<number | undefined>;
  /** If the log is from a backup and the group has not been told so, resolves with a function that notes that it has. */
  unreportedRestore?(): Promise<(() => Promise<void>) | undefined>;
}

export const validatorFiles = (
  dataDir: string | undefined,
  durable: boolean,
  cipher?: Cipher,
  pageBudget?: PageBudget,
): ValidatorFiles => ({
  pageBudget,
  memory: groupMemory(dataDir),
  anchorMemory: groupMemory(dataDir, anchorFile),
  formerMemory: groupMemory(dataDir, formerFile),
  openLog: (definition) => openValidatorLog({ dataDir, durable }, definition, cipher),
  openVotes: async (definition) => (durable && dataDir !== undefined ? openVoteFiles(dataDir, definition) : undefined),
  async setLogAside(definition) {
    if (dataDir === undefined) throw noDirectory();
    const directory = await directoryFor(dataDir, definition);
    const file = join(directory, logName);
    await kept(file, renameOver(file, `${file}.damaged`));
    await kept(directory, rm(join(directory, durableMark)));
  },
  async openStore(definition, name) {
    if (!durable) return new MemoryChunkStore();
    // Pages need to be on disk only at a checkpoint. Encoded, they take about half of what the tree counts.
    const gatherBytes = name === 'rows' && pageBudget !== undefined ? pageBudget.total.changedBytes / 2 : 0;
    return openChunkFile(await storeFile(dataDir, definition, name), cipher, gatherBytes);
  },
  removeStore: async (definition, name) => removeChunkFile(await storeFile(dataDir, definition, name)),
  async salvageValues(definition, keepsDamaged) {
    const file = await storeFile(dataDir, definition, 'values');
    await salvageHashedChunks(file, keepsDamaged ? file.replace(/db$/, 'damaged') : undefined, cipher);
  },
  ...(dataDir !== undefined && cipher === undefined && { writeExport: (...given) => writeExport(dataDir, ...given) }),
  beganAt: (definition) => validatorBeganAt(dataDir, definition),
  async unreportedRestore() {
    const mark = dataDir && join(dataDir, restoredMark);
    if (mark === undefined || (await changedAt(mark)) === undefined) return undefined;
    return () => kept(mark, rm(mark));
  },
});

const logDirectory = 'validator';
/** The marker files. Each holds the id of the group in hexadecimal. */
const volatileMark = 'volatile';
const durableMark = 'started';
export const restoredMark = 'restored-alone';
export const memoryFile = 'validators';
/** What to do about damage to that file. */
export const adviceOnGroup =
  'The node learns its validators again from other nodes, or from its options. If the mesh has no other machine, delete that file and start again. Check the disk.';
const anchorFile = 'anchor';
const formerFile = 'former-validators';

const hexOf = ({ id }: Pick<GroupDefinition, 'id'>): string => id.toHex();

/**
 * Returns the log directory for this group. The log of an earlier group is kept, so that the node still honours its
 * votes if it returns to that group.
 */
async function directoryFor(dataDir: string, definition: GroupDefinition): Promise<string> {
  const first = join(dataDir, logDirectory);
  const group = hexOf(definition);
  const inLog = await groupIn(join(first, logName));
  const marks = [await read(join(first, durableMark)), await read(join(first, volatileMark))];
  const isOfAnother = inLog === undefined ? marks.some((mark) => isOther(mark, group)) : inLog !== group;
  return isOfAnother ? `${first}-${group.slice(0, 16)}` : first;
}

export async function storeFile(
  dataDir: string | undefined,
  definition: GroupDefinition,
  name: StoreName,
): Promise<string> {
  if (dataDir === undefined) throw noDirectory();
  return join(await directoryFor(dataDir, definition), `${name}.db`);
}

async function writeExport(dataDir: string, group: GroupDefinition, lines: AsyncIterable<string>): Promise<string> {
  const file = join(dataDir, `given-up-${hexOf(group).slice(0, 8)}.jsonl`);
  await writeFile(`${file}.part`, lines, { mode: 0o600, flush: true });
  await renameOver(`${file}.part`, file);
  return file;
}

/** Reports whether a marker names another group. A damaged marker does not, so its log is never abandoned. */
const isOther = (mark: string | undefined, group: string): boolean =>
  mark !== undefined && mark !== group && /^[0-9a-f]+$/.test(mark) && mark.length === group.length;

/** Returns the group id from the log's checksummed header, or undefined if the log is missing or damaged. */
async function groupIn(file: string): Promise<string | undefined> {
  const header = await kept(file, headerOf(file));
  const group = header && groupOfLog(header);
  return group?.toHex();
}

async function headerOf(file: string): Promise<Uint8Array> {
  const handle = await openFile(file, 'r');
  try {
    return (await handle.read(Buffer.alloc(headerBytes), 0, headerBytes, 0)).buffer;
  } finally {
    await handle.close();
  }
}

/** Opens a validator's log. An in-memory log is allowed only once, because a restart would forget earlier votes. */
export async function openValidatorLog(
  { dataDir, durable }: { readonly dataDir: string | undefined; readonly durable: boolean },
  definition: GroupDefinition,
  cipher?: Cipher,
): Promise<WriteAheadLog> {
  if (dataDir === undefined) {
    if (durable) throw noDirectory();
    return createMemoryLog();
  }
  const directory = await directoryFor(dataDir, definition);
  if (durable) return openDurableLog(directory, definition, cipher);
  const mark = join(directory, volatileMark);
  let isFirst: boolean;
  try {
    await makeDirectory(directory);
    isFirst = await createWhole(mark, checksummed(hexOf(definition)));
  } catch (error) {
    throw unusable(directory, error);
  }
  if (isFirst) return createMemoryLog();
  throw new QuorateError(
    'VALIDATOR_FAILED',
    `This validator has run before with its log in memory only, so it has forgotten its votes and must not vote again. Replace it by a node with another key (\`validators.replace\`), or found groups with coordination.durable true. (${mark})`,
    { reason: 'forgotten', file: mark },
  );
}

/** Opens the log on disk. A marker file distinguishes a lost log from a first start. */
async function openDurableLog(
  directory: string,
  definition: GroupDefinition,
  cipher: Cipher | undefined,
): Promise<WriteAheadLog> {
  const mark = join(directory, durableMark);
  const file = join(directory, logName);
  if ((await changedAt(mark)) !== undefined && (await changedAt(file)) === undefined) {
    throw new QuorateError(
      'VALIDATOR_FAILED',
      `The log of this validator is gone: ${file}. Without it the validator could contradict its earlier votes. Put the file back, or replace the validator by a node with another key (\`validators.replace\`).`,
      { reason: 'log-missing', file },
    );
  }
  const log = await openFileLog(directory, definition.id, { cipher });
  try {
    await createWhole(mark, checksummed(hexOf(definition)));
  } catch (error) {
    await log.close();
    throw unusable(directory, error);
  }
  return log;
}

async function validatorBeganAt(dataDir: string | undefined, definition: GroupDefinition): Promise<number | undefined> {
  if (dataDir === undefined) return undefined;
  return changedAt(join(await directoryFor(dataDir, definition), durableMark));
}

/** Persists the group's definition, or its anchor. Every node stores them, not only validators. */
export function groupMemory(dataDir: string | undefined, name = memoryFile): GroupMemory {
  if (dataDir === undefined) return { load: async () => undefined, save: async () => undefined };
  const file = join(dataDir, name);
  return {
    async load() {
      const definition = await read(file);
      return definition === undefined ? undefined : Buffer.from(definition, 'hex');
    },
    save: (definition) => replaceWhole(file, checksummed(definition.toHex())),
  };
}

/** Makes the node in one directory follow the group of that in another, from the same anchor. */
export async function copyGroup(from: string | undefined, to: string | undefined): Promise<void> {
  for (const name of [anchorFile, memoryFile]) {
    const bytes = await groupMemory(from, name).load();
    if (bytes !== undefined) await groupMemory(to, name).save(bytes);
  }
}

/** Awaits a read. Returns undefined if the file is missing, and throws `DATA_DIR_UNUSABLE` for other errors. */
async function kept<T>(path: string, reading: Promise<T>): Promise<T | undefined> {
  try {
    return await ifThere(reading);
  } catch (error) {
    throw unusable(path, error);
  }
}

/** A damaged file reads as empty. It then names no group, and the node learns its group again. */
async function read(path: string): Promise<string | undefined> {
  const content = await kept(path, readFile(path, 'utf8'));
  return content && (verified(content) ?? '');
}

async function changedAt(path: string): Promise<number | undefined> {
  const found = await kept(path, stat(path));
  return found && Math.floor(found.mtimeMs);
}

export function noDirectory(): QuorateError {
  const problem =
    'a validator keeps its log on disk: set dataDir, or coordination.durable to false if this group may forget everything';
  return wrongOptions({ dataDir: problem });
}

/**
 * Backs up and restores data directories. A backup can be taken while the node runs.
 *
 * A restored validator has lost the votes that it cast since the backup, and could contradict them like a malicious
 * one. So it keeps its identity only if it is the sole validator. Otherwise it gets a new identity, and may be promoted
 * like any new member.
 */
import { mkdir, open, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import * as v from 'valibot';
import { checkCall, oneOf } from '../../base/checks/arguments.ts';
import { decodeValue, encodeValue } from '../../base/encoding/codec.ts';
import { messageOf, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { pause, realClock } from '../../base/runtime/clock.ts';
import { isPlainObject } from '../../crdt/registry/record.ts';
import { decodeDefinition, defineGroup, type GroupDefinition } from '../../protocols/coordination/group/definition.ts';
import { groupOfLog, readLog } from '../../protocols/pbft/driver/log-frames.ts';
import { logName } from '../../protocols/pbft/driver/write-ahead-log.ts';
import { decodeStable } from '../../protocols/pbft/encoding.ts';
import { feedsName } from '../../protocols/replication/feed-journal.ts';
import { layout, lockDataDir, namesInDataDir, otherLayout } from '../../storage/data-dir.ts';
import { identityIn } from '../../storage/key-file.ts';
import { createWhole, unusable, whyOfDisk } from '../../storage/whole-file.ts';
import { ensureNodeKey } from '../files/node-key.ts';
import { memoryFile } from '../files/validator-files.ts';

export interface RestoreOptions {
  /**
   * Required if the node was a validator.
   * - `alone`: it was the only validator, and continues from the state in the backup.
   * - `new`: there are others. It gets a new identity, and does not vote until it is made a validator.
   */
  readonly validator?: 'alone' | 'new';
}

export interface RestoredNode {
  readonly id: NodeId;
  /** The name of the node's mesh. Undefined if the node knew no validators. */
  readonly mesh: string | undefined;
  /** The zone, for a node with `mode: 'hybrid'`. */
  readonly zone: string | undefined;
}

const restoreArguments = v.object({ validator: v.optional(oneOf('alone', 'new')) });
const keyName = 'node.key';
/** Reports whether a file is backed up. The epoch is not: a node that has lost it picks a higher one. */
const isKept = (name: string): boolean => [keyName, feedsName].includes(name) || isGroup(name) || isOfValidator(name);
/** A node with `mode: 'hybrid'` has a group in its zone, and may have another one in `mesh`. */
const isGroup = (name: string): boolean => [memoryFile, `mesh/${memoryFile}`].includes(name);
const isOfValidator = (name: string): boolean =>
  /^(mesh\/)?validator(-[0-9a-f]{16})?\/(started|volatile|pbft\.log)$/.test(name);

/** How often a log is read again if concurrent writes made the copy inconsistent. */
const maxReads = 20;
const readAgainMs = 20;

/**
 * Copies the node's data from `dataDir` into one new file (mode 0600). The node may be running.
 * The file contains the node's private key. Throws `DATA_DIR_UNUSABLE`, or `INVALID_ARGUMENT` if the file exists.
 *
 * @example
 * await backupDataDir('./node-1', '/mnt/backup/node-1');
 */
export async function backupDataDir(dataDir: string, file: string): Promise<void> {
  const files = await readDataDir(dataDir);
  const content = await promisify(gzip)(encodeValue({ quorate: 'backup', layout, files }));
  const isNew = await createWhole(file, content).catch((error: unknown) => {
    const isDisk = whyOfDisk(error) !== undefined;
    throw new QuorateError(
      isDisk ? 'DATA_DIR_UNUSABLE' : 'INVALID_ARGUMENT',
      `The backup was not written: ${whyOfDisk(error) ?? messageOf(error)}.`,
      { file },
      { cause: error },
    );
  });
  if (!isNew)
    throw new QuorateError('INVALID_ARGUMENT', `The file ${file} already exists. Choose another name.`, { file });
}

/** The files that a backup holds, by their names in the data directory. */
export type NodeFiles = Readonly<Record<string, Uint8Array>>;

/** Throws `DATA_DIR_UNUSABLE`. */
export async function readDataDir(dataDir: string): Promise<NodeFiles> {
  const files: Record<string, Uint8Array> = {};
  try {
    for (const name of await namesInDataDir(dataDir)) {
      const path = join(dataDir, name);
      if (isKept(name)) files[name] = name.endsWith(logName) ? await readValidatorLog(path) : await readFile(path);
    }
    if (files[keyName] === undefined) throw new Error('no node has run there. Choose the directory of a node');
  } catch (error) {
    throw unusable(dataDir, error);
  }
  return files;
}

async function readValidatorLog(path: string): Promise<Uint8Array> {
  for (let reads = 1; ; reads++) {
    const content = await readBackwards(path);
    const group = groupOfLog(content);
    // `readLog` modifies its input, so pass a copy.
    const found = readLog(Uint8Array.from(content), group ?? new Uint8Array(0));
    if (found.ok) return content;
    if (reads === maxReads) throw new Error(`${path} is damaged: at byte ${found.offset} ${found.why}`);
    await pause(realClock, readAgainMs);
  }
}

const chunkBytes = 1 << 16;

/** Reads a file from the end. The log is append-only, so the copy contains everything before any record in it. */
async function readBackwards(path: string): Promise<Uint8Array> {
  const handle = await open(path, 'r');
  try {
    const { size } = await handle.stat();
    const content = Buffer.alloc(size);
    for (let end = size; end > 0; end -= chunkBytes) {
      const start = Math.max(0, end - chunkBytes);
      await handle.read(content, start, end - start, start);
    }
    return content;
  } finally {
    await handle.close();
  }
}

/**
 * Creates a data directory from a backup. Returns the id, mesh and zone of the restored node.
 * Throws `INVALID_ARGUMENT` if the file is not a backup, or if `validator` is missing or does not match it.
 * Throws `DATA_DIR_LOCKED`, or `DATA_DIR_UNUSABLE`, for example if the directory already holds a node.
 *
 * @example
 * await restoreDataDir('/mnt/backup/node-1', './node-1');
 */
export async function restoreDataDir(
  file: string,
  dataDir: string,
  options: RestoreOptions = {},
): Promise<RestoredNode> {
  const { validator } = checkCall('restoreDataDir', restoreArguments, options);
  const files = await readBackup(file);
  const isValidator = Object.keys(files).some(isOfValidator);
  const alone = isValidator ? decidedAlone(files) : new Map<string, boolean>();
  if (isValidator) checkValidator([...alone.values()], validator);
  const isNew = isValidator && validator === 'new';
  const lock = await lockDataDir(dataDir);
  try {
    if ((await namesInDataDir(dataDir)).some(isKept)) {
      throw new Error('a node has run there already. Choose a new directory');
    }
    // Write the key last, so that an interrupted restore leaves no usable node.
    const names = Object.keys(files).toSorted((a, b) => Number(a === keyName) - Number(b === keyName));
    for (const name of names) {
      // Also drop a group whose only validator was this node, because it could never decide again.
      if (isNew && (name === keyName || isOfValidator(name) || alone.get(name) === true)) continue;
      const path = join(dataDir, name);
      await mkdir(dirname(path), { recursive: true, mode: 0o700 });
      await createWhole(path, files[name] as Uint8Array);
    }
  } catch (error) {
    throw unusable(dataDir, error);
  } finally {
    await lock.release();
  }
  const [mesh, zone] = groupInFiles(files, memoryFile)?.name.split('/') ?? [];
  return { id: await ensureNodeKey(dataDir), mesh, zone };
}

/** Throws `INVALID_ARGUMENT`. */
export async function readBackup(file: string): Promise<NodeFiles> {
  const wrong = (why: string, cause?: unknown): QuorateError =>
    new QuorateError('INVALID_ARGUMENT', `${file} cannot be restored: ${why}.`, { file }, { cause });
  const packed = await readFile(file).catch((error: unknown) => {
    throw wrong(messageOf(error), error);
  });
  const content = await promisify(gunzip)(packed).catch((error: unknown) => {
    const isCut = packed[0] === 0x1f && packed[1] === 0x8b;
    throw wrong(isCut ? 'it is damaged, or was not copied whole' : 'it is not a backup of a node', error);
  });
  const { value } = { value: undefined, ...decodeValue(content) };
  if (!isPlainObject(value) || value['quorate'] !== 'backup') throw wrong('it is not a backup of a node');
  if (value['layout'] !== layout) throw wrong(otherLayout(String(value['layout'])));
  const files = Object.entries(isPlainObject(value['files']) ? value['files'] : {});
  const kept = files.filter((one): one is [string, Uint8Array] => isKept(one[0]) && one[1] instanceof Uint8Array);
  if (!kept.some(([name]) => name === keyName)) throw wrong('the key of the node is missing');
  return Object.fromEntries(kept);
}

/** Returns, for each group that this node validated (by its file name), whether it was the only validator. */
function decidedAlone(files: NodeFiles): ReadonlyMap<string, boolean> {
  const { id } = identityIn(Buffer.from(files[keyName] ?? []).toString(), keyName);
  const alone = new Map<string, boolean>();
  for (const [name, log] of Object.entries(files)) {
    if (!name.endsWith(logName)) continue;
    const group = name.startsWith('mesh/') ? `mesh/${memoryFile}` : memoryFile;
    const founded = defineGroup(groupInFiles(files, group)?.name ?? '', [id], 0);
    alone.set(group, isOnlyValidator(log, founded) && alone.get(group) !== false);
  }
  return alone;
}

/** Returns the group in `file`. A zone's group is named `<mesh>/<zone>`. */
export function groupInFiles(files: NodeFiles, file: string): GroupDefinition | undefined {
  return decodeDefinition(Buffer.from(Buffer.from(files[file] ?? []).toString('latin1'), 'hex'));
}

/** Reports whether this node was the only validator, from the last checkpoint, or else from the group's id. */
function isOnlyValidator(log: Uint8Array, { id, founders }: GroupDefinition): boolean {
  const group = groupOfLog(log) ?? new Uint8Array(0);
  // `readLog` modifies its input, so pass a copy.
  const found = readLog(Uint8Array.from(log), group);
  if (!found.ok) return false;
  const checkpoint = found.records.findLast(({ kind }) => kind === 'checkpoint');
  if (checkpoint === undefined) return Buffer.compare(group, id) === 0;
  const present = decodeStable(checkpoint.bytes)?.proof.head.group.validators;
  return present?.every((validator) => founders.validators.includes(validator)) ?? false;
}

function checkValidator(alone: readonly boolean[], validator: RestoreOptions['validator']): void {
  const wasAlone = alone.every(Boolean);
  if (validator === 'alone' ? wasAlone : validator === 'new' && !(wasAlone && alone.length > 0)) return;
  const forgotten = 'This node was a validator, and has lost the votes that it cast since the backup';
  const allLost = "If too many validators are lost, use 'quorate recover' (recoverDataDir) instead.";
  const texts = {
    alone: `${forgotten}: there were others. Restore it with validator: 'new'. ${allLost}`,
    new: "This node was the only validator, and nothing could be decided without it. Restore it with validator: 'alone'. If others have become validators since the backup, start a new node instead.",
    unsaid: `${forgotten}: say whether there are others. validator: 'alone' when it was the only one: it continues from the state in the backup. validator: 'new' when there are others: it comes back with a new identity. ${allLost}`,
  };
  throw new QuorateError('INVALID_ARGUMENT', texts[validator ?? 'unsaid']);
}

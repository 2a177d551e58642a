/**
 * Backs up and restores data directories. A backup can be taken while the node runs.
 *
 * A restored validator has lost the votes that it cast since the backup, and could contradict them like a malicious
 * one. So it keeps its identity only if it is the sole validator. Otherwise it gets a new identity, and may be promoted
 * like any new member.
 */

import { stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import * as v from 'valibot';
import { homesInWords } from '../../base/absent-homes.ts';
import { checkCall, checkPath, oneOf } from '../../base/checks/arguments.ts';
import { isQuorateError, messageOf, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { groupOfLog, readLog } from '../../protocols/pbft/driver/log-frames.ts';
import { logName } from '../../protocols/pbft/driver/write-ahead-log.ts';
import { decodeStable } from '../../protocols/pbft/encoding.ts';
import { defineGroup, type GroupDefinition } from '../../protocols/store/group/definition.ts';
import { isDamage } from '../../storage/chunk-store.ts';
import { checkLayout, lockDataDir, namesInDataDir } from '../../storage/data-dir.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { cipherOfDirectory } from '../../storage/encryption/directory-key.ts';
import { type EncryptionOptions, encryptionKeyArgument, readEncryptionKeys } from '../../storage/encryption/keys.ts';
import { identityIn, nextEpoch } from '../../storage/key-file.ts';
import { createWhole, ifThere, makeDirectory, unusable, whyOfDisk, whyUnsupported } from '../../storage/whole-file.ts';
import { ensureNodeKey } from '../files/node-key.ts';
import { openNewDataDir } from '../files/open-data-dir.ts';
import { recode } from '../files/recode.ts';
import { memoryFile, restoredMark } from '../files/validator-files.ts';
import { encodeBackup, openBackup } from './backup-file.ts';
import { NewStores } from './new-stores.ts';
import {
  folderOf,
  groupInFiles,
  groupsInFiles,
  isKept,
  isOfValidator,
  keyName,
  type NodeData,
  type NodeFiles,
  type NodeNames,
  namesOf,
  ownStores,
} from './node-data.ts';
import { openDirectory } from './read-directory.ts';
import { checkCopiedRows, logsIn, validatedIn } from './stored-rows.ts';

export interface BackupOptions extends EncryptionOptions {
  /**
   * Lets the backup go on without the large values, saved states or documents that the node lacks or cannot read, and is told of
   * them. Default: the backup fails.
   */
  readonly onLoss?: (what: string) => void;
  /** Told how many large values are only in the archive, and so not in the backup, if there are any. */
  readonly onCold?: (count: number) => void;
  /** Told the homes whose agreed state the backup has: those that the node validates. The root is `''`. */
  readonly onHomes?: (homes: readonly string[]) => void;
}

export interface RestoreOptions extends EncryptionOptions {
  /**
   * Required if the node was a validator, because it has lost the votes that it cast after the backup.
   * - `alone`: it was the only validator, and continues from the state in the backup. Fencing tokens keep rising, and
   *   locks wait as after `recoverDataDir`. If other nodes have become validators since, start an empty node instead.
   * - `new`: there are others. It gets a new identity, and does not vote until it is made a validator, which is
   *   automatic by default. A hybrid node that was one of several validators of the mesh needs this, and loses what it
   *   decided alone for its zone.
   */
  readonly validator?: 'alone' | 'new';
}

export interface RestoredNode extends NodeNames {
  readonly id: NodeId;
}

const restoreArguments = v.object({
  validator: v.optional(oneOf('alone', 'new')),
  encryptionKey: encryptionKeyArgument,
});
const backupArguments = v.object({
  onCold: v.optional(v.function('must be a function')),
  onHomes: v.optional(v.function('must be a function')),
  onLoss: v.optional(v.function('must be a function')),
  encryptionKey: encryptionKeyArgument,
});

/**
 * Copies the node's data from `dataDir` into one new file (mode 0600), and checks it on the way. The node may be running.
 * The file contains the node's private key. With an encryption key, it is encrypted.
 * Throws `KEY_INVALID`, `DATA_DIR_UNUSABLE`, or `INVALID_ARGUMENT` if the file exists.
 *
 * @remarks
 * The file holds the node's shared documents and its copy of the supervised agents. Only a validator's backup also
 * holds the agreed state, with all large values except cold ones. Exclusions and the network key are left out. Each
 * home has its own validators, so a mesh needs one backup for each.
 *
 * Rows are checked against the digest that the validators signed, and values against their hashes, here and at a
 * restore. Both stream the data, and hold at most one whole document in memory. While a backup runs, the node's files
 * grow by all that it writes.
 *
 * @example
 * await backupDataDir('./node-1', '/mnt/backup/node-1');
 */
export async function backupDataDir(dataDir: string, file: string, options: BackupOptions = {}): Promise<void> {
  const { onLoss = refuseLoss } = checkCall('backupDataDir', backupArguments, options);
  checkPath('file', file);
  const keys = readEncryptionKeys(options.encryptionKey);
  const cold = new Map<string, number>();
  let homes: string[] = [];
  const write = async (): Promise<boolean> => {
    await using data = await openDirectory(dataDir, {
      purpose: 'backup',
      onLoss,
      onCold: (log, count) => cold.set(log, count),
      cipher: await cipherOfDirectory(dataDir, keys),
    });
    homes = validatedIn(data.files).map(({ home }) => home);
    // Before gigabytes are copied in vain.
    if ((await ifThere(stat(file))) !== undefined) return false;
    return await createWhole(file, encodeBackup(data, keys));
  };
  // A busy validator may have deleted a page before its snapshot was opened.
  const isNew = await write()
    .catch((error: unknown) => (isDamage(error) ? write() : Promise.reject(error)))
    .catch((error: unknown) => Promise.reject(notWritten(file, error)));
  if (!isNew)
    throw new QuorateError('INVALID_ARGUMENT', `The file ${file} already exists. Choose another name.`, { file });
  const count = cold.values().reduce((sum, one) => sum + one, 0);
  if (count > 0) options.onCold?.(count);
  options.onHomes?.(homes);
}

/** Returns the mesh and zone of the node in a backup file, for `vacantDataDir`. */
export async function meshOfBackup(file: string, options: EncryptionOptions = {}): Promise<Omit<RestoredNode, 'id'>> {
  await using backup = await openBackup(file, readEncryptionKeys(options.encryptionKey));
  return namesOf(groupsInFiles(backup.files));
}

function refuseLoss(what: string): never {
  const message = `The backup was not written: ${what}. Back up another validator, or try again when this node has fetched what it lacks. To back up the rest, add --incomplete (onLoss).`;
  throw new QuorateError('DATA_DIR_UNUSABLE', message, { reason: 'incomplete' });
}

function notWritten(file: string, error: unknown): QuorateError {
  if (isQuorateError(error)) return error;
  const why = whyOfDisk(error) ?? whyUnsupported(error);
  const message = `The backup was not written: ${why ?? messageOf(error)}.`;
  return new QuorateError(
    why === undefined ? 'INVALID_ARGUMENT' : 'DATA_DIR_UNUSABLE',
    message,
    { file },
    { cause: error },
  );
}

/**
 * Creates a data directory from a backup. Returns the id, mesh and zone of the restored node.
 * Throws `INVALID_ARGUMENT` if the file is not a backup or is damaged, or if `validator` is missing or does not match it.
 * Throws `KEY_INVALID`, `DATA_DIR_LOCKED`, or `DATA_DIR_UNUSABLE`, for example if the directory already holds a node.
 *
 * @remarks
 * This brings back one node. To bring back a mesh, use `recoverDataDir`. A damaged file leaves no node behind.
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
  const keys = readEncryptionKeys(options.encryptionKey);
  await using data = await openBackup(file, keys);
  const { files } = data;
  const isValidator = Object.keys(files).some(isOfValidator);
  const alone = isValidator ? decidedAlone(files) : new Map<string, boolean>();
  refuseMixedSeats(files, alone);
  if (isValidator) checkValidator([...alone.values()], validator);
  const isNew = isValidator && validator === 'new';
  const lock = await lockDataDir(dataDir);
  try {
    if ((await namesInDataDir(dataDir)).some(isKept)) {
      throw new Error('a node has run there already. Choose a new directory');
    }
    const cipher = await openNewDataDir(dataDir, keys);
    await restoreStores(file, data, dataDir, isNew, cipher);
    // The layout comes before the epoch, as at a start. An encrypted directory has it already.
    if (cipher === undefined) await checkLayout(dataDir);
    // The device may boot with a clock that is behind the epochs of its earlier processes.
    await nextEpoch(dataDir);
    // Write the key last, so that an interrupted restore leaves no usable node.
    const names = Object.keys(files).toSorted((a, b) => Number(a === keyName) - Number(b === keyName));
    for (const name of names) {
      // Also drop a group whose only validator was this node, because it could never decide again.
      if (isNew && (name === keyName || isOfValidator(name) || alone.get(name) === true)) continue;
      const path = join(dataDir, name);
      await makeDirectory(dirname(path));
      if (alone.get(name) === true) await createWhole(join(dirname(path), restoredMark), '');
      await createWhole(path, recode(path, files[name] as Uint8Array, { to: cipher }));
    }
  } catch (error) {
    throw unusable(dataDir, error);
  } finally {
    await lock.release();
  }
  return { id: await ensureNodeKey(dataDir, options), ...namesOf(groupsInFiles(files)) };
}

/** Comes before all other files, so that a damaged backup leaves nothing behind. */
async function restoreStores(
  file: string,
  data: NodeData,
  dataDir: string,
  isNew: boolean,
  cipher: Cipher | undefined,
): Promise<void> {
  const logs = isNew ? [] : logsIn(data.files);
  const names = [...ownStores, ...logs.flatMap(({ rows, values }) => [rows, values])];
  await using stores = new NewStores();
  await stores.fill(data, new Map(names.map((name) => [name, join(dataDir, name)])), cipher);
  for (const { rows, root, isCurrent } of logs) {
    if (isCurrent || stores.get(rows).names('', 1).length > 0) await checkCopiedRows(stores.get(rows), root, file);
  }
  await stores.keep();
}

/** Returns, for each group that this node validated (by its file name), whether it was the only validator. */
function decidedAlone(files: NodeFiles): ReadonlyMap<string, boolean> {
  const { id } = identityIn(Buffer.from(files[keyName] ?? []), keyName);
  const alone = new Map<string, boolean>();
  for (const [name, log] of Object.entries(files)) {
    if (!name.endsWith(logName)) continue;
    const group = folderOf(name) + memoryFile;
    const founded = defineGroup(groupInFiles(files, group)?.name ?? '', [id], 0);
    alone.set(group, isOnlyValidator(log, founded) && alone.get(group) !== false);
  }
  return alone;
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

/** No identity suits a cluster node that was alone in one group and not in the other, and dropping one would lose a home. */
function refuseMixedSeats(files: NodeFiles, alone: ReadonlyMap<string, boolean>): void {
  const groups = groupsInFiles(files);
  const [only, shared] = [true, false].map((is) => groups.find(({ folder }) => alone.get(folder + memoryFile) === is));
  if (only === undefined || shared === undefined || namesOf(groups).home === undefined) return;
  const message = `This node was the only validator of ${homesInWords([only.home])}, and one of several of ${homesInWords([shared.home])}, where it has lost the votes that it cast since the backup. Use 'quorate recover --backup FILE ${only.home === '' ? '--root' : `--home ${only.home}`}' (recoverDataDir).`;
  throw new QuorateError('INVALID_ARGUMENT', message);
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

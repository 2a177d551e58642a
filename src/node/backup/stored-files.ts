/** Reads the files of a data directory as a start does, but changes nothing, so a node may be running there. */

import { constants } from 'node:fs';
import { access } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isQuorateError, messageOf } from '../../base/errors.ts';
import type { Identity } from '../../base/identity/identity.ts';
import { type Finding, fail, ok, warn } from '../../base/reporting/finding.ts';
import { withMachineForLog } from '../../migrate/load.ts';
import { groupOfLog, readLog } from '../../protocols/pbft/driver/log-frames.ts';
import { SignatureVerifier } from '../../protocols/pbft/driver/verifier.ts';
import { logName } from '../../protocols/pbft/driver/write-ahead-log.ts';
import type { LogRecord } from '../../protocols/pbft/effects.ts';
import { restore } from '../../protocols/pbft/recovery.ts';
import { feedsName } from '../../protocols/replication/feed-journal.ts';
import { decodeDefinition, type GroupDefinition } from '../../protocols/store/group/definition.ts';
import { verified } from '../../storage/checksum.ts';
import { viewChunkFile } from '../../storage/chunk-file.ts';
import { isDamage } from '../../storage/chunk-store.ts';
import { checkLayout, encryptedLayout, lockName, namesInDataDir } from '../../storage/data-dir.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { readDirectoryKey, staged } from '../../storage/encryption/directory-key.ts';
import { type EncryptionOptions, readEncryptionKeys } from '../../storage/encryption/keys.ts';
import { readEpoch, readIdentity } from '../../storage/key-file.ts';
import { openLogFiles } from '../../storage/log-files.ts';
import { RowTree } from '../../storage/tree/row-tree.ts';
import { unusable } from '../../storage/whole-file.ts';
import { claimsName } from '../files/claims-file.ts';
import { gatekeeperName, openGatekeeperFile } from '../files/gatekeeper-file.ts';
import { adviceOnGroup, groupMemory, memoryFile } from '../files/validator-files.ts';
import { ofFork } from '../health/lost-votes.ts';
import { createReducers } from '../reducers.ts';
import { verifyWith } from '../wiring/store.ts';
import { folderOf } from './node-data.ts';
import {
  checkRows,
  countColdValues,
  countDamagedChunks,
  rootIn,
  ScratchStore,
  storesOf,
  validatorsOf,
} from './stored-rows.ts';
import { type OwnVotes, readOwnVotes } from './stored-votes.ts';

const check = 'files';
const prevents = 'The node cannot start until this is mended.';
const lostVotes =
  'The validator cannot vote without its log. Put that back exactly as the validator left it, before the node starts again. Otherwise the other validators must give it a new seat, and an only validator cannot start. See docs/operations/validators.md.';

/**
 * Checks whether a node can start and vote with the files in `dataDir`. Returns a finding of level `fail` for each file
 * that prevents it. It reads all rows and large values of a validator, and replays its log in memory. It changes no data.
 *
 * @example
 * const canStart = (await checkStoredFiles('./node-1')).every(({ level }) => level !== 'fail');
 */
export async function checkStoredFiles(dataDir: string, options: EncryptionOptions = {}): Promise<Finding[]> {
  let cipher: Cipher | undefined;
  const findings: Finding[] = [];
  const attempt = async <T>(path: string, read: () => Promise<T>): Promise<T | undefined> => {
    try {
      return await read();
    } catch (error) {
      findings.push(fail(check, unusable(path, error).message, prevents));
      return undefined;
    }
  };
  const names = await attempt(dataDir, async () => {
    await access(dataDir, constants.R_OK | constants.W_OK | constants.X_OK);
    const found = await namesInDataDir(dataDir);
    cipher = (await readDirectoryKey(dataDir, readEncryptionKeys(options.encryptionKey)))?.cipher;
    // The other files of a newer layout cannot be judged.
    if (found.includes('layout')) await checkLayout(dataDir, cipher && encryptedLayout);
    return found;
  });
  if (names === undefined) return findings;
  if (cipher !== undefined && names.some((name) => name.endsWith(staged))) {
    return [
      warn(check, `the encryption of ${dataDir} is not finished`, 'Start its node with the key, which finishes it.'),
    ];
  }
  const ifPresent = async <T>(name: string, read: (path: string) => Promise<T>): Promise<T | undefined> =>
    names.includes(name) ? attempt(join(dataDir, name), () => read(join(dataDir, name))) : undefined;

  // Opening this file would drop the lock until its renewal, if this process holds it.
  await ifPresent(lockName, (path) => access(path, constants.R_OK | constants.W_OK));
  const identity = await ifPresent('node.key', () => readIdentity(dataDir, cipher));
  await ifPresent('node.epoch', readEpoch);
  await ifPresent(gatekeeperName, () => openGatekeeperFile(dataDir, cipher));
  for (const name of names.filter((one) => one === claimsName || one === `${folderOf(one)}anchor`)) {
    const content = await ifPresent(name, () => readIn(dataDir, name));
    if (content === undefined || verified(content.toString()) !== undefined) continue;
    findings.push(warn(check, `${join(dataDir, name)} is damaged`, 'The node starts without it. Check the disk.'));
  }
  // A node starts with the readable part of a damaged file.
  await ifPresent(feedsName, () => readIn(dataDir, feedsName));
  for (const prefix of new Set(names.map(folderOf).sort())) {
    const stored = await ifPresent(prefix + memoryFile, (path) => groupMemory(dirname(path)).load());
    const group = stored && decodeDefinition(stored);
    if (stored !== undefined && group === undefined) {
      findings.push(warn(check, `${join(dataDir, prefix, memoryFile)} is damaged`, adviceOnGroup));
    }
    if (names.includes(`${prefix}validator/volatile`)) {
      const found = `the validator in ${join(dataDir, prefix)} kept its log in memory only`;
      findings.push(warn(check, found, 'It cannot start a second time. Replace it by a node with another key.'));
    }
    const used = names.filter((name) => name.startsWith(`${prefix}validator`) && /\/(started|pbft\.log)$/.test(name));
    const directory = join(dataDir, prefix);
    const votes = group && identity && (await attempt(directory, () => readOwnVotes(directory, group, identity.id)));
    if (votes?.fork !== undefined) findings.push(ofFork(votes.fork, (node) => node));
    if (used.length === 0 && votes?.areLostFrom([])) findings.push(logIsGone(join(directory, 'validator', logName)));
    for (const folder of new Set(used.map((name) => join(dataDir, dirname(name))))) {
      findings.push(...((await attempt(folder, () => checkValidator(folder, votes, group, identity, cipher))) ?? []));
    }
  }
  return findings.length > 0 ? findings : [ok(check, `no file in ${dataDir} prevents a start`)];
}

const logIsGone = (file: string): Finding => fail(check, `the log of the validator is gone: ${file}`, lostVotes);

const readIn = async (folder: string, name: string): Promise<Buffer | undefined> => {
  const content = await (await openLogFiles(folder)).read(name);
  return content && Buffer.from(content.buffer, content.byteOffset, content.length);
};

async function checkValidator(
  folder: string,
  votes: OwnVotes | undefined,
  group?: GroupDefinition,
  identity?: Identity,
  cipher?: Cipher,
): Promise<Finding[]> {
  await access(folder, constants.W_OK);
  const file = join(folder, logName);
  const content = await readIn(folder, logName);
  const mark = verified((await readIn(folder, 'started'))?.toString() ?? '') ?? '';
  const id = (content && groupOfLog(content)) ?? Buffer.from(mark, 'hex');
  // The log of an earlier group is kept, and not opened.
  if (group !== undefined && id.length === group.id.length && Buffer.compare(id, group.id) !== 0) return [];
  if (content === undefined) return [logIsGone(file)];
  // `readLog` modifies its input, so pass a copy.
  const found = readLog(Uint8Array.from(content), id, cipher);
  const unlessWritten = async (findings: Finding[]): Promise<Finding[]> =>
    (await readIn(folder, logName))?.equals(content) === false
      ? [ok(check, `${file} was not checked: a running validator writes it`)]
      : findings;
  if (!found.ok) {
    return unlessWritten([fail(check, `${file} cannot be used: at byte ${found.offset} ${found.why}`, lostVotes)]);
  }
  if (votes?.areLostFrom(found.records))
    return unlessWritten([fail(check, `${file} lacks votes that the validator has cast`, lostVotes)]);
  if (group === undefined || identity === undefined) return [];
  try {
    return await checkState(file, found.records, group, identity, cipher);
  } catch (error) {
    if (!isDamage(error)) throw error;
    return unlessWritten([damagedState(folder, error, found.records, group)]);
  }
}

/** Throws what `isDamage` recognizes if a store is damaged. */
async function checkState(
  file: string,
  records: readonly LogRecord[],
  group: GroupDefinition,
  identity: Identity,
  cipher: Cipher | undefined,
): Promise<Finding[]> {
  const stores = storesOf(file);
  const rows = await viewChunkFile(stores.rows, cipher);
  try {
    await checkRows(rows, rootIn(file, records));
    const ofValues = await checkValues(stores.values, hasPeers(records, group), cipher);
    return [...(await replay(file, records, group, identity, new RowTree(new ScratchStore(rows)))), ...ofValues];
  } finally {
    await rows.close();
  }
}

/** Damage in a file that can be opened prevents no start. */
async function checkValues(file: string, canCopy: boolean, cipher: Cipher | undefined): Promise<Finding[]> {
  const advice = canCopy
    ? 'The validator copies what it lacks from the others. Check the disk.'
    : "There is no other validator to copy from, so some values may be unreadable. Put the file back, or use a backup: 'quorate recover'.";
  const values = await viewChunkFile(file, cipher);
  try {
    const count = await countDamagedChunks(values);
    const cold = countColdValues(values);
    return [
      ...(count === 0 ? [] : [warn(check, `${file} has damaged chunks of large values: ${count}`, advice)]),
      ...(cold === 0 ? [] : [ok(check, `large values that are only in the archive, and not in ${file}: ${cold}`)]),
    ];
  } catch (error) {
    if (!isDamage(error)) throw error;
    return [warn(check, `${file} is damaged`, advice)];
  } finally {
    await values.close();
  }
}

const hasPeers = (records: readonly LogRecord[], group: GroupDefinition): boolean =>
  validatorsOf(records, group).length > 1;

function damagedState(folder: string, error: unknown, records: readonly LogRecord[], group: GroupDefinition): Finding {
  const file = (isQuorateError(error) && error.data['path']) || join(folder, 'rows.db');
  const found = `${messageOf(file)} is damaged or incomplete`;
  if (hasPeers(records, group))
    return warn(check, found, 'The validator copies it again from the others. Check the disk.');
  const advice = "There is no other validator to copy it from. Put the file back, or use a backup: 'quorate recover'.";
  return fail(check, found, advice);
}

/** Whole records may still hold a state that this version cannot read. */
async function replay(
  file: string,
  records: readonly LogRecord[],
  group: GroupDefinition,
  identity: Identity,
  tree: RowTree,
): Promise<Finding[]> {
  const { name, founders, parameters } = group;
  const setup = { self: identity.id, sign: (bytes: Uint8Array) => identity.sign(bytes), name, founders, parameters };
  try {
    await withMachineForLog(
      () => createReducers(verifyWith(new SignatureVerifier()), []),
      (application) => restore({ ...setup, application }, records),
      { tree },
    );
    return [];
  } catch (error) {
    const missing = missingMachine(error);
    if (missing === undefined) return [fail(check, `${file} cannot be replayed: ${messageOf(error)}`, prevents)];
    return [ok(check, `${file} is whole. Only a program that defines the state machine '${missing}' can run it`)];
  }
}

function missingMachine(error: unknown): string | undefined {
  if (isQuorateError(error, 'STATE_MACHINE_MISSING')) return String(error.data['name']);
  return error instanceof Error ? missingMachine(error.cause) : undefined;
}

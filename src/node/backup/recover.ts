/** Recovers a mesh that has lost too many validators, from one validator's data directory or backup. */

import { dirname, join } from 'node:path';
import * as v from 'valibot';
import { homesInWords } from '../../base/absent-homes.ts';
import { ignoring } from '../../base/catching.ts';
import { checkCall } from '../../base/checks/arguments.ts';
import { isQuorateError, messageOf, QuorateError } from '../../base/errors.ts';
import { createIdentity, type Identity } from '../../base/identity/identity.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { joinedIn } from '../../migrate/joined-folder.ts';
import { withMachineForLog } from '../../migrate/load.ts';
import { asStateMachine } from '../../protocols/coordination/primitives/state-machines/define.ts';
import { SignatureVerifier } from '../../protocols/pbft/driver/verifier.ts';
import { feedsName } from '../../protocols/replication/feed-journal.ts';
import { defineGroup, encodeDefinition, idOf } from '../../protocols/store/group/definition.ts';
import { type Recovery, recoverGroup } from '../../protocols/store/group/recovery.ts';
import type { Reducers } from '../../protocols/store/machine/machine.ts';
import { removeChunkFile } from '../../storage/chunk-file.ts';
import { lockDataDir } from '../../storage/data-dir.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { type EncryptionOptions, encryptionKeyArgument, readEncryptionKeys } from '../../storage/encryption/keys.ts';
import { move } from '../../storage/file-system.ts';
import { readIdentity, replaceIdentity } from '../../storage/key-file.ts';
import { RowTree } from '../../storage/tree/row-tree.ts';
import { makeDirectory, replaceWhole, unusable } from '../../storage/whole-file.ts';
import { writeClaims } from '../files/claims-file.ts';
import { openDataDir, openNewDataDir } from '../files/open-data-dir.ts';
import { recode } from '../files/recode.ts';
import { hasIdentity, nodesIn } from '../files/stored-nodes.ts';
import { memoryFile, storeFile, validatorFiles } from '../files/validator-files.ts';
import type { DefinedStateMachine } from '../options.ts';
import { createReducers } from '../reducers.ts';
import { verifyWith } from '../wiring/store.ts';
import type { RestoredNode } from './backup.ts';
import { openBackup } from './backup-file.ts';
import { NewStores } from './new-stores.ts';
import { groupInFiles, groupsInFiles, type NodeData, type NodeFiles, namesOf, ownStores } from './node-data.ts';
import { openDirectory } from './read-directory.ts';
import { otherHomesIn } from './stored-queries.ts';
import {
  checkCopiedRows,
  countColdValues,
  countMissingValues,
  type ValidatedGroup,
  validatedIn,
  validatorsOf,
} from './stored-rows.ts';

export interface RecoverOptions extends EncryptionOptions {
  /** A file from `backupDataDir`. The directory must then hold no node. Default: the directory's own data. */
  readonly backup?: string;
  /**
   * The homes that have lost their quorum; the root is `''`. Default: all that the node validated. A cluster node that
   * validated two must be told, unless it was alone in both: recovering a group that still works would split it.
   *
   * The node gives up its seat in any other group. That log is kept in a folder that ends with `.former`.
   */
  readonly homes?: readonly string[];
  /** The state machines that the mesh runs, as in `coordination.machines`. Default none. */
  readonly machines?: readonly DefinedStateMachine[];
}

export interface RecoveredNode extends RestoredNode {
  /** The id of the new group of validators. Of two, that of a hybrid node's zone, or else that of the root. */
  readonly group: string;
  /** The homes that this node now validates; the root is `''`. */
  readonly homes: readonly string[];
  /** The other homes that the root lists, if this is the root of a mesh that has some. Each is restored by itself. */
  readonly otherHomes?: readonly string[];
  /** When the last command that was carried over was agreed, in milliseconds since 1970. 0 if there was none. */
  readonly asOf: number;
  /** Set if the state is from the node's own disk, and there were other validators. A site then keeps its link. */
  readonly isSurvivor?: true;
  /** Says if the node had lost votes or handed its seat over, and which large values it lacked. Reading one of those fails with `NOT_FOUND`. */
  readonly losses: readonly string[];
}

/** @internal */
export const machinesArgument = v.optional(
  v.array(v.any(), 'must be a list of state machines from defineStateMachine'),
  [],
);
const recoverArguments = v.object({
  backup: v.optional(v.string('must be a path')),
  homes: v.optional(v.pipe(v.array(v.string(), 'must be a list of names'), v.minLength(1, 'must name a home'))),
  machines: machinesArgument,
  encryptionKey: encryptionKeyArgument,
});

/** Agreed time may be ahead of a correct clock by seconds, but not by this many milliseconds. */
const maxAheadMs = 3_600_000;

/**
 * Makes the stopped node of `dataDir` the only validator of a new group, which continues from that node's agreed state.
 * The node gets a new identity. What was agreed without it, or after the backup, is lost. Fencing tokens keep rising.
 *
 * A node that has handed its seat over has the state of that moment. A site that is recovered from the disk of one of
 * its devices links again by itself, and its hub then refuses the lost ones as copies.
 *
 * Use it on one node only, and only if the other validators are lost for good. Other nodes follow the new group.
 * Throws `INVALID_ARGUMENT` if the node was not a validator, `STATE_MACHINE_MISSING`, `DATA_DIR_LOCKED`,
 * `KEY_INVALID` and `DATA_DIR_UNUSABLE`.
 *
 * @remarks
 * Start this node first. The others then follow it, whether their disks are empty or not. The exceptions are a
 * validator that has more than the recovered one, and a node whose options name the validators or the group. They are
 * not ready until you choose a group with `coordination.validators.follow`.
 *
 * @example
 * await recoverDataDir('./node-1', { backup: '/mnt/backup/node-1' });
 */
export async function recoverDataDir(dataDir: string, options: RecoverOptions = {}): Promise<RecoveredNode> {
  const { backup, homes, machines } = checkCall('recoverDataDir', recoverArguments, options);
  const keys = readEncryptionKeys(options.encryptionKey);
  await using backedUp = backup === undefined ? undefined : await openBackup(backup, keys);
  if (backedUp === undefined && !(await hasIdentity(dataDir))) throw await noNode(dataDir);
  const lock = await lockDataDir(dataDir);
  try {
    if (backedUp !== undefined) await requireNoNode(dataDir);
    const cipher = await (backedUp ? openNewDataDir : openDataDir)(dataDir, keys);
    const losses: string[] = [];
    const onLoss = (what: string): void => void losses.push(what);
    await using own = backedUp ? undefined : await openDirectory(dataDir, { purpose: 'recovery', onLoss, cipher });
    const data = backedUp ?? (own as NodeData);
    const { files } = data;
    const founder = createIdentity();
    const validated = validatedIn(files);
    // A recovery replaces the key, so it also works if that is damaged.
    const owner = own && (await readIdentity(dataDir, cipher).catch(ignoring('KEY_INVALID')))?.id;
    const chosen = chooseGroups(validated, homes, { dataDir, backup, owner });
    const groups = await recoverGroups(data, chosen, { dataDir, backup, owner, founder, machines, onLoss, cipher });
    for (const { folder } of groupsInFiles(files)) {
      await writeGroup(dataDir, folder, groups.find((group) => group.folder === folder)?.recovery, files, cipher);
    }
    const feeds = backedUp?.files[feedsName];
    if (feeds !== undefined) await replaceWhole(join(dataDir, feedsName), recode(feedsName, feeds, { to: cipher }));
    await writeClaims(dataDir, Object.fromEntries(groups.map(({ recovery }) => [idOf(recovery.definition), 'any'])));
    // The key comes last. After an interruption, the same command finds the same state again.
    await replaceIdentity(dataDir, founder, cipher);
    for (const { log } of own === undefined ? [] : groups) {
      for (const copied of [log.rows, log.values]) await removeChunkFile(join(dataDir, copied));
    }
    // Its records were signed by the former identity.
    for (const { log } of own === undefined ? [] : validated.filter((group) => !chosen.includes(group))) {
      const folder = join(dataDir, dirname(log.rows));
      await move(folder, `${folder}.${founder.id.slice(-8)}.former`);
    }
    const { definition, time } = (groups[0] as RecoveredGroup).recovery;
    const names = namesOf([...groups, ...groupsInFiles(files)]);
    const recovered = groups.map(({ home }) => home);
    const otherHomes = groups.flatMap((group) => group.otherHomes ?? []).filter((home) => !recovered.includes(home));
    const all = { homes: recovered, ...(otherHomes.length > 0 && { otherHomes }) };
    const survival = groups.some(({ recovery }) => recovery.survivor) && { isSurvivor: true as const };
    return { id: founder.id, ...names, ...all, ...survival, group: idOf(definition), asOf: time, losses };
  } catch (error) {
    throw unusable(dataDir, error);
  } finally {
    await lock.release();
  }
}

function chooseGroups(
  all: readonly ValidatedGroup[],
  homes: readonly string[] | undefined,
  { dataDir, backup, owner }: Pick<Plan, 'dataDir' | 'backup' | 'owner'>,
): readonly ValidatedGroup[] {
  const source = backup ?? dataDir;
  if (all.length === 0) throw noValidator(source);
  const isAlone = ({ log, definition }: ValidatedGroup): boolean => {
    const [only, second] = validatorsOf(log.records, definition);
    // A node that has handed its seat over keeps its log, which then names the successor.
    return second === undefined && only === (owner ?? only);
  };
  const has = `${source} has the agreed state of ${homesInWords(all.map(({ home }) => home))}`;
  const flagOf = ({ home }: ValidatedGroup): string => (home === '' ? '--root' : `--home ${home}`);
  const refuse = (why: string): never => {
    throw new QuorateError('INVALID_ARGUMENT', `${has}${why}`, { homes: all.map(({ home }) => home) });
  };
  if (homes === undefined) {
    if (all.length === 1 || namesOf(all).home === undefined || all.every(isAlone)) return all;
    return refuse(`. Say which has lost its quorum: ${all.map(flagOf).join(', ')}, or both (homes).`);
  }
  const lacking = homes.find((home) => !all.some((group) => group.home === home));
  if (lacking !== undefined) refuse(`, but not of ${homesInWords([lacking])}. Use a validator of that one.`);
  const orphan = backup === undefined ? all.find((group) => !homes.includes(group.home) && isAlone(group)) : undefined;
  if (orphan !== undefined) {
    refuse(
      `. The node gets a new id, so ${homesInWords([orphan.home])} would lose its only validator. Add ${flagOf(orphan)}.`,
    );
  }
  return all.filter(({ home }) => homes.includes(home));
}

interface Plan {
  readonly cipher: Cipher | undefined;
  readonly dataDir: string;
  readonly backup: string | undefined;
  /** The former id of the node whose own directory is recovered. */
  readonly owner: NodeId | undefined;
  readonly founder: Identity;
  readonly machines: readonly DefinedStateMachine[];
  readonly onLoss: (what: string) => void;
}

interface RecoveredGroup extends ValidatedGroup, Pick<RecoveredNode, 'otherHomes'> {
  readonly recovery: Recovery;
}

/** Writes the stores of the new groups. They are copies, so the former state stays whole until the recovery is done. */
async function recoverGroups(data: NodeData, groups: readonly ValidatedGroup[], plan: Plan): Promise<RecoveredGroup[]> {
  const { dataDir, backup, founder } = plan;
  const paths = new Map(backup === undefined ? [] : ownStores.map((name) => [name, join(dataDir, name)]));
  for (const { folder, definition: former, log } of groups) {
    const next = defineGroup(former.name, [founder.id], 0);
    for (const name of ['rows', 'values'] as const)
      paths.set(log[name], await storeFile(join(dataDir, folder), next, name));
  }
  await using stores = new NewStores();
  await stores.fill(data, paths, plan.cipher);
  const recovered: RecoveredGroup[] = [];
  for (const group of groups) recovered.push(await recoverFrom(group, stores, plan));
  await stores.keep();
  return recovered;
}

async function recoverFrom(group: ValidatedGroup, stores: NewStores, plan: Plan): Promise<RecoveredGroup> {
  const { definition: former, log } = group;
  const { founder, owner, machines, onLoss } = plan;
  const tree = new RowTree(stores.get(log.rows));
  await checkCopiedRows(tree.store, log.root, plan.backup ?? plan.dataDir);
  const wallMs = realClock.wallNow();
  const { recovery, values, listed } = await withMachineForLog(
    reducersWith(machines),
    (machine) => ({
      recovery: recoverGroup({ former, records: log.records, machine, founder, owner, wallMs }),
      values: machine.values,
      listed: otherHomesIn(machine),
    }),
    { tree },
  ).catch(explainReplay);
  if (recovery.survivor === 'former')
    onLoss(`the node had handed over its seat in ${homesInWords([group.home])}, and lacks what was decided after that`);
  const missing = await countMissingValues(values, stores.get(log.values));
  const cold = Math.min(missing, countColdValues(stores.get(log.values)));
  const advice = cold > 0 ? `, and has left ${cold} of those to the archive: start the node with it` : '';
  if (missing > 0) onLoss(`${log.values} lacks ${missing} of the large values in use${advice}`);
  return { ...group, ...listed, recovery: requireClock(recovery, wallMs) };
}

/** @internal */
export async function requireNoNode(dataDir: string): Promise<void> {
  if (await hasIdentity(dataDir))
    throw new Error('a node has run there already. Move it away, or choose a new directory');
}

/** @internal */
export const reducersWith = (machines: readonly DefinedStateMachine[]) => (): Reducers =>
  createReducers(verifyWith(new SignatureVerifier()), machines.map(asStateMachine));

/** @internal */
export function explainReplay(error: unknown): never {
  throw error instanceof Error && isQuorateError(error.cause, 'STATE_MACHINE_MISSING') ? lacking(error.cause) : error;
}

/** @internal */
export function requireClock(recovery: Recovery, wallMs: number): Recovery {
  if (recovery.time <= wallMs + maxAheadMs) return recovery;
  const message = `The clock of this machine is earlier than the agreed state, ${new Date(recovery.time).toISOString()}. Fencing tokens continue from the clock, so set it first.`;
  throw new QuorateError('INVALID_ARGUMENT', message, { time: recovery.time });
}

/** Writes the log of the new group, and then names that group. Without a recovery, keeps the group that was followed. @internal */
export async function writeGroup(
  dataDir: string,
  folder: string,
  recovery: Recovery | undefined,
  files: NodeFiles,
  cipher: Cipher | undefined,
): Promise<void> {
  const definition = recovery?.definition ?? groupInFiles(files, folder + memoryFile);
  if (definition === undefined) return;
  const directory = join(dataDir, folder);
  await makeDirectory(directory);
  const { openLog, memory } = validatorFiles(directory, true, cipher);
  if (recovery !== undefined) {
    const log = await openLog(definition);
    const written = new Promise((onDurable, onFailed) => log.listen({ onDurable, onFailed }));
    log.append(recovery.checkpoint);
    await written.finally(() => log.close());
  }
  await memory.save(encodeDefinition(definition));
}

/** Names the nodes close by, also those in `joined`. */
async function noNode(dataDir: string): Promise<QuorateError> {
  const roots = [dataDir, dirname(dataDir)].flatMap((root) => [root, joinedIn(root)]);
  // Only a hint: a folder that cannot be read must not hide the error.
  const near = (await Promise.all(roots.map((root) => nodesIn(root).catch(ignoring('DATA_DIR_UNUSABLE'))))).flatMap(
    (found) => found ?? [],
  );
  const hint = near.length === 0 ? '' : `. This machine has ${[...new Set(near)].join(', ')}`;
  return unusable(
    dataDir,
    new Error(`no node has run there. Choose the directory of a validator, or give a backup${hint}`),
  );
}

/** @internal */
export function noValidator(source: string): QuorateError {
  const message = `${source} holds no agreed state, because its node was not a validator. Use the disk or the backup of one that was, usually node-1. If none is left and there is no archive, start one host with an empty directory and --found now, and run 'quorate validators follow' with its group.`;
  return new QuorateError('INVALID_ARGUMENT', message, { source });
}

function lacking(cause: QuorateError): QuorateError {
  const message = `The mesh runs the state machine '${messageOf(cause.data['name'])}', and recovery must replay its commands. Pass it in 'machines', or add --load FILE with a FILE that exports it in 'machines'.`;
  return new QuorateError('STATE_MACHINE_MISSING', message, cause.data, { cause });
}

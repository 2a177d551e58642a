/** Builds a member that automatically finds the other nodes on this machine, and their validator. */

import { dirname, join } from 'node:path';
import { wrongOptions } from '../../base/checks/arguments.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { mustKeepData } from '../../base/hosting.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { validatorNameAt } from '../../base/identity/node-name.ts';
import { directOnes } from '../../base/identity/relayed-address.ts';
import { releaseMemoryWhenIdle } from '../../base/load/spare-memory.ts';
import { withOneHalted } from '../../base/reporting/halted.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { addChecksums } from '../../migrate/checksums.ts';
import { isOfThisMachine } from '../../p2p/own-address.ts';
import { defineGroup, encodeDefinition } from '../../protocols/store/group/definition.ts';
import { validatorRole } from '../../protocols/store/group/reconfiguration.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import { ChunkWriter } from '../../storage/chunk-writer.ts';
import { lockDataDir } from '../../storage/data-dir.ts';
import { readDirectoryKey } from '../../storage/encryption/directory-key.ts';
import { type EncryptionKeys, readEncryptionKeys } from '../../storage/encryption/keys.ts';
import { isSyncForbidden } from '../../storage/file-system.ts';
import { loadOrCreateIdentity } from '../../storage/key-file.ts';
import { projectOfProcess } from '../../storage/project.ts';
import { lacksStateDirectory, stateDirectory, stateDirectoryIn } from '../../storage/state-directory.ts';
import { unusable } from '../../storage/whole-file.ts';
import { assemble } from '../assemble.ts';
import { checkAddresses, refuseOpenMesh } from '../check-addresses.ts';
import { keepFormerGroups } from '../files/former-groups.ts';
import { leaveFormerMesh } from '../files/former-member.ts';
import { markLinked } from '../files/linked-mark.ts';
import { ensureNodeKey } from '../files/node-key.ts';
import { type Opening, openDataDir } from '../files/open-data-dir.ts';
import { adviceOnGroup, copyGroup, groupMemory, memoryFile } from '../files/validator-files.ts';
import { ClusterPlatform } from '../modes/cluster.ts';
import type { Assembly, MeshParts } from '../parts.ts';
import type { ResolvedOptions } from '../resolved-options.ts';
import { isRootless } from '../rootless.ts';
import { defaultSeatsOfRoot } from '../seat-options.ts';
import { mayFoundBesideArchive, requireLastingData, watchEphemeralData } from './ephemeral-data.ts';
import {
  holdsIdentity,
  type Neighbourhood,
  type NeighbourhoodOptions,
  openNeighbourhood,
  type Seat,
} from './neighbourhood.ts';
import { requireOwnHome } from './own-home.ts';
import { realHost } from './real-host.ts';
import { shareKeysBeside } from './shared-keys.ts';
import { type SecondNode, StandbyValidator } from './standby-validator.ts';
import { stoppedBeside } from './stopped-beside.ts';
import { watchStrandedWork } from './stranded-work.ts';

const noHomeDirectory =
  'This user has no home directory, so this node can store nothing, and cannot be a validator. Set QUORATE_STATE_DIR or dataDir to a directory that lasts. Until then, durable agents, locks and votes need validators elsewhere.';

const isSecondNode = ({ options }: { readonly options: object }): boolean => 'isBorrowed' in options;

async function assembleCluster<Custom>(
  assembly: Assembly<Custom>,
  keys: EncryptionKeys | undefined,
): Promise<MeshParts<Custom>> {
  const host = await realHost(assembly, async (dataDir) => {
    const cipher = await openDataDir(dataDir, keys, assembly.options);
    const unsent = async () => (await import('../backup/unsent-work.ts')).unsentInDirectory(dataDir, cipher);
    await markLinked(dataDir, isRootless(assembly.options), unsent);
    if (isRootless(assembly.options)) await leaveFormerMesh(dataDir);
    await addChecksums(dataDir, cipher !== undefined);
    await keepFormerGroups(dataDir, assembly.options);
    return cipher;
  });
  const parts = await assemble(assembly, new ClusterPlatform(assembly, host));
  const { dataDir } = assembly.options;
  if (dataDir === undefined) return parts;
  const watches = [parts.findings, await watchEphemeralData(assembly.options, parts)];
  if (!isSecondNode(assembly)) watches.push(await watchStrandedWork(assembly as Assembly<unknown>, dataDir, keys));
  return { ...parts, findings: () => watches.flatMap((findings) => findings()) };
}

async function assembleApart<Custom>(
  assembly: Assembly<Custom>,
  keys: EncryptionKeys | undefined,
): Promise<MeshParts<Custom>> {
  const parts = await assembleCluster(assembly, keys);
  // A second node steps down only if its `StandbyValidator` says so.
  if (!isSecondNode(assembly)) assembly.lifecycle.add('stepping down', () => parts.stepDown?.());
  return parts;
}

/** Builds the member. `startNode` starts a second node in this process, and `takeOver` fills a locked directory. */
export async function assembleOnMachine<Custom>(
  assembly: Assembly<Custom>,
  startNode: (options: ResolvedOptions) => Promise<SecondNode>,
  takeOver: ((dataDir: string) => Promise<void>) | undefined,
): Promise<MeshParts<Custom>> {
  const { options, lifecycle } = assembly;
  checkAddresses(options);
  refuseOpenMesh(options);
  if (isRootless(options))
    lifecycle.add('spare memory', releaseMemoryWhenIdle(assembly.clock, ChunkWriter.endIdleThreads));
  const keys = readEncryptionKeys(options.encryptionKey);
  // A wrong key is refused before the neighbourhood or a lock is written.
  if (options.dataDir !== undefined) await readDirectoryKey(options.dataDir, keys);
  await requireOwnHome(options, keys);
  const state = stateDirectory(options.dataDir);
  // A validator with an in-memory log forgets its votes when it ends, so its identity must not be reused.
  const isForgetful = !options.coordination.durable && options.dataDir === undefined;
  // With `takeOver`, each directory counts as a container of its own.
  const isContainer = takeOver !== undefined && options.dataDir !== undefined;
  const looksAround = options.discover && state !== undefined && !isForgetful && !isContainer;
  // A hybrid node shares a neighbourhood with its zone. Its bootstrap addresses imply nothing about the zone's validators.
  const isHybrid = options.mode === 'hybrid';
  const { validators, group, zoneValidators, found } = options.coordination;
  const isTold = isHybrid
    ? zoneValidators !== undefined
    : validators !== undefined || group !== undefined || options.allow !== undefined;
  if (found === 'now' && (!looksAround || isHybrid || isTold)) throw cannotFound();
  const isSole = !isSecondNode(assembly) && (await untilAborted(wouldBeSole(options), options.signal));
  // Without a neighbourhood, a node validates only if its mode or its options say so.
  const validatesApart = isHybrid || validators !== undefined || takeOver !== undefined;
  if (!looksAround && isSole && validatesApart) await requireLastingData(options.dataDir, options);
  if (!looksAround && takeOver !== undefined) {
    if (options.dataDir === undefined)
      throw wrongOptions({ dataDir: 'is needed for archive.takeOver, but need not last' });
    const lock = await lockDataDir(options.dataDir);
    await takeOver(options.dataDir).finally(() => lock.release());
  }
  const choosesValidators = options.discover && !isForgetful && !isHybrid && !isTold;
  if (choosesValidators && lacksStateDirectory(options.dataDir)) {
    if (mustKeepData(process.env))
      throw wrongOptions({
        dataDir: 'is needed in production, because this user has no home directory. Set it, or QUORATE_STATE_DIR',
      });
    // The registry and messages need no directory.
    options.logger.warn(noHomeDirectory);
  }
  if (!looksAround) return assembleApart(assembly, keys);
  const local = Promise.all(isHybrid ? [] : options.bootstrap.map((address) => isOfThisMachine(address)));
  const dialsOut = (await untilAborted(local, options.signal)).includes(false);
  const isAlone = options.bootstrap.length + options.libp2p.peerDiscovery.length === 0;
  const here = await openUsable(state, options, {
    dialsOut,
    isAlone,
    mayDecide: !isTold,
    isLinked: isRootless(options),
    project: options.isUnnamed ? projectOfProcess() : undefined,
    checkFirst: isSole ? (dataDir) => requireLastingData(dataDir, options) : undefined,
  });
  // Do not fall back to an in-memory validator: it could grant again what another process has already granted.
  if (here === undefined) return assembleApart(assembly, keys);
  // Closed last, so that other nodes can find this one until it has stopped.
  lifecycle.add('neighbourhood', () => here.close());
  void here.lost.then(assembly.fail);
  if (options.dataDir === undefined) await shareKeysBeside(here.dataDir, keys, options);
  if (takeOver !== undefined && here.validatorDir !== here.dataDir) throw secondProcess(here);
  await takeOver?.(here.dataDir);
  // Founding needs the node's id, and its key must not reach the disk in the clear.
  if (keys !== undefined) await loadOrCreateIdentity(here.dataDir, await openDataDir(here.dataDir, keys, options));
  const decides = !isTold && here.validatorDir === here.dataDir;
  const site = isRootless(options) ? options.zone : undefined;
  if (site !== undefined && !isTold && !decides && options.listen.length === 0) throw needsPort(site, here);
  if (decides) await here.declareMachines();
  const founding = isHybrid || isTold ? undefined : { founder: await prepareFounding(here, options, dialsOut) };
  const assembled = await assembleCluster<Custom>(
    {
      ...assembly,
      onListening: (addresses) => here.listening(addresses),
      neighbours: [...here.neighbours, ...here.beside],
      isDataDirLocked: true,
      stoppedBeside:
        options.dataDir === undefined ? () => stoppedBeside(here.dataDir, options.mesh, keys, site) : undefined,
      mayDecide: isHybrid ? decides : here.homeSeat === undefined || here.homeSeat.validatorDir === here.dataDir,
      founding,
      options: {
        ...options,
        dataDir: here.dataDir,
        ...(decides && !isHybrid ? deciding(options) : {}),
      },
    },
    keys,
  );
  let parts: MeshParts<Custom> = { ...assembled, discoverable: true };
  // One directory may have both seats. The root's then stands for both, since any process of the machine runs it.
  const ofRoot = isTold ? undefined : here.seat;
  const seats = [ofRoot, here.homeSeat?.validatorDir === ofRoot?.validatorDir ? undefined : here.homeSeat];
  const held = seats.find((seat) => seat?.validatorDir === here.dataDir);
  lifecycle.add('stepping down', async () => {
    if (held === undefined || (await held.isLast())) await assembled.stepDown?.();
  });
  for (const seat of seats) {
    if (seat !== undefined && seat !== held) parts = standBy(assembly, parts, here, seat, startNode);
  }
  if (seats.some((seat) => seat !== undefined && seat !== held)) lifecycle.add('standing by', () => here.stopping());
  return parts;
}

/** Reports whether a production node will decide alone, as far as its options tell. Its list may name only itself. */
async function wouldBeSole({
  bootstrap,
  listen,
  libp2p,
  coordination,
}: Omit<ResolvedOptions, 'metadata'>): Promise<boolean> {
  const { validators = [], zoneValidators = [], group, found } = coordination;
  if (!mustKeepData(process.env) || group !== undefined || Math.max(validators.length, zoneValidators.length) > 1)
    return false;
  if (found === 'now') return true;
  const ports = listen.map((address) => port.exec(address)?.[0]);
  const isSelf = async (address: string) => ports.includes(port.exec(address)?.[0]) && isOfThisMachine(address);
  return libp2p.peerDiscovery.length === 0 && (await Promise.all(bootstrap.map(isSelf))).every(Boolean);
}

/** Runs one of this machine's validators as a second node, whenever no other process runs it. */
function standBy<Custom>(
  { options, lifecycle, clock, onError }: Assembly<Custom>,
  parts: MeshParts<Custom>,
  here: Neighbourhood,
  seat: Seat,
  startNode: (options: ResolvedOptions) => Promise<SecondNode>,
): MeshParts<Custom> {
  const { validatorDir } = seat;
  const isFirst = seat === here.seat;
  const standby = new StandbyValidator({
    validatorDir,
    clock,
    membership: parts.membership,
    check: async () => {
      const missing = await here.missingMachines();
      if (missing.length > 0) throw lacking(missing);
    },
    start: async (signal) => {
      if (isFirst) await here.declareMachines();
      const isShared = options.dataDir === undefined && dirname(validatorDir) === dirname(here.dataDir);
      const opening: Pick<Opening, 'isBorrowed'> = { isBorrowed: !isShared };
      const second = secondNodeOptions(options, validatorDir, parts);
      const seated = options.mode === 'hybrid' ? {} : inCluster(second, isFirst, await seat.home(), parts.id);
      return startNode({ ...second, ...seated, ...opening, signal });
    },
    seat,
    onError,
  });
  lifecycle.add('validator of this machine', () => standby.stop());
  const { coordination } = parts;
  const status: typeof coordination.status = () => {
    const own = coordination.status();
    const failing = <Status extends OrderingStatus>(group: Status): Status => ({
      ...group,
      failure: group.failure ?? standby.failure,
    });
    return isFirst || own.zone === undefined ? failing(own) : { ...own, zone: failing(own.zone) };
  };
  const findings = () => withOneHalted([...parts.findings(), ...standby.stuckWork()]);
  return { ...parts, coordination: { ...coordination, status }, findings };
}

/**
 * Opens the neighbourhood. If the state directory is unusable, as in many containers, a `dataDir` replaces it. Without
 * one, returns undefined for a node that can run without a directory, and has no identity there.
 */
async function openUsable<Custom>(
  state: string,
  { mesh, mode, zone, home, dataDir, bootstrap, coordination, signal, logger }: ResolvedOptions<Custom>,
  role: Pick<NeighbourhoodOptions, 'dialsOut' | 'isAlone' | 'mayDecide' | 'isLinked' | 'project' | 'checkFirst'>,
): Promise<Neighbourhood | undefined> {
  const machines = coordination.machines.map(({ name }) => name);
  const place = mode === 'hybrid' ? { zone } : { home, mayDecideHome: coordination.zoneValidators === undefined };
  const options = { ...role, ...place, mesh, dataDir, machines, signal, logger };
  try {
    return await openNeighbourhood(state, options);
  } catch (error) {
    // Another directory would not help.
    if (isSyncForbidden(error)) throw unusable(dataDir ?? state, error);
    if (!isQuorateError(error, 'DATA_DIR_UNUSABLE')) throw error;
    if (dataDir !== undefined) {
      if (!String(error.data['path']).startsWith(state)) throw error;
      logger.warn(
        `${error.message} This node keeps everything in ${dataDir} instead, and does not find other nodes of this machine by itself. QUORATE_STATE_DIR can name another directory for that.`,
      );
      return openNeighbourhood(stateDirectoryIn(dataDir), options);
    }
    if (await holdsIdentity(state, options)) throw error;
    // On its own, this node could never acquire a lock. Fail now rather than at the first attempt.
    const isOnItsOwn = (bootstrap.length === 0 && role.mayDecide) || coordination.found === 'now';
    if (isOnItsOwn || mustKeepData(process.env)) throw nowhereToKeep(error);
    logger.warn(
      `${error.message} Until it starts with a directory that it can use, this node stores nothing, finds no others on this machine, and cannot be a validator: locks, votes and shared data need validators elsewhere.`,
    );
    return undefined;
  }
}

/** Only the validator's process learns of a handover, so another would go on confirming. */
function secondProcess({ validatorDir }: Neighbourhood): QuorateError {
  const problem = `allows one process in a container, and this mesh belongs to another${validatorDir ? `, in ${validatorDir}` : ''}. Stop that one first, or connect to it as a client`;
  return wrongOptions({ 'archive.takeOver': problem });
}

function needsPort(site: string, { validatorDir }: Neighbourhood): QuorateError {
  return wrongOptions({
    listen: `is needed, because the site '${site}' has its data in ${validatorDir}, which belongs to another process. Run one process with that directory, or give each of them listen: ['127.0.0.1:0']`,
  });
}

function cannotFound(): QuorateError {
  return wrongOptions({
    'coordination.found':
      "can be 'now' only where validators are chosen automatically: with mode: 'cluster' and a state directory, and without validators, group, allow or discover: false",
  });
}

function nowhereToKeep(error: QuorateError): QuorateError {
  const message = `${error.message} QUORATE_STATE_DIR or dataDir can name another directory.`;
  return new QuorateError('DATA_DIR_UNUSABLE', message, error.data, { cause: error });
}

function lacking(names: readonly string[]): QuorateError {
  const what = `state machine${names.length === 1 ? '' : 's'} ${names.map((name) => `'${name}'`).join(', ')}`;
  return new QuorateError(
    'STATE_MACHINE_MISSING',
    `The validator of this machine needs the ${what}, which this process does not define. Locks, votes and shared data wait until a program that defines it runs, or 'quorate up --load FILE' with a FILE that exports it in 'machines'.`,
    { name: names[0] },
  );
}

const foundedAlready =
  "This machine knows the validators of its mesh, so coordination.found: 'now' (--found now) founds nothing. Remove it: after the loss of this disk, it would found a second mesh.";

/**
 * Founds a group with this machine's validator as its only member, if the machine knows none and has nobody to ask.
 * The validator may be running in an earlier process that is still waiting for a group (`GroupFinder`).
 * With a bootstrap list or peer discovery, returns the validator for which it may found one later (`founding.ts`).
 */
async function prepareFounding<Custom>(
  { validatorDir, dataDir, neighbourDialsOut, isDecidedBeside }: Neighbourhood,
  options: ResolvedOptions<Custom>,
  dialsOut: boolean,
): Promise<NodeId | undefined> {
  const { mesh, bootstrap, libp2p, coordination, logger } = options;
  if (validatorDir === undefined) return undefined;
  const [ofValidator, own] = [groupMemory(validatorDir), groupMemory(dataDir)];
  const [known, remembered] = [await ofValidator.load(), await own.load()];
  if (known?.length === 0) logger.error(`${join(validatorDir, memoryFile)} is damaged. ${adviceOnGroup}`);
  // What one node of a machine knows, all know. Otherwise a new one could confirm that there is no group.
  if (known !== undefined && remembered === undefined) await copyGroup(validatorDir, dataDir);
  if (known === undefined && remembered !== undefined) await copyGroup(dataDir, validatorDir);
  const isNow = coordination.found === 'now';
  if (known !== undefined || remembered !== undefined) {
    if (isNow) logger.warn(foundedAlready);
    return undefined;
  }
  if (!isNow && (isDecidedBeside || (neighbourDialsOut && !dialsOut))) return undefined;
  const founder = await ensureNodeKey(validatorDir);
  if (!isNow && bootstrap.length + libp2p.peerDiscovery.length > 0)
    return (await mayFoundBesideArchive(options)) ? founder : undefined;
  await ofValidator.save(encodeDefinition(defineGroup(mesh, [founder], 0)));
  return undefined;
}

type DecidingOptions = Pick<ResolvedOptions, 'roles' | 'coordination'>;

/** Returns the options that make a node this machine's validator: it volunteers to validate the group that it follows. */
export function deciding({ roles, coordination }: DecidingOptions): DecidingOptions {
  const { changes = 'trust', promoteUpTo = defaultSeatsOfRoot } = coordination;
  return {
    roles: roles.includes(validatorRole) ? roles : [...roles, validatorRole],
    coordination: { ...coordination, changes, promoteUpTo },
  };
}

const port = /\/(tcp|udp)\/\d+/;

/** Returns the options for the second node: this node's, without its identity, agents, services and addresses. */
function secondNodeOptions<Custom>(
  { listen, metadata: _, ...options }: ResolvedOptions<Custom>,
  dataDir: string,
  { id, membership, addresses }: Pick<MeshParts<Custom>, 'id' | 'membership' | 'addresses'>,
): ResolvedOptions {
  return {
    ...options,
    name: validatorNameAt(membership.get(id)?.name ?? 'node'),
    metadata: undefined,
    dataDir,
    // An address without a port has no free twin.
    listen: listen.filter((address) => port.test(address)).map((address) => address.replace(port, '/$1/0')),
    libp2p: { transports: options.libp2p.transports, peerDiscovery: [], services: {} },
    announce: [],
    acceptLinks: undefined,
    bootstrap: directOnes(addresses()),
    discover: false,
    coordination: { ...options.coordination, found: 'majority' },
    roles: [validatorRole],
    capacity: {},
    telemetry: false,
  };
}

/** Returns what a cluster's second node validates. That depends on its directory, not on the process that runs it. */
function inCluster(
  second: ResolvedOptions,
  isOfRoot: boolean,
  home: string | undefined,
  first: NodeId,
): Pick<ResolvedOptions, 'home' | 'roles' | 'coordination'> {
  const validators = second.coordination.validators?.map((id) => (id === 'self' ? first : id));
  const coordination = { ...second.coordination, validators, zoneValidators: undefined };
  return { home, ...(isOfRoot ? deciding({ roles: [], coordination }) : { roles: [], coordination }) };
}

export { checkAddresses };

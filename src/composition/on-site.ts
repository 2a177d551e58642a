/** Builds a member that automatically finds the other nodes on this machine, and their validator. */

import { isQuorateError, QuorateError } from '../errors.ts';
import { validatorNameAt } from '../node-name.ts';
import type { ResolvedOptions } from '../options.ts';
import { isHere, isOfThisMachine } from '../p2p/own-address.ts';
import { defineGroup, encodeDefinition } from '../protocols/coordination/group/definition.ts';
import { directOnes } from '../relayed-address.ts';
import { siteIn, stateDirectory } from '../state-directory.ts';
import { untilAborted } from '../waiting.ts';
import { assemble } from './assemble.ts';
import { ClusterPlatform } from './cluster.ts';
import { ensureNodeKey } from './node-key.ts';
import type { Assembly, MeshParts } from './parts.ts';
import { realHost } from './real-host.ts';
import { type KeptNode, SeatKeeper } from './seat-keeper.ts';
import { validatorRole } from './seats.ts';
import { openSite, type Site, type SiteOptions } from './site.ts';
import { groupMemory } from './validator-files.ts';

const assembleCluster = async <Custom>(assembly: Assembly<Custom>): Promise<MeshParts<Custom>> =>
  assemble(assembly, new ClusterPlatform(assembly, await realHost(assembly)));

/** Builds the member. `startNode` starts a second node in this process. */
export async function assembleOnSite<Custom>(
  assembly: Assembly<Custom>,
  startNode: (options: ResolvedOptions) => Promise<KeptNode>,
): Promise<MeshParts<Custom>> {
  const { options, lifecycle, clock, onError } = assembly;
  const state = stateDirectory(options.dataDir);
  // A validator with an in-memory log forgets its votes when it ends, so its identity must not be reused.
  const isForgetful = !options.coordination.durable && options.dataDir === undefined;
  if (!options.discover || state === undefined || isForgetful) return assembleCluster(assembly);
  // A hybrid node shares a site with its zone. Its bootstrap addresses imply nothing about the zone's validators.
  const isHybrid = options.mode === 'hybrid';
  const { validators, group, zoneValidators } = options.coordination;
  const isTold = isHybrid
    ? zoneValidators !== undefined
    : validators !== undefined || group !== undefined || options.allow !== undefined;
  // If all nodes list each other, the first in the list founds the mesh.
  const [first] = options.bootstrap;
  const isFirst = first === undefined || (await untilAborted(isHere(first, options.listen), options.signal));
  const isGuest = !isHybrid && !isFirst && !(await untilAborted(isOfThisMachine(first), options.signal));
  let site: Site;
  try {
    const { dataDir, signal, logger } = options;
    const zone = isHybrid ? options.zone : undefined;
    const machines = options.coordination.machines.map(({ name }) => name);
    site = await openUsableSite(state, {
      ...{ mesh: options.mesh, zone, dataDir, isGuest, mayDecide: !isTold, machines, signal, logger },
    });
  } catch (error) {
    if (!isQuorateError(error, 'DATA_DIR_UNUSABLE') || options.dataDir !== undefined) throw error;
    // On its own, this node could never acquire a lock. Fail now rather than at the first attempt.
    if (options.bootstrap.length === 0 && !isTold) throw nowhereToKeep(error);
    options.logger.warn(
      `${error.message} Until that directory can be used, this node keeps nothing, finds no others on this machine, and decides nothing: locks, votes and shared data need validators elsewhere.`,
    );
    // Do not fall back to an in-memory validator: it could grant again what another process has already granted.
    return assembleCluster(assembly);
  }
  // Closed last, so that other nodes can find this one until it has stopped.
  lifecycle.add('site', () => site.close());
  const decides = !isTold && site.seat === site.dataDir;
  if (decides) await site.declareMachines();
  const isFounded = site.isJoined || site.isDecidedBeside;
  if (isFirst && !isHybrid && !isTold && !isFounded && site.seat !== undefined) await found(options.mesh, site.seat);
  const assembled = await assembleCluster<Custom>({
    ...assembly,
    onListening: (addresses) => site.listening(addresses),
    neighbours: [...site.neighbours, ...site.beside],
    isDataDirLocked: true,
    mayDecide: decides,
    options: {
      ...options,
      dataDir: site.dataDir,
      ...(decides && !isHybrid ? deciding(options) : {}),
    },
  });
  const parts = { ...assembled, discoverable: true };
  if (decides) {
    lifecycle.add('seat', async () => {
      if (await site.isLast()) await parts.giveUpSeat?.();
    });
  }
  const { seat } = site;
  if (isTold || decides || seat === undefined) return parts;
  const keeper = new SeatKeeper({
    seat,
    clock,
    membership: parts.membership,
    check: async () => {
      const missing = await site.missingMachines();
      if (missing.length > 0) throw lacking(missing);
    },
    start: async (signal) => {
      await site.declareMachines();
      return startNode({ ...seatOptions(options, seat, parts), signal });
    },
    site,
    onError,
  });
  lifecycle.add('validator of this machine', () => keeper.stop());
  const { coordination } = parts;
  const status: typeof coordination.status = () => {
    const own = coordination.status();
    return { ...own, failure: own.failure ?? keeper.failure };
  };
  return { ...parts, coordination: { ...coordination, status } };
}

/** Opens the site. If the state directory is unusable, as in many containers, a `dataDir` becomes its own site. */
async function openUsableSite(state: string, options: SiteOptions): Promise<Site> {
  try {
    return await openSite(state, options);
  } catch (error) {
    const { dataDir, logger } = options;
    const isOfState = isQuorateError(error, 'DATA_DIR_UNUSABLE') && String(error.data['path']).startsWith(state);
    if (!isOfState || dataDir === undefined) throw error;
    logger.warn(
      `${error.message} This node keeps everything in ${dataDir} instead, and does not find other nodes of this machine by itself. QUORATE_STATE_DIR can name another directory for that.`,
    );
    return openSite(siteIn(dataDir), options);
  }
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

/** The default number of validators, one per machine. Four tolerate one that crashes, hangs or is malicious. */
const seats = 4;

/**
 * Founds a group with this machine's validator as its only member, unless the seat already has a group. The validator
 * may be running in an earlier process that is still waiting for a group (`GroupFinder`).
 */
async function found(mesh: string, seat: string): Promise<void> {
  const memory = groupMemory(seat);
  if ((await memory.load()) === undefined) {
    await memory.save(encodeDefinition(defineGroup(mesh, [await ensureNodeKey(seat)], 0)));
  }
}

type DecidingOptions = Pick<ResolvedOptions, 'roles' | 'coordination'>;

/** Returns the options that make a node this machine's validator: it offers to validate the group that it follows. */
function deciding({ roles, coordination }: DecidingOptions): DecidingOptions {
  const { changes = 'trust', promoteUpTo = seats } = coordination;
  return {
    roles: roles.includes(validatorRole) ? roles : [...roles, validatorRole],
    coordination: { ...coordination, changes, promoteUpTo },
  };
}

/** Returns the options for the second node: this node's, without its identity, agents and addresses. */
function seatOptions<Custom>(
  { listen, metadata: _, ...options }: ResolvedOptions<Custom>,
  dataDir: string,
  { id, membership, addresses }: Pick<MeshParts<Custom>, 'id' | 'membership' | 'addresses'>,
): ResolvedOptions {
  return {
    ...options,
    name: validatorNameAt(membership.get(id)?.name ?? 'node'),
    metadata: undefined,
    dataDir,
    listen: listen.map((address) => address.replace(/\/tcp\/\d+/, '/tcp/0')),
    announce: [],
    bootstrap: directOnes(addresses()),
    discover: false,
    coordination: options.mode === 'hybrid' ? options.coordination : deciding(options).coordination,
    roles: [validatorRole],
    capacity: {},
    telemetry: false,
  };
}

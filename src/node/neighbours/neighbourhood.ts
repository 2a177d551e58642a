/**
 * A *neighbourhood* is what one user's nodes of one mesh share on a machine: how they find each other, where each
 * stores its identity, and which directory holds the validator.
 *
 * The first node's data directory is the validator's, and the process that holds its lock runs the validator. The operating
 * system releases the lock however the process ends. Another process then takes it and continues from the log
 * (`standby-validator.ts`). If all processes end, the next start continues from the log, so nothing is lost.
 *
 * The layout of `<state>/<mesh>/` (`folders.ts`):
 * - `node-1`, `node-2` …: data directories for nodes without a `dataDir`. Each start takes the first free one.
 * - `running/`: one file per node, with its address and data directory. The node runs while that directory is locked.
 * - `stopping/`: an empty file of the same name for each of those that has begun to stop.
 * - `seat`: the path of the validator's directory.
 * - `project`: the project to which an unnamed mesh belongs (`owning-project.ts`).
 * - `machines`: the state machines that a process must define to run the validator.
 * - `seat.copy`, `machines.copy`: their checksums (`migrate/verbatim-files.ts`).
 * - `kept/`: locked by a process that runs the validator for a node that has ended.
 * - `wanted/`: locked by a starting node that wants the validator's directory back.
 * - `homes/`: the validator's directory for each home of cluster nodes (`home-seats.ts`).
 * - `members/`, `apart/`: which directories share this validator, and the same layout for others (`sets.ts`).
 * - `joined/`: the same layout (`migrate/joined-folder.ts`).
 * - `zones/<zone>/`: the same layout for a zone's hybrid nodes. They have their own validators, and also find the
 * other nodes of the mesh.
 * - `starting/`: locked while a node starts, so that only one of several concurrent starts founds the mesh.
 */

import { randomBytes } from 'node:crypto';
import { readdir, readFile, rm } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { ignoring, isSystemError } from '../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { Logger } from '../../base/reporting/log.ts';
import { pause, realClock } from '../../base/runtime/clock.ts';
import { chooseRoot, joinedIn } from '../../migrate/joined-folder.ts';
import { readWithCopy, replaceWithCopy } from '../../migrate/verbatim-files.ts';
import { idOf } from '../../protocols/store/group/definition.ts';
import { type DataDirLock, hasOwner, isHeld, lockDataDir } from '../../storage/data-dir.ts';
import type { Project } from '../../storage/project.ts';
import { ifThere, makeDirectory, replaceWhole, unusable } from '../../storage/whole-file.ts';
import { ofWholeMesh } from '../files/group-directories.ts';
import { enrol, groupIdIn, groupIn, hasIdentity, hasLog, nodesIn, validatorDirIn } from '../files/stored-nodes.ts';
import { groupMemory } from '../files/validator-files.ts';
import { type FolderNames, foldersOf, zonesIn } from './folders.ts';
import { homesIn, homesSeatedIn, placeOfSeat, seatFolder, suits } from './home-seats.ts';
import { followMoves } from './moves.ts';
import { recordProject, refuseOtherProject } from './owning-project.ts';
import { chooseSet, type Newcomer, setsOf } from './sets.ts';
import { tellWhereabouts } from './whereabouts.ts';

const lockRetryMs = 20;
/** A start takes less time than this, even on a busy machine, unless its process is suspended. */
const lockSilenceMs = 15_000;
/** A start that hangs must not block all others for ever. */
const lockTimeoutMs = 120_000;

/** The data directory of one of this machine's validators. A process runs it as a second node if its own node has ended. */
export interface Seat {
  readonly validatorDir: string;
  /** Returns the home of cluster nodes that the directory validates, if any. */
  home(): Promise<string | undefined>;
  /** Reports whether no other node that could run the validator stays on this machine. */
  isLast(): Promise<boolean>;
  /** Marks the directory as kept, so that a starting node may reclaim it. Throws `DATA_DIR_LOCKED` if it is already kept. */
  keep(): Promise<Pick<DataDirLock, 'release'>>;
  /** Reports whether a starting node wants the directory. */
  isWanted(): Promise<boolean>;
}

export interface Neighbourhood extends Pick<DataDirLock, 'lost'> {
  /** The data directory of this node, locked until `close`. */
  readonly dataDir: string;
  /** The addresses of a few nodes of the mesh that run on this machine. */
  readonly neighbours: readonly string[];
  /** The addresses of nodes on this machine in other zones, or in no zone if this node is in one. */
  readonly beside: readonly string[];
  /** Whether one of the `beside` nodes knows the mesh-wide validators. */
  readonly isDecidedBeside: boolean;
  /** The data directory of this machine's validator. */
  readonly validatorDir: string | undefined;
  /** Whether a node that runs on this machine has the addresses of other machines. */
  readonly neighbourDialsOut: boolean;
  /** The seat of `validatorDir`. */
  readonly seat: Seat | undefined;
  /** The seat of this cluster node's home, unless its options name the home's validators. */
  readonly homeSeat: Seat | undefined;
  /** Returns the state machines that this machine's validator needs and this process does not define. */
  missingMachines(): Promise<readonly string[]>;
  /** Records this process's state machines as required. Call it when this process starts to run the validator. */
  declareMachines(): Promise<void>;
  /** Publishes this node's address to other local nodes. Call it once the node is listening. */
  listening(addresses: readonly string[]): Promise<void>;
  /** Tells the other processes that this one will not take a validator over. */
  stopping(): Promise<void>;
  /** Releases all locks after the node has stopped or failed to start. Idempotent. */
  close(): Promise<void>;
}

export interface NeighbourhoodOptions extends FolderNames {
  /** If undefined, a free directory of the neighbourhood is used. */
  readonly dataDir: string | undefined;
  /** Whether this node's bootstrap list names another machine. */
  readonly dialsOut: boolean;
  /** Whether this node may run the validator of this machine: its options name no validators. */
  readonly mayDecide: boolean;
  /** Whether this node's zone is a linked site, which has nothing to do with the nodes beside it. */
  readonly isLinked?: boolean;
  /** The home of a cluster node. */
  readonly home?: string | undefined;
  /** Whether this node may run the validator of that home. Default true. */
  readonly mayDecideHome?: boolean;
  /** Whether this node has no bootstrap list and no peer discovery. */
  readonly isAlone: boolean;
  /** This process's project, if it has not named the mesh. */
  readonly project?: Project | undefined;
  /** May refuse the validator's directory if no other node runs here. Nothing names that directory yet. */
  readonly checkFirst?: ((validatorDir: string) => Promise<void>) | undefined;
  /** Names of the state machines that this process defines. */
  readonly machines: readonly string[];
  readonly signal: AbortSignal | undefined;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
}

/** Reports whether the neighbourhood holds the identity of a node. Throws `DATA_DIR_UNUSABLE` if that cannot be read. */
export async function holdsIdentity(state: string, names: FolderNames): Promise<boolean> {
  const { folder } = await foldersOf(state, names);
  return (await nodesIn(folder)).length + (await nodesIn(joinedIn(folder))).length > 0;
}

/** Throws `DATA_DIR_UNUSABLE` and `DATA_DIR_LOCKED`, and rejects with the reason of the signal. */
export async function openNeighbourhood(state: string, options: NeighbourhoodOptions): Promise<Neighbourhood> {
  const { mesh, zone, dataDir, dialsOut, isAlone, mayDecide, machines, project, signal, logger } = options;
  const { whole, folder } = await foldersOf(state, { mesh, zone }, { creates: true });
  const starting = await lockWhenFree(join(folder, 'starting'), signal, (holder) =>
    logger.warn(
      `Waiting for ${holder}: it is starting a node of mesh '${mesh}'. If it is suspended, resume it, or end it.`,
    ),
  );
  let lock: DataDirLock | undefined;
  try {
    const given = dataDir === undefined ? undefined : resolve(dataDir);
    // A node that dials other machines and names its validators may be of another mesh than the local nodes.
    const isApart = dialsOut && !mayDecide;
    const beside = isApart || options.isLinked ? [] : await neighboursBeside(whole, folder, project);
    const mayFound = mayDecide && isAlone && beside.length === 0;
    const { first, root, otherDir } = await placeOf(folder, { state, dataDir: given, mayFound });
    // Whoever names the validator's own directory means that data.
    const isNamed = given !== undefined && given === (await validatorDirIn(root));
    if (project !== undefined && !isNamed) await refuseOtherProject(root, project);
    const running = join(root, 'running');
    await makeDirectory(running);
    const neighbours = await neighboursIn(running, { tidies: true });
    if (mayDecide && given !== undefined) await adoptRecovery(root, given);
    await followMoves(root, given, logger);
    let validatorDir = await readValidatorDir(root);
    const needed = join(root, 'machines');
    const missingMachines = async (): Promise<readonly string[]> => {
      const names = (await readWithCopy(needed).catch(ignoring(isSystemError))) ?? '';
      return names.split('\n').filter((name) => name !== '' && !machines.includes(name));
    };
    const mayValidate = validatorDir !== undefined && (await missingMachines()).length === 0;
    const decided = options.mayDecideHome === false ? undefined : options.home;
    const homeDir = decided === undefined ? undefined : await readHomeDir(root, decided, given);
    const wanted = { home: options.home, seats: [homeDir, mayValidate ? validatorDir : undefined] };
    const own = given === undefined ? await takeDirectory(root, wanted, signal) : await takeBack(root, given, signal);
    lock = own.lock;
    const isFirst = neighbours.length === 0 && (zone !== undefined || beside.length === 0);
    if (isFirst) await options.checkFirst?.((mayDecide && validatorDir) || own.path);
    if (project !== undefined) await recordProject(root, project);
    await enrol(root, given, validatorDir === undefined);
    if (validatorDir === undefined && mayDecide && neighbours.length === 0) {
      await rm(needed, { force: true });
      await replaceWithCopy(join(root, 'seat'), own.path);
      validatorDir = own.path;
    }
    if (decided !== undefined && homeDir === undefined)
      await replaceWithCopy(join(seatFolder(root, decided), 'seat'), own.path);
    const isOwnerRunning = neighbours.length > 0 && !(await isKept(root));
    if (mayDecide) tellWhereabouts({ mesh, dataDir: given, validatorDir, isOwnerRunning, otherDir }, logger);
    const mark = options.isLinked ? linkedMark : dialsOut ? dialsOutMark : '';
    const file = join(running, `${process.pid}-${randomBytes(4).toString('hex')}${mark}`);
    return {
      dataDir: own.path,
      lost: own.lock.lost,
      neighbours: isApart ? [] : neighbours.map(({ address }) => address),
      beside: beside.map(({ address }) => address),
      isDecidedBeside: (await Promise.all(beside.map(({ dataDir: other }) => knowsMeshGroup(other)))).includes(true),
      validatorDir,
      neighbourDialsOut: neighbours.some((one) => one.dialsOut || first !== folder),
      seat: validatorDir === undefined ? undefined : seatAt(validatorDir, { root, own: own.path }),
      homeSeat: decided === undefined ? undefined : seatAt(homeDir ?? own.path, { root, own: own.path, home: decided }),
      missingMachines,
      async declareMachines() {
        if (machines.length > 0) await replaceWithCopy(needed, machines.join('\n'));
      },
      async listening(addresses) {
        // Prefer loopback, which is always available.
        const address = addresses.find((one) => one.startsWith('/ip4/127.')) ?? addresses[0];
        if (address !== undefined) await replaceWhole(file, `${address}\n${own.path}`);
        await starting.release();
      },
      // On a full disk the mark is missing, and the validator leaves as after a crash.
      stopping: () => markStopping(file).catch(ignoring(isSystemError)),
      async close() {
        await unlist(file);
        await own.lock.release();
        await starting.release();
      },
    };
  } catch (error) {
    await lock?.release();
    await starting.release();
    throw error;
  }
}

const stopMarkOf = (file: string): string => join(file, '../../stopping', basename(file));

async function markStopping(file: string): Promise<void> {
  const mark = stopMarkOf(file);
  await makeDirectory(dirname(mark));
  await replaceWhole(mark, '');
}

async function unlist(file: string): Promise<void> {
  await rm(file, { force: true });
  await rm(stopMarkOf(file), { force: true });
}

/** The processes of a machine that shuts down begin to stop within this many milliseconds of each other. */
const stopTogetherMs = 250;

/** With `home`, only the nodes of that home run the validator. `own` is this node's directory. */
function seatAt(validatorDir: string, { root, own, home }: { root: string; own: string; home?: string }): Seat {
  const lockOf = async (name: string): Promise<string> => join((await folderOfSeat(root, validatorDir)) ?? root, name);
  const isAlone = async (): Promise<boolean> =>
    (await neighboursIn(join(root, 'running'), { except: own, home, onlyStaying: true })).length === 0;
  return {
    validatorDir,
    home: async () => home ?? (await homesSeatedIn(root, validatorDir))[0],
    isLast: async () => (await isAlone()) || pause(realClock, stopTogetherMs).then(isAlone),
    keep: async () => lockDataDir(await lockOf(keptName)),
    isWanted: async () => isLocked(await lockOf(wantedName)),
  };
}

/** Returns the folder with the locks of a validator's directory, or undefined for another directory. */
async function folderOfSeat(root: string, dataDir: string): Promise<string | undefined> {
  if ((await validatorDirIn(root)) === dataDir) return root;
  const [home] = await homesSeatedIn(root, dataDir);
  return home === undefined ? undefined : seatFolder(root, home);
}

/** Returns the directory of a home's validator, as `readValidatorDir` does. A recovered `dataDir` takes its place. */
async function readHomeDir(root: string, home: string, dataDir: string | undefined): Promise<string | undefined> {
  const folder = seatFolder(root, home);
  await makeDirectory(folder);
  if (dataDir !== undefined) await adoptRecovery(root, dataDir, home);
  const path = await readValidatorDir(root, folder);
  return path !== undefined && (await homesIn(path)).includes(home) ? path : undefined;
}

/** Returns the roots of the first set and of this node's, and the data of another set that the user may have meant. */
async function placeOf(
  folder: string,
  node: Omit<Newcomer, 'running'>,
): Promise<{ readonly first: string; readonly root: string; readonly otherDir: string | undefined }> {
  const first = await chooseRoot(folder, node.dataDir, { nodesIn, validatorDirIn, groupIdIn });
  const running = await runningSets(first);
  const root = await chooseSet(first, { ...node, running });
  const hasParted = root !== first && (await validatorDirIn(root)) === undefined;
  const other = hasParted ? first : running.find((one) => one !== root);
  const otherDir = other && (await validatorDirIn(other));
  return { first, root, otherDir: otherDir && (await hasIdentity(otherDir)) ? otherDir : undefined };
}

/** Throws `INVALID_OPTIONS` if the unnamed mesh that runs here is another project's. For a client that has joined it. */
export async function claimRunningMesh(state: string, project: Project): Promise<void> {
  const [root] = await runningSets((await foldersOf(state, { mesh: 'default' })).folder);
  if (root === undefined) return;
  await refuseOtherProject(root, project);
  await recordProject(root, project);
}

async function runningSets(first: string): Promise<string[]> {
  const found: string[] = [];
  for (const root of await setsOf(first)) if ((await neighboursIn(join(root, 'running'))).length > 0) found.push(root);
  return found;
}

/** A few neighbours are enough to join; membership then supplies the others. */
const maxNeighbours = 3;

/** Waits for a lock. Calls `onLong` if one process holds it for long; a series of short holders is normal. */
async function lockWhenFree(
  path: string,
  signal: AbortSignal | undefined,
  onLong: (holder: string) => void,
): Promise<DataDirLock> {
  let latest = { holder: '', since: 0, isTold: false };
  for (;;) {
    try {
      return await lockDataDir(path);
    } catch (error) {
      if (!isQuorateError(error, 'DATA_DIR_LOCKED')) throw error;
      const holder = String(error.data['holder']);
      if (holder !== latest.holder) latest = { holder, since: realClock.now(), isTold: false };
      const waitedMs = realClock.now() - latest.since;
      if (waitedMs > lockTimeoutMs) {
        const message = `No node can start here: ${holder} has been starting one for two minutes. End it, and try again.`;
        throw new QuorateError('DATA_DIR_LOCKED', message, error.data);
      }
      if (!latest.isTold && waitedMs > lockSilenceMs) {
        latest.isTold = true;
        onLong(holder);
      }
    }
    await pause(realClock, lockRetryMs, signal);
  }
}

interface Taken {
  readonly path: string;
  readonly lock: DataDirLock;
}

async function take(path: string): Promise<Taken> {
  return { path, lock: await lockDataDir(path) };
}

interface Wanted {
  readonly home: string | undefined;
  /** The directories of the validators that this node may run, in order of preference. */
  readonly seats: readonly (string | undefined)[];
}

/** Locks a data directory. Prefers a validator's directory if it is free or only kept, so that no second node is needed. */
async function takeDirectory(root: string, { home, seats }: Wanted, signal: AbortSignal | undefined): Promise<Taken> {
  for (const seat of seats) {
    if (seat === undefined || dirname(seat) !== root || !(await suits(seat, home))) continue;
    if (!(await isKept(await folderOfSeat(root, seat))) && !(await isFree(seat))) continue;
    const taken = await takeBack(root, seat, signal).catch(ignoring('DATA_DIR_LOCKED'));
    if (taken !== undefined) return taken;
  }
  for (let number = 1; ; number++) {
    const path = join(root, `node-${number}`);
    // A validator's directory may have been deleted to start from scratch.
    const isSeat = (await folderOfSeat(root, path)) !== undefined && (await hasIdentity(path));
    const taken = !isSeat && (await suits(path, home)) ? await takeIfFree(path) : undefined;
    if (taken !== undefined) return taken;
  }
}

const isKept = async (folder: string | undefined): Promise<boolean> =>
  folder !== undefined && isLocked(join(folder, keptName));

const keptName = 'kept';
const wantedName = 'wanted';
/** How long to wait for the keeping process to stop its second node. */
const handBackTimeoutMs = 30_000;
/** How long to wait otherwise. Other processes briefly take a lock to test whether it is free. */
const glanceMs = 500;

/** Locks a data directory, reclaiming it from a standby if needed. Throws `DATA_DIR_LOCKED` if a node runs there. */
async function takeBack(root: string, path: string, signal: AbortSignal | undefined): Promise<Taken> {
  const free = await takeIfFree(path);
  if (free !== undefined) return free;
  const folder = await folderOfSeat(root, path);
  const request = folder === undefined ? undefined : await lockDataDir(join(folder, wantedName));
  try {
    for (const since = realClock.now(); ;) {
      const taken = await takeIfFree(path);
      if (taken !== undefined) return taken;
      const maxWaitMs = (await isKept(folder)) ? handBackTimeoutMs : glanceMs;
      if (realClock.now() - since > maxWaitMs) return await take(path);
      await pause(realClock, lockRetryMs, signal);
    }
  } finally {
    await request?.release();
  }
}

/** Reports whether a directory is locked. Checks for an owner first, which is cheaper and usually sufficient. */
async function isLocked(path: string): Promise<boolean> {
  return (await hasOwner(path)) && !(await isFree(path));
}

export function takeIfFree(path: string): Promise<Taken | undefined> {
  return take(path).catch(ignoring('DATA_DIR_LOCKED'));
}

export async function isFree(path: string): Promise<boolean> {
  // Every idle node asks this of the validator's directory every few seconds.
  if (isHeld(path)) return false;
  const taken = await takeIfFree(path);
  await taken?.lock.release();
  return taken !== undefined;
}

/** Returns undefined when there is no such file, or when its directory was deleted to start from scratch. */
async function readValidatorDir(root: string, folder = root): Promise<string | undefined> {
  const file = join(folder, 'seat');
  const path = await validatorDirIn(folder);
  if (path === undefined || (await hasIdentity(path))) return path;
  if (dirname(path) === root) return undefined;
  throw new QuorateError(
    'DATA_DIR_UNUSABLE',
    `The agreed state of this mesh is in ${path}, which is missing. Mount its disk. If it was moved, start its node first, with the new path as dataDir. To start without it, delete ${file}.`,
    { path },
  );
}

/** Makes a recovered directory the validator's directory, in place of the validator that it was recovered for. */
async function adoptRecovery(root: string, dataDir: string, home?: string): Promise<void> {
  const [folder, within] = placeOfSeat(root, home);
  const [files, seat] = [join(dataDir, within), await validatorDirIn(folder)];
  const group = await groupIn(files);
  if (group === undefined || group.recovers.length === 0) return;
  if ((await hasLog(files)) && (await groupIdIn(seat && join(seat, within))) !== idOf(group)) {
    await enrol(root, dataDir, false);
    await replaceWithCopy(join(folder, 'seat'), dataDir);
  }
}

/** Returns the mesh's nodes on this machine that are outside the directory `own`. */
async function neighboursBeside(whole: string, own: string, project: Project | undefined): Promise<Neighbour[]> {
  const parts = [whole, ...(await zonesIn(whole))].filter((part) => part !== own);
  const found: Neighbour[] = [];
  for (const first of parts.flatMap((part) => [part, joinedIn(part)])) {
    if (found.length >= maxNeighbours) break;
    // A node that dialled two sets would connect them.
    const [root] = await runningSets(first);
    if (root === undefined) continue;
    const members = (await neighboursIn(join(root, 'running'))).filter(({ isLinked }) => !isLinked);
    if (project !== undefined && members.length > 0) await refuseOtherProject(root, project);
    found.push(...members);
  }
  return found;
}

const knowsMeshGroup = async (dataDir: string): Promise<boolean> =>
  (await groupMemory(ofWholeMesh(dataDir)).load()) !== undefined;

interface Neighbour {
  readonly address: string;
  readonly dataDir: string;
  readonly dialsOut: boolean;
  readonly isLinked: boolean;
}

/** Ends the name of a node's file in `running`, if its bootstrap list names another machine. */
const dialsOutMark = '-guest';
/** The same for a node of a linked site. */
const linkedMark = '-linked';
const markedFirst = (a: string, b: string): number =>
  Number(b.endsWith(dialsOutMark)) - Number(a.endsWith(dialsOutMark));

interface Look {
  /** Leaves out the nodes that have begun to stop. */
  readonly onlyStaying?: boolean;
  /** The data directory of a node to leave out. */
  readonly except?: string;
  /** Leaves out the nodes of other homes. */
  readonly home?: string | undefined;
  /** Removes the files of killed nodes. Needs the lock of `starting`: its holder may be writing a file right now. */
  readonly tidies?: boolean;
}

/** Returns a few running nodes. */
async function neighboursIn(
  running: string,
  { except, home, onlyStaying = false, tidies = false }: Look = {},
): Promise<Neighbour[]> {
  const found: Neighbour[] = [];
  const names = await ifThere(readdir(running)).catch((error: unknown) => {
    throw unusable(running, error);
  });
  for (const name of names?.sort(markedFirst) ?? []) {
    if (found.length === maxNeighbours) break;
    const file = join(running, name);
    const text = (await readFile(file, 'utf8').catch(ignoring(isSystemError))) ?? '';
    const end = text.indexOf('\n');
    const dataDir = text.slice(end + 1);
    if (dataDir === except || (home !== undefined && !(await homesIn(dataDir)).includes(home))) continue;
    if (onlyStaying && (await ifThere(readFile(stopMarkOf(file)))) !== undefined) continue;
    // A crash may have truncated the file.
    const isRunning = end > 0 && (await hasIdentity(dataDir)) && !(await isFree(dataDir));
    if (isRunning)
      found.push({
        address: text.slice(0, end),
        dataDir,
        dialsOut: name.endsWith(dialsOutMark),
        isLinked: name.endsWith(linkedMark),
      });
    else if (tidies) await unlist(file);
  }
  return found;
}

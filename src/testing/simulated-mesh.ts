/**
 * Runs whole meshes in one process, in virtual time. The nodes are real, except for their network, clock and disk.
 *
 * Time advances only while the test awaits something. It jumps from event to event, so a minute takes milliseconds.
 * A test that awaits only simulated nodes is deterministic.
 */

import { setTimeout as realPause } from 'node:timers/promises';
import type { Deploys } from '../agents/deploys/deploys.ts';
import { messageOf, QuorateError } from '../base/errors.ts';
import { deploysOf } from '../base/forwarding.ts';
import { createIdentity, type Identity } from '../base/identity/identity.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import { backoffDelay } from '../base/runtime/backoff.ts';
import { type Clock, pause, type Rng } from '../base/runtime/clock.ts';
import { version } from '../base/version.ts';
import { loadMigrations } from '../migrate/reducers.ts';
import type { AdmissionRecord } from '../node/admission/record.ts';
import { assemble } from '../node/assemble.ts';
import type { ValidatorFiles } from '../node/files/validator-files.ts';
import type { Host } from '../node/host.ts';
import { type Mesh, startNode } from '../node/mesh.ts';
import { ClusterPlatform } from '../node/modes/cluster.ts';
import type { ResolvedOptions } from '../node/options.ts';
import type { SimulatedNetwork } from '../p2p/simulated/network.ts';
import { SimulatedWorld } from '../p2p/simulated/world.ts';
import { loadProvider } from '../protocols/documents/mesh-documents.ts';
import { SignatureVerifier } from '../protocols/pbft/driver/verifier.ts';
import { openLog, type WriteAheadLog } from '../protocols/pbft/driver/write-ahead-log.ts';
import { FeedJournal } from '../protocols/replication/feed-journal.ts';
import type { GroupDefinition } from '../protocols/store/group/definition.ts';
import { MemoryChunkStore } from '../storage/chunk-store.ts';
import { loadCron } from '../work/schedules/calendar.ts';
import { auditWith } from './audit.ts';
import { MemoryFiles, MemoryStores } from './memory-files.ts';
import { type Latency, type ResolvedSimulation, resolveSimulation, type SimulationOptions } from './options.ts';

/** A tuple with one mesh per node, if the number of nodes is known at compile time. */
type MeshesOf<Nodes> = Nodes extends readonly unknown[]
  ? { readonly [Index in keyof Nodes]: Mesh }
  : Nodes extends number
    ? Times<Nodes>
    : never;
type Times<Count extends number, Meshes extends readonly Mesh[] = readonly []> = number extends Count
  ? readonly Mesh[]
  : Meshes['length'] extends Count
    ? Meshes
    : Times<Count, readonly [...Meshes, Mesh]>;

export interface SimulatedMesh<Meshes extends readonly Mesh[] = readonly Mesh[]> extends AsyncDisposable {
  /** The nodes. Each is an ordinary `Mesh`, as returned by `createMesh`. */
  readonly nodes: Meshes;
  /** Virtual milliseconds since the simulation began. */
  readonly now: number;
  /** Resolves after `ms` milliseconds of virtual time. A handler can also call it to simulate slow work. */
  advance(ms: number): Promise<void>;
  /**
   * Partitions `nodes` from `others` (default: all other nodes). No message crosses the partition until `heal`.
   *
   * @example
   * const [a, b, c, d] = mesh.nodes;
   * mesh.partition([a, b], [c, d]);
   */
  partition(nodes: readonly Mesh[], others?: readonly Mesh[]): void;
  /** Ends all partitions. */
  heal(): void;
  /**
   * Suspends a node, as `SIGSTOP` or a long garbage collection would. Until `resume`, it sends and receives nothing,
   * and its timers do not fire. Code that awaits anything else keeps running.
   */
  pause(node: Mesh): void;
  /** Resumes a paused node. It then receives the messages that arrived in the meantime. */
  resume(node: Mesh): void;
  /** Kills a node like `kill -9`: its peers see reset connections. Its `Mesh` stops, and pending operations reject. */
  crash(node: Mesh): void;
  /**
   * Restarts a node, stopping it first if it is running. It keeps its identity and its disk, but not the agents that
   * the program registered. Resolves with the new `Mesh`, which replaces the old one in `nodes`.
   */
  restart(node: Mesh): Promise<Mesh>;
  /** Stops all nodes and the virtual clock, as `await using` does. */
  stop(): Promise<void>;
}

/**
 * Starts a mesh of simulated nodes in this process, and resolves when all of them know each other.
 * Virtual time runs until the simulation is stopped or disposed of.
 * Throws `INVALID_OPTIONS` for invalid options, `INVALID_ARGUMENT` for unknown ones, and `TIMED_OUT` if the
 * simulated network is too poor for the nodes to find each other.
 *
 * @example
 * await using mesh = await simulateMesh({ nodes: 4, seed: 1 });
 * const [a, b] = mesh.nodes;
 */
export async function simulateMesh<const Nodes extends SimulationOptions['nodes']>(
  options: SimulationOptions<Nodes>,
): Promise<SimulatedMesh<MeshesOf<Nodes>>> {
  return (await startSimulation(resolveSimulation(options))) as SimulatedMesh<MeshesOf<Nodes>>;
}

/** Starts a simulation whose options are already checked. @internal */
export async function startSimulation(options: ResolvedSimulation, extend?: ExtendHost): Promise<SimulatedMesh> {
  await Promise.all([loadCron(), loadProvider(), loadMigrations()]);
  const simulation = new Simulation(options, extend);
  try {
    await simulation.start();
  } catch (error) {
    await simulation.stop();
    throw error;
  }
  return simulation;
}

/** Gives each start of a node further parts, such as an archive. */
type ExtendHost = (host: Host) => Partial<Host>;

/** The state of one node across restarts. */
interface PersistentNode {
  readonly identity: Identity;
  readonly options: ResolvedOptions;
  epoch: number;
  /** The node's disk, and a second one for the group of its home. */
  disks: readonly SimulatedDisk[];
  /** The network of the current incarnation. */
  network: SimulatedNetwork | undefined;
  mesh: Mesh | undefined;
}

/** The virtual milliseconds per step. The event loop gets a turn between steps. */
const stepMs = 1_000;
/** The same with `realTime`, where a real pause of this length follows each step. */
const realStepMs = 5;
/** The timeout for nodes to find each other, in virtual milliseconds. With a latency of 1 s they need about 30 s. */
const longestStartMs = 10 * 60_000;
/** A node connects to every bootstrap address. Without this bound, a broadcast would cost O(n²) messages. */
const maxBootstrap = 10;
const defaultValidators = 4;

class Simulation implements SimulatedMesh {
  readonly #world: SimulatedWorld;
  readonly #persistentNodes: readonly PersistentNode[];
  /** Shared by all nodes, so that each signature is verified only once. */
  readonly #verifier = new SignatureVerifier({ pool: false });
  /** The meshes of all incarnations. */
  readonly #meshes: Mesh[] = [];
  readonly #extend: ExtendHost | undefined;
  readonly #replays: boolean;
  readonly #time: Promise<void>;
  #isOver = false;

  constructor(
    { nodes, seed, latency, zoneLatency = latency, loss, validators, realTime, replay }: ResolvedSimulation,
    extend?: ExtendHost,
  ) {
    this.#extend = extend;
    this.#replays = replay;
    const zones = new Map<NodeId, string>();
    this.#world = new SimulatedWorld({
      seed,
      delay: (rng, { self: from }, { self: to }) =>
        delayOf(rng, zones.get(from) === zones.get(to) ? latency : zoneLatency, loss),
    });
    const identities = nodes.map(() => createIdentity(this.#world.rng.bytes(32)));
    const members = identities.filter((_, index) => nodes[index]?.mode !== 'hybrid');
    const homeless = identities.filter((_, index) => nodes[index]?.home === undefined);
    const count = validators ?? Math.min(defaultValidators, homeless.length || members.length);
    const founders = [...new Set([...homeless, ...members])].slice(0, count).map(({ id }) => id);
    this.#persistentNodes = identities.map((identity, index) => {
      const options = nodes[index] as ResolvedOptions;
      zones.set(identity.id, options.zone);
      // `durable` would require a data directory. The simulated disk persists the validator's log instead.
      const coordination = {
        ...options.coordination,
        ...(founders.length > 0 && { validators: founders }),
        durable: false,
      };
      const disks = [new SimulatedDisk(this.#world.clock), new SimulatedDisk(this.#world.clock)];
      return { identity, options: { ...options, coordination }, epoch: 0, disks, network: undefined, mesh: undefined };
    });
    this.#time = this.#letTimePass(realTime);
  }

  async start(): Promise<void> {
    for (const persistent of this.#persistentNodes) await this.#boot(persistent);
    const count = this.#persistentNodes.length;
    while (!this.nodes.every((mesh) => mesh.status().members.alive === count)) {
      if (this.now > longestStartMs) {
        throw new QuorateError(
          'TIMED_OUT',
          `The ${count} nodes have not found each other within ${longestStartMs / 60_000} minutes of virtual time. Lower latency or loss, or raise registry.maxNodes.`,
          { afterMs: this.now },
        );
      }
      await this.advance(10);
    }
  }

  get nodes(): readonly Mesh[] {
    return this.#persistentNodes.map(({ mesh }) => mesh as Mesh);
  }

  get now(): number {
    return this.#world.now;
  }

  async advance(ms: number): Promise<void> {
    if (!(ms >= 0 && ms < Number.POSITIVE_INFINITY)) {
      throw new QuorateError('INVALID_ARGUMENT', `Time must advance by 0 or more milliseconds, not by ${ms}.`);
    }
    this.#checkRunning();
    await pause(this.#world.clock, ms);
  }

  partition(nodes: readonly Mesh[], others?: readonly Mesh[]): void {
    const networksOf = (meshes: readonly Mesh[]): SimulatedNetwork[] =>
      meshes.map((mesh) => this.#placeOf(mesh).network as SimulatedNetwork);
    this.#world.partition(networksOf(nodes), others && networksOf(others));
  }

  heal(): void {
    this.#world.heal();
  }

  pause(node: Mesh): void {
    this.#world.pause(this.#placeOf(node).network as SimulatedNetwork);
  }

  resume(node: Mesh): void {
    this.#world.resume(this.#placeOf(node).network as SimulatedNetwork);
  }

  crash(node: Mesh): void {
    this.resume(node);
    const persistent = this.#placeOf(node);
    const network = persistent.network as SimulatedNetwork;
    // Application code cannot be killed. It keeps running without a network, and writes to a disk that is discarded.
    persistent.disks = persistent.disks.map((disk) => disk.copy());
    for (const peer of network.peers()) network.hangUp(peer);
    void network.stop();
    void node.stop();
  }

  async restart(node: Mesh): Promise<Mesh> {
    const persistent = this.#placeOf(node);
    this.resume(node);
    if (persistent.network?.listening === true) await node.stop();
    return this.#boot(persistent);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async stop(): Promise<void> {
    for (const network of this.#world.networks) this.#world.resume(network);
    await Promise.all(this.#meshes.map((mesh) => mesh.stop()));
    this.#isOver = true;
    await this.#time;
  }

  async #boot(persistent: PersistentNode): Promise<Mesh> {
    this.#checkRunning();
    const { identity, options } = persistent;
    const [files, homeFiles] = persistent.disks as [SimulatedDisk, SimulatedDisk];
    const epoch = ++persistent.epoch;
    const network = this.#world.network(identity, {
      meshName: options.mesh,
      epoch,
      version,
      onError: (error, where) => options.logger.error(`${where}: ${messageOf(error)}`),
    });
    const bootstrap = this.#persistentNodes.flatMap((other) =>
      other !== persistent && other.network?.listening === true ? other.network.addresses() : [],
    );
    persistent.network = network;
    const { clock } = network;
    const ignore = (): void => undefined; // The disk never fails.
    const journal = await FeedJournal.open({
      files: files.feeds,
      path: 'in memory',
      mesh: options.mesh,
      clock,
      log: ignore,
    });
    const host = {
      identity,
      epoch,
      network,
      files,
      homeFiles,
      isAlone: this.#persistentNodes.length === 1 && options.home === undefined,
      journal,
      admission: files.admission,
      openStates: async () => files.states,
      openDocuments: async () => files.documents,
      verifier: this.#verifier,
      defer: queueMicrotask,
    };
    const mesh = await startNode(
      { ...options, bootstrap: bootstrap.slice(-maxBootstrap) },
      {
        clock: network.clock,
        rng: network.rng,
        assemble: (assembly) => assemble(assembly, new ClusterPlatform(assembly, { ...host, ...this.#extend?.(host) })),
      },
    );
    if (this.#replays && options.replicate !== 'zone') (deploysOf(mesh) as Deploys).audit(auditWith);
    this.#meshes.push(mesh);
    persistent.mesh = mesh;
    return mesh;
  }

  #checkRunning(): void {
    if (this.#isOver) throw new QuorateError('STOPPED', 'This simulation has ended; start another with simulateMesh.');
  }

  #placeOf(mesh: Mesh): PersistentNode {
    const persistent = this.#persistentNodes.find((each) => each.mesh === mesh);
    if (persistent !== undefined) return persistent;
    throw new QuorateError(
      'INVALID_ARGUMENT',
      'That is not a node of this simulation. A restarted node has a new Mesh: take it from `nodes`.',
    );
  }

  async #letTimePass(realTime: boolean): Promise<void> {
    while (!this.#isOver) {
      try {
        await this.#world.run(realTime ? realStepMs : stepMs);
        if (realTime) await realPause(realStepMs);
      } catch (error) {
        // Rethrow as an uncaught exception, as a real timer would.
        queueMicrotask(() => {
          throw error;
        });
      }
    }
  }
}

/** A lost packet is sent again after 200 ms, then after twice as long each time (Linux). */
function delayOf(rng: Rng, { minMs, maxMs }: Latency, loss: number): number {
  let delayMs = minMs + rng.float() * (maxMs - minMs);
  for (let retries = 0; rng.float() < loss; retries++) delayMs += backoffDelay(retries, 200);
  return delayMs;
}

/** The storage of a simulated node: its validator's log and stores, its feed journal and its documents. @internal */
export class SimulatedDisk implements ValidatorFiles {
  readonly #clock: Pick<Clock, 'wallNow'>;
  readonly #log: MemoryFiles;
  #stores = new MemoryStores();
  readonly feeds: MemoryFiles;
  readonly states = new MemoryChunkStore();
  readonly documents = new MemoryChunkStore();
  readonly admission = {
    stored: undefined as AdmissionRecord | undefined,
    async save(record: AdmissionRecord): Promise<void> {
      this.stored = record;
    },
  };
  #group: Uint8Array | undefined;
  #beganAt: number | undefined;
  readonly memory: ValidatorFiles['memory'] = {
    load: async () => this.#group,
    save: async (group) => {
      this.#group = group;
    },
  };

  constructor(clock: Pick<Clock, 'wallNow'>, log = new MemoryFiles(), feeds = new MemoryFiles()) {
    this.#clock = clock;
    this.#log = log;
    this.feeds = feeds;
  }

  async openLog({ id }: GroupDefinition): Promise<WriteAheadLog> {
    this.#beganAt ??= Math.floor(this.#clock.wallNow());
    return openLog(this.#log, 'in memory', id, { reserveBytes: 1 << 18 });
  }

  readonly openStore: ValidatorFiles['openStore'] = (group, name) => this.#stores.openStore(group, name);
  readonly removeStore: ValidatorFiles['removeStore'] = (group, name) => this.#stores.removeStore(group, name);

  async beganAt(): Promise<number | undefined> {
    return this.#beganAt;
  }

  /** Returns an independent copy. */
  copy(): SimulatedDisk {
    const copy = new SimulatedDisk(this.#clock, this.#log.copy(), this.feeds.copy());
    copy.#stores = this.#stores.copy();
    for (const store of ['states', 'documents'] as const) {
      for (const name of this[store].names('', Number.POSITIVE_INFINITY))
        copy[store].put(name, this[store].get(name) as Uint8Array);
    }
    copy.admission.stored = this.admission.stored;
    copy.#group = this.#group;
    copy.#beganAt = this.#beganAt;
    return copy;
  }
}

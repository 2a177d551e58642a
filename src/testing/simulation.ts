/**
 * Runs whole meshes in one process, in virtual time. The nodes are real, except for their network, clock and disk.
 *
 * Time advances only while the test awaits something. It jumps from event to event, so a minute takes milliseconds.
 * A test that awaits only simulated nodes is deterministic.
 */

import { setTimeout as realPause } from 'node:timers/promises';
import * as v from 'valibot';
import type { Deploys } from '../agents/durable/deploys/deploys.ts';
import { homesInWords } from '../base/absent-homes.ts';
import { checkCall, refuseUnknown, wholeFrom } from '../base/checks/arguments.ts';
import { messageOf, QuorateError } from '../base/errors.ts';
import { deploysOf } from '../base/forwarding.ts';
import { createIdentity } from '../base/identity/identity.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import { hubName } from '../base/links/links.ts';
import { backoffDelay } from '../base/runtime/backoff.ts';
import { type Latency, pause, type Rng } from '../base/runtime/clock.ts';
import { version } from '../base/version.ts';
import { loadAllOperations, operationsOf } from '../control/for-peers.ts';
import { loadSolver } from '../features/allocation/solver/solver.ts';
import { loadBulkChanges } from '../features/bulk/service.ts';
import { loadLinks } from '../features/links/node/lazy-code.ts';
import { linksOf } from '../features/links/node/node-links.ts';
import { loadJsonValidator } from '../features/rounds/records/json-validator.ts';
import { loadMigrations } from '../migrate/reducers.ts';
import { assemble } from '../node/assemble.ts';
import type { Host } from '../node/host.ts';
import { type Mesh, startNode } from '../node/mesh.ts';
import { ClusterPlatform } from '../node/modes/cluster.ts';
import { createReducers } from '../node/reducers.ts';
import { networkName } from '../node/rootless.ts';
import { verifyWith } from '../node/wiring/store.ts';
import type { LineLimits } from '../p2p/link/simulated-line.ts';
import { SimulatedLinkTransport } from '../p2p/link/simulated-transport.ts';
import type { SimulatedNetwork } from '../p2p/simulated/network.ts';
import { SimulatedWorld } from '../p2p/simulated/world.ts';
import { asStateMachine } from '../protocols/coordination/primitives/state-machines/define.ts';
import { loadProvider } from '../protocols/documents/mesh-documents.ts';
import { SignatureVerifier } from '../protocols/pbft/driver/verifier.ts';
import { FeedJournal } from '../protocols/replication/feed-journal.ts';
import { defineGroup, encodeDefinition } from '../protocols/store/group/definition.ts';
import type { Reducers } from '../protocols/store/machine/machine.ts';
import { rootName } from '../work/homes/names.ts';
import { loadCron } from '../work/schedules/calendar.ts';
import { auditWith } from './audit.ts';
import { IdleTime } from './idle-time.ts';
import {
  maxNodes,
  type ResolvedNode,
  type ResolvedSimulation,
  resolveNode,
  resolveSimulation,
  type SimulatedNodeOptions,
  type SimulationOptions,
} from './options.ts';
import { Circle, listedMachines } from './simulated-circle.ts';
import { copyOf, type Disks, SimulatedMachine } from './simulated-machine.ts';
import type { SimulatedBackup, SimulatedMesh } from './simulated-mesh.ts';
import { waitForWebCrypto } from './web-crypto.ts';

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
  const resolved = resolveSimulation(options);
  const skipIdle = resolved.skipIdle ?? (IdleTime.isDefault && !resolved.realTime);
  return (await startSimulation({ ...resolved, skipIdle })) as SimulatedMesh<MeshesOf<Nodes>>;
}

/** Starts a simulation whose options are already checked. @internal */
export async function startSimulation(options: ResolvedSimulation, extend?: ExtendHost): Promise<SimulatedMesh> {
  await Promise.all([
    loadCron(),
    loadProvider(),
    loadMigrations(),
    loadJsonValidator(),
    loadSolver(),
    loadLinks(),
    loadBulkChanges(),
    loadAllOperations(),
  ]);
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

/** The virtual milliseconds per step. The event loop gets a turn between steps. */
const stepMs = 1_000;
/** The same with `realTime`, where a real pause of this length follows each step. */
const realStepMs = 5;
/** The timeout for nodes to find each other, in virtual milliseconds. With a latency of 1 s they need about 30 s. */
const longestStartMs = 10 * 60_000;
/** After this long, nodes have noticed that another has come or gone. */
const noticeMs = 15_000;

class Simulation implements SimulatedMesh {
  readonly #world: SimulatedWorld;
  readonly #machines: SimulatedMachine[] = [];
  readonly #zones = new Map<NodeId, string>();
  readonly #backups = new WeakMap<SimulatedBackup, { readonly machine: SimulatedMachine; readonly disks: Disks }>();
  /** The simulation began as a single process, so the root keeps the agents of all homes. */
  readonly #isAlone: boolean;
  readonly #hub = new Circle();
  readonly #sites = new Map<string, Circle>();
  /** Whether the hub's cluster nodes accept links, unless their options say otherwise. */
  readonly #beganWithSites: boolean;
  /** Shared by all nodes, so that each signature is verified only once. */
  readonly #verifier = new SignatureVerifier({ pool: false });
  /** The meshes of all incarnations, except those of replaced machines that have stopped. */
  readonly #meshes = new Set<Mesh>();
  readonly #extend: ExtendHost | undefined;
  readonly #replays: boolean;
  readonly #crews: NonNullable<ResolvedSimulation['crews']>;
  readonly #idle: IdleTime | undefined;
  readonly #time: Promise<void>;
  #isEnding = false;
  #isOver = false;

  constructor(resolved: ResolvedSimulation, extend?: ExtendHost) {
    const { nodes, crews = {}, seed, latency, zoneLatency = latency, loss, validators, realTime, replay } = resolved;
    this.#idle = resolved.skipIdle ? new IdleTime() : undefined;
    this.#extend = extend;
    this.#replays = replay;
    this.#crews = crews;
    const zones = this.#zones;
    this.#world = new SimulatedWorld({
      seed,
      leaps: this.#idle,
      delay: (rng, { self: from }, { self: to }) =>
        delayOf(rng, zones.get(from) === zones.get(to) ? latency : zoneLatency, loss),
    });
    if (this.#idle !== undefined) this.#idle.world = this.#world;
    for (const options of nodes) this.#addMachine(options);
    this.#beganWithSites = this.#sites.size > 0;
    this.#isAlone =
      nodes.length === 1 && (nodes[0]?.home ?? nodes[0]?.acceptLinks) === undefined && validators !== 'auto';
    if (validators !== 'auto') this.#hub.nameValidators(validators);
    for (const site of this.#sites.values()) site.nameValidators();
    this.#time = this.#letTimePass(realTime);
  }

  async start(): Promise<void> {
    const hub = this.#hub;
    if (hub.named === undefined) await this.#found();
    else for (const machine of hub.machines) await this.#boot(machine);
    await this.#until(() => hub.hasMet, `The ${hub.machines.length} nodes have not found each other`);
    for (const [name, grant] of Object.entries(this.#crews)) await this.#hubFor(name).links.crews.set(name, grant);
    for (const [name, site] of this.#sites) {
      for (const machine of site.machines) await this.#boot(machine);
      await this.#until(() => site.hasMet, `The nodes of '${name}' have not found each other`);
      const sees = ({ machines }: Circle, peer: string): boolean =>
        machines.every(({ mesh }) => mesh && linksOf(mesh.links).isUp(peer));
      if (site.invitation !== undefined)
        await this.#until(() => sees(site, hubName) && sees(hub, name), `The site '${name}' has not reached its hub`);
    }
    const sociable = this.#machines.filter(({ options }) => options.crew && options.link?.neighbours?.multicast);
    const meets = ({ mesh, site, options }: SimulatedMachine, other: SimulatedMachine): boolean =>
      other.site === site || other.options.crew !== options.crew || linksOf((mesh as Mesh).links).isUp(`${other.site}`);
    const haveMet = (): boolean => sociable.every((one) => sociable.every((other) => meets(one, other)));
    await this.#until(haveMet, 'The neighbours have not found each other');
  }

  /** Starts nodes that choose their validators, and waits until they can lose one if they are enough for that. */
  async #found(): Promise<void> {
    const [first] = this.#hub.core;
    await first?.disks.root.memory.save(encodeDefinition(defineGroup(first.options.mesh, [first.identity.id], 0)));
    await Promise.all(this.#hub.machines.map((machine) => this.#boot(machine)));
    const candidates = this.#hub.core.filter(
      ({ options }) => (options.coordination.promoteUpTo ?? listedMachines) >= listedMachines,
    );
    if (candidates.length < listedMachines || candidates[0] !== first) return;
    await this.#until(
      () => this.nodes.every((mesh) => mesh.coordination.status().present.length >= listedMachines),
      'The nodes have not chosen their validators',
    );
  }

  async #until(isDone: () => boolean, failure: string): Promise<void> {
    const began = this.now;
    while (!isDone()) {
      if (this.now - began > longestStartMs) {
        throw new QuorateError(
          'TIMED_OUT',
          `${failure} within ${longestStartMs / 60_000} minutes of virtual time. Lower latency or loss, or raise registry.maxNodes.`,
          { afterMs: this.now - began },
        );
      }
      await this.advance(10);
    }
  }

  get nodes(): readonly Mesh[] {
    return this.#machines.flatMap(({ mesh }) => mesh ?? []);
  }

  get now(): number {
    return this.#world.now;
  }

  async advance(ms: number): Promise<void> {
    if (!(ms >= 0 && ms < Number.POSITIVE_INFINITY)) {
      throw new QuorateError('INVALID_ARGUMENT', `Time must advance by 0 or more milliseconds, not by ${ms}.`);
    }
    this.#checkRunning();
    this.#idle?.noteWork();
    await pause(this.#world.clock, ms);
    this.#idle?.noteWork();
  }

  partition(nodes: readonly Mesh[], others?: readonly Mesh[]): void {
    this.#world.partition(this.#networksOf(nodes), others && this.#networksOf(others));
  }

  cut(from: readonly Mesh[], to?: readonly Mesh[]): void {
    this.#world.partition(this.#networksOf(from), to && this.#networksOf(to), { direction: 'leftToRight' });
  }

  heal(): void {
    this.#world.heal();
  }

  pause(node: Mesh): void {
    this.#world.pause(this.#machineOf(node).network as SimulatedNetwork);
  }

  resume(node: Mesh): void {
    this.#world.resume(this.#machineOf(node).network as SimulatedNetwork);
  }

  throttle(node: Mesh, line: LineLimits): void {
    const bytes = v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER));
    this.#machineOf(node).line = checkCall('throttle', v.object({ bytesPerSecond: bytes, cutAfterBytes: bytes }), line);
  }

  crash(node: Mesh): void {
    this.#machineOf(node).crash();
  }

  async restart(node: Mesh, changes?: Parameters<SimulatedMesh['restart']>[1]): Promise<Mesh> {
    const machine = this.#machineOf(node);
    refuseUnknown('restart', changes, { link: true, release: true, coordination: true, bootEarlierMs: true });
    const { link, release, coordination, bootEarlierMs: earlierMs } = changes ?? {};
    if (earlierMs !== undefined && !(Number.isInteger(earlierMs) && earlierMs >= 0 && earlierMs <= machine.bootedAt)) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        `bootEarlierMs must be 0 or more whole milliseconds, and lead to a date after 1970, not ${earlierMs}.`,
      );
    }
    if ((release ?? coordination) !== undefined)
      machine.options = resolveNode(
        { ...machine.options.given, ...(release !== undefined && { release }), ...(coordination && { coordination }) },
        this.#machines.indexOf(machine),
        machine.site,
      );
    if (link !== undefined) {
      const { machines } = this.#circleOf(machine);
      machine.options = resolveNode({ ...machine.options.given, link }, this.#machines.indexOf(machine), machine.site);
      machines.splice(machines.indexOf(machine), 1);
      this.#circleOf(machine).machines.push(machine);
    }
    this.resume(node);
    if (machine.isRunning) await node.stop();
    if (earlierMs !== undefined)
      machine.clockAheadMs = machine.bootedAt - earlierMs - Math.floor(this.#world.clock.wallNow());
    return this.#boot(machine);
  }

  async add(given: SimulatedNodeOptions = {}): Promise<Mesh> {
    const options = resolveNode(given, this.#machines.length);
    if (this.#machines.filter(({ site }) => site === options.link?.name).length >= maxNodes) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        `A simulation has at most ${maxNodes} nodes in one mesh. Restart a stopped one.`,
      );
    }
    if (this.#isAlone && options.home !== undefined) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        `A simulation of one node keeps all homes itself, so '${options.home}' cannot join it. Start it with ${options.link ? 'acceptLinks: true' : "validators: 'auto'"}.`,
      );
    }
    const machine = this.#addMachine(options);
    const circle = this.#circleOf(machine);
    if (circle !== this.#hub && circle.machines.length === 1) circle.nameValidators();
    return this.#boot(machine);
  }

  async replace(node: Mesh): Promise<Mesh> {
    const machine = this.#machineOf(node);
    machine.crash();
    machine.renew();
    void node.stop().then(() => this.#meshes.delete(node));
    const circle = this.#circleOf(machine);
    const isWholeSite = circle !== this.#hub && circle.machines.length === 1;
    if (isWholeSite) circle.nameValidators();
    return this.#boot(machine, isWholeSite);
  }

  slowDisk(node: Mesh, writeMs: number): void {
    if (!(Number.isFinite(writeMs) && writeMs >= 0)) {
      throw new QuorateError('INVALID_ARGUMENT', `A write must take 0 or more milliseconds, not ${writeMs}.`);
    }
    this.#machineOf(node).writeMs = writeMs;
  }

  stepClock(node: Mesh, ms: number): void {
    const machine = this.#machineOf(node);
    if (!Number.isSafeInteger(ms) || machine.stepped(this.#world.clock).wallNow() + ms < 0) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        `A clock must step by whole milliseconds to a date after 1970, not by ${ms}.`,
      );
    }
    machine.clockAheadMs += ms;
    this.#idle?.noteFault();
  }

  backUp(node: Mesh): SimulatedBackup {
    const machine = this.#machineOf(node);
    const { home = rootName, name } = machine.options;
    const status = node.coordination.status();
    if ((status.zone ?? status).replica === undefined) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        `${name} is not a running validator of ${homesInWords([home])}, so it lacks the data. Back up one that homes.list() has as present.`,
      );
    }
    const backup = { home };
    this.#backups.set(backup, { machine, disks: copyOf(machine.disks) });
    return backup;
  }

  async restore(backup: SimulatedBackup): Promise<readonly [Mesh, ...Mesh[]]> {
    const saved = this.#backups.get(backup);
    if (saved === undefined) {
      throw new QuorateError('INVALID_ARGUMENT', 'That is not a backup of this simulation. Take one with backUp.');
    }
    const { machine } = saved;
    const { home } = machine.options;
    const others = this.#machines.filter(
      (other) => other !== machine && other.options.home === home && other.isRunning,
    );
    for (const lost of [machine, ...others]) {
      lost.crash();
      lost.renew();
    }
    // A recovered group would give way to the lost one while other nodes still take that for alive.
    await this.advance(noticeMs);
    const disks = copyOf(saved.disks);
    machine.disks = disks;
    if (home === undefined) this.#hub.named = undefined;
    else disks.root.dropSeats();
    await disks[home === undefined ? 'root' : 'home'].recover(machine.identity, this.#reducersOf(machine));
    const recovered = await this.#boot(machine);
    const started = await Promise.all(others.map((other) => this.#boot(other)));
    if (home === undefined) await this.#follow(recovered.coordination.status().group as string);
    return [recovered, ...started];
  }

  async recover(node: Mesh): Promise<Mesh> {
    const machine = this.#machineOf(node);
    const { home, name, mode, link } = machine.options;
    const hasRoot = home === undefined || (link !== undefined && mode === 'cluster');
    const groups = [...(hasRoot ? ['root' as const] : []), ...(home === undefined ? [] : ['home' as const])];
    if (!groups.every((group) => machine.disks[group].hasState)) {
      const text = `${name} holds no agreed state, because it was not a validator. Recover one that was.`;
      throw new QuorateError('INVALID_ARGUMENT', text);
    }
    this.resume(node);
    if (machine.isRunning) await node.stop();
    const owner = machine.identity.id;
    machine.identity = createIdentity(this.#world.rng.bytes(32));
    if (hasRoot) this.#circleOf(machine).named = undefined;
    else machine.disks.root.dropSeats();
    for (const group of groups) await machine.disks[group].recover(machine.identity, this.#reducersOf(machine), owner);
    return this.#boot(machine);
  }

  #reducersOf({ options }: SimulatedMachine): () => Reducers {
    return () => createReducers(verifyWith(this.#verifier), options.coordination.machines.map(asStateMachine));
  }

  /** Leads the nodes to a recovered root. Those whose options name the former validators wait for the operator's word. */
  async #follow(group: string): Promise<void> {
    await this.advance(noticeMs);
    const running = this.#machines.filter(({ isRunning }) => isRunning).map(({ mesh }) => mesh as Mesh);
    const undecided = running.filter((mesh) => mesh.coordination.status().rival?.group === group);
    await Promise.all(undecided.map((mesh) => mesh.coordination.validators.follow(group)));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async stop(): Promise<void> {
    this.#isEnding = true;
    for (const network of this.#world.networks) this.#world.resume(network);
    await Promise.all(this.#meshes.values().map((mesh) => mesh.stop()));
    this.#isOver = true;
    await this.#time;
  }

  #addMachine(options: ResolvedNode): SimulatedMachine {
    const machine = new SimulatedMachine(this.#world, `node${this.#machines.length + 1}`, options);
    this.#machines.push(machine);
    this.#circleOf(machine).machines.push(machine);
    return machine;
  }

  #circleOf({ site }: SimulatedMachine): Circle {
    if (site === undefined) return this.#hub;
    if (!this.#sites.has(site)) this.#sites.set(site, new Circle());
    return this.#sites.get(site) as Circle;
  }

  #acceptsLinks({ site, options: { mode, given } }: SimulatedMachine): boolean {
    return given?.acceptLinks ?? (this.#beganWithSites && site === undefined && mode === 'cluster');
  }

  #hubFor(invited: string): Mesh {
    const hub = this.#hub.machines.find((machine) => machine.isRunning && this.#acceptsLinks(machine))?.mesh;
    if (hub !== undefined) return hub;
    const text = `No running node can invite '${invited}'. Give a node without a link the option acceptLinks: true.`;
    throw new QuorateError('INVALID_ARGUMENT', text);
  }

  /** Resolves with the line that all devices of a site share. */
  #invite(site: Circle, name: string, { grant, crew }: ResolvedNode, replace = false): Promise<string> {
    if (site.invitation !== undefined && !replace) return site.invitation;
    site.invitation = this.#hubFor(name).links.invite(name, { grant, crew, replace });
    return site.invitation;
  }

  async #boot(machine: SimulatedMachine, replacesSite = false): Promise<Mesh> {
    this.#checkRunning();
    const circle = this.#circleOf(machine);
    const { link, grant } = machine.options;
    const invited = link &&
      grant && { ...link, invitation: await this.#invite(circle, link.name, machine.options, replacesSite) };
    const options = {
      ...circle.optionsOf(machine),
      ...(invited && { link: invited }),
      ...(this.#acceptsLinks(machine) && { acceptLinks: { listen: [`/memory/${machine.host}`], announce: [] } }),
    };
    const { identity } = machine;
    const { root: files, home: homeFiles } = machine.disks;
    this.#zones.set(identity.id, options.zone);
    const epoch = ++machine.epoch;
    const network = this.#world.network(identity, {
      host: machine.host,
      meshName: networkName(options),
      epoch,
      version,
      onError: (error, where) => options.logger.error(`${where}: ${messageOf(error)}`),
    });
    if (machine.network !== undefined && machine.network.self !== identity.id) this.#world.remove(machine.network);
    machine.network = network;
    const clock = machine.stepped(network.clock);
    machine.bootedAt = clock.wallNow();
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
      isAlone: this.#isAlone,
      journal,
      gatekeeperFile: files.gatekeeperFile,
      openStates: async () => files.states,
      openDocuments: async () => files.documents,
      peersFile: files.peersFile,
      partials: { open: async () => files.partials, freeBytes: async () => Number.POSITIVE_INFINITY },
      verifier: this.#verifier,
      defer: queueMicrotask,
    };
    const mesh = await startNode(options, {
      clock,
      rng: network.rng,
      operations: async (node) => operationsOf(node),
      assemble: async (assembly) => {
        const linkTransport = new SimulatedLinkTransport(this.#world, network, () => machine.line);
        machine.linkTransport = linkTransport;
        const parts = await assemble(
          { ...assembly, linkTransport },
          new ClusterPlatform(assembly, { ...host, ...this.#extend?.(host) }),
        );
        // A node that has crashed hands nothing over.
        assembly.lifecycle.add('stepping down', () =>
          network.listening && !this.#isEnding ? parts.stepDown?.() : undefined,
        );
        return parts;
      },
    });
    if (this.#replays) (deploysOf(mesh) as Deploys).audit(auditWith);
    this.#meshes.add(mesh);
    machine.mesh = mesh;
    return mesh;
  }

  #checkRunning(): void {
    if (this.#isOver) throw new QuorateError('STOPPED', 'This simulation has ended; start another with simulateMesh.');
  }

  #networksOf(meshes: readonly Mesh[]): SimulatedNetwork[] {
    return meshes.map((mesh) => this.#machineOf(mesh).network as SimulatedNetwork);
  }

  #machineOf(mesh: Mesh): SimulatedMachine {
    const machine = this.#machines.find((each) => each.mesh === mesh);
    if (machine !== undefined) return machine;
    throw new QuorateError(
      'INVALID_ARGUMENT',
      'That is not a node of this simulation. A restarted node has a new Mesh: take it from `nodes`.',
    );
  }

  async #letTimePass(realTime: boolean): Promise<void> {
    const stopWaiting = waitForWebCrypto(this.#world);
    while (!this.#isOver) {
      try {
        await this.#world.run(realTime ? realStepMs : stepMs);
        void this.#idle?.look();
        if (realTime) await realPause(realStepMs);
      } catch (error) {
        // Rethrow as an uncaught exception, as a real timer would.
        queueMicrotask(() => {
          throw error;
        });
      }
    }
    stopWaiting();
  }
}

/** A lost packet is sent again after 200 ms, then after twice as long each time (Linux). */
function delayOf(rng: Rng, { minMs, maxMs }: Latency, loss: number): number {
  let delayMs = minMs + rng.float() * (maxMs - minMs);
  for (let retries = 0; rng.float() < loss; retries++) delayMs += backoffDelay(retries, 200);
  return delayMs;
}

/**
 * A world of simulated nodes on one virtual clock: the same seed gives the same run, to the last event.
 *
 * Intuition: everything that happens at a node, such as a frame arriving or a timer firing, is an event in one queue
 * ordered by virtual time. `run` takes the events one by one, and lets all promises settle after each. So asynchronous
 * code runs deterministically, and a virtual minute takes milliseconds. Tests inject faults between events.
 *
 * Invariants. Time never goes back. Events of equal time run in the order they were scheduled. A paused
 * node (SIGSTOP) runs nothing, and its events are queued in order. A crashed node (kill -9) never runs again.
 */

import { whenSettled } from '../../base/catching.ts';
import { Sorted } from '../../base/collections/sorted.ts';
import type { Identity } from '../../base/identity/identity.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Clock, type Latency, type Leaps, type Rng, seededRng, type Timer } from '../../base/runtime/clock.ts';
import type { NodeEnvironment, SimulatedProcess } from './medium.ts';
import { SimulatedNetwork, type SimulatedNetworkOptions } from './network.ts';

export interface SimulatedWorldOptions {
  readonly seed: number;
  /** One-way delay of each frame. Default 0.2 to 2 ms; or a function for other distributions. */
  readonly delay?: Latency | ((rng: Rng, from: SimulatedNetwork, to: SimulatedNetwork) => number);
  /** Chance that a broadcast message is lost on one hop. Default 0. */
  readonly broadcastLoss?: number;
  /** Chance that a broadcast message arrives twice on one hop. Default 0. */
  readonly broadcastDuplication?: number;
  /** Chance that a broadcast message is held back by up to 20 delays, so that later ones overtake it. Default 0. */
  readonly broadcastReordering?: number;
  /** A connection that crosses a partition breaks after this long. Default 15 minutes, as on Linux. */
  readonly partitionBreaksMs?: number;
  /** Wall clock at virtual time 0. Default 2026-01-01. */
  readonly wallStart?: number;
  /** Decides on leaps, and which timers they must not pass. Default: there are none. */
  readonly leaps?: (Leaps & { isWait(delayMs: number, afterMs: number | undefined): boolean }) | undefined;
}

export interface PartitionOptions {
  /** The direction in which traffic is blocked. Default 'both'. */
  readonly direction?: 'both' | 'leftToRight' | 'rightToLeft';
}

interface Partition {
  /** Nodes are identified by id, so a restarted node stays on its side. */
  readonly left: ReadonlySet<NodeId>;
  /** Undefined means all nodes that are not on the left, including nodes created later. */
  readonly right: ReadonlySet<NodeId> | undefined;
  readonly direction: 'both' | 'leftToRight' | 'rightToLeft';
}

interface ScheduledEvent {
  at: number;
  /** The delay of an event that no leap may pass. */
  readonly waitMs: number | undefined;
  /** How many events were scheduled before this one. */
  readonly order: number;
  readonly fire: () => void;
}

const defaultDelay: Latency = { minMs: 0.2, maxMs: 2 };
/**
 * The real event loop gets a turn after this many events, so that a test's own deadline can fire. In between, only
 * promises and ticks run, at a tenth of the cost. Simulated code must not wait for real immediates or timers, and
 * for threads only through `holdFor`, because their order is not repeatable.
 */
const eventsPerTurn = 256;
/** `Clock.hold` delays the next event at most this often, because a loop of calls may be waiting for that event. */
const maxHeldWaits = 64;
/** An event that a leap has passed comes at most this long after it. */
const overdueMs = 1_000;
/** The real `setImmediate`, saved in case a test runner replaces it with a fake. */
const { setImmediate } = globalThis;

export class SimulatedWorld implements NodeEnvironment<SimulatedNetwork> {
  readonly seed: number;
  /** For the test itself; nodes have generators of their own. */
  readonly rng: Rng;
  /** The world's own clock, without skew. Its timers belong to no node: no fault stops them. */
  readonly clock: Clock;
  readonly options: Required<Omit<SimulatedWorldOptions, 'seed' | 'delay' | 'leaps'>>;
  readonly #delay: NonNullable<SimulatedWorldOptions['delay']>;
  readonly #leaps: SimulatedWorldOptions['leaps'];
  readonly #events = new Sorted<ScheduledEvent>((a, b) => a.at - b.at || a.order - b.order);
  #networks: SimulatedNetwork[] = [];
  readonly #partitions = new Set<Partition>();
  #now = 0;
  #eventsScheduled = 0;
  #eventsRun = 0;
  #holds = 0;
  #running: ScheduledEvent | undefined;
  /** Settles when the latest work on other threads has been handed back. */
  #threads: Promise<void> | undefined;

  constructor(options: SimulatedWorldOptions) {
    this.seed = options.seed;
    this.rng = seededRng(options.seed);
    this.#delay = options.delay ?? defaultDelay;
    this.#leaps = options.leaps;
    this.options = {
      broadcastLoss: options.broadcastLoss ?? 0,
      broadcastDuplication: options.broadcastDuplication ?? 0,
      broadcastReordering: options.broadcastReordering ?? 0,
      partitionBreaksMs: options.partitionBreaksMs ?? 900_000,
      wallStart: options.wallStart ?? Date.UTC(2026, 0, 1),
    };
    this.clock = {
      now: () => this.#now,
      wallNow: () => this.options.wallStart + this.#now,
      after: (delayMs, fire) => this.schedule(delayMs, undefined, fire),
      hold: () => void this.#holds++,
      leaps: options.leaps,
    };
  }

  /** Virtual milliseconds since the world began. */
  get now(): number {
    return this.#now;
  }

  get eventsRun(): number {
    return this.#eventsRun;
  }

  get networks(): readonly SimulatedNetwork[] {
    return this.#networks;
  }

  /** Adds a node. To restart a crashed or stopped node at its old address, call this again with the same identity. */
  network(identity: Identity, options: SimulatedNetworkOptions = {}): SimulatedNetwork {
    const before = this.#networks.filter((network) => network.self === identity.id && !network.listening);
    const host = options.host ?? before.at(-1)?.host ?? `node${this.#networks.length + 1}`;
    const network = new SimulatedNetwork(this, identity, host, { ...options, rng: seededRng(this.rng.below(2 ** 32)) });
    this.#networks.push(network);
    return network;
  }

  /** Frees a stopped node whose host another node has taken. */
  remove(network: SimulatedNetwork): void {
    this.#networks = this.#networks.filter((other) => other !== network);
  }

  /** Returns the node that listens at a host now. */
  listenerAt(host: string): SimulatedNetwork | undefined {
    return this.#networks.find((network) => network.host === host && network.listening);
  }

  machineAt(host: string): SimulatedNetwork | undefined {
    return this.listenerAt(host) ?? this.#networks.findLast((network) => network.host === host);
  }

  // Time.

  /** Runs everything that happens within the next `forMs` of virtual time. */
  async run(forMs: number): Promise<void> {
    await this.#runUntil(this.#now + forMs, () => false);
  }

  /** Runs until `predicate` holds; throws with the seed when it does not within `maxMs` of virtual time. */
  async until(predicate: () => boolean, maxMs: number): Promise<void> {
    await turn();
    if (predicate()) return;
    if (await this.#runUntil(this.#now + maxMs, predicate)) return;
    throw new Error(`Seed ${this.seed}: not reached within ${maxMs} ms of virtual time (now ${this.#now}).`);
  }

  /** Runs until `promise` settles, and returns its result. Throws with the seed if that takes more than `maxMs`. */
  async settled<T>(promise: Promise<T>, maxMs = 60_000): Promise<T> {
    let done = false;
    const mark = (): void => {
      done = true;
    };
    // biome-ignore lint/plugin/no-swallowed-errors: the promise is returned. `whenSettled` would take more microtasks.
    promise.then(mark, mark);
    await this.until(() => done, maxMs);
    return promise;
  }

  async #runUntil(end: number, predicate: () => boolean): Promise<boolean> {
    await turn();
    while (this.#threads !== undefined) await this.#threads.then(drainMicrotasks);
    for (let event = this.#events.first; event !== undefined && event.at <= end; event = this.#events.first) {
      this.#events.delete(event);
      this.#now = Math.max(this.#now, event.at);
      this.#eventsRun += 1;
      this.#running = event;
      event.fire();
      let waits = 0;
      do {
        this.#holds = 0;
        await (this.#eventsRun % eventsPerTurn === 0 ? turn() : drainMicrotasks());
        if (this.#threads !== undefined) await this.#threads;
      } while (this.#holds > 0 && ++waits < maxHeldWaits);
      if (predicate()) return true;
    }
    this.#now = Math.max(this.#now, end);
    return predicate();
  }

  /** The time until the next event that no leap may pass. */
  get nextWaitInMs(): number {
    return (this.#events.all().find(({ waitMs }) => waitMs !== undefined)?.at ?? Infinity) - this.#now;
  }

  /** Moves time on at once. Events that were due meanwhile follow soon, and frames still come before their timeouts. */
  leap(ms: number): void {
    for (const event of this.#events.all()) {
      if (event.waitMs !== undefined) continue;
      this.#events.delete(event);
      event.at = Math.max(event.at, Math.min(event.at, this.#now + overdueMs) + ms);
      this.#events.add(event);
    }
    this.#now += ms;
  }

  /**
   * Keeps time still during a computation on other threads, which must not itself wait for a timer or a peer. Results
   * come back in the order of their starts, each after all that the one before has set going.
   */
  holdFor<T>(work: Promise<T>): Promise<T> {
    const ended = Promise.all([this.#threads, whenSettled(work)]).then(drainMicrotasks);
    const threads = ended.then(() => {
      this.#holds++;
      if (this.#threads === threads) this.#threads = undefined;
    });
    this.#threads = threads;
    return ended.then(() => work);
  }

  /** Schedules an event. With `process`, it is held while that process is paused, and dropped if it has crashed. */
  schedule(delayMs: number, process: SimulatedProcess | undefined, fire: () => void): Timer {
    const run = process === undefined ? fire : () => this.runAt(process, fire);
    // After a leap, the rest of a wait by `steadyNow` can be too small to add to the time, and would recur forever.
    const leastMs = delayMs > 0 && this.#leaps?.skippedMs ? this.#now * Number.EPSILON : 0;
    return this.#scheduleAt(this.#now + Math.max(leastMs, delayMs), run);
  }

  #scheduleAt(at: number, fire: () => void): Timer {
    const afterMs = this.#running?.at === this.#now ? this.#running.waitMs : undefined;
    const waitMs = this.#leaps?.isWait(at - this.#now, afterMs) ? at - this.#now : undefined;
    const event = { at, waitMs, order: this.#eventsScheduled++, fire };
    this.#events.add(event);
    return { cancel: () => this.#events.delete(event) };
  }

  /** Runs `fire` at a process now, or when it is awake and free again. */
  runAt(process: SimulatedProcess, fire: () => void): void {
    if (process.state === 'crashed') return;
    if (process.state === 'paused' || process.backlog.length > 0 || process.busyUntil > this.#now) {
      process.backlog.push(fire);
      this.#workOff(process);
      return;
    }
    process.busyUntil = this.#now + process.busyMsPerEvent;
    fire();
  }

  #workOff(process: SimulatedProcess): void {
    if (process.workingOff || process.state !== 'running') return;
    process.workingOff = true;
    this.#scheduleAt(Math.max(this.#now, process.busyUntil), () => {
      process.workingOff = false;
      if (process.state !== 'running') return;
      const fire = process.backlog.shift();
      if (fire === undefined) return;
      process.busyUntil = this.#now + process.busyMsPerEvent;
      fire();
      if (process.backlog.length > 0) this.#workOff(process);
    });
  }

  delay(from: SimulatedNetwork, to: SimulatedNetwork): number {
    const range = this.#delay;
    if (typeof range === 'function') return range(this.rng, from, to);
    return range.minMs + this.rng.float() * (range.maxMs - range.minMs);
  }

  // Faults.

  /** True while there is a partition, or a node is paused. */
  get hasFault(): boolean {
    return this.#partitions.size > 0 || this.#networks.some(({ process }) => process.state === 'paused');
  }

  /**
   * Blocks traffic between the two groups, or between `left` and all other nodes, until the returned function or
   * `heal` is called. Connections across the partition stall, and break after `partitionBreaksMs`.
   */
  partition(
    left: readonly SimulatedNetwork[],
    right?: readonly SimulatedNetwork[],
    options: PartitionOptions = {},
  ): () => void {
    const partition: Partition = {
      left: new Set(left.map(({ self }) => self)),
      right: right && new Set(right.map(({ self }) => self)),
      direction: options.direction ?? 'both',
    };
    this.#partitions.add(partition);
    this.schedule(this.options.partitionBreaksMs, undefined, () => {
      if (!this.#partitions.has(partition)) return;
      for (const network of this.#networks) network.breakConnections((peer) => this.#crosses(partition, network, peer));
    });
    return () => this.#lift([partition]);
  }

  /** Ends all partitions. */
  heal(): void {
    this.#lift([...this.#partitions]);
  }

  #lift(partitions: readonly Partition[]): void {
    for (const partition of partitions) this.#partitions.delete(partition);
    for (const network of this.#networks) network.releaseStalled();
  }

  blocked(from: SimulatedNetwork, to: SimulatedNetwork): boolean {
    for (const partition of this.#partitions) if (blocks(partition, from, to)) return true;
    return false;
  }

  #crosses(partition: Partition, a: SimulatedNetwork, b: SimulatedNetwork): boolean {
    return blocks(partition, a, b) || blocks(partition, b, a);
  }

  /**
   * Silently drops all traffic on the existing connections between the two groups. New connections work.
   * This simulates a firewall or a NAT that has lost its state.
   */
  forgetConnections(left: readonly SimulatedNetwork[], right: readonly SimulatedNetwork[]): void {
    for (const network of left) network.forgetConnections((peer) => right.includes(peer));
  }

  /** Gives the node a new address. The old address stops responding, and the node's connections go silent. */
  move(network: SimulatedNetwork, host: string): void {
    network.host = host;
    network.forgetConnections(() => true);
  }

  /** Simulates kill -9. The node's timers and inputs stop, and its connections are reset. */
  crash(network: SimulatedNetwork): void {
    if (network.process.state === 'crashed') return;
    network.process.state = 'crashed';
    network.process.backlog.length = 0;
    network.resetByCrash();
  }

  /** Simulates SIGSTOP. The node's inputs and timers are held, and its connections stay open. */
  pause(network: SimulatedNetwork): void {
    if (network.process.state === 'running') network.process.state = 'paused';
  }

  /** Simulates SIGCONT. The held events run now, in their original order. */
  resume(network: SimulatedNetwork): void {
    if (network.process.state !== 'paused') return;
    network.process.state = 'running';
    if (network.process.backlog.length > 0) this.#workOff(network.process);
  }

  /** Makes each event at the node take `busyMsPerEvent`, which delays the next one. 0 restores full speed. */
  slow(network: SimulatedNetwork, busyMsPerEvent: number): void {
    network.process.busyMsPerEvent = busyMsPerEvent;
  }
}

function blocks(partition: Partition, from: SimulatedNetwork, to: SimulatedNetwork): boolean {
  const fromLeft = partition.left.has(from.self);
  const toLeft = partition.left.has(to.self);
  const fromRight = partition.right === undefined ? !fromLeft : partition.right.has(from.self);
  const toRight = partition.right === undefined ? !toLeft : partition.right.has(to.self);
  if (partition.direction !== 'rightToLeft' && fromLeft && toRight) return true;
  return partition.direction !== 'leftToRight' && fromRight && toLeft;
}

/** Resolves when no promise job or tick is pending. A tick runs after all of them, and a second covers follow-ups. */
function drainMicrotasks(): Promise<void> {
  return new Promise((resolve) => process.nextTick(tickAgain, resolve));
}

const resolved = Promise.resolve();
const tickAgain = (resolve: () => void): void => void resolved.then(() => process.nextTick(resolve));

async function turn(): Promise<void> {
  for (let round = 0; round < 2; round++) await new Promise<void>((resolve) => setImmediate(resolve));
}

/** The interfaces through which connections and nodes use the world. `SimulatedWorld` implements them. */

import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Rng, Timer } from '../../base/runtime/clock.ts';
import type { NetworkCounters } from '../network.ts';

/** The state of a node's event loop, which runs, holds or drops the node's events. */
export interface SimulatedProcess {
  state: 'running' | 'paused' | 'crashed';
  /** Events that came while it was paused or busy. */
  readonly backlog: (() => void)[];
  /** True while an event is scheduled to process the backlog. */
  workingOff: boolean;
  /** The virtual milliseconds that each event takes. 0 means that events take no time. */
  busyMsPerEvent: number;
  busyUntil: number;
}

/** The part of a node that a connection uses. */
export interface ConnectedNode {
  readonly self: NodeId;
  readonly process: SimulatedProcess;
  readonly counters: NetworkCounters;
  reportError(error: unknown, where: string): void;
}

/** What carries frames between nodes. */
export interface Medium<Node> {
  /** Virtual milliseconds since the world began. */
  readonly now: number;
  /** Schedules an event. With `process`, it is held while that process is paused, and dropped if it has crashed. */
  schedule(delayMs: number, process: SimulatedProcess | undefined, fire: () => void): Timer;
  /** Runs `fire` at a process now, or when it is awake and free again. */
  runAt(process: SimulatedProcess, fire: () => void): void;
  /** Returns the delay of the next frame. */
  delay(from: Node, to: Node): number;
  /** True while a partition keeps frames from passing. */
  blocked(from: Node, to: Node): boolean;
}

/** The further parts of the world that a node uses. */
export interface NodeEnvironment<Node> extends Medium<Node> {
  readonly seed: number;
  readonly rng: Rng;
  readonly clock: Clock;
  readonly options: {
    readonly broadcastLoss: number;
    readonly broadcastDuplication: number;
    readonly broadcastReordering: number;
    readonly wallStart: number;
  };
  /** Returns the network that is listening at a host now. */
  listenerAt(host: string): Node | undefined;
  /** Returns the node at a host, running or not. Returns undefined if there is no machine that could answer. */
  machineAt(host: string): Node | undefined;
}

export interface ClockFaults {
  /** Milliseconds this node's wall clock is ahead of the world's. Default 0. */
  readonly wallSkewMs?: number;
  /** How much faster than the world this node's clock runs: 0.01 is one percent. Default 0. */
  readonly clockDrift?: number;
}

/** Returns a node's clock: the world's time with the node's drift and wall clock skew applied. */
export function nodeClock(world: NodeEnvironment<unknown>, process: SimulatedProcess, options: ClockFaults): Clock {
  const rate = 1 + (options.clockDrift ?? 0);
  const skew = options.wallSkewMs ?? 0;
  return {
    now: () => world.now * rate,
    wallNow: () => Math.floor(world.options.wallStart + world.now * rate + skew),
    after: (delayMs, fire) => world.schedule(delayMs / rate, process, fire),
    hold: world.clock.hold,
    leaps: world.clock.leaps,
  };
}

/** The public interface of barriers: no participant continues until all have arrived. */
import type { AgentId } from '../../../../base/value.ts';
import type { InScope, OrderingOptions } from '../../../store/options.ts';
import type { Invitee } from '../invitee.ts';

/**
 * What happens to a generation when a participant is lost. A durable agent is lost while it is deleted, or when its call
 * is cancelled while it waits with others. It is not lost while it sleeps or moves.
 *
 * - `wait`: it waits for the participant to return, and breaks at the deadline. A deleted agent does not return, so
 *   that breaks it at once.
 * - `break`: it breaks immediately, for all participants.
 * - `proceed`: it opens without the lost participants if at least `minimum` have arrived. A participant that has not
 *   arrived by the deadline counts as lost.
 */
export type LossRule = 'wait' | 'break' | 'proceed';

/** `timeoutMs` and `signal` apply only to creating the barrier. `arrive` has its own. */
export interface BarrierOptions extends OrderingOptions {
  /** Unique in the mesh. Callers that give the same id and terms share one barrier. 1 to 256 bytes of UTF-8. */
  readonly id: string;
  /**
   * The participants: a list of agents and people, or a count. With a count, the barrier cannot name the missing participants, or
   * detect the loss of one that never arrived. Give either this or `perZone`.
   *
   * Only its own node can arrive for a registered agent. Any node can arrive under a name that is not registered.
   */
  readonly participants?: readonly Invitee[] | number;
  /** With `false`, give no terms: the barrier must exist, and has its own. Otherwise this rejects with `NOT_FOUND`. */
  readonly create?: boolean;
  /** The number of participants expected from each zone. */
  readonly perZone?: Readonly<Record<string, number>>;
  /**
   * - `flat` (default): each participant contacts the validators.
   * - `hierarchical`: one node per zone batches the zone's arrivals and forwards the outcome. This reduces the load on
   *   the validators, and adds one hop. An arrival within a step goes directly, so that its repeat is recognised.
   */
  readonly strategy?: 'flat' | 'hierarchical';
  /** Default `wait`. */
  readonly onLost?: LossRule;
  /** Time limit of a generation from its first arrival, in milliseconds of agreed time. Default: none. */
  readonly deadlineMs?: number;
  /** With `proceed`: the minimum number of participants that must have arrived. Default 1. */
  readonly minimum?: number;
  /**
   * The lease of an arrival, in milliseconds. It is renewed automatically after each third of this time. A participant
   * whose lease expires is lost. Default 10,000.
   */
  readonly leaseMs?: number;
}

/** The result of a generation that opened. All waiting participants receive the same one. */
export interface BarrierPassage {
  /** Generations count from 1. Each opens or breaks once. */
  readonly generation: number;
  /** How many participants had arrived. */
  readonly arrived: number;
  /**
   * The names of the participants that had not arrived. If the terms give only counts, these are the participants that
   * arrived and were then lost. A process that was paused beyond its lease can find its own name here.
   */
  readonly missing: readonly string[];
  /** The number of additional missing participants whose names are unknown. */
  readonly missingUnnamed: number;
  /** A fencing token, higher than that of every earlier generation and grant. */
  readonly token: number;
}

export interface BarrierStatus {
  readonly id: string;
  /** The generation that the next arrival belongs to. */
  readonly generation: number;
  readonly expected: number;
  readonly arrivedCount: number;
  /** All names if the terms name participants; otherwise up to 64. */
  readonly arrived: readonly string[];
  readonly missing: readonly string[];
  readonly missingUnnamed: number;
  /** The names of the lost participants. */
  readonly lost: readonly string[];
  /** Agreed time of the first arrival, milliseconds since 1970. */
  readonly firstArrivalAt: number | undefined;
  /** Agreed time at which this generation ends at the latest, milliseconds since 1970. */
  readonly deadlineAt: number | undefined;
  /** The outcome of the previous generation. */
  readonly last: (Omit<BarrierPassage, 'token'> & { readonly opened: boolean; readonly reason: string }) | undefined;
}

export interface ArriveOptions extends OrderingOptions {
  /**
   * The name of the arriving participant. If the terms name the participants, it defaults to the one that lives on this
   * node; otherwise to the node's id. Two participants in one process need different names.
   *
   * A person whom the terms name, `subject:SUBJECT`, arrives through any node. That arrival has no lease, and is not
   * withdrawn when the call ends. So give such a barrier a `deadlineMs`.
   */
  readonly as?: string;
  /** Only for a person: the generation to arrive at, from `status`. If that has ended, the call gets its outcome. */
  readonly generation?: number;
}

/**
 * Makes participants wait until all have arrived. It can be used again, and each round is called a generation.
 *
 * @remarks
 * Register the agents before you create the barrier, because any node can arrive under a name that it has not seen in
 * the registry. When an agent moves, an arrival from its former node stops counting once the validators have confirmed
 * the move. A node does not arrive while its registry disagrees with them, so `arrive` can time out.
 */
export interface Barrier {
  readonly id: string;
  /** The ids of the participants, if the terms name them. */
  readonly participants?: readonly string[] | undefined;
  /**
   * Arrives at the barrier and waits for the other participants. The next call belongs to the next generation.
   *
   * Rejects with the errors of any command, or with:
   * - `BARRIER_BROKEN`: all participants of the generation get this error.
   * - `TIMED_OUT`: only this caller gets it, and its arrival is withdrawn. If `data.withdrawn` is false, the withdrawal
   *   was not confirmed, and the arrival expires with its lease. If the generation opens before the withdrawal, the
   *   call resolves instead.
   * - `NOT_PERMITTED`: the name is not a participant, belongs to an agent of another node, or another node is using it.
   * - `LIMIT_EXCEEDED`: all participants expected from this zone have already arrived.
   *
   * @example
   * const barrier = await mesh.coordination.barrier({
   *   id: 'epoch', participants: ['a', 'b', 'c'], onLost: 'break', deadlineMs: 30_000,
   * });
   * for (;;) {
   *   await trainOneEpoch();
   *   const { generation } = await barrier.arrive({ as: 'a' });
   * }
   */
  arrive(options?: ArriveOptions): Promise<BarrierPassage>;
  /**
   * Reports a named participant as lost. Takes effect when two nodes report it, unless the participant is waiting at
   * the barrier. Waiting nodes do this automatically for agents that disappear from the registry.
   */
  reportLost(agent: AgentId): Promise<void>;
  status(options?: OrderingOptions): Promise<BarrierStatus>;
}

/** The message counts of a node's barriers since it started. The hierarchical strategy reduces `toGroup`. */
export interface BarrierCounters {
  /** All commands and queries sent to the validators. */
  readonly toGroup: number;
  /** Messages sent to or received from other nodes of the zone. */
  readonly toZone: number;
  /** Arrivals that this node submitted directly to the validators. */
  readonly arrivedDirectly: number;
  /** Arrivals that this node relayed as an aggregator, and the number of commands that it used. */
  readonly relayed: number;
  readonly relayCommands: number;
  /** Messages from the zone that were rejected as malformed, forged or over a limit. */
  readonly refused: number;
}

/** The mutable form of the counters. */
export type MutableCounters = { -readonly [Name in keyof BarrierCounters]: BarrierCounters[Name] };

export interface Barriers {
  /**
   * Returns the barrier with this id, and creates it if necessary. A barrier without arrivals for an hour is removed,
   * and restarts at generation 1; its tokens keep increasing.
   *
   * Rejects with `ALREADY_EXISTS` if the barrier exists with other terms (`data.existing`, `data.wanted`),
   * `INVALID_ARGUMENT`, `LIMIT_EXCEEDED`, or the errors of any command.
   *
   * @example
   * const ready = await mesh.coordination.barrier({
   *   id: 'ready', perZone: { north: 4, south: 4 }, strategy: 'hierarchical',
   * });
   * await ready.arrive();
   */
  barrier(options: BarrierOptions & InScope): Promise<Barrier>;
}

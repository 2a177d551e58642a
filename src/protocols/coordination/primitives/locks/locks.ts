/**
 * Grants: locks, semaphore permits and leadership, each held by one caller or a few at a time.
 *
 * Every grant has a lease, which is renewed automatically, and a fencing token, which is higher than any before.
 * The lease frees what a dead holder held. The token makes a stale holder harmless: no clock can stop a process from
 * acting on a grant it has just lost, but the resource can reject its token (`TokenGuard`).
 *
 * Grants are not reentrant. A caller that asks twice waits for itself until the second call times out.
 */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import type { InScope, ReadOptions } from '../../../store/options.ts';

export interface Grants {
  /**
   * Waits for the lock, and holds it until it is released or its lease is lost. Callers get it in the order they asked.
   *
   * Rejects with `TIMED_OUT`; the lock is then never granted later. Rejects with `ALREADY_EXISTS` if a semaphore or an
   * election uses the name. Also rejects with `LIMIT_EXCEEDED`, `INVALID_ARGUMENT`, the reason of `signal`, or the
   * errors of any command (`NO_QUORUM`, `UNKNOWN_OUTCOME` …).
   *
   * @remarks
   * Locks are not reentrant, and nobody can take one from its holder. To free a lock, end the process that holds it,
   * and wait for the lease to expire. `quorate lock show` names its node, and `quorate members end NODE` on that
   * machine ends it.
   *
   * In an action or workflow, use `flow.lock`. This lock belongs to the process: it keeps the agent awake, and is released
   * when the run moves or does not end well, and when the agent falls asleep.
   *
   * A waiter whose process has exited leaves the queue when a validator notices. One that hangs or is cut off leaves it
   * within 30 s, and can delay the next holder by 5 s.
   *
   * A restarted node does not wait for its own old locks. Its first request for a lock, permit or leadership releases
   * all that its previous process held or waited for. Writes of that process may still arrive, so check the token.
   *
   * @example
   * await using lock = await mesh.coordination.lock('reports/today');
   * await store.write(report, { token: lock.token, signal: lock.signal });
   */
  lock(name: string, options?: LockOptions & InScope): Promise<Lock>;
  /**
   * Waits for `count` of `permits`. Requests are served strictly in order: a small one does not overtake a large one.
   * Rejects like `lock`, and also with `ALREADY_EXISTS` if the name is in use with another number of permits
   * (`data.permits`, `data.asked`).
   *
   * @example
   * await using permit = await mesh.coordination.semaphore('gpu', { permits: 4, count: 2 });
   */
  semaphore(name: string, options: SemaphoreOptions & InScope): Promise<Permit>;
  /** Returns the election with this name, which has one leader at a time. Throws `INVALID_ARGUMENT` for a bad name. */
  election(name: string, options?: InScope): Election;
  /** Returns the holders and waiters of this name, in order, or undefined if there are none. Rejects like any read. */
  inspect(name: string, options?: ReadOptions & InScope): Promise<GrantInspection | undefined>;
  /**
   * Lists the locks, semaphores and elections in use, sorted by name, each with at most 4 holders and 4 waiters.
   * For claims, use `claims`. Rejects like any read.
   */
  held(options?: HeldOptions & InScope): Promise<readonly GrantInspection[]>;
}

export interface HeldOptions extends ReadOptions {
  /** The most names to return. Default 100. */
  readonly limit?: number | undefined;
}

export interface GrantOptions {
  /**
   * How long an unresponsive holder keeps the grant, in milliseconds, from 100 to 3,600,000. Default 10,000, which is
   * longer than most process pauses. The holder renews the lease after each quarter of that time.
   */
  readonly leaseMs?: number;
  /** The longest time to wait, in milliseconds. Default: `coordination.timeoutMs` of the mesh. */
  readonly timeoutMs?: number;
  /** Cancels the wait. Has no effect on a lock that is held already. */
  readonly signal?: AbortSignal;
}

export interface LockOptions extends GrantOptions {
  /** If false and the lock is not free, the call rejects at once with `TIMED_OUT` and `data.holder`. Default true. */
  readonly wait?: boolean;
}

export interface SemaphoreOptions extends LockOptions {
  /** The total number of permits, 1 to 1,000,000. All callers that use the name must give the same number. */
  readonly permits: number;
  /** How many permits to take, 1 to `permits`. Default 1. */
  readonly count?: number;
}

export interface CampaignOptions extends GrantOptions {
  /** What other nodes can read about the leader, such as an address: at most 2 KiB encoded. */
  readonly value?: Value;
  /** Default: waits until `signal` aborts. */
  readonly timeoutMs?: number;
}

/** A held lock, permit, leadership or claim. Disposing of it releases it. */
export interface Grant extends AsyncDisposable {
  readonly name: string;
  /** The fencing token, higher than that of every earlier grant. Pass it to the resource that you protect. */
  readonly token: number;
  /**
   * True while the grant is held. Each read checks the clock, so a process that was paused beyond its lease sees false.
   * The grant can still be lost between this read and your next action. Use the token for actions that must not repeat.
   */
  readonly held: boolean;
  /** How long the grant stays held if no further renewal succeeds, in milliseconds; 0 once it is no longer held. */
  readonly leaseLeftMs: number;
  /** Aborts with `GRANT_LOST` when the grant is no longer held. `reason.data.reason` gives the cause. */
  readonly signal: AbortSignal;
  /** Throws `GRANT_LOST` unless `held`. */
  assertHeld(): void;
  /**
   * Releases the grant. Idempotent, and never rejects. Resolves when the release is confirmed, or else when the lease
   * has expired. Resolves at once if the grant was already lost or the mesh has stopped.
   */
  release(): Promise<void>;
}

export interface Lock extends Grant {}

export interface Permit extends Grant {
  readonly count: number;
}

export interface Leadership extends Grant {
  readonly value: Value;
}

export interface Leader {
  readonly node: NodeId;
  /** The fencing token of this term. It increases with each leader. */
  readonly token: number;
  readonly value: Value;
}

export interface Election {
  readonly name: string;
  /**
   * Waits until this node is the leader. It stays the leader until you call `release` or it loses its lease.
   * Candidates become leader in the order in which they started campaigning. Rejects like `lock`.
   *
   * @example
   * await using leadership = await mesh.coordination.election('scheduler').campaign({ signal });
   * while (leadership.held) await scheduleNext(leadership.token);
   */
  campaign(options?: CampaignOptions): Promise<Leadership>;
  /** Returns the leader; undefined while there is none. Default consistency: linearizable. Rejects like any read. */
  leader(options?: ReadOptions): Promise<Leader | undefined>;
  /**
   * Yields the current leader, then each new one, and undefined while there is none. A slow reader skips to the newest.
   * The watch survives the loss of a quorum. It ends when `signal` aborts or the mesh stops.
   */
  watch(options?: { readonly signal?: AbortSignal }): AsyncIterable<Leader | undefined>;
}

export interface GrantHolder {
  readonly node: NodeId;
  /** The run that holds it through its flow. It has no lease then, and `node` is no member. */
  readonly run?: string;
  /** The agent for which that run holds it, in any home. A client with a grant does not get it. */
  readonly agent?: string;
  readonly token: number;
  readonly count: number;
  /** When the lease ends unless it is renewed, in agreed time (milliseconds since 1970). */
  readonly leaseEndsAt: number;
}

export interface GrantWaiter {
  readonly node: NodeId;
  /** As for a holder. */
  readonly run?: string;
  /** As for a holder. */
  readonly agent?: string;
  readonly count: number;
  /** When the wait ends unless the waiter repeats its request, in agreed time (milliseconds since 1970). */
  readonly waitsUntil: number;
}

export type GrantSort = 'lock' | 'semaphore' | 'election';

export interface GrantInspection {
  readonly name: string;
  readonly sort: GrantSort;
  readonly permits: number;
  /** The number of free permits. It can be above 0 while a node waits for more than that. */
  readonly free: number;
  /** The first 100 holders, by token. */
  readonly holders: readonly GrantHolder[];
  /** The first 100 waiters, in the order in which they will be served. */
  readonly waiters: readonly GrantWaiter[];
  /** The total number of waiters. */
  readonly waiting: number;
}

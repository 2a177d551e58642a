/** Rate limits that apply across a mesh, with each request decided locally. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { AgentId } from '../../../base/value.ts';
import type { Criteria } from '../../../crdt/registry/criteria.ts';
import type { Scope } from '../../sharing/shared-entries.ts';

/** Use the same options on all nodes that share a limit, because each node computes its share from its own options. */
export interface RateLimiterOptions {
  /** The same on all nodes that share the limit: 1 to 128 characters. */
  readonly id: string;
  /** The rate in tokens per second for the whole scope, and for each key. Optional if `total` is set. */
  readonly requestsPerSecond?: number | undefined;
  /**
   * How many tokens may be taken at once after an idle period, across the scope. Default: a tenth of the rate, at
   * least 1. With `strict`, it must be at least a twentieth of the rate, and at most one day's worth of tokens.
   */
  readonly burst?: number | undefined;
  /**
   * How many tokens the whole mesh may use per period, for each key. The validators keep the count, even while all
   * nodes that use the limit are stopped. A request waits a few milliseconds for their response.
   * Usage beyond a reservation is counted too, and may exceed the total.
   *
   * @remarks
   * Without `strict`, each side of a partition can exceed the total by 5 %, and requests may continue briefly while the
   * validators do not answer. Calls that run for over a minute without a quorum can exceed it further. The reservations
   * of a dead process are released when its node restarts, or after a minute. Its running calls, and what it settled in
   * its last 0.25 s, are not counted.
   *
   * With `strict`, the reservations of a dead or silent process count as spent instead, until the period ends or that
   * process reports what it has used. A report counts in the period in which it arrives. If more than 64 nodes are
   * silent with reservations for one key, the oldest ones stay spent.
   *
   * In both modes, a clean stop charges unsettled reservations in full.
   */
  readonly total?: number | undefined;
  /** The period of `total`. Default `day`. */
  readonly per?: 'hour' | 'day' | 'month' | undefined;
  /**
   * The time zone in which the periods of `total` begin, such as `America/Los_Angeles`. Default UTC.
   *
   * @remarks
   * If you change it, the current period keeps its end and what was spent. Nodes that name different zones share one
   * count, and report a conflict. A node in a page needs a browser with `Temporal` for it.
   */
  readonly timeZone?: string | undefined;
  /** The nodes that share the limit. Default `'cluster'`, which `total` and `strict` require. */
  readonly scope?: Scope | undefined;
  /**
   * How the rate is divided among live nodes. An unused part is always lent to nodes that need more.
   * - `byDemand` (default): in proportion to each node's demand.
   * - `equal`: in equal parts.
   * - `weightedByCapacity`: in proportion to each node's announced `capacity.cpu`, or the capacity `capacityName`.
   */
  readonly distribution?: 'weightedByCapacity' | 'equal' | 'byDemand' | undefined;
  readonly capacityName?: string | undefined;
  /**
   * Returns the key of a protected call, such as its tenant. Each key is limited separately.
   * If you call `tryAcquire` yourself, pass the key there instead.
   */
  readonly key?: ((call: { readonly agent: AgentId; readonly method: string }) => string) | undefined;
  /**
   * The most keys that a node keeps in memory. The least recently used key is evicted. With `total` or `strict` the
   * validators still count it. Any other rate starts afresh for it, so a caller that cycles through more keys is hardly
   * limited. Default: 10,000, and for such a rate up to 100,000 whose burst has not refilled yet.
   */
  readonly maxKeys?: number | undefined;
  /**
   * Limits this node's calls to this agent, or to all agents that match. Default: none; you call the limiter yourself.
   *
   * @remarks
   * A sleeping agent is matched by its id, kind and capabilities. If the criteria also name other fields, it is woken
   * first. The repeat of a durable call under the same key takes no further token on the same node. The validators'
   * nodes make the calls of alarms and schedules, and a client's node makes its calls, so create the limit there too.
   * A message of `send` or `flow.call` meets the limits of its receiver's host, and always waits for them.
   */
  readonly agent?: AgentId | Criteria | undefined;
  /** Limits only calls of this method, also those made with `start`. Default: all methods. */
  readonly method?: string | undefined;
  /**
   * What a protected call does when no tokens are left: wait in a queue, or fail with `REJECTED` (reason
   * `rate-limited`, with `data.retryAfterMs`). Default `reject`.
   */
  readonly whenExceeded?: 'reject' | 'wait' | undefined;
  /** The maximum number of waiting requests. Further requests are rejected. Default 1,000. */
  readonly maxQueue?: number | undefined;
  /**
   * Uses quotas from the validators instead of shares. The limit then holds in every second of agreed time, even
   * with partitions or malicious nodes, but needs a quorum.
   * Reservations never exceed `total`; without `strict` they may exceed it by 5 %. Default false.
   *
   * @remarks
   * No second admits more than `requestsPerSecond` + `burst`. A request gets all its tokens or none. Tokens that a node
   * has fetched and not used go back to the validators, unless it dies first. `settle` returns no tokens to the rate.
   * If the validators take longer than 0.25 s to answer, a request also pays for the tokens that are added meanwhile.
   *
   * The first node to use the limit sets its rate. Nodes with another rate get `CONFLICT` until the limit has been idle
   * for a minute and its burst has refilled.
   */
  readonly strict?: boolean | undefined;
}

/** The result of `tryAcquire`: either the tokens were taken, or the caller should retry later. */
export type RateDecision =
  | { readonly allowed: true /** Tokens left here now. */; readonly remaining: number }
  | {
      readonly allowed: false /** Milliseconds until it would be allowed here, as things stand. */;
      readonly retryAfterMs: number;
    };

/** The state of a limit, as seen by this node. */
export interface RateLimiterStatus {
  readonly id: string;
  readonly scope: Scope;
  readonly strict: boolean;
  /** Undefined if the limit has only a total. */
  readonly requestsPerSecond: number | undefined;
  /** The total for requests without a key, as last reported by the validators. */
  readonly total:
    | {
        readonly tokens: number;
        readonly per: 'hour' | 'day' | 'month';
        /** Absent for UTC. */
        readonly timeZone?: string;
        /** The tokens that all nodes have spent in this period. */
        readonly spent: number;
        /** The tokens reserved by running calls. */
        readonly reserved: number;
      }
    | undefined;
  /**
   * This node's rate per second for requests without a key; with `strict`, the tokens available now.
   * `demand` is the rate that callers on this node request.
   */
  readonly share: number;
  readonly demand: number;
  /** The share that each participating node has published. Empty with `strict`. */
  readonly shares: Readonly<Record<NodeId, number>>;
  /** The tokens used on this node. It never decreases: a reservation counts when it is settled. */
  readonly admitted: number;
  readonly refused: number;
  readonly waiting: number;
  readonly keys: number;
  /** The remaining time of a `pause`, in milliseconds; 0 if there is none. */
  readonly pausedMs: number;
  /** Describes how another node's options differ from this node's. Undefined if all nodes agree. */
  readonly conflict: string | undefined;
}

/** A limit that nodes share, whether or not this node has created it. */
export interface SharedLimit extends Pick<RateLimiterStatus, 'id' | 'strict' | 'requestsPerSecond' | 'total'> {
  /** The nodes that have created the limit. */
  readonly nodes: readonly NodeId[];
}

/** Tokens reserved for an operation whose cost is known only afterwards. */
export interface Reservation extends Disposable {
  /** The estimated cost. */
  readonly tokens: number;
  /**
   * Reports the actual cost, 0 or more. Unused tokens are freed at once. If the cost is above the estimate, later
   * requests wait longer. Only the first call counts. An undefined cost counts as the estimate. Throws `INVALID_ARGUMENT`.
   */
  settle(tokens: number | undefined): void;
  /** Returns all tokens, unless `settle` was called. If that has thrown, the estimate counts. */
  [Symbol.dispose](): void;
}

/**
 * This node's handle on a rate limit. Disposing of it releases this node's share to the other nodes.
 *
 * @remarks
 * Without `strict`, each node decides alone within its share of the rate and of the burst. Shares follow demand within
 * a second or two. In any second, the mesh admits at most `requestsPerSecond` + `burst` + 5 %. If there are more nodes
 * than `burst`, their number replaces it in that sum.
 *
 * The shares of a key with a slow rate follow its demand within the time for 16 tokens. In the few seconds until
 * a partition is noticed, each side can take the whole rate of a key that was idle.
 *
 * A node that joins a limit in use admits nothing for 0.25 s. The share of a killed process is freed almost at once,
 * but a node that only stops answering keeps its share for 30 s. So the sides of a partition stay within the limit
 * together for 30 s. After that, each side can use all of it.
 *
 * Any member can exceed its own share, use up a total, or pause the limit.
 */
export interface RateLimiter extends Disposable {
  readonly id: string;
  /**
   * Takes tokens if enough are available now. Local and synchronous; takes less than a microsecond.
   * With `strict`, it uses only the quota that this node already holds.
   *
   * With a `total`, the first request for each key is rejected until the validators have responded. So is a request
   * for a large part of the total. Retry after `retryAfterMs`.
   *
   * Throws `STOPPED`, or `INVALID_ARGUMENT` for:
   * - more than `burst` tokens (with `strict`, more than the validators hold, which is about half of `burst`);
   * - a strict `total`, which requires `acquire` or `reserve`.
   *
   * @example
   * const decision = limiter.tryAcquire({ key: tenant });
   * if (!decision.allowed) return tooManyRequests(decision.retryAfterMs);
   */
  tryAcquire(options?: { readonly tokens?: number | undefined; readonly key?: string | undefined }): RateDecision;
  /**
   * Waits for tokens, first come first served.
   *
   * Throws `RATE_LIMITED` (with `data.retryAfterMs` and `data.why`) after `timeoutMs` (default 5,000). It throws
   * immediately only if the queue is full, or if `timeoutMs` is too short even with the whole limit on this node.
   * Also throws `STOPPED`, or the reason of `signal`.
   *
   * With `strict`, it throws `NO_VALIDATORS` or `NO_QUORUM` after about 2 s.
   * If `timeoutMs` is shorter, it throws `RATE_LIMITED` and names that cause.
   */
  acquire(options?: {
    readonly tokens?: number | undefined;
    readonly key?: string | undefined;
    readonly timeoutMs?: number | undefined;
    /**
     * If false, throws `RATE_LIMITED` unless tokens are available now. With a `total`, it still waits for the
     * validators to respond. Default true.
     */
    readonly wait?: boolean | undefined;
    readonly signal?: AbortSignal | undefined;
  }): Promise<void>;
  /**
   * Reserves an estimated number of tokens. Waits and throws like `acquire`.
   *
   * @example
   * using reserved = await limiter.reserve({ tokens: 4_000 });
   * const answer = await model.ask(prompt); // If this throws, all tokens come back.
   * reserved.settle(answer.usage.totalTokens);
   */
  reserve(options?: Parameters<RateLimiter['acquire']>[0]): Promise<Reservation>;
  /**
   * Blocks all requests in the limit's scope, for example because an API asked callers to back off.
   * Accepts milliseconds, a date, or the value of a `Retry-After` header; text that is not a time is ignored.
   * The longest pause applies, up to one day. Throws `INVALID_ARGUMENT`, `STOPPED`.
   *
   * @remarks
   * A pause outlasts the node that made it, but nodes that start after that node has died do not learn of it. To end a
   * malicious node's pause, exclude the node, and then dispose of the limiter everywhere and create it again.
   *
   * @example
   * if (response.status === 429) limiter.pause(response.headers.get('retry-after') ?? 1_000);
   */
  pause(time: number | Date | string): void;
  /** Ends the pause in the limit's whole scope. Calling `pause` with a shorter time does not. Throws `STOPPED`. */
  resume(): void;
  status(): RateLimiterStatus;
  [Symbol.dispose](): void;
}

/** Circuit breakers: all nodes stop calling a failing agent, and a single probe tests whether it has recovered. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { AgentId } from '../../../base/value.ts';
import type { Criteria } from '../../../crdt/registry/criteria.ts';
import type { Scope } from '../../sharing/shared-entries.ts';

/**
 * - `closed`: calls pass.
 * - `open`: calls go to a fallback agent, or fail with `REJECTED` (reason `circuit-open`).
 * - `halfOpen`: one call in the whole scope may pass as a probe.
 */
export type BreakerState = 'closed' | 'open' | 'halfOpen';

/** How a breaker counts a call. With `ignore`, the call is not counted. */
export type CallVerdict = 'success' | 'failure' | 'ignore';

/** Use the same options on all nodes that share a breaker. Otherwise their probe schedules differ. */
export interface BreakerOptions {
  /**
   * The id of the protected agent, or criteria. Each matching agent has its own state. A sleeping agent is matched by
   * its id, kind and capabilities. If the criteria also name other fields, it is woken first.
   * A message of `send` or `flow.call` meets the breakers of its receiver's host, and waits while one is open.
   */
  readonly agent: AgentId | Criteria;
  /** Protects only calls of this method, also those made with `start`. Default: all methods, counted together. */
  readonly method?: string | undefined;
  /** Distinguishes breakers on the same agent. Must be equal on all nodes. Default: derived from agent and method. */
  readonly id?: string | undefined;
  /**
   * The number of failures within `windowMs` that opens the breaker. One node's failures open it for that node only.
   * It opens for the whole scope when more than `membership.liars` nodes report failures that add up to the threshold.
   * Each node contributes at most ceil(threshold / (liars + 1)). Default 5.
   */
  readonly failureThreshold?: number | undefined;
  /** The breaker opens only if at least this share of the counted calls failed. Default 0.5. */
  readonly failureRatio?: number | undefined;
  /** How long a call is counted, in milliseconds. Default 10,000. */
  readonly windowMs?: number | undefined;
  /**
   * How long the breaker stays open before a probe. Doubles after each failed probe, up to `maxRecoveryTimeMs`.
   * The breaker resets after a long time without calls (at least twice `maxRecoveryTimeMs`). Default 30,000.
   */
  readonly recoveryTimeMs?: number | undefined;
  /** The upper bound of the recovery time. Default: eight times `recoveryTimeMs`. */
  readonly maxRecoveryTimeMs?: number | undefined;
  /** Calls that take longer count as failures. For a stream, its whole duration counts. Default: no limit. */
  readonly slowCallMs?: number | undefined;
  /** The nodes that share the breaker. Default `'cluster'`. */
  readonly scope?: Scope | undefined;
  /**
   * Agents to try in order while the breaker is open, until one accepts the call. Its failure is final. Alarms
   * and invitations to vote or bid never go to a fallback.
   *
   * @remarks
   * `start` returns the run of the agent that took the call, and `attach` finds it only at that agent. The repeat of a
   * durable call goes to the same agent as the first attempt. There is one exception: once the breaker has closed, only
   * the process that sent a call to a fallback knows that, and only for its latest 10,000 calls.
   */
  readonly fallbackAgents?: readonly AgentId[] | undefined;
  /**
   * Decides how a call counts. `error` is undefined if the call succeeded.
   *
   * By default, timeouts, lost connections, unreachable nodes, overload and handler exceptions are failures. Errors on
   * the caller's side are ignored: an unknown method, an invalid message, cancellation, or the caller's own limits.
   */
  readonly classify?:
    | ((
        error: unknown,
        call: { readonly agent: AgentId; readonly method: string; readonly durationMs: number },
      ) => CallVerdict)
    | undefined;
}

/** A change of one agent's breaker state, as seen by this node. Passed to `onChange` and the `breaker` event. */
export interface BreakerChange {
  readonly id: string;
  readonly agent: AgentId;
  readonly state: BreakerState;
  readonly previous: BreakerState;
  /** A readable cause of the change, such as the nodes that reported failures. */
  readonly reason: string;
}

/** The state of one protected agent, as seen by this node. */
export interface AgentBreakerStatus {
  readonly agent: AgentId;
  readonly state: BreakerState;
  /** Failures and successes of this node in the window. */
  readonly failures: number;
  readonly successes: number;
  /** The counts across the scope, and the nodes that reported failures. */
  readonly counted: { readonly failures: number; readonly successes: number; readonly reporters: readonly NodeId[] };
  /** Milliseconds until the next probe, while open. */
  readonly retryAfterMs: number | undefined;
  readonly reason: string | undefined;
  /**
   * Set while this node has tripped a shared breaker: how many more nodes must trip it before it is open in the whole
   * scope, wherever the agent runs.
   */
  readonly tripsMissing?: number;
}

/** The status of a breaker and of the agents that it tracks. */
export interface BreakerStatus {
  readonly id: string;
  readonly scope: Scope;
  readonly agents: readonly AgentBreakerStatus[];
  /** The numbers of calls on this node that were rejected, answered by a fallback, or admitted as probes. */
  readonly refused: number;
  readonly fallbacks: number;
  readonly probes: number;
}

/** Work of your own that a breaker has let pass. Disposing of it without `end` does not count it. */
export interface BreakerCall extends Disposable {
  /** Reports the outcome. Only the first call counts. Throws `INVALID_ARGUMENT`. */
  end(verdict: CallVerdict): void;
}

/**
 * Protects the calls that this node sends, until it is disposed of.
 * `state`, `reset` and `trip` throw `INVALID_ARGUMENT` for an agent that the breaker does not protect.
 * `reset` and `trip` throw `STOPPED` after disposal.
 *
 * @remarks
 * A durable call that is made with `start`, or by an alarm, counts when its run ends. As a probe, it succeeds unless it
 * fails within the call's timeout. A breaker follows at most 256 such runs. A repeat under the same key does not count.
 * The validators' nodes make the calls of alarms and schedules, and a client's node makes its calls, so create the
 * breaker there too.
 *
 * A successful probe closes the breaker on all nodes. Probes are real calls, so recovery takes longer with few calls.
 * Each side of a partition sends its own probe, and so may nodes whose clocks differ by more than 250 ms.
 *
 * Up to `membership.liars` malicious nodes cannot open a breaker for others. They can waste probes, and close it
 * briefly once in each recovery time. If you trust all nodes, `liars: 0` lets one caller open it for all.
 */
export interface CircuitBreaker extends Disposable {
  readonly id: string;
  /** Returns an agent's state. Pass `agent` if the breaker uses criteria. An agent that no node called is `closed`. */
  state(agent?: AgentId): BreakerState;
  status(): BreakerStatus;
  /**
   * Lets work pass that is no call of an agent, such as a request to an API. The breaker's `agent` is then only a name,
   * and `classify` and `fallbackAgents` do not apply. Throws `REJECTED` (reason `circuit-open`), or `STOPPED`.
   *
   * @example
   * using call = breaker.begin();
   * const response = await fetch(url).catch(() => undefined);
   * call.end(response === undefined || response.status >= 500 ? 'failure' : 'success');
   */
  begin(agent?: AgentId): BreakerCall;
  /**
   * Closes the breaker in the whole scope. Other nodes accept one reset per node and recovery time.
   * Pass `agent` if the breaker uses criteria.
   */
  reset(agent?: AgentId): void;
  /**
   * Opens the breaker on this node until `reset`, or for `durationMs`. It opens in the whole scope if the agent
   * runs on this node, or once more than `membership.liars` nodes have tripped it.
   * Pass `agent` if the breaker uses criteria.
   */
  trip(options?: { readonly agent?: AgentId | undefined; readonly durationMs?: number | undefined }): void;
  onChange(listener: (change: BreakerChange) => void): () => void;
  /** Stops protecting calls and withdraws this node's reports. */
  [Symbol.dispose](): void;
}

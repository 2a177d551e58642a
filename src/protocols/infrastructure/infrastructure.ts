/**
 * Circuit breakers, rate limits and monitors, in one process or across a mesh.
 * Breakers and limits apply to the calls that this node sends. Each calling node creates its own with the same id,
 * and those in the same scope act as one.
 */
import type { AgentId } from '../../base/value.ts';
import type { BreakerOptions, BreakerStatus, CircuitBreaker } from './breaker/breaker.ts';
import type { RateLimiter, RateLimiterOptions, RateLimiterStatus, SharedLimit } from './limiter/limiter.ts';
import type { Monitor, MonitorOptions, MonitorStatus } from './monitor/monitor.ts';

/**
 * Creates and inspects circuit breakers, rate limiters and monitors.
 *
 * Creating one again with the same options returns the same object. The creating methods throw:
 * - `INVALID_ARGUMENT`, which names every invalid field;
 * - `INVALID_CRITERIA`, for a breaker's `agent`;
 * - `ALREADY_EXISTS`, if this node already uses the id with different options;
 * - `LIMIT_EXCEEDED` or `STOPPED`.
 */
export interface Infrastructure {
  /**
   * Creates a circuit breaker for the calls that this node sends to an agent.
   *
   * @example
   * mesh.infrastructure.circuitBreaker({
   *   agent: 'inference', failureThreshold: 5, recoveryTimeMs: 30_000, fallbackAgents: ['backup-1'],
   * });
   */
  circuitBreaker(options: BreakerOptions): CircuitBreaker;
  /** Returns this node's breaker with the given id, unless it was disposed of. */
  breaker(id: string): CircuitBreaker | undefined;
  /**
   * Creates a rate limiter.
   *
   * @example
   * const limiter = mesh.infrastructure.rateLimiter({
   *   id: 'model-requests', requestsPerSecond: 1000, agent: { capabilities: 'llm' },
   * });
   */
  rateLimiter(options: RateLimiterOptions): RateLimiter;
  /**
   * Returns the first 100 limits that live nodes share, with the current usage of their totals. Works on any node.
   * If the validators do not respond within a second, the usage is the last known one, if any.
   */
  limits(): Promise<readonly SharedLimit[]>;
  /** Returns this node's rate limiter with the given id, unless it was disposed of. */
  limiter(id: string): RateLimiter | undefined;
  /**
   * Creates a monitor.
   *
   * @example
   * const monitor = mesh.infrastructure.monitor({
   *   id: 'agree', metric: 'coordinationLatency', aggregation: 'p95', thresholds: { warning: 100, critical: 500 },
   * });
   */
  monitor(options: MonitorOptions): Monitor;
  /**
   * Calls `listener` when an attempt of a call, cast or stream sent by this node ends.
   * Returns a function that unsubscribes.
   */
  onCall(listener: (call: EndedCall) => void): () => void;
  status(): InfrastructureStatus;
}

/** A finished attempt. A call ends with its reply, a cast in the agent's mailbox, and a stream with its last item. */
export interface EndedCall {
  readonly agent: AgentId;
  /** Empty if the caller named no method. */
  readonly method: string;
  readonly durationMs: number;
  /** Undefined if the attempt succeeded. */
  readonly error: unknown;
}

/** The breakers, limiters and monitors that currently exist on this node. Part of `mesh.status()`. */
export interface InfrastructureStatus {
  readonly breakers: readonly BreakerStatus[];
  readonly limiters: readonly RateLimiterStatus[];
  readonly monitors: readonly MonitorStatus[];
}

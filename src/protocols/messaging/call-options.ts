/** The options of calls, casts and streams. */

import type { TraceContext } from '../../base/reporting/telemetry.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { ResolveOptions } from '../../crdt/registry/queries.ts';
import type { AnsweredBy } from './call-policy.ts';

export interface CastOptions {
  /** The method of the agent to call. Omit it if the handler is a single function. */
  readonly method?: string;
  /** How to choose the agent if the target is criteria. */
  readonly resolve?: ResolveOptions;
  /**
   * The trace context. Default: the active span if an OpenTelemetry SDK is running, and otherwise the context of the
   * enclosing call.
   */
  readonly trace?: TraceContext | undefined;
  /** The agent id that the handler receives as `context.callerAgent`. */
  readonly from?: AgentId;
  /**
   * The user for whom the message is sent: 1 to 256 characters. The handler gets it as `context.subject`. A durable call
   * counts against their limits, which do not refuse it inside an action or a workflow of the same subject.
   */
  readonly subject?: string | undefined;
  readonly signal?: AbortSignal;
  /**
   * A finite timeout in milliseconds. For a call, it covers all attempts. For a cast, it covers the time in the mailbox
   * and in the handler. For a stream, it applies to each item.
   *
   * Default: `timeoutMs` in the agent's metadata, or else the mesh's `calls.timeoutMs` (60,000). For a cast, the
   * default is at least 60,000.
   */
  readonly timeoutMs?: number;
  /**
   * Called once with the agent that answered, just before the call resolves. For a cast, that is when the message is in
   * the mailbox. For a stream, it is when the first item arrives. The argument also shows whether a fallback answered.
   * Not called on failure.
   */
  readonly onAnswered?: (by: AnsweredBy) => void;
}

export interface CallOptions extends CastOptions {
  /**
   * Makes the call safe to repeat. The agent's node runs it once, and for five minutes answers each repeat with the
   * first reply. Each calling node has its own keys. They are kept in memory, so they are lost if the agent's node dies
   * or the agent moves. The key of an action is stored with its run instead.
   */
  readonly idempotencyKey?: string;
  /**
   * Maximum number of retries after `NOT_DELIVERED` or a retryable `REJECTED`. With an idempotency key,
   * `UNKNOWN_OUTCOME` is retryable too. With criteria, a retry chooses an agent that has not failed yet.
   *
   * Default 1 with criteria or a key, and otherwise 0. Retries add at most about 10 % to all calls of this node.
   */
  readonly retries?: number;
}

interface ManyOptions {
  /**
   * Maximum number of agents to call, 1 to 100, chosen according to `resolve`. Default: all matching agents, regardless
   * of their health.
   */
  readonly limit?: number;
  /** Maximum number of answers that are pending or unread. Reading an answer starts the next call. Default 100. */
  readonly concurrency?: number;
}

/**
 * `timeoutMs` and `retries` apply to each agent separately. Use `signal: AbortSignal.timeout(5_000)` to limit the total
 * time.
 */
export interface CastAllOptions extends Omit<CastOptions, 'onAnswered'>, ManyOptions {}
export interface CallAllOptions extends Omit<CallOptions, 'onAnswered'>, ManyOptions {}

export interface StreamOptions extends Omit<CallOptions, 'idempotencyKey' | 'retries'> {
  /** Streamed to the handler as `context.input`. */
  readonly input?: AsyncIterable<Value>;
}

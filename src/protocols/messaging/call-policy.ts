/**
 * The hook through which breakers, rate limits and meters intercept messages. Messaging consults one `CallPolicy`
 * before each attempt of a call, cast or stream, and reports the outcome to it. Without a policy, the overhead is one
 * comparison.
 */

import type { AgentId } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { Repeats } from './repeats.ts';

export interface AttemptInfo {
  readonly agent: AgentId;
  /** Empty if the caller specified no method. */
  readonly method: string;
  /** On the monotonic clock. Infinity for a stream that is not part of a call. */
  readonly deadlineAt: number;
  /** Aborts when the caller cancels. */
  readonly signal: AbortSignal | undefined;
  /** If this attempt goes to a fallback: the error of the open breaker that redirected it. */
  readonly insteadOf?: unknown;
  /** The attempt repeats a durable call that was admitted before, so it runs nothing. */
  readonly isRepeat?: boolean;
}

/**
 * Called exactly once when an admitted attempt ends, with undefined on success. A cast ends when it is in the mailbox.
 * A stream ends after its last item, or when its reader stops. A call that has succeeded gives its reply. Must not throw.
 */
export type AttemptEnd = (error: unknown, reply?: unknown) => void;

/** Combines two callbacks into one that calls both. */
export function bothEnds(one: AttemptEnd | undefined, other: AttemptEnd | undefined): AttemptEnd | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return (error, reply) => {
    one(error, reply);
    other(error, reply);
  };
}

export interface CallPolicy {
  /**
   * Decides whether an attempt may be made.
   * - Returns undefined to admit it without tracking the outcome (the fast path).
   * - Returns a function to admit it. The function must be called when the attempt ends.
   * - Throws `REJECTED` with reason `circuit-open` (`data.fallbacks` lists the agents to try, in order) or
   *   `rate-limited` (with `data.retryAfterMs`).
   * - Returns a promise if the attempt must wait. The promise settles in one of the ways above.
   */
  admit(attempt: AttemptInfo): AttemptEnd | undefined | Promise<AttemptEnd | undefined>;
  /** Reports whether `admit` needs the record of an agent that is not registered now. The attempt then waits for it. */
  needsRecord?(attempt: AttemptInfo): boolean;
  /** Reports whether a breaker or a limit may apply to the attempt. */
  mayRefuse(attempt: AttemptInfo): boolean;
  /** Undefined while the policy refuses nothing. */
  readonly repeats?: Repeats | undefined;
}

/** Describes which agent answered a call. Passed to the `onAnswered` option. */
export interface AnsweredBy {
  readonly agent: AgentId;
  /** The original target if a fallback answered because a breaker was open. Otherwise undefined. */
  readonly fallbackFor: AgentId | Criteria | undefined;
  /** The number of attempts, including the successful one. */
  readonly attempts: number;
}

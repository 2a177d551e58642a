/**
 * Delivers notices to one agent, one at a time. Each is retried until the agent acknowledges it or the outbox drops it.
 *
 * The outbox chooses the next notice and decides which failures are retryable. Retries use backoff with jitter.
 */

import { isQuorateError, limitedForMs, QuorateError } from '../../base/errors.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { Messaging } from '../messaging/messaging.ts';

export interface NotifierTools {
  readonly messaging: Pick<Messaging, 'call'>;
  readonly clock: Clock;
  readonly rng: Rng;
}

export interface NotifierTarget {
  readonly agent: AgentId;
  readonly method: string;
  /** Whether a reply from a fallback agent, used while the breaker is open, counts as an acknowledgement. */
  readonly acceptsFallback: boolean;
  /** The range of the backoff after failures, in milliseconds, before jitter. */
  readonly firstPauseMs: number;
  readonly longestPauseMs: number;
}

export interface Notice {
  readonly message: Value;
  /** The same for every attempt, so that a notice is not handled twice if its reply is lost. */
  readonly idempotencyKey: string;
}

export interface Outbox {
  /** Returns the next notice, which is then in flight, or undefined if there is none. */
  next(): Notice | undefined;
  acknowledged(): void;
  /** Handles a failed attempt. Returns true to back off before the next attempt, or false to continue immediately. */
  failed(error: unknown): boolean;
}

export class AgentNotifier {
  readonly #tools: NotifierTools;
  readonly #target: NotifierTarget;
  readonly #outbox: Outbox;
  readonly #backoff: Backoff;
  readonly #over = new AbortController();
  #isCalling = false;
  /** Set during a backoff. */
  readonly #retry: Alarm;

  constructor(tools: NotifierTools, target: NotifierTarget, outbox: Outbox) {
    this.#tools = tools;
    this.#target = target;
    this.#outbox = outbox;
    this.#retry = new Alarm(tools.clock, () => this.wake());
    this.#backoff = new Backoff(tools.rng, target.firstPauseMs, target.longestPauseMs);
  }

  get isCalling(): boolean {
    return this.#isCalling;
  }

  /** Sends the outbox's next notice, unless a notice is in flight or the notifier is backing off. */
  wake(): void {
    if (this.#isCalling || this.#retry.at < Infinity || this.#over.signal.aborted) return;
    const notice = this.#outbox.next();
    if (notice === undefined) return;
    this.#isCalling = true;
    void this.#send(notice);
  }

  /** Cancels the current backoff and resets its delay. */
  calm(): void {
    this.#retry.cancel();
    this.#backoff.reset();
  }

  stop(): void {
    this.calm();
    this.#over.abort();
  }

  async #send(notice: Notice): Promise<void> {
    // Yield first: a local agent runs synchronously, and could change the state that is still being reported.
    await undefined;
    if (this.#over.signal.aborted) return;
    const failure = await this.#call(notice);
    if (this.#over.signal.aborted) return;
    if (failure === undefined) {
      this.calm();
      this.#outbox.acknowledged();
    } else if (this.#outbox.failed(failure.error)) this.#pause(failure.error);
    else this.calm();
    // Clear the flag last: the outbox may have called the application, which may have called `wake`.
    this.#isCalling = false;
    this.wake();
  }

  /** Calls the agent. Returns undefined if it acknowledged the notice. */
  async #call({ message, idempotencyKey }: Notice): Promise<{ readonly error: unknown } | undefined> {
    const { agent, method, acceptsFallback } = this.#target;
    let by = agent;
    try {
      await this.#tools.messaging.call(agent, message, {
        method,
        idempotencyKey,
        retries: 0,
        signal: this.#over.signal,
        onAnswered: (answer) => {
          by = answer.agent;
        },
      });
    } catch (error) {
      return { error };
    }
    return by === agent || acceptsFallback ? undefined : { error: answeredByAnother(agent, by) };
  }

  #pause(error: unknown): void {
    // Respect the retry hint of a rate limit or breaker.
    const atLeastMs = Math.min(limitedForMs(error) ?? 0, this.#target.longestPauseMs);
    this.#retry.set(this.#tools.clock.now() + Math.max(this.#backoff.next(), atLeastMs));
  }
}

/** Reports whether a notice that failed with this error is retryable. */
export function mayGetThrough(error: unknown): boolean {
  if (!isQuorateError(error)) return false;
  if (error.code === 'REJECTED') return !['no-such-method', 'invalid-message'].includes(error.data['reason'] as string);
  return error.code === 'NOT_DELIVERED' || error.code === 'UNKNOWN_OUTCOME';
}

const answeredByAnother = (agent: AgentId, by: AgentId): QuorateError =>
  new QuorateError('NOT_DELIVERED', `Agent ${agent} was not notified: its breaker is open, and ${by} answered.`, {
    agent,
    by,
  });

/**
 * Handles messages that may need more than one plain attempt: selecting an agent by criteria, retries and their budget,
 * this node's call policy, and fallbacks. The host does the actual sending.
 */

import { isQuorateError, type QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import { type Clock, delay, type Rng } from '../../base/runtime/clock.ts';
import { callListener } from '../../base/runtime/emitter.ts';
import type { AgentId } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import { admit, fallbacksOf, tryFallbacks } from './admission.ts';
import type { RetryBudget } from './budget.ts';
import type { CallOptions, CastOptions, StreamOptions } from './call-options.ts';
import type { AttemptEnd, CallPolicy } from './call-policy.ts';
import { isBindingKey } from './durable-calls.ts';
import { GuardedStream } from './guarded-stream.ts';
import type { Invocation } from './invocation.ts';
import type { ReplicaCriteria } from './managed-agents.ts';
import { invitesRetry, isUndelivered } from './outcome.ts';
import { Outgoing } from './outgoing.ts';
import { readTicket } from './receipts.ts';

export interface AttemptsHost {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly budget: RetryBudget;
  /** Throws if the mesh has stopped or the message was cancelled. */
  checkOpen(outgoing: Outgoing): void;
  /** Returns the criteria that the target stands for, if it means any replica of a kind. */
  replicas(target: AgentId | Criteria): ReplicaCriteria | undefined;
  /** Returns the best matching agent that has not failed. Throws `NO_MATCH`. */
  choose(criteria: Criteria, options: CastOptions | undefined, failed: readonly AgentId[]): AgentId;
  sendCall(outgoing: Outgoing, resolve: (value: never) => void, reject: (error: QuorateError) => void): void;
  sendCast(outgoing: Outgoing): Promise<void>;
  /** Calls `open` once a managed agent runs again, or has woken. */
  whenPresent<Opened>(outgoing: Outgoing, open: () => Promise<Opened>): Promise<Opened>;
  openStream<Item>(outgoing: Outgoing, options: StreamOptions): AsyncIterator<Item>;
  onRetry(): void;
  onError(error: unknown, where: string): void;
}

/** A message as the caller submitted it, before an agent is chosen. */
export interface Request {
  readonly scope: Invocation | undefined;
  readonly target: AgentId | Criteria;
  readonly message: unknown;
  readonly options: CallOptions | undefined;
  /** On the monotonic clock. */
  readonly beganAt: number;
  /** Returns the deadline for an attempt at that agent. Each agent may have its own timeout. */
  deadlineFor(agent: AgentId): number;
}

/** Sends an admitted attempt. It is responsible for calling `end` on success. On failure, its caller calls `end`. */
type Send<Result> = (outgoing: Outgoing, end: AttemptEnd | undefined) => Promise<Result>;

/** Maximum number of agents with open breakers that one message skips while it looks for another match. */
const maxPassedOver = 64;
/** Bounds of the backoff before the same agent is tried again. */
const firstPauseMs = 20;
const longestPauseMs = 1_000;

/** Counts the attempts of a message, and reports the agent that answered to `onAnswered`. */
class Answerer {
  attempts = 0;
  /** The breaker's error, once the message has been redirected to a fallback. */
  insteadOf: unknown;
  /** Whether other replicas are left to try. */
  hasSubstitutes = false;
  readonly #request: Request;
  readonly #host: AttemptsHost;

  constructor(request: Request, host: AttemptsHost) {
    this.#request = request;
    this.#host = host;
  }

  answered(agent: AgentId): void {
    const onAnswered = this.#request.options?.onAnswered;
    if (onAnswered === undefined) return;
    const fallbackFor = this.insteadOf === undefined ? undefined : this.#request.target;
    const onError = (error: unknown): void => this.#host.onError(error, 'onAnswered of a call');
    callListener(onAnswered, [{ agent, fallbackFor, attempts: this.attempts }], onError);
  }
}

export class Attempts {
  readonly #host: AttemptsHost;
  /** Consulted before each attempt. There is no overhead if it is undefined. */
  policy: CallPolicy | undefined;

  constructor(host: AttemptsHost) {
    this.#host = host;
  }

  call<Reply>(request: Request): Promise<Reply> {
    const { target, options } = request;
    const byDefault = typeof target === 'string' && !isBindingKey(options?.idempotencyKey) ? 0 : 1;
    const retries = options?.retries ?? byDefault;
    const send: Send<Reply> = (outgoing, end) =>
      new Promise((resolve, reject) => {
        const succeed = (reply: Reply): void => {
          end?.(undefined);
          resolve(reply);
        };
        this.#host.sendCall(outgoing, succeed, reject);
      });
    // The common case saves a promise, which is a large part of what a closed breaker costs.
    if (retries === 0 && typeof target === 'string' && this.#host.replicas(target) === undefined) {
      return this.#once(request, target, true, send, new Answerer(request, this.#host));
    }
    return this.#repeat(request, retries, send);
  }

  /** Sends a cast. For the policy, the attempt ends when the message is in the mailbox. */
  cast(request: Request): Promise<void> {
    return this.#repeat(request, 0, async (outgoing, end) => {
      await this.#host.sendCast(outgoing);
      end?.(undefined);
    });
  }

  /** Opens a stream. For the policy, the attempt ends when the stream ends. */
  stream<Item>(request: Request, options: StreamOptions): AsyncIterator<Item> {
    return new GuardedStream<Item>((opening) =>
      this.#repeat(request, 0, (outgoing, end) =>
        this.#host.whenPresent(outgoing, () =>
          opening.first(() => this.#host.openStream<Item>(outgoing, options), outgoing.agent, end),
        ),
      ),
    );
  }

  /** Makes one attempt, or tries the fallbacks if the agent's breaker is open. */
  async #once<Result>(
    request: Request,
    agent: AgentId,
    withFallbacks: boolean,
    send: Send<Result>,
    by: Answerer,
  ): Promise<Result> {
    const { message, beganAt, options, scope } = request;
    const outgoing = new Outgoing(this.#host.self, agent, message, beganAt, request.deadlineFor(agent), options, scope);
    outgoing.hasSubstitutes = by.hasSubstitutes;
    let end: AttemptEnd | undefined;
    try {
      this.#host.checkOpen(outgoing);
      const admitted = this.policy && admit(this.policy, outgoing, by.insteadOf);
      if (admitted instanceof Promise) {
        end = await admitted;
        this.#host.checkOpen(outgoing);
      } else end = admitted;
    } catch (error) {
      end?.(error);
      // The receipt for a message of an outbox names its agent, so another agent could run it a second time.
      const mayFallBack = withFallbacks && readTicket(options?.idempotencyKey) === undefined;
      const fallbacks = mayFallBack ? fallbacksOf(error) : undefined;
      if (fallbacks === undefined || fallbacks.length === 0) throw error;
      by.insteadOf = error;
      return tryFallbacks(error, fallbacks, (fallback) => this.#once(request, fallback, false, send, by));
    }
    by.attempts += 1;
    try {
      const result = await send(outgoing, end);
      by.answered(agent);
      return result;
    } catch (error) {
      end?.(error);
      throw error;
    }
  }

  async #repeat<Result>(request: Request, retries: number, send: Send<Result>): Promise<Result> {
    const by = new Answerer(request, this.#host);
    const { options } = request;
    const host = this.#host;
    const replicas = host.replicas(request.target);
    const target = replicas ?? request.target;
    const failed: AgentId[] = [];
    let lastError: unknown;
    let unknown: QuorateError | undefined;
    let agent: AgentId | undefined = typeof target === 'string' ? target : undefined;
    let backoff: Backoff | undefined;
    for (let attempt = 0; ; ) {
      try {
        agent ??= host.choose(target as Criteria, options, failed);
      } catch (error) {
        throw lastError ?? error;
      }
      by.hasSubstitutes = unknown === undefined && failed.length + 1 < (replicas?.id.length ?? 0);
      try {
        // After an unknown outcome, only the same agent can deduplicate the key. Another agent would run the call
        // again.
        return await this.#once(request, agent, unknown === undefined, send, by);
      } catch (error) {
        // A fallback's failure is final: only the fallback knows the key, and the original agent's breaker is open.
        if (by.insteadOf !== undefined) throw error;
        // Keep reporting an unknown outcome, even if a later attempt was certainly not delivered.
        if (isQuorateError(error, 'UNKNOWN_OUTCOME')) unknown = error;
        lastError = isQuorateError(error, 'HANDLER_FAILED') ? error : (unknown ?? error);
        const mayMove = typeof target !== 'string' && unknown === undefined;
        const isMissed = by.hasSubstitutes && isQuorateError(error) && isUndelivered(error);
        if (mayMove && (isMissed || fallbacksOf(error)?.length === 0) && failed.length < maxPassedOver) {
          // No handler saw it, so this does not count as an attempt.
          failed.push(agent);
          agent = undefined;
          continue;
        }
        const hasKey = isBindingKey(options?.idempotencyKey);
        if (attempt >= retries || !invitesRetry(error, hasKey) || !host.budget.take()) throw lastError;
        host.onRetry();
        if (mayMove) {
          failed.push(agent);
          agent = undefined;
        } else {
          backoff ??= new Backoff(host.rng, firstPauseMs, longestPauseMs);
          if (!(await this.#pause(backoff.next(), request.deadlineFor(agent), options?.signal))) throw lastError;
        }
      }
      attempt += 1;
    }
  }

  /** Waits before the same agent is tried again. Returns false immediately if the deadline would pass first. */
  async #pause(ms: number, deadlineAt: number, signal: AbortSignal | undefined): Promise<boolean> {
    const { clock } = this.#host;
    if (clock.now() + ms >= deadlineAt) return false;
    await delay(clock, ms, signal); // If the caller cancelled, the next attempt reports it.
    return true;
  }
}

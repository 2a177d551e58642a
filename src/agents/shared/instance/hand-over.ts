/**
 * The waits of a durable agent that goes on elsewhere. Its queries only read. Messages wait from the moment that
 * it closes until its successor opens. So it finishes what takes long while it is still open.
 */

import type { Clock } from '../../../base/runtime/clock.ts';
import { drainClockOf, leftOfStop } from '../../../base/runtime/drain-clock.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { AgentId } from '../../../base/value.ts';
import type { Invocation } from '../../../protocols/messaging/invocation.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import { unknownOutcome } from '../../../protocols/messaging/outcome.ts';
import type { CallRunner } from '../kinds/hosted-kinds.ts';
import type { KindConfig } from '../kinds/kind-options.ts';

interface HandOverParts {
  readonly clock: Clock;
  readonly messaging: Pick<LocalMessaging, 'whenIdle' | 'dispatcher' | 'sendQueues'>;
}

/** The interval of looks at the running queries. One that may be repeated has this long to end. Milliseconds. */
const lookMs = 100;

export class HandOver {
  /** Whether the agent still takes messages. */
  isOpen = true;
  readonly #id: AgentId;
  readonly #parts: HandOverParts;
  readonly #closed = Promise.withResolvers<void>();
  /** The queries that were waited for while the agent was open. */
  #awaited: readonly Invocation[] = [];

  constructor(id: AgentId, parts: HandOverParts) {
    this.#id = id;
    this.#parts = parts;
  }

  /** Waits for the running steps, and then for the running queries that cannot be repeated. */
  async finishWork(runner: CallRunner | undefined, { stopTimeoutMs, answerMs }: KindConfig): Promise<void> {
    const clock = drainClockOf(this.#parts.clock);
    const longestMs = Math.max(stopTimeoutMs, leftOfStop(this.#parts.clock, answerMs));
    const beganAt = clock.now();
    await Promise.race([runner?.finishSteps(longestMs), this.#closed.promise]);
    this.#awaited = this.#running().filter((query) => !this.#isRepeatable(query));
    const streamsEndAt = clock.now() + stopTimeoutMs;
    const hasTime = (query: Invocation): boolean =>
      clock.now() < (query.expectsReply ? Math.max(streamsEndAt, beganAt + longestMs) : streamsEndAt);
    const isAwaited = (query: Invocation): boolean => this.#awaited.includes(query) && hasTime(query);
    while (this.isOpen && this.#running().some(isAwaited)) await this.#nextLook();
    this.close();
  }

  close(): void {
    this.isOpen = false;
    this.#closed.resolve();
  }

  /** Waits for the queries that have arrived meanwhile. Those that can be repeated go back to their senders. */
  async finishQueries(): Promise<void> {
    const { queues } = this.#parts.messaging.dispatcher;
    const isNew = (query: Invocation): boolean => !this.#awaited.includes(query);
    do {
      await this.#nextLook();
      for (const query of this.#running().filter((query) => this.#isRepeatable(query))) {
        const moved = unknownOutcome(this.#id, 'moved');
        query.fail(moved);
        query.abort(moved);
      }
    } while (this.#running().some(isNew) || queues.hasQueued(this.#id));
  }

  /** Whether a caller waits for a query that can end here. */
  get isAwaited(): boolean {
    return this.#running().some(({ expectsReply }) => expectsReply);
  }

  /** A query that waits for an action of its own agent can end only after the move, so it is left to run. */
  #running(): Invocation[] {
    const all = this.#parts.messaging.dispatcher.queues.runningIn(this.#id);
    return all.filter(
      (query) => query.abortedWith === undefined && (!query.needsOwnAgent || this.#isRepeatable(query)),
    );
  }

  #isRepeatable({ expectsReply, method }: Invocation): boolean {
    return expectsReply && this.#parts.messaging.sendQueues.isRepeatable(this.#id, method);
  }

  #nextLook(): Promise<unknown> {
    return within(drainClockOf(this.#parts.clock), lookMs, this.#parts.messaging.whenIdle(this.#id));
  }
}

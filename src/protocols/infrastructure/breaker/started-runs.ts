/** Follows the durable calls that were answered before they had run, so that a breaker learns how they end. */

import { calledMethod } from '../../../base/access/owned-ids.ts';
import { isQuorateError } from '../../../base/errors.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { AttemptEnd, AttemptInfo } from '../../messaging/call-policy.ts';
import { handlerFailed, unknownOutcome } from '../../messaging/outcome.ts';
import type { InfrastructureTools } from '../tools.ts';

/** Each run that is followed costs a subscription. So many of them say enough about their agents. */
const maxFollowed = 256;

interface Followed {
  readonly deadlineAt: number;
  giveUp(): void;
}

export class StartedRuns {
  readonly #clock: Clock;
  readonly #resultOf: NonNullable<InfrastructureTools['resultOf']>;
  /** Oldest first. */
  readonly #followed = new Set<Followed>();

  constructor(clock: Clock, resultOf: NonNullable<InfrastructureTools['resultOf']>) {
    this.#clock = clock;
    this.#resultOf = resultOf;
  }

  /**
   * Calls `end` with the outcome that a caller who waits would get. A run may wait for days, and a breaker must not
   * stay open for that long. So a probe succeeds if it has not failed by its deadline.
   */
  follow(run: string, attempt: AttemptInfo, isProbe: boolean, end: AttemptEnd): void {
    const { agent, deadlineAt } = attempt;
    const over = new AbortController();
    const finish = (error: unknown): void => {
      if (!this.#followed.delete(followed)) return;
      timer?.cancel();
      over.abort();
      end(error);
    };
    const followed = { deadlineAt, giveUp: () => finish(unknownOutcome(agent, 'cancelled')) };
    const timer = isProbe ? this.#clock.after(deadlineAt - this.#clock.now(), () => finish(undefined)) : undefined;
    this.#followed.add(followed);
    if (this.#followed.size > maxFollowed) {
      // Older runs usually end first, unless they are waiting for something.
      const [oldest = followed] = this.#followed;
      (isProbe || oldest.deadlineAt <= this.#clock.now() ? oldest : followed).giveUp();
    }
    if (over.signal.aborted) return;
    this.#resultOf(run, over.signal).then(
      () => finish(undefined),
      (error: unknown) => {
        const hasThrown = isQuorateError(error, 'WORKFLOW_FAILED') && error.data['state'] !== 'cancelled';
        finish(hasThrown ? handlerFailed(agent, calledMethod(attempt), error.cause ?? error) : error);
      },
    );
  }

  stop(): void {
    for (const followed of this.#followed) followed.giveUp();
  }
}

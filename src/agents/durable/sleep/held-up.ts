/**
 * Lets a durable call in a step wait for its agent's home, or for a host of its kind, however long that takes. That wait
 * does not count towards the call's timeout, and the run's status says what the step waits for.
 */
import { type ErrorData, isQuorateError, QuorateError } from '../../../base/errors.ts';
import { type Clock, every } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { SendQueues } from '../../../protocols/messaging/send-queues.ts';
import { heldUp } from '../../../work/workflows/handles/delays.ts';
import type { PlaceInRun } from '../../../work/workflows/run/tenure.ts';

const lookMs = 1_000;

/** Whether durable work waits out the obstacle with this data. */
export const isAwaited = (obstacle: ErrorData = {}): boolean =>
  obstacle['home'] !== undefined || obstacle['hosts'] === 0;

export class HeldUp implements Disposable {
  /** When the call was last seen to wait (`clock.now`). */
  lastAt: number | undefined;
  readonly #stop: () => void;
  readonly #clock: Clock;
  readonly #over = new AbortController();
  /** Aborts if the step is no longer wanted on this node while the call waits. */
  readonly signal: AbortSignal = this.#over.signal;

  constructor(clock: Clock, queues: SendQueues, agent: AgentId, step: NonNullable<PlaceInRun['step']>) {
    this.#clock = clock;
    let looks = 0;
    this.#stop = every(clock, lookMs, () => {
      const { why, data } = queues.obstacleOf(agent) ?? {};
      looks = isAwaited(data) ? looks + 1 : 0;
      if (looks > 0) this.lastAt = clock.now();
      // One look may just have hit an ordinary wake.
      if (looks < 2) return;
      try {
        step.holdUp(
          new QuorateError('NOT_DELIVERED', `Agent '${agent}' is not ready: ${why}.`, {
            ...data,
            agent,
            reason: heldUp,
          }),
        );
      } catch (error) {
        this.#over.abort(error);
      }
    });
  }

  [Symbol.dispose](): void {
    this.#stop();
  }

  /** Whether an attempt has only run out of time because it had to wait. */
  excuses(error: unknown): boolean {
    if (!isQuorateError(error) || error.data['reason'] !== 'deadline') return false;
    if (isAwaited(error.data)) this.lastAt = this.#clock.now();
    return this.lastAt !== undefined;
  }
}

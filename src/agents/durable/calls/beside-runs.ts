/**
 * The invitations and questions that one agent executes. The validators assign only so many at once. So while all places
 * are taken, a run that only waits is parked, although its agent stays awake.
 */

import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { maxInvitations } from '../../../work/workflows/journal/owners.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';

/** Most waits for another agent end sooner than this, and so cost no replay. Milliseconds. */
const lookMs = 250;

export class BesideRuns {
  readonly #clock: Clock;
  readonly #alarm: Alarm;
  readonly #executions = new Set<Execution>();

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#alarm = new Alarm(clock, () => this.#makeRoom());
  }

  has(execution: Execution): boolean {
    return this.#executions.has(execution);
  }

  add(execution: Execution): void {
    this.#executions.add(execution);
    execution.over.listen(() => this.#executions.delete(execution));
    this.#watch();
  }

  #watch(): void {
    if (this.#executions.size >= maxInvitations) this.#alarm.setBy(this.#clock.now() + lookMs);
  }

  #makeRoom(): void {
    for (const execution of this.#executions) if (execution.occupation === 'resting') void execution.park();
    this.#watch();
  }
}

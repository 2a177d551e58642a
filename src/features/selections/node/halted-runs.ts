/** The term `halted`. Only the node that executes a run knows that it hangs, so all members are asked. */

import { type Survey, stepMs } from '../../../base/reporting/activity.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { Condition } from '../../../base/selection/conditions.ts';
import { fieldTest } from '../../../base/selection/criteria.ts';
import type { ScanOptions } from '../api/selection.ts';
import type { IdTest, Touched } from './changes.ts';

export class HaltedRuns {
  readonly #survey: Pick<Survey, 'haltedRuns'>;
  readonly #clock: Pick<Clock, 'now'>;
  #cached: readonly [ids: Touched, until: number] | undefined;

  constructor(survey: Pick<Survey, 'haltedRuns'>, clock: Pick<Clock, 'now'>) {
    this.#survey = survey;
    this.#clock = clock;
  }

  /** Resolves with undefined if no condition names `halted`. `isFresh` is set at the start of a scan. */
  async testOf(
    conditions: readonly Condition[],
    { signal }: ScanOptions,
    isFresh: boolean,
  ): Promise<IdTest | undefined> {
    const tests = conditions.flatMap(([[field], values, op]) => (field === 'halted' ? fieldTest(op, values) : []));
    if (tests.length === 0) return undefined;
    // The nodes look at their runs once in `stepMs`, so the pages of that time share one answer.
    if (isFresh || this.#cached === undefined || this.#clock.now() >= this.#cached[1]) {
      const ids = await this.#survey.haltedRuns(signal);
      this.#cached = [new Map(ids.map((id) => [id, Number.POSITIVE_INFINITY])), this.#clock.now() + stepMs];
    }
    const [ids] = this.#cached;
    const allows = (isHalted: boolean): boolean => tests.every((passes) => passes(isHalted));
    return { only: allows(false) ? undefined : ids, passes: (id) => allows(ids.has(id)) };
  }
}

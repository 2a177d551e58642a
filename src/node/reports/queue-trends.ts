/** The recent counts of one group's queues. They show a backlog that keeps growing, and a wave of failed tasks. Pure. */

import { seriesLength, stepMs } from '../../base/reporting/activity.ts';
import { duration } from '../../base/reporting/figures.ts';
import { type Finding, warn } from '../../base/reporting/finding.ts';
import { printable } from '../../base/reporting/printable.ts';
import { shellTerm } from '../../base/terms.ts';
import type { QueuePace } from '../../protocols/coordination/primitives/tasks/pace.ts';
import { keepsGrowing } from './backlog.ts';
import { many, unheardShare, windowMs } from './trouble.ts';

type Counts = Pick<QueuePace, 'backlog' | 'done' | 'failed'>;

export class QueueTrends {
  readonly #history: ReadonlyMap<string, Counts>[] = [];
  #findings: Finding[] = [];

  /** Call it once in each step. `halted` are the queues whose backlog another finding explains. */
  add(paces: readonly QueuePace[], halted: ReadonlySet<string>): void {
    const counts = new Map(paces.map(({ queue, backlog, done, failed }) => [queue, { backlog, done, failed }]));
    if (this.#history.push(counts) > seriesLength) this.#history.shift();
    const moving = paces.filter(({ queue, next }) => next !== undefined && !halted.has(queue));
    this.#findings = [...this.#ofBacklog(moving), ...this.#ofFailed(paces)];
  }

  findings(): readonly Finding[] {
    return this.#findings;
  }

  /** Before the first step, the counts are taken to have been as they were then. */
  #ago(queue: string, steps: number): Counts {
    return (this.#history.at(-1 - steps) ?? this.#history[0])?.get(queue) ?? { backlog: 0, done: 0, failed: 0 };
  }

  #ofBacklog(paces: readonly QueuePace[]): Finding[] {
    const growing = paces.filter(({ queue }) => keepsGrowing((steps) => this.#ago(queue, steps).backlog));
    const [longest] = growing.sort((a, b) => b.backlog - a.backlog);
    if (longest === undefined) return [];
    const { queue, backlog } = longest;
    const found = `the queue '${queue}' keeps growing: ${backlog} tasks are ready, and ${this.#ago(queue, 60_000 / stepMs).backlog} were a minute ago`;
    const advice = `Tasks arrive faster than they end. See whose they are, also by a field such as input.tenant: quorate tasks list ${shellTerm('queue', queue)} state=ready --count-by group,subject`;
    return [warn('backlog', printable(found), printable(advice))];
  }

  /** Retries and deletions lower a count, so it is compared with its lowest in the window. */
  #ofFailed(paces: readonly QueuePace[]): Finding[] {
    const riseOf = (pace: QueuePace, field: 'done' | 'failed'): number =>
      pace[field] -
      Math.min(...Array.from({ length: windowMs / stepMs + 1 }, (_, ago) => this.#ago(pace.queue, ago)[field]));
    const waves = paces
      .filter(({ failed }) => failed >= many)
      .map((pace) => ({ queue: pace.queue, failed: riseOf(pace, 'failed'), done: riseOf(pace, 'done') }))
      .filter(({ failed, done }) => failed >= Math.max(many, (failed + done) * unheardShare));
    const [worst, second] = waves.sort((a, b) => b.failed - a.failed);
    if (worst === undefined) return [];
    const found = `in the last ${duration(windowMs)}, ${worst.failed} tasks of the queue '${worst.queue}' have failed for good${second ? ', and so have those of others' : ''}`;
    const advice = `Count them with: quorate tasks list ${shellTerm('queue', worst.queue)} state=failed --count-by error`;
    return [warn('tasks', printable(found), printable(advice))];
  }
}

/** One command or deadline of the journal, and what it has touched. Nothing here outlives it. */
import type { RowContext, Rows } from '../../../protocols/store/declare.ts';
import type { Run } from './run.ts';
import { Runs } from './runs.ts';
import { Workers } from './workers.ts';

/** The most runs that one change assigns or cancels. Each takes about ten rows. */
export const maxRunsAtOnce = 64;

export class Change {
  readonly context: RowContext;
  readonly rows: Rows;
  readonly time: number;
  readonly runs: Runs;
  readonly workers: Workers;
  /** Runs with work that may be long: children to cancel, or rows to delete. See `deferred-work.ts`. */
  readonly deferred = new Set<Run>();
  /** The agents whose next run may be able to go on. See `agent-runs.ts`. */
  readonly agents = new Set<string>();

  constructor(context: RowContext) {
    this.context = context;
    this.rows = context.rows;
    this.time = context.time;
    this.runs = new Runs(context.rows);
    this.workers = new Workers(context.rows);
  }

  save(): void {
    this.runs.save();
    this.workers.save();
  }
}

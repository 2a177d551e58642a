/** The public types of `schedules.select`. */

import type { Where } from '../../../base/selection/conditions.ts';
import type { ScheduleStatus } from '../../../work/schedules/schedules.ts';
import type { ScheduleChanges } from '../../bulk/api/changes.ts';
import type { SelectedItem, Selection } from './selection.ts';

export interface SelectsSchedules {
  /**
   * Selects schedules, the alarms of agents and delayed messages by the fields of `SelectedSchedule`, and by `input.*`.
   * Throws `INVALID_CRITERIA` for a term that is empty or mistyped.
   *
   * @example
   * await mesh.schedules.select('type=alarm kind=sensor everyMs<5000').pause();
   */
  select(where: Where): ScheduleSelection;
}

/** In each home, schedules come by name, and then alarms and messages by agent. */
export interface ScheduleSelection extends Selection<SelectedSchedule>, ScheduleChanges {}

export interface SelectedSchedule extends SelectedItem {
  /** The name that `schedules.get` takes. That of a message is the id that its run will have. */
  readonly id: string;
  readonly type: 'schedule' | 'alarm' | 'message';
  /** The name of a schedule, or the one that an agent has given to its alarm. */
  readonly name?: string | undefined;
  /** A message is always `active`. */
  readonly state: ScheduleStatus['state'];
  /** What it starts: a call of an agent, a workflow, or a task in a queue. */
  readonly agent?: string | undefined;
  readonly kind?: string | undefined;
  readonly action?: string | undefined;
  readonly workflow?: string | undefined;
  readonly queue?: string | undefined;
  /** The agent, or else the run, that has sent a message. */
  readonly from?: string | undefined;
  readonly cron?: string | undefined;
  readonly everyMs?: number | undefined;
  /** For what happens once: the time from `changedAt` until then. */
  readonly delayMs?: number | undefined;
  readonly nextAt?: number | undefined;
  /** When it was set or sent. */
  readonly changedAt: number;
  /** The number under which a message is stored. @internal */
  readonly parcel?: number | undefined;
}

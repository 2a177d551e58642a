/** The alarms whose latest call has failed for good. Health shows them until a call succeeds, or they are deleted. */

import { type RowContext, type RowReader, table } from '../../protocols/store/declare.ts';
import { workRules } from '../rules.ts';
import { entryAt } from '../workflows/journal/rows/entries.ts';
import { findRun } from '../workflows/journal/rows/run.ts';
import { alarmsQueue, alarmsTopic, type FailedAlarms } from './commands.ts';
import { payerOf, type Schedule } from './store.ts';
import { stateOfTask } from './targets.ts';

export interface StartedCall extends Pick<Schedule, 'name' | 'owner'> {
  /** The key of its task. */
  readonly id: string;
  /** If its method is durable: the id of the run, which outlasts the task. */
  readonly run?: string | undefined;
}

const failed = table<[name: string], readonly [token: number, id: string, run: string | undefined]>('schedules.failed');
const maxCounted = 100;

/** Returns a state of tasks. A run that somebody has rerun counts as cancelled. */
export function stateOfCall(rows: RowReader, call: Pick<StartedCall, 'id' | 'run'>): string | undefined {
  if (call.run === undefined) return stateOfTask(rows, alarmsQueue, call.id);
  const run = findRun(rows, call.run);
  return run && (run.rerunAs === undefined ? (run.ended ?? 'running') : 'cancelled');
}

export function noteFailure({ rows, emit, follows }: RowContext, token: number, call: StartedCall): void {
  if ((rows.get(failed, [call.name])?.[0] ?? 0) > token) return;
  rows.put(failed, [call.name], [token, call.id, call.run], payerOf(call));
  emit(alarmsTopic, !follows(workRules.alarmEvents));
}

/** Forgets the failure of this call, or of an earlier one. */
export function forgetFailure({ rows, emit, follows }: RowContext, token: number, name: string): void {
  const [failedCall] = rows.get(failed, [name]) ?? [];
  if (failedCall === undefined || failedCall > token) return;
  rows.delete(failed, [name]);
  if (follows(workRules.alarmEvents)) emit(alarmsTopic, false);
}

export function failedAlarms(rows: RowReader): FailedAlarms {
  const noted = Array.from(rows.range(failed, []).take(maxCounted), ([, [, id, run]]) => ({ id, run }));
  const [first, ...others] = noted.filter((call) => stateOfCall(rows, call) === 'failed');
  const run = first?.run === undefined ? undefined : findRun(rows, first.run);
  return first && { count: 1 + others.length, key: first.id, failure: run && entryAt(rows, run, run.length - 1).value };
}

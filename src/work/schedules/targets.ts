/**
 * What a tick can start. Each kind is a command and a query of another reducer, so that starting the work and advancing
 * the schedule are one transaction. A new kind needs a case here, in `Target`, and in `definition.ts`.
 */
import * as v from 'valibot';
import { TasksReducer } from '../../protocols/coordination/primitives/tasks/reducer.ts';
import type { RowReader } from '../../protocols/store/declare.ts';
import type { Sent } from '../../protocols/store/store.ts';
import { isDropped } from '../workflows/journal/owners.ts';
import { findRun } from '../workflows/journal/rows/run.ts';
import { isAlarm } from './alarm-names.ts';
import { alarmsQueue, callBackoffMs, callsQueue, type ShownTick, type Target } from './commands.ts';

/** The queue of a task, or undefined for a run. */
export type TargetQueue = string | undefined;

const ofCalls = { group: undefined, priority: 0, backoffMs: callBackoffMs };

export function queueOf(schedule: string, target: Target): TargetQueue {
  if (target.kind === 'workflow') return undefined;
  if (target.kind === 'queue') return target.name;
  return isAlarm(schedule) ? alarmsQueue : callsQueue;
}

export function startCommand(target: Target, queue: TargetQueue, id: string, input: Uint8Array): Sent {
  if (target.kind === 'workflow') return { kind: 'journal.start', id, workflow: target.name, input, generated: true };
  const { group, priority, backoffMs } = target.kind === 'queue' ? target : ofCalls;
  const task = { key: id, input, group, priority, after: [], notBefore: 0, attempts: target.attempts, backoffMs };
  return { kind: 'tasks.add', queue, tasks: [task], ...(queue === alarmsQueue && { keep: { doneMs: 0 } }) };
}

export const cancelCommand = (queue: TargetQueue, id: string): Sent =>
  queue === undefined ? { kind: 'journal.tell', id, what: 'cancel' } : { kind: 'tasks.cancel', queue, key: id };

// It keeps all its state in rows, so any instance can answer.
const tasks = new TasksReducer();

const work = v.object({ state: v.string(), error: v.fallback(v.optional(v.string()), undefined) });
const ends = ['done', 'failed', 'cancelled'] as const;

export function stateOfTask(rows: RowReader, queue: string, key: string): string | undefined {
  const answer = tasks.query({ kind: 'tasks.get', queue, key }, rows);
  return answer.ok ? v.parse(v.optional(work), answer.value)?.state : undefined;
}

export function stateOfWork(rows: RowReader, queue: TargetQueue, id: string): Pick<ShownTick, 'state' | 'error'> {
  if (queue === undefined) {
    const run = findRun(rows, id);
    return run === undefined || isDropped(rows, run)
      ? { state: 'forgotten' }
      : { state: run.ended ?? 'open', error: undefined };
  }
  const answer = tasks.query({ kind: 'tasks.get', queue, key: id }, rows);
  if (!answer.ok || answer.value === undefined) return { state: 'forgotten' };
  const { state, error } = v.parse(work, answer.value);
  return { state: ends.find((end) => end === state) ?? 'open', error: state === 'done' ? undefined : error };
}

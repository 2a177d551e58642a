/** The rows of schedules. Each schedule has a deadline, or a place in the queue of those that are due, or neither. */

import type { NodeId } from '../../base/identity/node-id.ts';
import { type Payer, type RowContext, type RowReader, table, timeOfDate } from '../../protocols/store/declare.ts';
import { workRules } from '../rules.ts';
import { alarmsPrefix, isAlarm } from './alarm-names.ts';
import { type Blocker, blockedTopic, dueTopic, maxOverlapMs, maxScheduleName, type Span } from './commands.ts';
import { dueDate, followDate, startedUntil } from './corrections.ts';
import type { PastTick, Schedule, Work } from './schedule.ts';
import { stateOfWork } from './targets.ts';
import { tickId } from './tick-id.ts';

export type { PastTick, Schedule, Work };

export const schedules = table<[name: string], Schedule>('schedules.schedule');
export const inputs = table<[name: string], Uint8Array>('schedules.input');
/** The schedules that a node must fire, each with the agreed date at which it was put here. */
export const due = table<[version: number], readonly [name: string, since: number]>('schedules.due');
/** The alarms of each subject, under the ring `''`, and their rings (`alarm-subjects.ts`). */
export const alarmsBySubject = table<[subject: string, name: string, ring: string]>('schedules.subject');
/** The alarms by their `suspendedBy`. */
export const suspended = table<[ban: string, name: string]>('schedules.suspended');
export const stalled = table<[name: string]>('schedules.stalled');
/** Exists while schedules are due: the deadline of the next reminder, and how many went unheeded. */
const reminders = table<[], readonly [at: number, round: number]>('schedules.reminder');

/** The key of the reminder's deadline. Those of schedules are names, and those of the calls of alarms are tokens. */
export const reminderKey = 0;
const remindMs = 1_000;

/** One account for each node: an account for each schedule would cost more than the schedule. */
export const payerOf = ({ owner }: Pick<Schedule, 'owner'>): Payer => ({ node: owner, name: 'schedules' });
const nobody: Payer = { node: '' as NodeId, name: '' };

/** The name of an alarm may be too long for an id. The token keeps that unique. */
export const idOf = ({ name }: Schedule, [at, token]: Work): string =>
  tickId(isAlarm(name) ? name.slice(alarmsPrefix.length).slice(0, maxScheduleName).toWellFormed() : name, at, token);

export const openWork = (rows: RowReader, schedule: Schedule): Work[] =>
  schedule.open.filter((work) => stateOfWork(rows, work[2], idOf(schedule, work)).state === 'open');

/** Returns the work that has kept the latest tick from starting, if it is still open. */
export function blockerOf(rows: RowReader, schedule: Schedule): Blocker | undefined {
  const { isPaused, definition, queued, recent } = schedule;
  if (isPaused || definition.overlap === 'allow' || (queued.length === 0 && recent[0]?.[0] !== 'skipped'))
    return undefined;
  const [work] = openWork(rows, schedule);
  return work && { at: work[0], id: idOf(schedule, work), queue: work[2] };
}

/** Returns the date up to which the next ticks do not start, because they did before the date was set back. */
export function silentUntil(schedule: Schedule): number | undefined {
  const { next, cursor, isPaused } = schedule;
  return isPaused || next === undefined || next === cursor ? undefined : startedUntil(schedule, next);
}

/** Returns the time whose ticks a node must compute, for a schedule that has been due since `since`. */
export function spanOf(schedule: Schedule, since: number): Span | undefined {
  const { next, former, definition, createdAt: origin, cursor: after } = schedule;
  if (next === undefined || next > since) return undefined;
  const [timing, upTo] = former[0] ?? [definition.timing, since];
  return { timing, origin, after, upTo };
}

/** Returns a pause that grows with the time that was waited already. */
export const backoffAfter = (waitedMs: number, leastMs: number, mostMs: number): number =>
  Math.min(Math.max(Math.floor(waitedMs / 10), leastMs), mostMs);

function wakeDate(context: RowContext, schedule: Schedule): number | undefined {
  const { rows, date } = context;
  const { isPaused, problem, queued, definition } = schedule;
  const next = dueDate(schedule, context);
  if (isPaused || schedule.suspendedBy !== undefined) return undefined;
  if (problem !== undefined) return problem.retryAt;
  if (queued.length === 0) return next;
  if (definition.overlap === 'allow' || openWork(rows, schedule).length === 0) return date;
  // Runs and tasks know nothing of schedules, so the validators look again until the work has ended.
  const last = schedule.recent.find((tick) => typeof tick[1] !== 'number');
  const waitedMs = date - Number(last?.[2] ?? queued[0]);
  return Math.min(next ?? Number.POSITIVE_INFINITY, date + backoffAfter(waitedMs, 250, 30_000));
}

/** Writes a schedule, and arranges for it to become due. */
export function save(context: RowContext, schedule: Schedule): void {
  followDate(schedule, context);
  const { rows, date } = context;
  const { name } = schedule;
  const payer = payerOf(schedule);
  // An alarm that will not ring again leaves no row.
  if (isAlarm(name) && schedule.next === undefined && schedule.queued.length === 0) {
    remove(context, schedule);
    return;
  }
  const blocker =
    context.follows(workRules.blockers) && schedule.problem === undefined ? blockerOf(rows, schedule) : undefined;
  const isBlocked = blocker !== undefined && date - blocker.at >= maxOverlapMs;
  if (isBlocked && rows.get(stalled, [name]) === undefined) context.emit(blockedTopic, [name, blocker]);
  dequeue(context, schedule);
  schedule.version = context.nextToken();
  const at = wakeDate(context, schedule);
  schedule.wakeAt = at !== undefined && at > date ? timeOfDate(at, context) : undefined;
  if (schedule.wakeAt !== undefined) context.schedule({ at: schedule.wakeAt, key: name, kind: 'timer' }, payer);
  else if (at !== undefined) rows.put(due, [schedule.version], [name, date], payer);
  if (schedule.problem !== undefined || isBlocked || silentUntil(schedule) !== undefined)
    rows.put(stalled, [name], true, payer);
  rows.put(schedules, [name], schedule, payer);
}

export function setSubject({ rows }: RowContext, schedule: Schedule, subject: string | undefined): void {
  if (schedule.subject !== undefined) rows.delete(alarmsBySubject, [schedule.subject, schedule.name, '']);
  if (subject === undefined) delete schedule.subject;
  else {
    schedule.subject = subject;
    rows.put(alarmsBySubject, [subject, schedule.name, ''], true, payerOf(schedule));
  }
}

export function setSuspension({ rows }: RowContext, schedule: Schedule, ban: string | undefined): void {
  if (schedule.suspendedBy !== undefined) rows.delete(suspended, [schedule.suspendedBy, schedule.name]);
  if (ban === undefined) delete schedule.suspendedBy;
  else {
    schedule.suspendedBy = ban;
    schedule.problem = undefined;
    rows.put(suspended, [ban, schedule.name], true, payerOf(schedule));
  }
}

export function remove(context: RowContext, schedule: Schedule): void {
  setSuspension(context, schedule, undefined);
  setSubject(context, schedule, undefined);
  dequeue(context, schedule);
  context.rows.delete(schedules, [schedule.name]);
  context.rows.delete(inputs, [schedule.name]);
}

function dequeue({ rows, unschedule }: RowContext, { name, version, wakeAt }: Schedule): void {
  if (wakeAt === undefined) rows.delete(due, [version]);
  else unschedule({ at: wakeAt, key: name, kind: 'timer' });
  rows.delete(stalled, [name]);
}

/**
 * Tells the nodes when schedules become due, and again each second until none is. So no node polls, and a lost event or
 * a dead node costs a second. Call it after every change.
 */
export function announce(context: RowContext, cause: 'change' | 'progress' | 'reminder'): void {
  const { rows, time } = context;
  const [at, round = 0] = rows.get(reminders, []) ?? [];
  if (rows.first(due, []) === undefined) {
    if (at === undefined) return;
    rows.delete(reminders, []);
    context.unschedule({ at, key: reminderKey, kind: 'timer' });
  } else if (at === undefined || cause === 'reminder') {
    rows.put(reminders, [], [time + remindMs, round + 1], nobody);
    context.schedule({ at: time + remindMs, key: reminderKey, kind: 'timer' }, nobody);
    context.emit(dueTopic, round);
  } else if (cause === 'progress' && round > 0) rows.put(reminders, [], [at, 0], nobody);
}

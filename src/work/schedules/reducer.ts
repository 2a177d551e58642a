/**
 * Schedules in rows. A deadline puts a schedule into the queue of those that are due. A node then computes its ticks, and
 * one command moves the cursor past them and starts their work.
 *
 * Invariants:
 * - The cursor goes back only with the date (`corrections.ts`).
 * - Work starts only in the transaction that moves it, or that takes a queued tick.
 * - No work starts before the agreed date of its tick.
 * - The reducer evaluates no cron expression and no time zone.
 * - No command, query or deadline touches more rows because there are more schedules.
 */

import { encodeValue } from '../../base/encoding/codec.ts';
import { isSameStored } from '../../base/encoding/same-value.ts';
import {
  type Answer,
  done,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  storeRules,
} from '../../protocols/store/declare.ts';
import { holderToken } from '../holds.ts';
import { checkCall, follow, recallAll, recallUnrung, ring, withdrawAll, withdrawWaiting } from './alarm-calls.ts';
import { isAlarm } from './alarm-names.ts';
import { checkRing, followBan, setterOf } from './alarm-subjects.ts';
import {
  type CommandOf,
  maxTime,
  refused,
  type ScheduleCommand,
  type ScheduleQuery,
  scheduleCommands,
  scheduleQueries,
} from './commands.ts';
import { maxRetryMs } from './corrections.ts';
import { fire, restart, start } from './firing.ts';
import { answerTo, namesIn } from './queries.ts';
import {
  announce,
  backoffAfter,
  due,
  inputs,
  openWork,
  payerOf,
  reminderKey,
  remove,
  type Schedule,
  save,
  schedules,
  setSubject,
  spanOf,
} from './store.ts';

const maxFormer = 8;
const maxDeleted = 100;

export class SchedulesReducer implements RowReducer<ScheduleCommand, ScheduleQuery> {
  readonly name = 'schedules';
  readonly commands = scheduleCommands;
  readonly queries = scheduleQueries;

  quotaClassOf(command: ScheduleCommand): QuotaClass {
    const begins = ['schedules.set', 'schedules.trigger', 'schedules.fire'].includes(command.kind);
    // The others add a bounded amount to a schedule that exists.
    return begins ? 'new' : 'end';
  }

  apply(command: ScheduleCommand, context: RowCommandContext): Answer {
    const answer = perform(context, command);
    announce(context, 'version' in command ? 'progress' : 'change');
    return answer;
  }

  query(query: ScheduleQuery, rows: RowReader): Answer {
    return done(answerTo(query, rows));
  }

  redate(deadline: RowDeadline, context: RowContext): void {
    if (typeof deadline.key === 'string') this.expire(deadline, context);
  }

  expire({ key, kind }: RowDeadline, context: RowContext): void {
    if (kind === 'retention') {
      checkRing(context, String(key));
      return;
    }
    const schedule = typeof key === 'string' ? context.rows.get(schedules, [key]) : undefined;
    if (schedule !== undefined) save(context, schedule);
    else if (typeof key === 'number' && key !== reminderKey) checkCall(context, key);
    announce(context, key === reminderKey ? 'reminder' : 'change');
  }
}

function perform(context: RowCommandContext, command: ScheduleCommand): Answer {
  if (command.kind === 'schedules.deleteAll') return deleteAll(context, command.prefix);
  if (command.kind === 'schedules.ring') return done(ring(context, command.token));
  if (command.kind === 'schedules.follow') return done(follow(context, command.token, command.run));
  const { name } = command;
  const [agent, token = 0] = ('holder' in command && command.holder) || [];
  if (agent !== undefined && (holderToken(context.rows, agent) ?? 0) > token)
    return refused('GRANT_LOST', { reason: 'replaced' });
  const schedule = context.rows.get(schedules, [name]);
  if (command.kind === 'schedules.set') return set(context, schedule, withDelay(command, context.date));
  if (command.kind === 'schedules.delete') {
    if (schedule !== undefined) remove(context, schedule);
    const wasPending = isAlarm(name) && (command.recalls ? recallAll : withdrawWaiting)(context, name);
    return done(wasPending || schedule !== undefined);
  }
  if ('version' in command)
    return schedule?.version === command.version ? onDue(context, schedule, command) : done(false);
  if (schedule === undefined) return refused('NOT_FOUND', { name });
  if (command.kind === 'schedules.followBan') {
    followBan(context, schedule);
    save(context, schedule);
    return done();
  }
  if (command.kind !== 'schedules.trigger') return pause(context, schedule, command.kind === 'schedules.pause');
  schedule.open = openWork(context.rows, schedule);
  const answer = start(context, schedule, context.date, 'triggered');
  save(context, schedule);
  return answer;
}

const isSame = (a: unknown, b: unknown): boolean => Buffer.compare(encodeValue(a), encodeValue(b)) === 0;

function withDelay(command: CommandOf<'set'>, date: number): CommandOf<'set'> {
  const { definition, delayMs } = command;
  if (delayMs === undefined) return command;
  return { ...command, definition: { ...definition, timing: { at: Math.min(date + delayMs, maxTime) } } };
}

function set(context: RowCommandContext, known: Schedule | undefined, command: CommandOf<'set'>): Answer {
  const { rows, date, client } = context;
  const { name, definition, input } = command;
  // The server takes over a suspended alarm by setting it again.
  if (known !== undefined && known.suspendedBy === undefined && isSame(known.definition, definition)) {
    if (isSameStored(rows.get(inputs, [name]) as Uint8Array, input)) return done('unchanged');
  }
  if (command.recalls) recallUnrung(context, name);
  const schedule = known ?? newSchedule(context, command);
  const isRetimed = !isSame(schedule.definition.timing, definition.timing);
  // An alarm is replaced whole: no tick of its former timing starts, and its intervals count from now.
  if (isRetimed && isAlarm(name)) Object.assign(schedule, { createdAt: date, cursor: date, recent: [] });
  else if (isRetimed) retireTiming(schedule, date);
  Object.assign(schedule, { definition, owner: client, changedAt: date });
  if (context.follows(storeRules.dates)) schedule.isDelay = command.delayMs !== undefined;
  if (isRetimed) delete schedule.stretches;
  if (schedule.problem !== undefined) schedule.problem = { ...schedule.problem, retryAt: date };
  if (known === undefined || isRetimed) restart(schedule);
  rows.put(inputs, [name], input, payerOf(schedule));
  if (isAlarm(name)) {
    setSubject(context, schedule, setterOf(rows, command));
    followBan(context, schedule);
  }
  save(context, schedule);
  return done(known === undefined ? 'created' : 'changed');
}

/** Ends the present timing now. If ticks of it may be due, it is kept until a node has computed them. */
function retireTiming(schedule: Schedule, date: number): void {
  const { next, former, isPaused, definition } = schedule;
  if (isPaused || next === undefined || next > date) schedule.cursor = date;
  // Beyond the limit, the new timing takes the place of the present one from its beginning.
  else if (former.length < maxFormer) former.push([definition.timing, date]);
}

const newSchedule = ({ date, client }: RowCommandContext, { name, definition }: CommandOf<'set'>): Schedule => ({
  name,
  createdAt: date,
  changedAt: date,
  owner: client,
  definition,
  version: 0,
  isPaused: false,
  cursor: date,
  next: undefined,
  former: [],
  queued: [],
  open: [],
  recent: [],
  counts: { started: 0, missed: 0, skipped: 0 },
  problem: undefined,
  wakeAt: undefined,
});

function pause(context: RowContext, schedule: Schedule, isPaused: boolean): Answer {
  if (schedule.isPaused === isPaused) return done();
  const hasEnded = schedule.next === undefined;
  Object.assign(schedule, { isPaused, cursor: context.date, former: [], problem: undefined });
  if (!hasEnded) restart(schedule);
  save(context, schedule);
  return done();
}

function onDue(context: RowCommandContext, schedule: Schedule, command: CommandOf<'fire' | 'stall'>): Answer {
  const { rows, date } = context;
  const [, dueSince] = rows.get(due, [schedule.version]) ?? [];
  if (dueSince === undefined) return done(false);
  let answer = done(true);
  // The date was set back while the schedule was due.
  if (dueSince > date) answer = done(false);
  else if (command.kind === 'schedules.fire')
    answer = fire(context, schedule, spanOf(schedule, dueSince), command.plan);
  else {
    const since = schedule.problem?.since ?? date;
    const retryAt = date + backoffAfter(date - since, 2_000, maxRetryMs);
    schedule.problem = { since, retryAt, code: command.code, message: command.message };
  }
  save(context, schedule);
  return answer;
}

function deleteAll(context: RowCommandContext, prefix: string): Answer {
  const names = [...namesIn(context.rows, schedules, prefix).take(maxDeleted)];
  for (const name of names) remove(context, context.rows.get(schedules, [name]) as Schedule);
  return done({
    deleted: names.length,
    isLast: names.length < maxDeleted && (!isAlarm(prefix) || withdrawAll(context, prefix)),
  });
}

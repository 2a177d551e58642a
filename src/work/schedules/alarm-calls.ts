/**
 * The calls that alarms have started, by the alarm's name. A call outlasts an alarm that rang once or was replaced, and
 * must still be found when its agent is deleted. Each row goes soon after its task or run.
 */

import { numbers } from '../../protocols/coordination/primitives/tasks/task.ts';
import { type RowCommandContext, type RowContext, type RowReader, table } from '../../protocols/store/declare.ts';
import { workRules } from '../rules.ts';
import { alarmsQueue, alarmsTopic } from './commands.ts';
import { forgetFailure, noteFailure, type StartedCall, stateOfCall } from './failed-alarms.ts';
import { backoffAfter, payerOf, type Schedule } from './store.ts';
import { stateOfTask } from './targets.ts';

interface AlarmCall extends StartedCall {
  /** Its failure is noted, and must not come back after a later call has succeeded. */
  readonly isNoted?: boolean;
  readonly startedAt: number;
  /** The time of its deadline, whose key is the token. */
  readonly checkAt: number;
  /** `rung`: its handler has begun at least once. `last`: its alarm was deleted since, so that does not begin again. */
  readonly phase?: 'rung' | 'last';
}

const calls = table<[token: number], AlarmCall>('schedules.call');
const byName = table<[name: string, token: number]>('schedules.callOf');

const dayMs = 86_400_000;
/** The failure of a long run is found at most this late. */
const runCheckMs = 3_600_000;
/** The most calls that one command withdraws. */
const maxWithdrawn = 25;

export function noteCall(context: RowContext, { name, owner }: Schedule, token: number, id: string): void {
  context.rows.put(byName, [name, token], true, payerOf({ owner }));
  checkIn(context, token, { name, owner, id, startedAt: context.time }, 2_000);
}

/** Returns the name of the alarm that has started a call. */
export const alarmOfCall = (rows: RowReader, token: number): string | undefined => rows.get(calls, [token])?.name;

/** Returns whether an alarm whose name starts with `prefix` has a call that is open, or has failed. */
export const hasCallsUnder = (rows: RowReader, prefix: string): boolean =>
  rows.first(byName, [], { from: [prefix] })?.[0][0].startsWith(prefix) === true;

/** Returns the number of a call's task. */
export function taskOfCall(rows: RowReader, token: number): number | undefined {
  const call = rows.get(calls, [token]);
  return call && rows.get(numbers, [alarmsQueue, call.id]);
}

/** Returns whether the latest call of an alarm goes on as a durable call. */
export function hasOpenRun(rows: RowReader, name: string): boolean {
  const [key] = rows.first(byName, [name], { reverse: true }) ?? [];
  const call = key && rows.get(calls, [key[1]]);
  return call?.run !== undefined && stateOfCall(rows, call) === 'running';
}

function checkIn(context: RowContext, token: number, call: Omit<AlarmCall, 'checkAt'>, ms: number): void {
  const checkAt = context.time + ms;
  context.rows.put(calls, [token], { ...call, checkAt }, payerOf(call));
  context.schedule({ at: checkAt, key: token, kind: 'timer' }, payerOf(call));
}

/** Handles the deadline of a call. One that has failed stays with its task, since that can be retried. */
export function checkCall(context: RowContext, token: number): void {
  const call = context.rows.get(calls, [token]);
  if (call === undefined) return;
  const state = stateOfCall(context.rows, call);
  if (state === undefined || state === 'done' || state === 'cancelled') {
    forget(context, token, call);
    return;
  }
  const isNew = state === 'failed' && context.follows(workRules.failedAlarms) && !call.isNoted && call.phase !== 'last';
  if (isNew) noteFailure(context, token, call);
  const pauseMs = backoffAfter(context.time - call.startedAt, 5_000, call.run === undefined ? dayMs : runCheckMs);
  checkIn(context, token, isNew ? { ...call, isNoted: true } : call, state === 'failed' ? dayMs : pauseMs);
}

/** Looks at a call soon, however old it is. Returns false if it is gone. */
export function follow(context: RowContext, token: number, run: string | undefined): boolean {
  const call = context.rows.get(calls, [token]);
  if (call === undefined) return false;
  context.unschedule({ at: call.checkAt, key: token, kind: 'timer' });
  checkIn(context, token, { ...call, run, startedAt: context.time, isNoted: false }, run === undefined ? 0 : 2_000);
  return true;
}

function forget(context: RowContext, token: number, { name }: AlarmCall): void {
  const { rows } = context;
  forgetFailure(context, token, name);
  rows.delete(calls, [token]);
  rows.delete(byName, [name, token]);
}

/** Withdraws some calls of the alarms whose names start with `prefix`. Returns false if there may be more. */
export function withdrawAll(context: RowCommandContext, prefix: string): boolean {
  const tokens: number[] = [];
  for (const [[name, token]] of context.rows.range(byName, [], { from: [prefix] })) {
    if (!name.startsWith(prefix) || tokens.push(token) === maxWithdrawn) break;
  }
  for (const token of tokens) withdraw(context, token);
  return tokens.length < maxWithdrawn;
}

/** Withdraws the latest calls of one alarm, unless they are under way: a handler may delete its own alarm. */
export function withdrawWaiting(context: RowCommandContext, name: string): boolean {
  const { rows } = context;
  const latest = [...rows.range(byName, [name], { reverse: true }).take(maxWithdrawn)].map(([[, token]]) => token);
  const waiting = latest.filter((token) => {
    const state = stateOfTask(rows, alarmsQueue, (rows.get(calls, [token]) as AlarmCall).id);
    return state === 'waiting' || state === 'ready';
  });
  for (const token of waiting) withdraw(context, token);
  return waiting.length > 0;
}

/** Returns whether the handler of a call may begin. */
export function ring({ rows }: RowContext, token: number): boolean {
  const call = rows.get(calls, [token]);
  if (call === undefined || call.phase === 'last') return false;
  rows.put(calls, [token], { ...call, phase: 'rung' }, payerOf(call));
  return true;
}

/** Yields the calls of one alarm, the latest first. */
const callsOf = ({ rows }: RowContext, name: string) =>
  rows
    .range(byName, [name], { reverse: true })
    .map(([[, token]]) => [token, rows.get(calls, [token]) as AlarmCall] as const);

/** Withdraws the calls of an alarm that is replaced, unless they have rung: a handler may set its own alarm again. */
export function recallUnrung(context: RowCommandContext, name: string): void {
  const latest = [...callsOf(context, name).take(maxWithdrawn)];
  for (const [token, { phase }] of latest) if (phase === undefined) withdraw(context, token);
}

/** Keeps all calls of a deleted alarm from beginning. Returns whether one was waiting, or 'more' if some may be left. */
export function recallAll(context: RowCommandContext, name: string): boolean | 'more' {
  const { rows } = context;
  const latest = [
    ...callsOf(context, name)
      .filter(([, { phase }]) => phase !== 'last')
      .take(maxWithdrawn),
  ];
  let wasWaiting = false;
  for (const [token, call] of latest) {
    const state = stateOfTask(rows, alarmsQueue, call.id);
    // A handler may delete its own alarm, and goes on.
    if (state === 'running' && call.phase === 'rung')
      rows.put(calls, [token], { ...call, phase: 'last' }, payerOf(call));
    else {
      wasWaiting ||= state === 'waiting' || state === 'ready' || state === 'running';
      withdraw(context, token);
    }
  }
  return latest.length === maxWithdrawn ? 'more' : wasWaiting;
}

function withdraw(context: RowCommandContext, token: number): void {
  const call = context.rows.get(calls, [token]) as AlarmCall;
  const task = { queue: alarmsQueue, key: call.id };
  if (stateOfTask(context.rows, alarmsQueue, call.id) === 'running') context.emit(alarmsTopic, call.id);
  // Neither command is ever refused.
  for (const kind of ['tasks.cancel', 'tasks.delete']) context.forward({ kind, ...task }, call.owner);
  context.unschedule({ at: call.checkAt, key: token, kind: 'timer' });
  forget(context, token, call);
}

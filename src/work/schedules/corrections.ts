/**
 * What becomes of a schedule when the date is set back. A cron expression names dates, so its cursor returns to the
 * present, and passes over the ticks that it has started before. An interval or a delay keeps its length. It is moved
 * only when it falls due, so a clock that is wrong for a moment leaves no trace.
 */

import { type Dates, endOfDelay } from '../../protocols/store/declare.ts';
import type { Schedule } from './schedule.ts';

/** Missed ticks end a stretch. Only the latest stretches are kept. */
const maxStretches = 8;
const yearMs = 365 * 86_400_000;

/** Returns the end of the stretch in which this tick has been started, if it has. */
export const startedUntil = ({ stretches }: Schedule, tick: number): number | undefined =>
  stretches?.find(([from, to]) => from <= tick && tick <= to)?.[1];

/** Records that no tick from `from` to `to` may start again. Call it before the cursor moves. */
export function noteStarted(schedule: Schedule, from: number, to: number, followsCursor: boolean): void {
  const stretches = schedule.stretches ?? [];
  const continued = followsCursor ? stretches.find(([, end]) => end === schedule.cursor) : undefined;
  const others = stretches.filter((stretch) => stretch !== continued);
  schedule.stretches = [[continued?.[0] ?? from, to] as const, ...others].slice(0, maxStretches);
}

/** Returns the date at which the next tick is due. */
export function dueDate({ next, cursor, changedAt, isDelay, definition }: Schedule, dates: Dates): number | undefined {
  if (next === undefined || 'cron' in definition.timing) return next;
  if ('everyMs' in definition.timing) return endOfDelay(cursor, next, dates);
  // An alarm from before the rule `dates` has no `isDelay`. But if it was set under a clock that was years ahead,
  // for a still later date, then that date was computed from the wrong clock.
  const isRelative = isDelay === true || (changedAt - dates.date > yearMs && next >= changedAt);
  return isRelative ? endOfDelay(changedAt, next, dates) : next;
}

export function followDate(schedule: Schedule, dates: Dates): void {
  const { date, setBack } = dates;
  if (setBack === undefined) return;
  const { cursor, next, reached = 0, problem, definition } = schedule;
  const { timing } = definition;
  if (problem !== undefined && problem.retryAt > date + maxRetryMs)
    schedule.problem = { ...problem, since: date, retryAt: date };
  if (schedule.former.some(([, until]) => until > date)) {
    schedule.former = [];
    schedule.next = 'at' in timing ? timing.at : cursor;
    followDate(schedule, dates);
    return;
  }
  const due = dueDate(schedule, dates);
  const earlyMs = next !== undefined && due !== undefined && due <= date ? next - due : 0;
  if ('at' in timing) {
    if (due === undefined || earlyMs === 0) return;
    schedule.definition = { ...definition, timing: { at: due } };
    schedule.next = due;
    schedule.changedAt = date;
  } else if (cursor < reached && reached <= date) {
    // The clock was behind, and is right again. Nothing before the old cursor is made up for.
    schedule.cursor = reached;
    schedule.next = reached;
  } else if ('cron' in timing && cursor > date) rewind(schedule, date);
  else if ('everyMs' in timing && earlyMs > 0) {
    // The new ticks must not have the dates of earlier ones.
    const byMs = earlyMs % timing.everyMs === 0 ? earlyMs + 1 : earlyMs;
    schedule.createdAt -= schedule.createdAt > date ? byMs : byMs % timing.everyMs;
    rewind(schedule, cursor - byMs);
  }
}

/** The longest pause before a stalled schedule is tried again. */
export const maxRetryMs = 60_000;

function rewind(schedule: Schedule, to: number): void {
  schedule.recent = schedule.recent.filter(([, tick]) => typeof tick !== 'number' || tick <= to);
  schedule.reached = schedule.cursor;
  schedule.cursor = to;
  schedule.next = to;
}

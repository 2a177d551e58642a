/**
 * The agreed date. Agreed time measures leases and retentions, and never goes back. The date follows the validators' wall
 * clocks both ways, and is what users see and name. The two are equal until a clock is set or a machine is suspended.
 */

import { type RowReader, table } from './rows.ts';

/** A correction that moved the date backward. */
export type SetBack = readonly [from: number, to: number];

export interface Dates {
  /** The agreed date, in milliseconds since 1970. Without the rule `dates` it is the agreed time. */
  readonly date: number;
  /** The latest correction that moved the date backward. */
  readonly setBack: SetBack | undefined;
}

/** The offset of the date, from this agreed time on. */
export const corrections = table<[time: number], number>('due.correction');

/** Returns the date that an agreed time had, or will have if no correction comes first. */
export const dateAt = (rows: RowReader, time: number): number =>
  time + (rows.first(corrections, [], { from: [Math.floor(time)], reverse: true })?.[1] ?? 0);

/** Returns the agreed time at which a date comes, if no correction comes first. */
export const timeOfDate = (at: number, { time, date }: { readonly time: number; readonly date: number }): number =>
  time === date ? at : Math.min(Math.max(0, at + (time - date)), Number.MAX_SAFE_INTEGER);

/** Returns a date of the past as the corrected clock would have shown it, if it seems to lie in the future. */
export function corrected(past: number, { date, setBack }: Dates): number {
  if (setBack === undefined || past <= date) return past;
  const [from, to] = setBack;
  return to - Math.max(0, from - past);
}

/**
 * Returns the date at which a delay ends. One that began under a clock that was far ahead keeps its length. Callers store
 * only `since` and `until`, so a clock that was behind for a while leaves no trace.
 */
export function endOfDelay(since: number, until: number, dates: Dates): number {
  const end = until - (since - corrected(since, dates));
  // Once the date has reached `since` again, nothing shows that it was wrong. The result must not change then.
  return end < since ? end : until;
}

/** Says that the date was corrected. The command `date` answers with the new one. */
export const correctedTopic = 'dates/corrected';

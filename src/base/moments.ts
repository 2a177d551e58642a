/** Points in time, as people type them and servers send them. */

import { attempt } from './catching.ts';

const units: readonly (readonly [names: RegExp, ms: number])[] = [
  [/^ms$/, 1],
  [/^(s|secs?|seconds?)$/, 1_000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
  [/^(w|weeks?)$/, 7 * 86_400_000],
];

export const momentProblem =
  "must be a time ago, such as 10m, 1h, 7d or '2 hours ago', or an ISO time with its zone, such as 2026-03-01T09:00Z";

/** Returns milliseconds since 1970, or undefined if the text is not a time. */
export function parseMoment(typed: string, now: number): number | undefined {
  if (typed === 'now') return now;
  const [, amount, unit = ''] = /^(\d{1,12}(?:\.\d+)?) ?([a-z]+)(?: ago)?$/.exec(typed) ?? [];
  const [, ms] = units.find(([names]) => names.test(unit)) ?? [];
  if (ms !== undefined) return now - Math.round(Number(amount) * ms);
  return parseInstant(typed);
}

/** Returns the milliseconds since 1970 of an ISO time, or undefined if it does not exist or has no offset. */
export const parseInstant = (typed: string): number | undefined =>
  attempt(() => Temporal.Instant.from(typed).epochMilliseconds, RangeError);

/** Returns the wait that a `Retry-After` header asks for, in milliseconds, or undefined if it has no seconds or date. */
export function parseRetryAfter(header: string, now: number): number | undefined {
  if (/^\s*\d+(\.\d+)?\s*$/.test(header)) return Number(header) * 1_000;
  // Date.parse takes even '-5' for a date.
  const date = /\d:\d\d/.test(header) ? Date.parse(header) : Number.NaN;
  return Number.isNaN(date) ? undefined : Math.max(0, date - now);
}

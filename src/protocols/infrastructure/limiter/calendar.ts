/** The hours, days and months of a time zone. Nodes work them out, because validators may have other zone data. */
import { knownZone } from '../../../base/checks/time-zones.ts';
import type { Calendar, Period, Span } from '../../coordination/primitives/quotas/totals.ts';

const hourMs = 3_600_000;

/** `Temporal` has all the zones of `Intl`, except those of System V, which the tz database has dropped. */
export const hasCalendar = (timeZone: string): boolean => knownZone(timeZone)?.startsWith('SystemV/') === false;

/** The zone must pass `hasCalendar`. */
export function calendarOf(per: Period, timeZone: string): Calendar {
  // `Intl` takes abbreviations that `Temporal` does not, such as PST.
  const zone = knownZone(timeZone) ?? timeZone;
  let last: Span = [0, 0];
  return (time) => {
    if (last[0] <= time && time < last[1]) return last;
    const now = Temporal.Instant.fromEpochMilliseconds(Math.floor(time)).toZonedDateTimeISO(zone);
    last = per === 'hour' ? hourOf(now) : daysOf(now, per);
    return last;
  };
}

function daysOf(now: Temporal.ZonedDateTime, per: 'day' | 'month'): Span {
  const first = per === 'day' ? now.toPlainDate() : now.toPlainDate().with({ day: 1 });
  const next = first.add(per === 'day' ? { days: 1 } : { months: 1 });
  const startOf = (day: Temporal.PlainDate): number => day.toZonedDateTime(now.timeZoneId).epochMilliseconds;
  return [startOf(first), startOf(next)];
}

/** A change of the offset ends an hour, and some come in the middle of one, as on the Chatham Islands. */
function hourOf(now: Temporal.ZonedDateTime): Span {
  const start = now.epochMilliseconds - (now.minute * 60_000 + now.second * 1_000 + now.millisecond);
  const before = now.add({ milliseconds: 1 }).getTimeZoneTransition('previous')?.epochMilliseconds ?? -Infinity;
  const after = now.getTimeZoneTransition('next')?.epochMilliseconds ?? Infinity;
  return [Math.max(start, before), Math.min(start + hourMs, after)];
}

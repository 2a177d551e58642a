/** Words the problem of a schedule whose ticks wait for the work of an old one. */
import { type Blocker, maxOverlapMs } from './commands.ts';
import type { ScheduleStatus } from './schedules.ts';

export function problemOf({ at, id, queue }: Blocker): NonNullable<ScheduleStatus['problem']> {
  const [work, noun, target] =
    queue === undefined ? ['run', 'workflows', `'${id}'`] : [`task in '${queue}'`, 'tasks', `${queue} '${id}'`];
  const message = `The ${work} of its tick at ${new Date(at).toISOString()} has not ended, so later ticks do not start. Let it end, cancel it with "quorate ${noun} cancel ${target}", or set overlap to 'cancel' or 'allow'.`;
  return { since: at + maxOverlapMs, code: 'TIMED_OUT', message };
}

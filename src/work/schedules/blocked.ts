/** Words the problem of a schedule whose ticks do not start. */
import { type Blocker, maxOverlapMs, type Shown } from './commands.ts';
import type { ScheduleStatus } from './schedules.ts';

export function problemOf({ at, id, queue }: Blocker): NonNullable<ScheduleStatus['problem']> {
  const [work, noun, target] =
    queue === undefined ? ['run', 'workflows', `'${id}'`] : [`task in '${queue}'`, 'tasks', `${queue} '${id}'`];
  const message = `The ${work} of its tick at ${new Date(at).toISOString()} has not ended, so later ticks do not start. Let it end, cancel it with "quorate ${noun} cancel ${target}", or set overlap to 'cancel' or 'allow'.`;
  return { since: at + maxOverlapMs, code: 'TIMED_OUT', message };
}

export function problemOfSilence({ since, until }: NonNullable<Shown['silent']>): ScheduleStatus['problem'] {
  const message = `The validators' clocks were set back. Its ticks up to ${new Date(until).toISOString()} had started by then, and do not start twice. To run them again, delete the schedule and set it anew.`;
  return { since, code: 'CONFLICT', message };
}

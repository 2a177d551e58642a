import { takeFirst } from '../../base/collections/take-first.ts';
import { duration } from '../../base/reporting/figures.ts';
import type { Mesh } from '../../node/mesh.ts';
import { act } from './actions.ts';
import { short } from './local-state.ts';
import type { ScheduleRow } from './overview.ts';

type Options = NonNullable<Parameters<Mesh['schedules']['list']>[0]>;
type Status = ReturnType<Mesh['schedules']['list']> extends AsyncIterable<infer One> ? One : never;

const maxSchedules = 100;

/** Reads the first schedules by name, and the stalled ones behind them. */
export async function readSchedules(mesh: Mesh, waitOptions: Options): Promise<ScheduleRow[]> {
  const read = async (options: Options): Promise<ScheduleRow[]> =>
    (await takeFirst(mesh.schedules.list({ ...waitOptions, ...options }), maxSchedules)).map(scheduleRow);
  const first = await read({});
  if (first.length < maxSchedules) return first;
  return [...first, ...(await read({ stalled: true, after: first.at(-1)?.name }))];
}

function scheduleRow({ name, state, definition, next, recent: [last], problem }: Status): ScheduleRow {
  const { workflow, queue, agent } = definition;
  const warning = 'Delete the schedule? Work that it has started goes on.';
  return {
    name,
    state,
    when: timingOf(definition),
    target: { sort: workflow ? 'workflow' : queue ? 'queue' : 'agent', name: workflow ?? queue ?? agent ?? '' },
    next: next[0],
    last: last && { at: last.at, state: last.state, id: last.id, error: last.error && short(last.error) },
    problem: problem && { since: problem.since, message: problem.message },
    acts: [
      state === 'paused' ? act('Resume', 'schedules resume', { name }) : act('Pause', 'schedules pause', { name }),
      act('Start now', 'schedules trigger', { name }),
      act('Delete', 'schedules delete', { name }, { warning }),
    ],
  };
}

export function timingOf({ cron, timeZone = 'UTC', everyMs, at = 0 }: Status['definition']): string {
  if (cron !== undefined) return `${cron} (${timeZone})`;
  return everyMs === undefined
    ? `at ${new Date(at).toISOString().replace(/\.\d+Z$/, 'Z')}`
    : `every ${duration(everyMs)}`;
}

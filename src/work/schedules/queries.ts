/** The answers to queries about schedules. Each reads a bounded number of rows, and fits into a reply. */

import { encodeValue } from '../../base/encoding/codec.ts';
import type { Value } from '../../base/value.ts';
import { dateAt, type RowReader, type Table } from '../../protocols/store/declare.ts';
import { behindAlarms, isAlarm } from './alarm-names.ts';
import type { Due, ScheduleQuery, Shown, ShownTick } from './commands.ts';
import { failedAlarms } from './failed-alarms.ts';
import {
  blockerOf,
  due,
  idOf,
  inputs,
  type PastTick,
  type Schedule,
  schedules,
  silentUntil,
  spanOf,
  stalled,
} from './store.ts';
import { stateOfWork } from './targets.ts';

const maxPageSchedules = 100;
/** A page ends when it has this many bytes. Its last item may exceed that. */
const maxPageBytes = 64 * 1024;

export function answerTo(query: ScheduleQuery, rows: RowReader): Value {
  const read = (name: string): Schedule => rows.get(schedules, [name]) as Schedule;
  if (query.kind === 'schedules.get') {
    const schedule = rows.get(schedules, [query.name]);
    return schedule && { ...shown(rows, schedule, Number.POSITIVE_INFINITY), input: rows.get(inputs, [query.name]) };
  }
  if (query.kind === 'schedules.failed') return failedAlarms(rows);
  if (query.kind === 'schedules.due') {
    return page(rows.range(due, []).map(([, [name, since]]) => asDue(read(name), since))).items;
  }
  const names = namesIn(rows, query.stalled ? stalled : schedules, query.prefix, query.after);
  const { items, isFull } = page(names.map((name) => shown(rows, read(name), 1)));
  return { schedules: items, next: isFull ? items.at(-1)?.name : undefined };
}

/** Leaps over the alarms, unless the prefix asks for them or they are stalled. */
export function* namesIn(
  rows: RowReader,
  table: Table<[name: string], unknown>,
  prefix: string,
  after?: string,
  from = prefix,
): Generator<string, undefined> {
  for (const [[name]] of rows.range(table, [], { from: [from], after: after === undefined ? undefined : [after] })) {
    if (!name.startsWith(prefix)) return;
    if (isAlarm(name) && !isAlarm(prefix) && table !== stalled)
      return yield* namesIn(rows, table, prefix, undefined, behindAlarms);
    yield name;
  }
}

function page<Item>(all: Iterable<Item>): { readonly items: Item[]; readonly isFull: boolean } {
  const items: Item[] = [];
  let bytes = 0;
  for (const item of all) {
    items.push(item);
    bytes += encodeValue(item).length;
    if (items.length === maxPageSchedules || bytes >= maxPageBytes) return { items, isFull: true };
  }
  return { items, isFull: false };
}

function asDue(schedule: Schedule, since: number): Due {
  const { name, version, definition, problem } = schedule;
  const isCall = definition.target.kind === 'agent';
  return { name, version, span: spanOf(schedule, since), isCall, isStalled: problem !== undefined };
}

function shown(rows: RowReader, schedule: Schedule, ticks: number): Shown {
  const { name, definition, createdAt, changedAt, isPaused, next, cursor, former, counts, problem } = schedule;
  const isPlanned = former.length === 0 && (next !== cursor || 'at' in definition.timing);
  const blocker = problem === undefined && rows.get(stalled, [name]) ? blockerOf(rows, schedule) : undefined;
  const { wakeAt, queued } = schedule;
  const wakesForNext = wakeAt !== undefined && problem === undefined && queued.length === 0;
  const silent = silentUntil(schedule);
  return {
    name,
    definition,
    createdAt,
    changedAt,
    isPaused,
    ...(schedule.suspendedBy !== undefined && { isPaused: true, isSuspended: true }),
    next: former.at(-1)?.[1] ?? (wakesForNext ? dateAt(rows, wakeAt) : next),
    isPlanned,
    recent: schedule.recent.slice(0, ticks).map((tick) => shownTick(rows, schedule, tick)),
    queued: schedule.queued.length,
    counts,
    problem: problem && { since: problem.since, code: problem.code, message: problem.message },
    ...(silent !== undefined && { silent: { since: cursor, until: silent } }),
    ...(blocker && { blocker }),
  };
}

function shownTick(rows: RowReader, schedule: Schedule, tick: PastTick): ShownTick {
  switch (tick[0]) {
    case 'missed':
    case 'skipped':
      return { at: tick[1], state: tick[0], isTriggered: false, error: tick[2] };
    default: {
      const [what, work, startedAt] = tick;
      const id = idOf(schedule, work);
      return { at: work[0], id, startedAt, isTriggered: what === 'triggered', ...stateOfWork(rows, work[2], id) };
    }
  }
}

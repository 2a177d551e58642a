/** What becomes of ticks: they are missed, skipped, queued or started. It only compares times that a node computed. */

import { type Answer, done, type RowCommandContext, storeRules } from '../../protocols/store/declare.ts';
import { workRules } from '../rules.ts';
import { hasOpenRun, noteCall } from './alarm-calls.ts';
import { isAlarm } from './alarm-names.ts';
import { noteRing } from './alarm-subjects.ts';
import {
  alarmsTopic,
  callsTopic,
  maxBacklog,
  type Plan,
  refused,
  type Span,
  zoneQueues,
  zoneTicksTopic,
} from './commands.ts';
import { noteStarted, startedUntil } from './corrections.ts';
import { idOf, inputs, openWork, type PastTick, type Schedule, type Work } from './store.ts';
import { cancelCommand, queueOf, startCommand } from './targets.ts';

const maxRecent = 10;
/** Only this much open work is remembered. There is more than one only after `trigger` or with `overlap: 'allow'`. */
const maxOpen = 8;
/** The most starts in one command. The schedule stays due for the others. */
const maxStarts = 10;

/** Makes a schedule go on from its cursor. */
export function restart(schedule: Schedule): void {
  const { timing } = schedule.definition;
  schedule.next = 'at' in timing && schedule.former.length === 0 ? timing.at : schedule.cursor;
}

/** A single tick may lie before the cursor, so it would come again with a definition that comes back. */
const isHandled = ({ queued, recent }: Schedule, at: number): boolean =>
  queued.includes(at) ||
  recent.some(([what, tick]) => what !== 'triggered' && at === (typeof tick === 'number' ? tick : tick[0]));

/** Handles the ticks of `span`, and starts what can start. A refusal must be returned, which takes everything back. */
export function fire(context: RowCommandContext, schedule: Schedule, span?: Span, plan?: Plan): Answer {
  if (!fits(span, plan)) return refused('INVALID_ARGUMENT', { reason: 'wrong-ticks' });
  const { overlap } = schedule.definition;
  if (overlap !== 'allow') schedule.open = openWork(context.rows, schedule);
  const ticks = plan === undefined ? [] : advance(schedule, plan, context);
  const isBusy = schedule.open.length > 0 || hasOpenRun(context.rows, schedule.name);
  for (const tick of ticks) admit(schedule, tick, isBusy);
  if (plan !== undefined && schedule.former.shift() !== undefined) restart(schedule);
  schedule.problem = undefined;
  if (overlap === 'cancel' && ticks.length > 0) {
    for (const work of schedule.open) {
      const answer = context.forward(cancelCommand(work[2], idOf(schedule, work)), schedule.owner);
      if (!answer.ok) return answer;
    }
    schedule.open = openWork(context.rows, schedule);
  }
  const room = overlap === 'allow' ? maxStarts : Number(schedule.open.length === 0);
  for (const tick of schedule.queued.splice(0, room)) {
    const answer = start(context, schedule, tick, 'started');
    if (!answer.ok) return answer;
  }
  return done(true);
}

function fits(span: Span | undefined, plan: Plan | undefined): boolean {
  if (span === undefined || plan === undefined) return span === plan;
  const { ticks, upTo, next = Number.POSITIVE_INFINITY } = plan;
  const after = 'at' in span.timing ? span.timing.at - 1 : span.after;
  const isRising = ticks.every((tick, index) => tick > (ticks[index - 1] ?? after) && tick <= upTo);
  return isRising && upTo === span.upTo && next > upTo;
}

/** Moves the cursor, and returns the ticks that are not missed. */
function advance(schedule: Schedule, plan: Plan, { date, follows }: RowCommandContext): number[] {
  const { earlier, upTo, next } = plan;
  const ticks = plan.ticks.filter((tick) => !isHandled(schedule, tick) && startedUntil(schedule, tick) === undefined);
  const { missed, graceMs } = schedule.definition;
  const isLaterDue = schedule.former.length === 0 && next !== undefined && next <= date;
  const latest = missed === 'latest' && !isLaterDue ? ticks.at(-1) : undefined;
  const starts = (tick: number): boolean => date - tick <= graceMs || missed === 'all' || tick === latest;
  const first = ticks.find(starts);
  if (
    follows(storeRules.dates) &&
    first !== undefined &&
    'cron' in schedule.definition.timing &&
    schedule.former.length === 0
  )
    noteStarted(schedule, first, upTo, earlier === 0 && first === ticks[0]);
  schedule.cursor = upTo;
  schedule.next = next;
  schedule.counts.missed += earlier;
  for (const tick of ticks) if (!starts(tick)) drop(schedule, tick, 'missed');
  return ticks.filter(starts);
}

function admit(schedule: Schedule, tick: number, isBusy: boolean): void {
  const { queued, definition } = schedule;
  if (definition.overlap === 'skip' && (isBusy || queued.length > 0)) {
    drop(schedule, tick, 'skipped');
    return;
  }
  queued.push(tick);
  const most = definition.overlap === 'cancel' ? 1 : maxBacklog;
  for (const oldest of queued.splice(0, queued.length - most)) drop(schedule, oldest, 'skipped');
}

function drop(schedule: Schedule, tick: number, what: 'missed' | 'skipped'): void {
  schedule.counts[what] += 1;
  remember(schedule, [what, tick, what === 'missed' ? schedule.problem?.code : undefined]);
}

function remember(schedule: Schedule, tick: PastTick): void {
  schedule.recent = [tick, ...schedule.recent].slice(0, maxRecent);
}

/** Starts the work of a tick, and answers with its id. */
export function start(
  context: RowCommandContext,
  schedule: Schedule,
  at: number,
  what: 'started' | 'triggered',
): Answer {
  const { target } = schedule.definition;
  const work: Work = [at, context.nextToken(), queueOf(schedule.name, target)];
  const id = idOf(schedule, work);
  const input = context.rows.get(inputs, [schedule.name]) as Uint8Array;
  const answer = context.forward(startCommand(target, work[2], id, input), schedule.owner);
  if (!answer.ok) return answer;
  if (isAlarm(schedule.name)) noteCall(context, schedule, work[1], id);
  noteRing(context, schedule, work[1], id);
  if (target.kind === 'agent') context.emit(isAlarm(schedule.name) ? alarmsTopic : callsTopic, true);
  if (context.follows(workRules.zoneTicks) && work[2]?.startsWith(zoneQueues)) context.emit(zoneTicksTopic, true);
  schedule.open = [...schedule.open, work].slice(-maxOpen);
  schedule.counts.started += 1;
  remember(schedule, [what, work, context.date]);
  return done(id);
}

/**
 * What pauses add to the journal. The pause of a kind, an agent or a workflow is one row, so it costs the same for any
 * number of runs. A run is *held* when it next would get an owner, or appends (`hold.ts`). A run that waits to retry a
 * step does neither, so a *sweep* also visits all runs that have an owner.
 *
 * Invariants:
 * - A run that a pause covers gets no owner, unless it is being undone.
 * - The target that holds a run is paused, or has a deadline that releases its runs.
 */

import { type Answer, done, type Payer, type RowDeadline } from '../../../protocols/store/declare.ts';
import { type Change, type JournalPart, maxRunsAtOnce } from '../../../work/workflows/journal/rows/change.ts';
import { payerWith, type Run } from '../../../work/workflows/journal/rows/run.ts';
import { owned } from '../../../work/workflows/journal/rows/tables.ts';
import { type PauseCommand, pauseCommands, pauseQueries, pausesTopic, sortOf } from './commands.ts';
import { agentPaused, onControl, releaseHeld } from './hold.ts';
import { answerAboutPauses } from './queries.ts';
import { held, heldBy, holderOf, pauseNamed, pauseSweep, pauses, releasePrefix, sweepPrefix } from './rows.ts';
import { pauseRules } from './rules.ts';

/**
 * Held runs that go on in each second after a pause has ended, in each home. The calls behind them follow as usual.
 * @limit Agents
 */
const releasedPerSecond = 200;
const releasedAtOnce = 20;

const timer = (key: string, at: number): RowDeadline => ({ at, key, kind: 'timer' });

export const pausesPart: JournalPart<PauseCommand> = {
  fields: [heldBy],
  hold: agentPaused,
  onControl,
  queries: { schemas: pauseQueries.options, kinds: ['journal.pauses', 'journal.pauseOf'], answer: answerAboutPauses },
  commands: {
    schemas: pauseCommands.options,
    quotaClasses: { 'journal.pause': 'open', 'journal.unpause': 'end' },
    apply: (change, command, { client }) => setPause(change, command, { node: client, name: 'pauses' }),
  },
  timers: { [sweepPrefix]: sweepSome, [releasePrefix]: releaseSome },
  onAgentDeleted({ rows, context }, agent) {
    if (context.follows(pauseRules.pauses) && rows.delete(pauses, ['agent', agent]))
      context.emit(pausesTopic('agent'), true);
  },
};

function setPause(change: Change, command: PauseCommand, payer: Payer): Answer {
  const { rows, context, date } = change;
  const { kind, target, of, changedAt, ...attribution } = command;
  const named = { target, ...(of && { of }) };
  const sort = sortOf(named);
  const isPaused = kind === 'journal.pause';
  const before = rows.get(pauses, [sort, target]) ?? { ...named, isPaused: false, changedAt: 0 };
  const hasChanged = changedAt === undefined ? isPaused !== before.isPaused : changedAt > before.changedAt;
  if (!hasChanged) return done({ hasChanged, pause: before });

  const pause = { ...named, isPaused, changedAt: changedAt ?? Math.max(date, before.changedAt + 1), ...attribution };
  // The end of a pause that homes copy is kept, so that a home which has missed it cannot bring the pause back.
  if (isPaused || sort !== 'agent') rows.put(pauses, [sort, target], pause, payer);
  else rows.delete(pauses, [sort, target]);
  context.emit(pausesTopic(sort), true);
  if (isPaused) beginSweep(change, payer);
  else releaseSome(change, holderOf(named));
  return done({ hasChanged, pause });
}

/** All pauses share one sweep. If it is under way, it may have passed runs of the new pause, so it repeats. */
function beginSweep(change: Change, payer: Payer): void {
  const current = change.rows.get(pauseSweep, []);
  if (current === undefined) sweepSome(change);
  else change.rows.put(pauseSweep, [], { ...current, repeats: true }, payer);
}

/** Visits a portion of the runs that have an owner. They are few, because each is in some node's memory. */
function sweepSome(change: Change): void {
  const { rows, runs, context, time } = change;
  const { after, repeats = false } = rows.get(pauseSweep, []) ?? {};
  const portion = rows.range(owned, [], { after }).take(maxRunsAtOnce).toArray();
  for (const [, number] of portion) agentPaused.follow(change, runs.get(number) as Run);
  const last = portion[maxRunsAtOnce - 1];
  if (last === undefined) {
    rows.delete(pauseSweep, []);
    if (repeats) sweepSome(change);
    return;
  }
  const payer = payerWith(runs.get(last[1]) as Run);
  rows.put(pauseSweep, [], { after: last[0], repeats }, payer);
  context.schedule(timer(sweepPrefix, time), payer);
}

/** Releases the oldest runs that a target holds, unless it has been paused again. */
function releaseSome(change: Change, holder: string): void {
  const { rows, runs, context, time } = change;
  if (pauseNamed(rows, holder)?.isPaused) return;
  const keys = rows.range(held, [holder]).take(releasedAtOnce + 1);
  const oldest = Array.from(keys, ([[, number]]) => runs.get(number) as Run);
  const [next] = oldest.splice(releasedAtOnce);
  for (const run of oldest) releaseHeld(change, run);
  const againAt = time + (1_000 * releasedAtOnce) / releasedPerSecond;
  if (next !== undefined) context.schedule(timer(releasePrefix + holder, againAt), payerWith(next));
}

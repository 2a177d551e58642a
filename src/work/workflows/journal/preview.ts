/**
 * Tells an agent's host which calls come after the one that it has just got, so that it can end them with one command.
 *
 * The queue alone does not show that, because a sender's next message only joins it when the one before has ended. So
 * the preview plays those moves on a copy of the queue's front. It writes nothing, and reserves nothing.
 */

import type { Value } from '../../../base/value.ts';
import type { RowReader } from '../../../protocols/store/declare.ts';
import { isLargeValue, maxToldBytes } from './commands.ts';
import { waitingRow } from './replies.ts';
import type { Change } from './rows/change.ts';
import { entryAt } from './rows/entries.ts';
import { lastTurnOf, turnAfter } from './rows/fair-queue.ts';
import { laneOf, neighbourInInbox } from './rows/inboxes.ts';
import { hasInbox, hasSentInput, type Run, readRun } from './rows/run.ts';
import { dropped, queued, turns } from './rows/tables.ts';

/** A preview ends once it has about this size, because the validators keep their answers for a while. */
const maxPreviewBytes = 16 * 1024;

/** A host has this long to end the calls of a preview, before one of them expires. Milliseconds. */
const previewMs = 10_000;

/** Returns whether nothing has happened to a call since it was stored. */
export const isUntouched = (change: Change, run: Run): boolean =>
  run.length === 1 && run.token === 0 && !run.isBeside && change.phaseOf(run).canGoOn;

/** Returns up to `count` calls behind an agent's first, each as a `waitingRow`. The heads must have been saved. */
export function previewOf(change: Change, agent: string, count: number): Value[] {
  const { rows, date, declared } = change;
  // The queue still has the calls of a deleted agent.
  if (rows.has(dropped, [agent])) return [];
  const preview: Value[] = [];
  let bytes = 0;
  for (const run of callsInOrder(rows, agent, count + 1)
    .drop(1)
    .take(count)) {
    const { number, id, workflow, version, subject, hasNamedKeys } = run;
    const { at, name: trace, value: input } = entryAt(rows, run, 0);
    if (!isUntouched(change, run) || input === undefined || input.length > maxToldBytes || isLargeValue(input)) break;
    // The validators do not know that a host runs a call from a preview, so they could drop it under its hands.
    if (change.mail.mayBeDropped(change, run, date + previewMs)) break;
    // The caller of a final call that never had an owner may give its work to another agent.
    if (run.sender?.isFinal) break;
    const isMessage = hasSentInput(run);
    const standing = declared.standingOf(run);
    preview.push(
      waitingRow.pack({ number, id, workflow, version, subject, hasNamedKeys, isMessage, standing, at, trace, input }),
    );
    bytes += input.length + id.length + workflow.length + (subject?.length ?? 0) + (trace?.length ?? 0);
    bytes += standing === undefined || standing.origin === id ? 0 : standing.origin.length;
    if (bytes > maxPreviewBytes) break;
  }
  return preview;
}

/** Calls run in the order of `turn`, and then of `rank`. A call that has no turn has 0. */
interface Position {
  readonly turn: number;
  readonly rank: number;
  readonly number: number;
  /** Set if the head has been read. */
  readonly run?: Run;
}

/** Yields an agent's open calls in the order in which they run if no other arrives. The first `count` are exact. */
function* callsInOrder(rows: RowReader, agent: string, count: number): Generator<Run, void> {
  const queue = frontOf(rows, agent, count);
  /** The last turn that this preview has given in each lane, and under undefined in any lane. */
  const given = new Map<string | undefined, number>();
  const lastOf = (lane: string | undefined): number => given.get(lane) ?? lastTurnOf(rows, agent, lane);
  for (let position = queue.shift(); position !== undefined; position = queue.shift()) {
    const run = position.run ?? (readRun(rows, position.number) as Run);
    yield run;
    const next = nextInInbox(rows, run);
    if (next === undefined) continue;
    const { number } = next;
    const lane = laneOf(rows, next);
    const first = queue.find((one) => one.turn > 0)?.turn;
    const turn = (first ?? lane) === undefined ? 0 : turnAfter(next, lane, first, lastOf);
    if (turn > 0) given.set(lane ?? '', turn).set(undefined, Math.max(turn, lastOf(undefined)));
    const before = queue.findLastIndex((one) => one.turn < turn || (one.turn === turn && one.rank < number));
    queue.splice(before + 1, 0, { turn, rank: number, number, run: next });
  }
}

/** Returns at least the first `count` calls in an agent's queue, if it has so many. */
function frontOf(rows: RowReader, agent: string, count: number): Position[] {
  const withTurns = Array.from(rows.range(turns, [agent]).take(count), ([[, turn, number]]) => ({
    turn,
    rank: number,
    number,
  }));
  const others: Position[] = [];
  for (const [[, place], stored] of rows.range(queued, [agent]).take(count)) {
    const number = stored === true ? place : stored;
    if (withTurns.length > 0 && readRun(rows, number)?.turn !== undefined) break;
    others.push({ turn: 0, rank: place, number });
  }
  return [...others, ...withTurns];
}

function nextInInbox(rows: RowReader, run: Run): Run | undefined {
  if (!hasInbox(run)) return undefined;
  const number = neighbourInInbox(rows, run, 'behind');
  return number === undefined ? undefined : readRun(rows, number);
}

/**
 * Refuses the work of a banned subject, and work that was on its way when its subject's work was ended.
 *
 * An undo may need new work, such as a refund. It sends that with `hasBegun` and without a `cause`, so it passes.
 */
import { type Answer, type GuardContext, type RowReader, refused } from '../../protocols/store/declare.ts';
import { bans, endings, precedes } from '../ended-work.ts';
import { isOnlyFor, ringOf, setterOf, suspensionOf } from '../schedules/alarm-subjects.ts';
import type { ScheduleCommand } from '../schedules/commands.ts';
import type { JournalCommand } from '../workflows/journal/commands.ts';
import { findRun } from '../workflows/journal/rows/run.ts';

interface NewWork {
  readonly subject?: string | undefined;
  readonly hasBegun?: boolean | undefined;
  readonly cause?: string | undefined;
  readonly waitedMs?: number | undefined;
  readonly isRevocable?: boolean | undefined;
}

const ended = (rows: RowReader, subject: string): Answer =>
  refused('NOT_PERMITTED', { reason: 'revoked', subject, isBanned: rows.has(bans, [subject]) });

export function ofEndedStart(
  command: Extract<JournalCommand, { kind: 'journal.start' }>,
  context: GuardContext,
): Answer | undefined {
  const { rows } = context;
  // A child ends with its parent.
  if (command.parent !== undefined) return undefined;
  const refusal = command.subject === undefined ? ofRing(command.id, rows) : ofEndedWork(command, context);
  // A repeat of a stored start begins nothing, and its sender must hear that it was stored.
  return refusal && findRun(rows, command.id) === undefined ? refusal : undefined;
}

export function ofEndedAlarm(
  command: Extract<ScheduleCommand, { kind: 'schedules.set' }>,
  context: GuardContext,
): Answer | undefined {
  const { rows } = context;
  const { name, cause } = command;
  const subject = setterOf(rows, command);
  if (subject === undefined || !isOnlyFor(rows, name, subject)) return undefined;
  if (cause === undefined) return ofEndedWork({ subject }, context);
  return ofRing(cause, rows) ?? ofEndedWork({ subject, cause, hasBegun: true }, context);
}

export function ofEndedWork(work: NewWork, { rows, time }: GuardContext): Answer | undefined {
  const { subject, hasBegun, cause, waitedMs, isRevocable } = work;
  if (subject === undefined) return undefined;
  if (!hasBegun && rows.has(bans, [subject])) return ended(rows, subject);
  for (const [[, scope], ending] of rows.range(endings, [subject])) {
    if (scope === 'requests' && hasBegun) continue;
    const wasWaiting = waitedMs !== undefined && time - waitedMs < ending.at;
    const run = cause === undefined ? undefined : findRun(rows, cause);
    const isOfEndedRun = run?.subject === subject && precedes(run, ending);
    if (scope === 'unstored' ? wasWaiting && isRevocable : wasWaiting || isOfEndedRun) return ended(rows, subject);
  }
  return undefined;
}

/** The call of an alarm has no subject of its own, because handlers tell the server's calls by that. */
function ofRing(id: string, rows: RowReader): Answer | undefined {
  const ring = ringOf(rows, id);
  if (ring === undefined) return undefined;
  const { subject, name, token } = ring;
  // A ban that suspends alarms lets those finish that have rung.
  const ban = suspensionOf(rows, subject) === undefined ? rows.get(bans, [subject]) : undefined;
  const points = [ban ?? rows.get(endings, [subject, 'all']), rows.get(endings, [subject, 'alarms'])];
  return points.some((point) => token < (point?.token ?? 0)) && isOnlyFor(rows, name, subject)
    ? ended(rows, subject)
    : undefined;
}

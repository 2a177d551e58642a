/**
 * An *ending* is the point in a home's log before which all work of a subject is over. A *ban* also refuses what comes
 * after that point. The folder `endings` writes these rows, and the journal reads them when a message arrives.
 */
import type { NodeId } from '../base/identity/node-id.ts';
import { type RowContext, table, timeOfDate } from '../protocols/store/declare.ts';

interface Point {
  /** Higher than the number of each earlier run, task and call of an alarm. */
  readonly token: number;
  readonly at: number;
}

/** The name and key of a piece of work. */
export type Piece = readonly [name: string, key: string];

export interface Ending extends Point {
  /** The work is cancelled with the rights of this node. */
  readonly by: NodeId;
  /** How far the cancelling has come: the pass, and its last piece. */
  pass: number;
  after: Piece | undefined;
  sparedKind: string | undefined;
  /** The time of its deadline: the next portion, or else its own removal. */
  dueAt: number;
}

/**
 * How much of a subject's work ends. Each scope includes the one before it.
 * - `unstored`: the actions of `defineAgent` that are on their way to the validators.
 * - `requests`: the calls and runs that a link has asked for, but no message and nothing that follows from one.
 * - `open`: all calls, runs, tasks and messages. One-way messages stay owed.
 * - `ban`: its alarms are suspended, for as long as it is banned.
 * - `alarms`: its alarms are deleted, and their calls cancelled.
 * - `all`: nothing stays owed, because the subject is erased.
 */
export type Scope = 'unstored' | 'requests' | 'open' | 'ban' | 'alarms' | 'all';

const endsMessages = (scope: Scope): boolean => scope !== 'unstored' && scope !== 'requests';

export const endings = table<[subject: string, scope: Scope], Ending>('endings.ending');
/** `bannedAt` is that of the ledger's entry, and tells a new ban from a second copy of this one. */
export const bans = table<[subject: string], Point & { readonly bannedAt: number }>('endings.ban');

/** Returns whether a run began before a point, or its parent did. */
export const precedes = (
  run: { readonly number: number; readonly parent: number | undefined },
  { token }: Point,
): boolean => (run.parent ?? run.number) < token;

/** Returns whether a subject's work that began at this date, in any home, has been ended in this one. */
export function isOfEndedWork(context: RowContext, subject: string | undefined, since: number | undefined): boolean {
  if (subject === undefined || since === undefined) return false;
  const { rows } = context;
  const points = rows.range(endings, [subject]).flatMap(([[, scope], one]) => (endsMessages(scope) ? [one] : []));
  return [rows.get(bans, [subject]), ...points].some((point) => isUpTo(context, since, point));
}

/** Like `isOfEndedWork`, for an erasure alone. */
export function isOfErasedWork(context: RowContext, subject: string | undefined, since: number | undefined): boolean {
  if (subject === undefined || since === undefined) return false;
  return isUpTo(context, since, context.rows.get(endings, [subject, 'all']));
}

const isUpTo = (context: RowContext, date: number, point: Point | undefined): boolean =>
  point !== undefined && timeOfDate(date, context) <= point.at;

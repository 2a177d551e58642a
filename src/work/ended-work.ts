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

export const endings = table<[subject: string, scope: 'unstored' | 'open' | 'all'], Ending>('endings.ending');
/** `bannedAt` is that of the ledger's entry, and tells a new ban from a second copy of this one. */
export const bans = table<[subject: string], Point & { readonly bannedAt: number }>('endings.ban');

/** Returns whether a run began before a point, or its parent did. */
export const precedes = (
  run: { readonly number: number; readonly parent: number | undefined },
  { token }: Point,
): boolean => (run.parent ?? run.number) < token;

/** Returns whether a subject's work that began at this date, in any home, has been ended in this one. */
export function isOfEndedWork(context: RowContext, subject: string, since: number | undefined): boolean {
  if (since === undefined) return false;
  const { rows } = context;
  const points = [rows.get(bans, [subject]), rows.get(endings, [subject, 'open']), rows.get(endings, [subject, 'all'])];
  return points.some((point) => point !== undefined && timeOfDate(since, context) <= point.at);
}

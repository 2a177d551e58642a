/**
 * Lists by agent the waits that are only noted so far, as a delayed `flow.call` is. Their agents know nothing of them
 * yet, and must not expire.
 *
 * Invariant: a row lasts from the note until the call has another entry, or its run has ended.
 */
import { type NamedQuery, pageOfNamedIn } from '../../../protocols/coordination/primitives/named.ts';
import { type Answer, done, type RowReader, type Rows, refused, table } from '../../../protocols/store/declare.ts';
import type { Entry } from './commands.ts';
import type { JournalWaits } from './rows/change.ts';
import { isStale } from './rows/entries.ts';
import type { Budget } from './rows/part.ts';
import { payerOf, type Run } from './rows/run.ts';
import { parseLabel } from './rows/waits.ts';

const agents = table<[run: number, call: number], string>('journal.noted');
const byAgent = table<[agent: string, run: number, call: number]>('journal.notedFor');
/** Set while `migrate/noted-waits.ts` is at work: the last entry that was read. */
export const unlistedAfter = table<[], readonly [run: number, index: number]>('journal.unlistedNotes');

/** Follows an entry that a run has got. */
export function followNotes(
  rows: Rows,
  kinds: JournalWaits,
  run: Run,
  { kind, call, name: label = '' }: Pick<Entry, 'kind' | 'call' | 'name'>,
): void {
  if (call === undefined || run.notes === 0) return;
  if (kind === 'waits' || kind === 'done' || kind === 'failed') unlist(rows, run, call);
  if (kind !== 'began') return;
  const wait = parseLabel(kinds, label);
  const agent = wait.kind?.agentOfNote?.(wait.name);
  if (agent === undefined || isStale(rows, run, { kind: 'waits', call, name: label })) return;
  // A deploy may have changed the call since its first note.
  unlist(rows, run, call);
  rows.put(agents, [run.number, call], agent, payerOf(run));
  rows.put(byAgent, [agent, run.number, call], true, payerOf(run));
}

function unlist(rows: Rows, { number }: Run, call: number): void {
  const agent = rows.get(agents, [number, call]);
  if (agent === undefined) return;
  rows.delete(agents, [number, call]);
  rows.delete(byAgent, [agent, number, call]);
}

/** Returns true unless a run that has ended has rows left. */
export function unlistSome({ rows }: { readonly rows: Rows }, run: Run, budget: Budget): boolean {
  if (run.ended === undefined || run.notes === 0) return true;
  for (const [[, call]] of rows.range(agents, [run.number])) {
    if (budget.left <= 0) return false;
    budget.left -= 2;
    unlist(rows, run, call);
  }
  return true;
}

/** An incomplete list is refused with a code that every reader takes for trouble that passes. */
export const pageOfNoted = (rows: RowReader, query: NamedQuery): Answer =>
  rows.has(unlistedAfter, [])
    ? refused('NO_QUORUM', { reason: 'not-listed' })
    : done(pageOfNamedIn(rows, byAgent, query));

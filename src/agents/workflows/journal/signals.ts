/** Signals and approvals: they answer a wait, or are buffered until the run waits for them. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { RowReader, Rows } from '../../../protocols/coordination/machine/rows.ts';
import type { Change } from './change.ts';
import { isLargeValue, maxWaitsShown } from './commands.ts';
import { add } from './entries.ts';
import { payerOf, type Run } from './run.ts';
import { labels, part, senders, signals } from './tables.ts';

export interface Signal {
  /** `event <name>` or `approval <name>`. */
  readonly name: string;
  readonly node: NodeId;
  readonly value?: Uint8Array | undefined;
}

const approval = 'approval ';
/** The pending approvals in a refusal are the oldest among this many. */
const maxApprovalsRead = 256;

/** Answers the first call that waits for this signal. Returns false if there is none. */
export function answer({ rows, time }: Change, run: Run, { name, node, value }: Signal): boolean {
  const [, call] = rows.first(labels, [run.number, part.label, name]) ?? [];
  if (call !== undefined) add(rows, run, { kind: 'done', at: time, node, call, name, value });
  return call !== undefined;
}

export const bufferedFrom = (rows: RowReader, run: Run, node: NodeId): number =>
  rows.get(senders, [run.number, part.sender, node]) ?? 0;

export function buffer(rows: Rows, run: Run, { name, node, value }: Signal): void {
  rows.put(signals, [run.number, part.signal, name, run.signalled], [node, value], payerOf(run, node));
  run.signalled += 1;
  run.isLarge ||= isLargeValue(value);
  count(rows, run, node, 1);
}

/** Answers a new wait with the oldest buffered signal of this name, if there is one. */
export function answerFromBuffer(change: Change, run: Run, name: string): void {
  const { rows } = change;
  const found = run.signalled > 0 ? rows.first(signals, [run.number, part.signal, name]) : undefined;
  if (found === undefined) return;
  const [key, [node, value]] = found;
  answer(change, run, { name, node, value });
  rows.delete(signals, key);
  count(rows, run, node, -1);
}

function count(rows: Rows, run: Run, node: NodeId, more: number): void {
  const now = bufferedFrom(rows, run, node) + more;
  if (now === 0) rows.delete(senders, [run.number, part.sender, node]);
  else rows.put(senders, [run.number, part.sender, node], now, payerOf(run, node));
}

/** Returns the names of some approvals that the run waits for, oldest first. */
export function pendingApprovals(rows: RowReader, { number }: Run): readonly string[] {
  return rows
    .range(labels, [number, part.label], { from: [number, part.label, approval] })
    .take(maxApprovalsRead)
    .filter(([[, , label]]) => label.startsWith(approval))
    .toArray()
    .sort(([a], [b]) => a[3] - b[3])
    .slice(0, maxWaitsShown)
    .map(([[, , label]]) => label.slice(approval.length));
}

/** Signals: they answer a wait, or are buffered until the run waits for them. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type RowReader, type Rows, shareOf } from '../../../protocols/store/declare.ts';
import type { Change } from './rows/change.ts';
import { add, entryAt, makesLarge } from './rows/entries.ts';
import { mailboxOf, payerOf, type Run } from './rows/run.ts';
import { labels, mail, part, senders, signals } from './rows/tables.ts';
import { events, isOfKind } from './rows/waits.ts';

export interface Signal {
  /** `event <name>`. */
  readonly name: string;
  readonly node: NodeId;
  readonly value?: Uint8Array | undefined;
  /** Its sender, who pays for it until the run takes it. */
  readonly subject?: string | undefined;
}

/** Answers the first call that waits for this signal. Returns false if there is none. */
export function answer({ rows, date }: Change, run: Run, { name, node, value }: Signal): boolean {
  const [, call] = rows.first(labels, [run.number, part.label, name]) ?? [];
  if (call !== undefined) add(rows, run, { kind: 'done', at: date, node, call, name, value });
  return call !== undefined;
}

export const bufferedFrom = (rows: RowReader, { mailbox }: Run, node: NodeId): number =>
  mailbox === undefined ? 0 : (rows.get(senders, [mailbox, mail.sender, node]) ?? 0);

export function buffer(rows: Rows, run: Run, signal: Signal): void {
  store(rows, run, signal, run.signalled);
  run.signalled += 1;
}

function store(rows: Rows, run: Run, { name, node, value, subject }: Signal, turn: number): void {
  const payer = { node, name: run.workflow, share: shareOf(subject, 'signal', run.id) };
  rows.put(signals, [mailboxOf(run), mail.signal, name, turn], [node, value], payer);
  run.isLarge ||= makesLarge(value);
  count(rows, run, node, 1);
}

/** Puts the events that the code has not used back into the mailbox, before all others. */
export function putBack(rows: Rows, run: Run, unread: readonly number[]): void {
  const indexes = [...new Set(unread)].filter((index) => index < run.length);
  for (const index of indexes.sort((a, b) => b - a)) {
    const { kind, name = '', node, value } = entryAt(rows, run, index);
    if (kind !== 'done' || !isOfKind(events, name)) continue;
    run.returned += 1;
    store(rows, run, { name, node: node as NodeId, value }, -run.returned);
  }
}

/** Moves the mailbox of a run to the run that takes its place. */
export function passMail(from: Run, to: Run): void {
  const { mailbox, signalled, returned } = from;
  Object.assign(to, { mailbox, signalled, returned });
  from.mailbox = undefined;
}

/** Answers a new wait with the oldest buffered signal of this name, if there is one. */
export function answerFromBuffer(change: Change, run: Run, name: string): void {
  const { rows } = change;
  const found = run.mailbox === undefined ? undefined : rows.first(signals, [run.mailbox, mail.signal, name]);
  if (found === undefined) return;
  const [key, [node, value]] = found;
  answer(change, run, { name, node, value });
  rows.delete(signals, key);
  count(rows, run, node, -1);
}

function count(rows: Rows, run: Run, node: NodeId, more: number): void {
  const now = bufferedFrom(rows, run, node) + more;
  if (now === 0) rows.delete(senders, [mailboxOf(run), mail.sender, node]);
  else rows.put(senders, [mailboxOf(run), mail.sender, node], now, payerOf(run, node));
}

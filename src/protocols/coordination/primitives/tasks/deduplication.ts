/** Recognizes commands that are sent again: by the sequence numbers of outboxes, and by the ids of additions. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { RowContext, RowDeadline } from '../../../store/declare.ts';
import { type RowReader, table } from '../../../store/declare.ts';
import { deadlineKey } from './queue.ts';
import type { Task } from './task.ts';

type Sequence = readonly [epoch: number, count: number];

/** An outbox gives a message up after a month of trying, but its node may be switched off for longer. */
const keepSentMs = 366 * 86_400_000;

/** By node id, a space and the queue. */
const sent = table<[sender: string], readonly [...Sequence, until: number]>('tasks.sent');

export function wasSent(rows: RowReader, node: NodeId, queue: string, [epoch, count]: Sequence): boolean {
  const last = rows.get(sent, [`${node} ${queue}`]);
  return last !== undefined && epoch === last[0] && count <= last[1];
}

/** Returns whether the node has used a later epoch. The command may still be new, if the disk is an older copy. */
export function isOvertaken(rows: RowReader, node: NodeId, queue: string, [epoch]: Sequence): boolean {
  const last = rows.get(sent, [`${node} ${queue}`]);
  return last !== undefined && epoch < last[0];
}

export function noteSent(context: RowContext, node: NodeId, queue: string, sequence: Sequence): void {
  const sender = `${node} ${queue}`;
  const endAt = (at: number): RowDeadline => ({ at, key: deadlineKey('sent', 0, sender), kind: 'retention' });
  const last = context.rows.get(sent, [sender]);
  if (last !== undefined) context.unschedule(endAt(last[2]));
  const until = context.time + keepSentMs;
  context.rows.put(sent, [sender], [...sequence, until], { node, name: queue });
  context.schedule(endAt(until), { node, name: queue });
}

export function forgetSent(context: RowContext, sender: string): void {
  context.rows.delete(sent, [sender]);
}

/** A client resends a command until its call times out, which is usually after seconds. */
const keepAddedMs = 3_600_000;

/** The recent additions that the task under their key may not tell of: those that replaced, or were undone. */
const added = table<[addId: number], readonly [queue: string, key: string]>('tasks.added');

export function wasAdded(rows: RowReader, queue: string, key: string, addId: number): boolean {
  const row = rows.get(added, [addId]);
  return row?.[0] === queue && row[1] === key;
}

type Addition = Pick<Task, 'queue' | 'key' | 'addId' | 'addedBy' | 'addedAt'>;

export function noteAdded(context: RowContext, { queue, key, addId, addedBy, addedAt }: Addition): void {
  const at = addedAt + keepAddedMs;
  if (addId === undefined || at <= context.time || context.rows.has(added, [addId])) return;
  const payer = { node: addedBy, name: queue };
  context.rows.put(added, [addId], [queue, key], payer);
  context.schedule({ at, key: deadlineKey('added', addId), kind: 'retention' }, payer);
}

export function forgetAdded(context: RowContext, addId: number): void {
  context.rows.delete(added, [addId]);
}

/** The rows of the workers that hold a task or wait for one. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { RowContext, RowDeadline } from '../../../store/declare.ts';
import { type RowReader, table } from '../../../store/declare.ts';
import type { Holder } from './commands.ts';
import type { Queue } from './queue.ts';
import { deadlineKey } from './queue.ts';
import { type PackedHolder, packHolder, unpackHolder } from './task.ts';

/** A worker in the wait list of a queue. */
export interface Waiter {
  readonly position: number;
  readonly holder: Holder;
  readonly until: number;
}

/** `stops`: its task was cancelled, and it still counts in the task's group. */
export const roles = { waits: 0, holds: 1, stops: 2 };

/**
 * `number` is the worker's position in the wait list, the end of its lease, or the token of its cancelled task. Only a row
 * of held tasks has a `band`, and their numbers as its value: see `holdings.ts`.
 */
export type WorkerKey =
  | [node: NodeId, epoch: number, queue: string, role: number, id: string, number: number]
  | [node: NodeId, epoch: number, queue: string, role: number, id: string, number: number, band: number];
export const workers = table<WorkerKey, true | readonly number[]>('tasks.worker');
const waitList = table<[queue: string, position: number], readonly [PackedHolder, until: number]>('tasks.line');

/** A node has one process at a time. Late commands of earlier ones may bring back a few. */
const maxEpochs = 4;
/** How many workers whose wait is over may be skipped. They are found only while deadlines are handled late. */
const maxSkipped = 8;

export type Worker = Pick<Holder, 'node' | 'epoch' | 'id'>;

/** Returns the epochs in which the node has workers, newest first. */
export function epochsOf(rows: RowReader, node: NodeId): number[] {
  const epochs: number[] = [];
  let found = rows.first(workers, [node], { reverse: true });
  while (found !== undefined && epochs.push(found[0][1]) < maxEpochs) {
    found = rows.first(workers, [node], { reverse: true, after: [node, found[0][1]] });
  }
  return epochs;
}

export function waiterAt(rows: RowReader, queue: string, position: number): Waiter | undefined {
  const row = rows.get(waitList, [queue, position]);
  return row && { position, holder: unpackHolder(row[0]), until: row[1] };
}

export function findWaiter(rows: RowReader, queue: Queue, { node, epoch, id }: Worker): Waiter | undefined {
  const found = queue.hasWaiters ? rows.first(workers, [node, epoch, queue.name, roles.waits, id]) : undefined;
  return found && waiterAt(rows, queue.name, found[0][5]);
}

/** Returns the worker that has waited longest. */
export function nextWaiter(context: RowContext, queue: Queue): Waiter | undefined {
  if (!queue.hasWaiters) return undefined;
  let skipped = 0;
  for (const [[, position], [holder, until]] of context.rows.range(waitList, [queue.name])) {
    const waiter = { position, holder: unpackHolder(holder), until };
    if (until > context.time || skipped++ === maxSkipped) return waiter;
    removeWaiter(context, queue, waiter);
  }
  return undefined;
}

export function addWaiter(context: RowContext, queue: Queue, holder: Holder, until: number): void {
  const waiter = { position: queue.addWaiter(), holder, until };
  context.rows.put(workers, waitingKey(queue, waiter), true, { node: holder.node, name: queue.name });
  putWaiter(context, queue, waiter);
}

export function waitUntil(context: RowContext, queue: Queue, waiter: Waiter, until: number): void {
  context.unschedule(endOf(queue, waiter));
  putWaiter(context, queue, { ...waiter, until });
}

export function removeWaiter(context: RowContext, queue: Queue, waiter: Waiter): void {
  queue.removeWaiter();
  context.rows.delete(workers, waitingKey(queue, waiter));
  context.rows.delete(waitList, [queue.name, waiter.position]);
  context.unschedule(endOf(queue, waiter));
}

function putWaiter(context: RowContext, queue: Queue, waiter: Waiter): void {
  const payer = { node: waiter.holder.node, name: queue.name };
  context.rows.put(waitList, [queue.name, waiter.position], [packHolder(waiter.holder), waiter.until], payer);
  context.schedule(endOf(queue, waiter), payer);
}

const waitingKey = ({ name }: Queue, { holder: { node, epoch, id }, position }: Waiter) =>
  [node, epoch, name, roles.waits, id, position] satisfies [NodeId, number, string, number, string, number];

const endOf = ({ name }: Queue, { position, until }: Waiter): RowDeadline => ({
  at: until,
  key: deadlineKey('waiter', position, name),
  kind: 'timer',
});

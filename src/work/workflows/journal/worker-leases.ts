/**
 * The lease of a worker. A worker without runs may *rest*: it stays registered, but has no lease to renew. Its next run
 * starts the lease again, so that run leaves a dead worker as soon as it would otherwise.
 *
 * Invariant: a resting worker owns no run of its session, and its `until` is 0.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Answer, done, type RowDeadline, type RowReader, table } from '../../../protocols/store/declare.ts';
import { restTopic, workerLeaseMs } from './commands.ts';
import type { Change } from './rows/change.ts';
import { asWorker, type Worker } from './rows/workers.ts';
import { journalRules } from './rules.ts';

/** When each rest began. By that time, a worker can tell its rest from an earlier one in a restored group. */
const resting = table<[node: NodeId], number>('journal.resting');
/** Validators connect to no more members than this. */
const maxListed = 1_024;

const deadlineOf = ({ node, until }: Worker): RowDeadline => ({ at: until, key: `lease ${node}`, kind: 'timer' });

export const restingSince = (rows: RowReader, node: NodeId): number | undefined => rows.get(resting, [node]);

export const restingWorkers = (rows: RowReader): NodeId[] =>
  Array.from(rows.range(resting, []).take(maxListed), ([[node]]) => node);

/** Ends the worker's lease or rest. */
export function endLease({ rows, context }: Change, worker: Worker): void {
  if (worker.until > 0) context.unschedule(deadlineOf(worker));
  else if (context.follows(journalRules.restingWorkers) && rows.delete(resting, [worker.node]))
    context.emit(restTopic(worker.node), true);
  worker.until = 0;
}

export function lease(change: Change, worker: Worker, until: number): void {
  endLease(change, worker);
  worker.until = until;
  change.context.schedule(deadlineOf(worker), asWorker(worker.node));
}

export function leaseIfResting(change: Change, worker: Worker): void {
  if (worker.until === 0 && restingSince(change.rows, worker.node) !== undefined)
    lease(change, worker, change.time + workerLeaseMs);
}

/** Answers with the time at which the rest began, or with nothing if the worker has runs or its session is over. */
export function rest(change: Change, node: NodeId, [epoch, turn]: readonly [number, number]): Answer {
  const worker = change.workers.get(node);
  if (worker?.epoch !== epoch || worker.turn !== turn || worker.load > 0) return done();
  endLease(change, worker);
  change.rows.put(resting, [node], change.time, asWorker(node));
  return done(change.time);
}

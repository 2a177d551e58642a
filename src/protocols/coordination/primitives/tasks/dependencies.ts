/**
 * Ends tasks, and passes that on to the tasks that depend on them.
 *
 * One call visits only a few dependents, and the rest follow at deadlines. A visit acts on the states that it finds, not
 * on the change that led to it, and every change starts new visits. So they may come late, twice or in any order. In
 * between, a dependent still waits, or is still failed: it cannot run before each of its dependencies is done.
 */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { type Payer, table } from '../../../store/declare.ts';
import type { Cause } from './commands.ts';
import { deadlineKey } from './queue.ts';
import { type Changes, payerOf, type TaskStore } from './store.ts';
import { rankOf, type Task } from './task.ts';
import { blame, end, requeue } from './transitions.ts';

/** The tasks that wait for a task, in the order in which workers would get them. */
const followers = table<[number: number, rank: number, follower: number]>('tasks.follower');
/** The visits that continue at a deadline. */
const spreading = table<[number: number], readonly [NodeId, string, Spread['cancelled'], Spread['last']]>(
  'tasks.spread',
);

/** The visits to the followers of one task, which may have been removed meanwhile. */
interface Spread {
  readonly number: number;
  readonly payer: Payer;
  /** The key of the task with which a cancellation began. */
  readonly cancelled: string | undefined;
  last: readonly [rank: number, follower: number] | undefined;
}

/** Makes a task that is not stored yet depend on another. */
export function dependOn(store: TaskStore, task: Task, dependency: Task): void {
  const { key, number } = dependency;
  store.update(dependency, { dependents: dependency.dependents + 1 });
  if (dependency.state === 'done') task.needs = [...task.needs, number];
  else {
    task.after = [...task.after, [key, number]];
    store.rows.put(followers, [number, rankOf(task.priority), task.number], true, payerOf(task));
  }
}

export function finish(store: TaskStore, task: Task, result: Uint8Array): void {
  store.setResult(task, result);
  endForGood(store, task, 'done');
  spreadFrom(store, task);
}

export function fail(store: TaskStore, task: Task, changes: Changes): void {
  end(store, task, 'failed', changes);
  spreadFrom(store, task);
}

/** Fails a task for a reason of the validators. */
export function giveUp(store: TaskStore, task: Task, cause: Cause, changes: Changes = {}): void {
  blame(store, task, cause);
  fail(store, task, changes);
}

export function cancel(store: TaskStore, task: Task): void {
  endForGood(store, task, 'cancelled');
  spreadFrom(store, task, task.key);
}

/** Lets the tasks that depend on this one, directly or indirectly, follow its state. */
export function spreadFrom(store: TaskStore, task: Task, cancelled?: string): void {
  if (task.dependents > 0) spread(store, [spreadOf(task, cancelled)]);
}

export function continueSpread(store: TaskStore, number: number): void {
  const row = store.rows.get(spreading, [number]);
  if (row === undefined) return;
  const [node, name, cancelled, last] = row;
  store.rows.delete(spreading, [number]);
  spread(store, [{ number, payer: { node, name }, cancelled, last }]);
}

/** Fails a task if one of its dependencies has failed, and revives it if none has. Returns whether it changed. */
export function followFailures(store: TaskStore, task: Task): boolean {
  if (task.after.length === 0) return false;
  store.steps -= task.after.length >> 3;
  const failed = task.after.find(([, number]) => store.task(number)?.state === 'failed');
  if (task.state !== (failed === undefined ? 'failed' : 'waiting')) return false;
  if (failed === undefined) requeue(store, task, { cause: undefined });
  else end(store, task, 'failed', { cause: { code: 'dependency-failed', key: failed[0] } });
  return true;
}

const spreadOf = (task: Task, cancelled?: string): Spread => ({
  number: task.number,
  payer: payerOf(task),
  cancelled,
  last: undefined,
});

/** Goes breadth first. `all` grows meanwhile. */
function spread(store: TaskStore, all: Spread[]): void {
  const { rows, context } = store;
  for (const one of all) {
    const { number, payer, cancelled } = one;
    for (const [[, rank, at]] of rows.range(followers, [number], { after: one.last && [number, ...one.last] })) {
      if (store.steps <= 0) {
        if (!rows.has(spreading, [number]))
          context.schedule({ at: context.time, key: deadlineKey('spread', number), kind: 'timer' }, payer);
        rows.put(spreading, [number], [payer.node, payer.name, cancelled, one.last], payer);
        break;
      }
      store.steps -= 1;
      one.last = [rank, at];
      const follower = store.task(at) as Task;
      const next = visit(store, one, follower);
      if (next !== undefined && follower.dependents > 0) all.push(next);
    }
  }
}

/** Returns the visits that the follower's own followers need now, if any. */
function visit(store: TaskStore, { number, cancelled }: Spread, follower: Task): Spread | undefined {
  const state = store.task(number)?.state ?? 'cancelled';
  if (state === 'cancelled') {
    const key = cancelled ?? (follower.after.find((one) => one[1] === number)?.[0] as string);
    blame(store, follower, { code: 'dependency-cancelled', key });
    endForGood(store, follower, 'cancelled');
    return spreadOf(follower, key);
  }
  if (state !== 'done') return followFailures(store, follower) ? spreadOf(follower) : undefined;
  store.rows.delete(followers, [number, rankOf(follower.priority), follower.number]);
  const changes = { after: follower.after.filter((one) => one[1] !== number), needs: [...follower.needs, number] };
  // The dependency may have failed, been retried and finished, all before this visit.
  const hasFailed = follower.state === 'failed';
  if (changes.after.length === 0) {
    requeue(store, follower, { ...changes, cause: undefined });
    return hasFailed ? spreadOf(follower) : undefined;
  }
  store.update(follower, changes);
  return hasFailed && followFailures(store, follower) ? spreadOf(follower) : undefined;
}

/** Ends a task that will never run again, and so needs its dependencies no more. */
export function endForGood(store: TaskStore, task: Task, state: 'done' | 'cancelled'): void {
  const { after, needs } = task;
  end(store, task, state, { needs: [] });
  for (const [, number] of after) store.rows.delete(followers, [number, rankOf(task.priority), task.number]);
  for (const number of [...needs, ...after.map(([, one]) => one)]) {
    const dependency = store.task(number);
    if (dependency !== undefined) store.update(dependency, { dependents: dependency.dependents - 1 });
  }
  store.steps -= (after.length + needs.length) >> 1;
}

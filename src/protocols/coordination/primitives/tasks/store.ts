/** Reads and writes tasks during one call of the reducer, and keeps their indexes in step. It decides nothing. */

import { referenceIn } from '../../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { type Payer, type RowContext, type Rows, shareOf } from '../../../store/declare.ts';
import { primitiveRules } from '../rules.ts';
import { changesOf, type Holder, maxEventValueBytes, readyOf } from './commands.ts';
import { Group, type Nominee } from './group.ts';
import { Holdings } from './holdings.ts';
import { notedQuietMs } from './pace.ts';
import { Queue } from './queue.ts';
import {
  answers,
  asking,
  criteriaKey,
  type GivenAnswer,
  heads,
  ifShort,
  inputs,
  isOpen,
  listed,
  listOf,
  lists,
  numbers,
  pack,
  type RemarkKind,
  rankOf,
  readTask,
  ready,
  records,
  remarks,
  results,
  shelfOf,
  type Task,
} from './task.ts';

export type Changes = Partial<Task>;

/** How many tasks one call may go through, where their number has no other limit. Each costs about ten rows. */
export const maxSteps = 100;

const writerOf = { note: 'noteBy', error: 'errorBy', question: 'questionBy', failure: 'failureBy' } as const;

export class TaskStore {
  readonly context: RowContext;
  readonly rows: Rows;
  readonly holdings: Holdings;
  /** What is left of `maxSteps`. */
  steps = maxSteps;
  /** The process that this call shows to be alive. */
  sender: Pick<Holder, 'node' | 'epoch'> | undefined;
  /** One object for each task, so that all parts of the call see its changes. */
  readonly #tasks = new Map<number, Task>();
  readonly #queues = new Map<string, Queue>();
  /** The groups that may have changed since they were last settled. */
  readonly #groups = new Map<string, Group>();

  private constructor(context: RowContext) {
    this.context = context;
    this.rows = context.rows;
    this.holdings = new Holdings(context);
  }

  /** Runs one call of the reducer. The row of each queue is written once, at the end. */
  static during<T>(context: RowContext, call: (store: TaskStore) => T): T {
    const store = new TaskStore(context);
    const result = call(store);
    store.settleGroups();
    store.holdings.save();
    for (const queue of store.#queues.values()) queue.save();
    return result;
  }

  /** `node` pays for the queue's row if it is new. Leave it out for a queue that exists. */
  queue(name: string, node = '' as NodeId): Queue {
    return this.#queues.getOrInsertComputed(name, () => new Queue(this.context, name, node));
  }

  get queues(): Iterable<Queue> {
    return this.#queues.values();
  }

  /** `node` pays for the group's row if it is new. The result is valid until `settleGroups`. */
  group(queue: Queue, name: string, node = queue.payer.node): Group {
    const key = `${queue.name.length} ${queue.name}${name}`;
    let group = this.#groups.get(key);
    if (group === undefined) {
      group = new Group(this.context, queue, name, node);
      this.#groups.set(key, group);
      queue.needsAssigning = true;
    }
    return group;
  }

  /** Stores the groups that were used, and brings their nominees up to date. */
  settleGroups(): void {
    for (const group of this.#groups.values()) {
      const was = group.nominee;
      group.settle((number) => this.task(number) as Task);
      const { nominee, payer } = group;
      if (isSame(was, nominee)) continue;
      if (was !== undefined) this.#setReady(was, true, payer, false);
      if (nominee !== undefined) this.#setReady(nominee, true, payer, true);
      if (nominee?.[3] !== undefined) this.context.emit(readyOf(payer.name), { for: nominee[3] });
    }
    if (this.#groups.size > 0) this.#groups.clear();
  }

  task(number: number): Task | undefined {
    const task = this.#tasks.get(number) ?? readTask(this.rows, number);
    if (task !== undefined) this.#tasks.set(number, task);
    return task;
  }

  find(queue: string, key: string): Task | undefined {
    const number = this.rows.get(numbers, [queue, key]);
    return number === undefined ? undefined : this.task(number);
  }

  /** Returns the task of a list that has not changed for the longest time. */
  oldest(queue: Queue, list: number): Task | undefined {
    const found = queue.count(list) === 0 ? undefined : this.rows.first(listed, [queue.name, list]);
    return found && this.task(found[1]);
  }

  /** Stores what never changes of a new task. The first `change` stores the rest. */
  add(task: Task, input: Uint8Array): void {
    const payer = payerOf(task);
    this.#tasks.set(task.number, task);
    this.rows.put(numbers, [task.queue, task.key], task.number, payer);
    if (task.input === undefined) this.rows.put(inputs, [task.number], input, payer);
  }

  /** Changes a task, and tells its watchers unless another event of this call does. */
  change(task: Task, changes: Changes, isTold = true): void {
    const before = { ...task };
    task.former = undefined;
    Object.assign(task, changes);
    task.version = this.context.nextToken();
    task.changedAt = this.context.time;
    this.#noteQuiet(before, task);
    this.#write(before, task);
    if (isTold) this.context.emit(changesOf(task.queue), this.#eventOf(task));
  }

  /** An attempt that fails or is taken away may have hung, so only one that gets on shows what is usual. */
  #noteQuiet(before: Task, task: Task): void {
    const quietMs = task.changedAt - before.changedAt;
    if (before.state !== 'running' || quietMs < Math.max(notedQuietMs, task.quietMs ?? 0)) return;
    const getsOn = task.state === 'done' || (task.holder !== undefined && task.token === before.token);
    if (getsOn && this.context.follows(primitiveRules.quietTasks)) task.quietMs = quietMs;
  }

  #eventOf(task: Task): Value {
    const { key } = task;
    if (!this.context.follows(primitiveRules.taskOutcomes)) return { key };
    if (isOpen(task)) return { key, open: true };
    const result = task.state === 'done' ? (task.result ?? this.rows.get(results, [task.number])) : undefined;
    // A large value may be released before it is fetched, which only a read can tell.
    if (result === undefined || result.length > maxEventValueBytes || referenceIn(result) !== undefined) return { key };
    return { key, done: [task.version, result] };
  }

  /** Changes a task in a way that its watchers need not hear of. */
  update(task: Task, changes: Changes): void {
    const before = { ...task };
    this.#write(before, Object.assign(task, changes));
  }

  /** Replaces a remark. Like the next three methods, it must be followed by `change`. */
  remark(task: Task, kind: RemarkKind, said: string | Uint8Array, node: NodeId): void {
    this.rows.put(remarks, [task.number, kind], said, payerOf(task, node));
    task[writerOf[kind]] = node;
  }

  dropRemark(task: Task, kind: RemarkKind): void {
    if (task[writerOf[kind]] === undefined) return;
    this.rows.delete(remarks, [task.number, kind]);
    task[writerOf[kind]] = undefined;
  }

  addAnswer(task: Task, answer: GivenAnswer): void {
    this.rows.put(answers, [task.number, task.answers++], answer, payerOf(task, answer[2]));
  }

  /** Drops the answers before a position, or all. */
  dropAnswers(task: Task, before?: number): void {
    const [from, to] = [task.position ?? 0, before ?? task.answers];
    for (let at = from; at < to; at++) this.rows.delete(answers, [task.number, at]);
    this.steps -= (to - from) >> 3;
    task.position = before;
    if (before === undefined) task.answers = 0;
  }

  setResult(task: Task, result: Uint8Array): void {
    task.result = ifShort(result);
    if (task.result === undefined) this.rows.put(results, [task.number], result, payerOf(task));
  }

  /** Removes a task that is done or cancelled. */
  remove(task: Task): void {
    const { number } = task;
    this.#unlist(task);
    this.dropRemark(task, 'note');
    this.dropRemark(task, 'error');
    this.dropRemark(task, 'failure');
    if (task.input === undefined) this.rows.delete(inputs, [number]);
    if (task.state === 'done' && task.result === undefined) this.rows.delete(results, [number]);
    this.rows.delete(numbers, [task.queue, task.key]);
    this.rows.delete(records, [number]);
    this.#tasks.delete(number);
  }

  #write(before: Task, task: Task): void {
    const { rows, context } = this;
    const { number, queue } = task;
    const payer = payerOf(task);
    const home = this.queue(queue, task.addedBy);
    if (home.config.limits !== undefined && isOpen(task)) task.group ??= '';
    rows.put(records, [number], pack(task), payer);
    if (task.group !== undefined) this.group(home, task.group, task.addedBy).follow(before, task);
    else if (before.token !== task.token && home.count(lists.grouped) > 0) home.configure({ turn: task.token });
    if (before.version !== task.version || listOf(before) !== listOf(task)) {
      if (before.version !== 0) this.#unlist(before);
      this.#list(task);
    }
    if (before.state !== task.state) {
      if (before.state === 'asking') rows.delete(asking, [number]);
      if (task.state === 'asking') rows.put(asking, [number], true, payer);
    }
    this.holdings.follow(before, task);
    const was = before.holder === undefined ? before.dueAt : undefined;
    const is = task.holder === undefined ? task.dueAt : undefined;
    if (was === is) return;
    if (was !== undefined) context.unschedule({ at: was, key: number, kind: 'timer' });
    if (is === undefined) return;
    this.holdings.save(); // It may cancel a deadline with the same time and key.
    context.schedule({ at: is, key: number, kind: 'timer' }, payer);
  }

  #list(task: Task): void {
    const list = listOf(task);
    const payer = payerOf(task, task.addedBy, isOpen(task) ? 'openTask' : 'task');
    this.rows.put(listed, [task.queue, list, task.version], task.number, payer);
    this.queue(task.queue, task.addedBy).enter(list, task.changedAt);
    if (list === lists.ready) this.#setReady(nomineeOf(task), false, payerOf(task), true);
  }

  #unlist(task: Task): void {
    const list = listOf(task);
    this.rows.delete(listed, [task.queue, list, task.version]);
    this.queue(task.queue).leave(list);
    if (list === lists.ready) this.#setReady(nomineeOf(task), false, payerOf(task), false);
  }

  #setReady([number, rank, turn, criteria]: Nominee, isGrouped: boolean, payer: Payer, isReady: boolean): void {
    const { rows } = this;
    const queue = payer.name;
    const readyKey = shelfOf(criteriaKey(criteria), isGrouped);
    const first = () => (criteria === undefined ? undefined : rows.first(ready, [queue, readyKey]));
    const was = first();
    if (isReady) rows.put(ready, [queue, readyKey, rank, turn], number, payer);
    else rows.delete(ready, [queue, readyKey, rank, turn]);
    const is = first();
    if (criteria === undefined || was?.[1] === is?.[1]) return;
    if (was !== undefined) rows.delete(heads, [queue, was[0][2], was[0][3]]);
    if (is === undefined) return;
    // The nominee of a group that is not settled yet may name a task that is gone.
    const head = this.task(is[1]);
    rows.put(heads, [queue, is[0][2], is[0][3]], criteria, head === undefined ? payer : payerOf(head));
  }
}

const nomineeOf = (task: Task): Nominee => [task.number, rankOf(task.priority), task.turn, task.for];

const isSame = (a: Nominee | undefined, b: Nominee | undefined): boolean =>
  a?.[0] === b?.[0] && a?.[1] === b?.[1] && a?.[2] === b?.[2] && criteriaKey(a?.[3]) === criteriaKey(b?.[3]);

export const payerOf = (task: Task, node = task.addedBy, sort: 'task' | 'openTask' = 'task'): Payer => ({
  node,
  name: task.queue,
  share: shareOf(task.subject, sort, task.queue, task.key),
});

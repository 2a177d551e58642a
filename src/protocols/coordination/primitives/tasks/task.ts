/** A task as the reducer sees it, and its rows. */

import { hash } from 'node:crypto';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { dateAt, type RowReader, table } from '../../../store/declare.ts';
import {
  type Cause,
  type Holder,
  maxWordedQuestions,
  type NewTaskCommand,
  type TakenTask,
  type TaskRecord,
  taskStates,
} from './commands.ts';
import type { TaskState } from './tasks.ts';

/** The fields of `TaskRecord` that have the same name mean the same. What may be long is in other rows. */
export interface Task {
  readonly number: number;
  readonly queue: string;
  readonly key: string;
  readonly addedBy: NodeId;
  readonly addedAt: number;
  readonly priority: number;
  readonly attempts: number;
  readonly backoffMs: number;
  readonly maxLosses: number | undefined;
  readonly for: Uint8Array | undefined;
  readonly trace: string | undefined;
  /** Only if it is so short that a row of its own would cost more. Likewise `result`. */
  readonly input: Uint8Array | undefined;
  result: Uint8Array | undefined;
  state: TaskState;
  /** 0 until the task is stored. */
  version: number;
  changedAt: number;
  turn: number;
  /** An agreed date. */
  notBefore: number;
  /** The agreed date at which the delay began, if `notBefore` is the end of one. */
  delayedAt: number | undefined;
  failures: number;
  losses: number;
  token: number;
  /** The task's own deadline: the end of a lease, of a delay, or of the wait for an answer. */
  dueAt: number | undefined;
  holder: Holder | undefined;
  former: Holder | undefined;
  /** The dependencies that are not done yet. */
  after: readonly Dependency[];
  /** The numbers of the dependencies that are done. Their results are kept for this task. */
  needs: readonly number[];
  /** How many tasks depend on this one, and may still run. */
  dependents: number;
  /** The error, if the validators ended the task. */
  cause: Cause | undefined;
  noteBy: NodeId | undefined;
  errorBy: NodeId | undefined;
  questionBy: NodeId | undefined;
  /** The position of the next answer. */
  answers: number;
  readonly addId: number | undefined;
  /** '' if it was added without one, and its queue has limits. */
  group: string | undefined;
  questionId: number | undefined;
  /** Hashes of the latest questions under this key, the open one included. */
  asked: readonly number[];
  /** The position of the first stored answer. Undefined unless a worker has asked by position. */
  position: number | undefined;
  /** Whether it has a row in `successors`. */
  isReplaced: boolean;
  failureBy: NodeId | undefined;
  readonly subject: string | undefined;
  /** The longest time for which a worker has run it without a word, and then got on. Unset if that was short. */
  quietMs: number | undefined;
}

export type Dependency = readonly [key: string, number: number];
export type GivenAnswer = NonNullable<TaskRecord['answers']>[number];

export const records = table<[number: number], Value>('tasks.record');
export const numbers = table<[queue: string, key: string], number>('tasks.key');
export const inputs = table<[number: number], Uint8Array>('tasks.input');
export const results = table<[number: number], Uint8Array>('tasks.result');
/** What workers and people add to a task. Each row is charged to its writer. */
export const remarks = table<[number: number, kind: RemarkKind], string | Uint8Array>('tasks.remark');
export const answers = table<[number: number, at: number], GivenAnswer>('tasks.answer');
export type RemarkKind = 'note' | 'error' | 'question' | 'failure';
/** What replaces a task when its holder lets go of it. */
export const successors = table<[number: number], readonly [NewTaskCommand, NodeId]>('tasks.successor');

/** The tasks of each list of a queue, in the order of their last change. */
export const listed = table<[queue: string, list: number, version: number], number>('tasks.list');
/** The tasks that workers may take, in that order. See `shelfOf`. Each group has at most one here, in the group's turn. */
export const ready = table<[queue: string, shelf: string, rank: number, turn: number], number>('tasks.ready');
/** The criteria of ready tasks, each at the position of its first task. */
export const heads = table<[queue: string, rank: number, turn: number], Uint8Array>('tasks.head');
export const asking = table<[number: number]>('tasks.asking');

/**
 * A queue has a list for each state, and three more:
 * - `needed`: the done tasks whose results others need. Retention skips it.
 * - `plain`: the tasks that have been ready since they got their turn, with neither priority nor criteria. Their order of
 *   change is the order in which workers get them, so they need no row in `ready`. Most backlogs consist of them.
 * - `grouped`: the ready tasks that have a group. They may be held back for any time, so they are never abandoned.
 */
export const lists = {
  waiting: 0,
  ready: 1,
  running: 2,
  asking: 3,
  done: 4,
  failed: 5,
  cancelled: 6,
  needed: 7,
  plain: 8,
  grouped: 9,
};

export function listOf(task: Task): number {
  const { state } = task;
  if (state === 'done' && task.dependents > 0) return lists.needed;
  if (state === 'ready' && task.group !== undefined) return lists.grouped;
  const isPlain = state === 'ready' && task.version === task.turn + 1 && task.priority === 0 && task.for === undefined;
  return isPlain ? lists.plain : lists[state];
}

export function listsOf(state: TaskState): number[] {
  if (state === 'ready') return [lists.ready, lists.plain, lists.grouped];
  return state === 'done' ? [lists.done, lists.needed] : [lists[state]];
}

export const isReadyList = (list: number): boolean => list === lists.ready || list === lists.plain;

/** Turns a priority into a part of a key, and back. Never returns -0. */
export const rankOf = (priority: number): number => 0 - priority;

export const criteriaKey = (criteria: Uint8Array | undefined): string =>
  criteria === undefined ? '' : hash('sha256', criteria, 'hex').slice(0, 32);

/** Tasks are together in `ready` if they have the same criteria, and all or none have a group. */
export const shelfOf = (criteria: string, isGrouped: boolean): string => (isGrouped ? `+${criteria}` : criteria);

export const isOpen = ({ state }: Task): boolean => state !== 'done' && state !== 'failed' && state !== 'cancelled';

export const ifShort = (value: Uint8Array): Uint8Array | undefined => (value.length <= 32 ? value : undefined);

export const inputOf = (rows: RowReader, task: Task): Uint8Array =>
  task.input ?? (rows.get(inputs, [task.number]) as Uint8Array);

/** Returns the answers that `askByWording` can use. */
export const answersOf = (rows: RowReader, { number, answers: count }: Task): GivenAnswer[] =>
  count === 0 ? [] : [...rows.range(answers, [number]).take(maxWordedQuestions)].map(([, answer]) => answer);

export const questionOf = (rows: RowReader, { number, questionBy }: Task): string | undefined =>
  questionBy === undefined ? undefined : (rows.get(remarks, [number, 'question']) as string);

export const questionIdOf = ({ questionBy, questionId }: Task): string | undefined => questionBy && `q${questionId}`;

/** Returns the task as clients read it. */
export function recordOf(rows: RowReader, task: Task, isFull = false): TaskRecord {
  const { number, state, noteBy, errorBy, questionBy } = task;
  const record: TaskRecord = {
    key: task.key,
    input: inputOf(rows, task),
    priority: task.priority,
    after: task.after.map(([key]) => key),
    notBefore: task.notBefore,
    attempts: task.attempts,
    backoffMs: task.backoffMs,
    state,
    number,
    turn: task.turn,
    version: task.version,
    addedBy: task.addedBy,
    addedAt: dateAt(rows, task.addedAt),
    changedAt: dateAt(rows, task.changedAt),
    failures: task.failures,
    losses: task.losses,
    token: task.token,
  };
  if (task.for !== undefined) record.for = task.for;
  if (task.maxLosses !== undefined) record.maxLosses = task.maxLosses;
  if (task.trace !== undefined) record.trace = task.trace;
  if (task.holder !== undefined) record.holder = task.holder;
  if (task.former !== undefined) record.former = task.former;
  if (noteBy !== undefined) Object.assign(record, { noteBy, note: rows.get(remarks, [number, 'note']) });
  if (errorBy !== undefined) Object.assign(record, { errorBy, error: rows.get(remarks, [number, 'error']) });
  if (task.cause !== undefined) Object.assign(record, { errorBy: task.addedBy, error: task.cause });
  if (questionBy !== undefined) Object.assign(record, { questionBy, question: questionOf(rows, task) });
  if (task.answers > 0 && !isFull) record.answers = answersOf(rows, task);
  if (state === 'done') record.result = task.result ?? rows.get(results, [number]);
  if (!isFull) return record;
  if (task.group !== undefined) record.group = task.group;
  if (task.isReplaced) record.replaced = true;
  if (task.failureBy !== undefined) record.failure = rows.get(remarks, [number, 'failure']) as Uint8Array;
  if (questionBy !== undefined) record.questionId = questionIdOf(task);
  if (task.position !== undefined) record.position = task.position;
  return record;
}

/** Returns the task as its worker gets it. */
export function takenOf(rows: RowReader, task: Task): TakenTask {
  const { failures, losses, maxLosses, trace, group, position, noteBy } = task;
  const usual = [task.key, task.token, inputOf(rows, task), task.addedBy, task.number] as const;
  if (failures + losses === 0 && (trace ?? group ?? position ?? noteBy) === undefined) return [...usual];
  const note = noteBy === undefined ? undefined : (rows.get(remarks, [task.number, 'note']) as Uint8Array);
  const rest = Object.entries({ failures, losses, maxLosses, trace, group, position, note });
  return [...usual, Object.fromEntries(rest.filter(([, value]) => value !== undefined))];
}

export type PackedHolder = readonly [
  NodeId,
  id: string,
  leaseMs: number,
  epoch: number,
  knows: boolean,
  agent?: string,
];

export const packHolder = ({ node, id, leaseMs, epoch, knows, agent }: Holder): PackedHolder =>
  agent === undefined ? [node, id, leaseMs, epoch, knows] : [node, id, leaseMs, epoch, knows, agent];

export const unpackHolder = ([node, id, leaseMs, epoch, knows, agent]: PackedHolder): Holder =>
  agent === undefined ? { node, id, leaseMs, epoch, knows } : { node, id, leaseMs, epoch, knows, agent };

/** The order is part of the stored format. The fields that most tasks lack come last, and are cut off. */
function fieldsOf(task: Task) {
  return [
    task.queue,
    task.key,
    task.addedBy,
    task.addedAt,
    task.priority,
    task.attempts,
    task.backoffMs,
    lists[task.state],
    task.version,
    task.changedAt,
    task.turn,
    task.notBefore,
    task.failures,
    task.losses,
    task.token,
    task.input,
    task.result,
    task.dueAt,
    task.holder && packHolder(task.holder),
    task.trace,
    task.after.length === 0 ? undefined : task.after,
    task.needs.length === 0 ? undefined : task.needs,
    task.dependents || undefined,
    task.for,
    task.maxLosses,
    task.noteBy,
    task.errorBy,
    task.cause,
    task.former && packHolder(task.former),
    task.questionBy,
    task.answers || undefined,
    task.addId,
    task.group,
    task.failureBy,
    task.questionId,
    task.asked.length === 0 ? undefined : task.asked,
    task.position,
    task.isReplaced || undefined,
    task.subject,
    task.delayedAt,
    task.quietMs,
  ] as const;
}

export function pack(task: Task): Value {
  const fields = fieldsOf(task);
  let length: number = fields.length;
  while (fields[length - 1] === undefined) length -= 1;
  return fields.slice(0, length);
}

export function readTask(rows: RowReader, number: number): Task | undefined {
  const row = rows.get(records, [number]) as ReturnType<typeof fieldsOf> | undefined;
  if (row === undefined) return undefined;
  return {
    number,
    queue: row[0],
    key: row[1],
    addedBy: row[2],
    addedAt: row[3],
    priority: row[4],
    attempts: row[5],
    backoffMs: row[6],
    state: taskStates[row[7]] as TaskState,
    version: row[8],
    changedAt: row[9],
    turn: row[10],
    notBefore: row[11],
    failures: row[12],
    losses: row[13],
    token: row[14],
    input: row[15],
    result: row[16],
    dueAt: row[17],
    holder: row[18] && unpackHolder(row[18]),
    trace: row[19],
    after: row[20] ?? [],
    needs: row[21] ?? [],
    dependents: row[22] ?? 0,
    for: row[23],
    maxLosses: row[24],
    noteBy: row[25],
    errorBy: row[26],
    cause: row[27],
    former: row[28] && unpackHolder(row[28]),
    questionBy: row[29],
    answers: row[30] ?? 0,
    addId: row[31],
    group: row[32],
    failureBy: row[33],
    questionId: row[34],
    asked: row[35] ?? [],
    position: row[36],
    isReplaced: row[37] ?? false,
    subject: row[38],
    delayedAt: row[39],
    quietMs: row[40],
  };
}

/** Returns a task that is not stored yet. Its fields are in the order of `readTask`, so that V8 sees one shape. */
export function newTask(
  number: number,
  queue: string,
  given: NewTaskCommand & Partial<Pick<Task, 'delayedAt'>>,
  addedBy: NodeId,
  addedAt: number,
): Task {
  return {
    number,
    queue,
    key: given.key,
    addedBy,
    addedAt,
    priority: given.priority,
    attempts: given.attempts,
    backoffMs: given.backoffMs,
    state: 'waiting',
    version: 0,
    changedAt: addedAt,
    turn: number,
    notBefore: given.notBefore,
    failures: 0,
    losses: 0,
    token: 0,
    input: ifShort(given.input),
    result: undefined,
    dueAt: undefined,
    holder: undefined,
    trace: given.trace,
    after: [],
    needs: [],
    dependents: 0,
    for: given.for,
    maxLosses: given.maxLosses,
    noteBy: undefined,
    errorBy: undefined,
    cause: undefined,
    former: undefined,
    questionBy: undefined,
    answers: 0,
    addId: given.addId,
    group: given.group,
    failureBy: undefined,
    questionId: undefined,
    asked: [],
    position: undefined,
    isReplaced: false,
    subject: given.subject,
    delayedAt: given.delayedAt,
    quietMs: undefined,
  };
}

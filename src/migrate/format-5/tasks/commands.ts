/** Commands, queries and stored records of the tasks reducer. */
import * as v from 'valibot';
import { decodePayload } from '../../../base/encoding/codec.ts';
import { maxLeaseMs, maxValueBytes, minLeaseMs } from '../../../protocols/store/machine/limits.ts';
import { bytes, integer, knownNode, name, trace, whole } from '../../../protocols/store/machine/shapes.ts';

/** Maximum encoded size of a progress note or of an answer to a question. */
const maxNoteBytes = 4_096;
const maxCriteriaBytes = 1_024;
/** Maximum length of a question or an error message, in characters. Longer error messages are truncated. */
const maxTextLength = 1_000;
export const maxQuestions = 8;
/** Maximum number of questions in one list of open questions. */
export const maxPageQuestions = 64;
/** Maximum number of dependencies of one task. */
const maxAfter = 64;
const maxAttempts = 1_000;
export const maxBackoffMs = 3_600_000;
/** Longest time that a rate limit may postpone a task. Limits on totals span at most a month. */
const maxPauseMs = 31 * 86_400_000;
/** Maximum number of criteria that one `take` can list as met by its agent. */
const maxFits = 32;
/** Longest time that a worker stays in the wait list without repeating its `take`. */
const maxWaitMs = 60_000;
/** The largest timestamp that a `Date` can hold. */
const maxTime = 8.64e15;

/** Returns the schema of a value encoded by `encodePayload`. */
const encoded = (most: number) =>
  v.pipe(
    bytes(most),
    v.check((input) => decodePayload(input).ok),
  );
const key = name;
const criteria = encoded(maxCriteriaBytes);
const note = encoded(maxNoteBytes);
const text = v.pipe(v.string(), v.maxLength(maxTextLength));
const attempts = whole(1, maxAttempts);
const backoffMs = whole(0, maxBackoffMs);

const newTask = v.strictObject({
  key,
  input: encoded(maxValueBytes),
  priority: integer,
  after: v.pipe(v.array(key), v.maxLength(maxAfter)),
  notBefore: whole(0, maxTime),
  for: v.optional(criteria),
  attempts,
  /** The task fails after losing this many workers. */
  maxLosses: v.optional(whole(1, 1_000_000)),
  backoffMs,
  trace: v.optional(trace),
});
export type NewTaskCommand = v.InferOutput<typeof newTask>;

const queue = name;
/**
 * Sequence number `[epoch, count]` that deduplicates commands from an outbox, which may retry for days. A node sends
 * one such command per queue at a time, with increasing numbers.
 */
const sent = v.optional(v.strictTuple([whole(), whole()]));
/** Length of a worker id. */
export const idLength = 32;
const id = v.pipe(v.string(), v.length(idLength));
/** Fields that identify a task and prove that the sender holds it. */
const held = { queue, key, token: whole(1) };

export const taskCommands = v.variant('kind', [
  v.strictObject({ kind: v.literal('tasks.add'), queue, tasks: v.array(newTask), sent }),
  /** Idempotent: repeating it with the same id returns the same task and renews its lease. */
  v.strictObject({
    kind: v.literal('tasks.take'),
    queue,
    id,
    agent: v.optional(name),
    /** The criteria of ready tasks that the agent meets. */
    fits: v.pipe(v.array(criteria), v.maxLength(maxFits)),
    leaseMs: whole(minLeaseMs, maxLeaseMs),
    /** How long to stay in the wait list. With 0 the worker does not wait. */
    waitMs: whole(0, maxWaitMs),
    /** Increases each time the node starts. Tasks that the node held in earlier epochs return to their queues. */
    epoch: whole(),
  }),
  /** Removes the worker from the wait list, and releases any task assigned to it in the meantime. */
  v.strictObject({ kind: v.literal('tasks.leave'), queue, id }),
  v.strictObject({ kind: v.literal('tasks.renew'), ...held, note: v.optional(note) }),
  v.strictObject({ kind: v.literal('tasks.finish'), ...held, result: encoded(maxValueBytes), sent }),
  v.strictObject({
    kind: v.literal('tasks.fail'),
    ...held,
    error: text,
    retry: v.boolean(),
    /** Set if a rate limit refused the work: the time to wait. The attempt then does not count as a failure. */
    pauseMs: v.optional(whole(0, maxPauseMs)),
  }),
  v.strictObject({ kind: v.literal('tasks.giveBack'), ...held, note: v.optional(note) }),
  v.strictObject({ kind: v.literal('tasks.ask'), ...held, question: text }),
  v.strictObject({ kind: v.literal('tasks.answer'), queue, key, answer: note }),
  v.strictObject({ kind: v.literal('tasks.cancel'), queue, key }),
  v.strictObject({ kind: v.literal('tasks.retry'), queue, key }),
]);
export type TaskCommand = v.InferOutput<typeof taskCommands>;
export type CommandOf<Verb extends string> = Extract<TaskCommand, { kind: `tasks.${Verb}` }>;

export const taskStates = ['waiting', 'ready', 'running', 'asking', 'done', 'failed', 'cancelled'] as const;
const state = v.picklist(taskStates);
/** Position of a ready task: its priority, and its rank among the tasks with that priority. */
const turn = v.strictTuple([integer, whole()]);

export const taskQueries = v.variant('kind', [
  v.strictObject({ kind: v.literal('tasks.get'), queue, key }),
  /** Lists tasks in the order of their last change. */
  v.strictObject({ kind: v.literal('tasks.page'), queue, after: v.optional(whole(), 0), state: v.optional(state) }),
  /** Lists the distinct criteria of ready tasks, ordered by the position of the first task with each. */
  v.strictObject({ kind: v.literal('tasks.criteria'), queue, after: v.optional(turn) }),
  /** Lists the open questions of all queues. */
  v.strictObject({ kind: v.literal('tasks.questions') }),
  /** Lists queues by name, starting after the name `after`. */
  v.strictObject({ kind: v.literal('tasks.queues'), after: v.optional(queue) }),
]);
export type TaskQuery = v.InferOutput<typeof taskQueries>;

/** A worker that holds a task or waits for one. */
const holder = v.strictObject({
  node: knownNode,
  id: v.string(),
  agent: v.optional(v.string()),
  leaseMs: whole(),
  epoch: whole(),
  /** Whether the worker has confirmed the task. False if the task was assigned while it waited: it may be dead. */
  knows: v.boolean(),
});
export type Holder = v.InferOutput<typeof holder>;

/** Why the validators ended a task. Clients turn it into a sentence. */
const cause = v.variant('code', [
  v.strictObject({ code: v.literal('abandoned') }),
  v.strictObject({ code: v.literal('workers-lost'), losses: whole() }),
  v.strictObject({ code: v.picklist(['dependency-failed', 'dependency-cancelled']), key }),
]);
export type Cause = v.InferOutput<typeof cause>;

/** A task as it is stored and as queries return it. */
export const taskRecord = v.strictObject({
  ...newTask.entries,
  input: bytes(),
  for: v.optional(bytes()),
  state,
  /** Increases in the order in which tasks are added. */
  number: whole(),
  /** Rank among tasks of the same priority. Equals `number` until a failure moves the task to the back. */
  turn: whole(),
  /** Set on each change, from a counter that all tasks share. */
  version: whole(),
  addedBy: knownNode,
  addedAt: v.number(),
  changedAt: v.number(),
  failures: whole(),
  /** Number of times that the task lost its holder. */
  losses: whole(),
  /** Fencing token of the latest holder, or 0 if there has been none. */
  token: whole(),
  holder: v.optional(holder),
  /** The holder whose lease expired. It regains the task if it responds before another worker takes it. */
  former: v.optional(holder),
  note: v.optional(bytes()),
  question: v.optional(v.string()),
  /** The message from a worker, or the validators' cause. */
  error: v.optional(v.union([v.string(), cause])),
  /** The nodes that wrote `note`, `question` and `error`. */
  noteBy: v.optional(knownNode),
  questionBy: v.optional(knownNode),
  errorBy: v.optional(knownNode),
  /** Each entry is [question, answer, answering node]. */
  answers: v.optional(v.array(v.strictTuple([v.string(), bytes(), knownNode]))),
  result: v.optional(bytes()),
});
export type TaskRecord = v.InferOutput<typeof taskRecord>;

/** A worker in the wait list of a queue. */
export const waiterRecord = v.strictObject({ queue, holder, until: v.number() });
export type Waiter = v.InferOutput<typeof waiterRecord>;

export const changesOf = (queue: string): string => `tasks/changes/${queue}`;

export const readyOf = (queue: string): string => `tasks/ready/${queue}`;

/** Commands, queries and answers of the tasks reducer. */

import * as v from 'valibot';
import { attributionText } from '../../../../base/checks/attribution.ts';
import { decodeInert, decodePayload } from '../../../../base/encoding/codec.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { maxThrownBytes } from '../../../../base/thrown.ts';
import {
  bytes,
  integer,
  knownNode,
  maxLeaseMs,
  minLeaseMs,
  name,
  since,
  storedValue,
  trace,
  whole,
} from '../../../store/declare.ts';

/**
 * A task's note, or the answer to its question. More is refused with `PAYLOAD_TOO_LARGE`.
 * @limit Tasks
 */
export const maxNoteBytes = 4_096;
export const maxCriteriaBytes = 1_024;
/**
 * Characters in a task's question or error message. A longer error message is truncated.
 * @limit Tasks
 */
export const maxTextLength = 1_000;
/**
 * Questions that a task asks between two progress notes. More are refused with `LIMIT_EXCEEDED`.
 * @limit Tasks
 */
export const maxQuestions = 1_000;
/** The same for workers that find answers by their wording (`askByWording`). */
export const maxWordedQuestions = 8;
/** Maximum number of questions in one list of open questions. */
export const maxPageQuestions = 64;
/**
 * Dependencies of one task. More are refused with `INVALID_ARGUMENT`.
 * @limit Tasks
 */
export const maxAfter = 64;
/**
 * Attempts of one task. More are refused with `INVALID_ARGUMENT`.
 * @limit Tasks
 */
export const maxAttempts = 1_000;
export const maxBackoffMs = 3_600_000;
/** Longest time that a rate limit may postpone a task. Limits on totals span at most a month. */
export const maxPauseMs = 31 * 86_400_000;
/** Maximum number of criteria that one `take` can list as met by its agent. */
export const maxFits = 32;
/** Maximum number of tasks that one exchange finishes, and that it takes. */
export const maxExchanged = 64;
/** The largest input or result in an event. Events go to all who wait on the queue. */
export const maxEventValueBytes = 2_048;
/** Longest time that a worker stays in the wait list without repeating its `take`. */
export const maxWaitMs = 60_000;
/** Default retention of done or cancelled tasks, and of failed tasks, in milliseconds. */
export const defaultKeepDoneMs = 86_400_000;
export const defaultKeepFailedMs = 30 * 86_400_000;
/** The longest retention but for ever: a hundred years. */
export const maxKeepMs = 36_525 * 86_400_000;
/**
 * How long a task can be ready, or wait for an answer without a worker, before it fails as abandoned. A ready task is
 * exempt if it has a group, or if its queue has limits or is paused.
 * @limit Tasks
 */
export const keepOpenMs = 30 * 86_400_000;
/**
 * How far `delayMs` or `notBefore` can postpone a task.
 * @limit Tasks
 */
export const maxDelayMs = 366 * 86_400_000;
/** The range of a group's `requestsPerSecond`. Its end also bounds `concurrency` and `burst`. */
export const minRate = 1e-7;
export const maxRate = 1e9;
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
const note = v.pipe(
  bytes(maxNoteBytes),
  v.check((input) => decodeInert(input).ok),
);
const text = v.pipe(v.string(), v.maxLength(maxTextLength));
const attempts = whole(1, maxAttempts);
const backoffMs = whole(0, maxBackoffMs);

/** What a new task and its record have in common. */
const given = {
  key,
  input: storedValue,
  priority: integer,
  after: v.pipe(v.array(key), v.maxLength(maxAfter)),
  notBefore: whole(0, maxTime),
  for: v.optional(criteria),
  attempts,
  /** The task fails after losing this many workers. */
  maxLosses: v.optional(whole(1, 1_000_000)),
  backoffMs,
  trace: v.optional(trace),
};
const newTask = v.strictObject({
  ...given,
  group: v.optional(name),
  subject: since(8, v.optional(name)),
  /** As in `journal.start`. */
  cause: since(9, v.optional(name)),
  hasBegun: since(8, v.optional(v.literal(true))),
  delayMs: v.optional(whole(0, maxDelayMs)),
  replace: v.optional(v.literal(true)),
  /** Random, and the same when the command is resent. Without it, the key of a cancelled task starts nothing. */
  addId: v.optional(whole()),
});
export type NewTaskCommand = v.InferOutput<typeof newTask>;

const queue = name;
/**
 * Sequence number `[epoch, count]` that deduplicates commands from an outbox, which may retry for days. A node sends
 * one such command per queue at a time, with increasing numbers.
 */
const sent = v.optional(v.strictTuple([whole(), whole()]));
const keepMs = v.optional(v.union([whole(0, maxKeepMs), v.literal(Number.POSITIVE_INFINITY)]));
/** Sets the retention of the queue. It holds until another is set, or the queue has neither tasks nor waiting workers. */
const keep = v.strictObject({ doneMs: keepMs, failedMs: keepMs });
export type Keep = v.InferOutput<typeof keep>;
const orNone = <S extends v.GenericSchema<unknown, number>>(limit: S) =>
  v.optional(v.union([limit, v.literal(Number.POSITIVE_INFINITY)]));
const limits = v.strictObject({
  concurrency: orNone(whole(1, maxRate)),
  requestsPerSecond: orNone(v.pipe(v.number(), v.minValue(minRate), v.maxValue(maxRate))),
  burst: v.optional(v.pipe(v.number(), v.minValue(1), v.maxValue(maxRate))),
});
/** Asks for all fields of an answer. A client that does not ask refuses the others. */
const full = v.optional(v.literal(true));
/** The position of the first stored answer that the worker has not used. */
const position = v.optional(whole());
const questionId = v.pipe(v.string(), v.maxLength(32));
/** A worker's id. */
const id = v.pipe(v.string(), v.length(32));
/** Fields that identify a task and prove that the sender holds it. */
const held = { queue, key, token: whole(1) };

/** Fields that describe a worker that wants tasks. */
const taker = {
  queue,
  id,
  agent: v.optional(name),
  /** The criteria of ready tasks that the agent meets. */
  fits: v.pipe(v.array(criteria), v.maxLength(maxFits)),
  leaseMs: whole(minLeaseMs, maxLeaseMs),
  /** Increases each time the node starts. Tasks that the node held in earlier epochs return to their queues. */
  epoch: whole(),
  keep: v.optional(keep),
};

/** In the order of deletion: deleting a failed task cancels its dependents, which frees the done tasks that they need. */
export const endedStates = ['failed', 'cancelled', 'done'] as const;

export const taskCommands = v.variant('kind', [
  v.strictObject({
    kind: v.literal('tasks.add'),
    queue,
    tasks: v.array(newTask),
    sent,
    keep: v.optional(keep),
    /** Shows that the sender's waiting workers are alive. */
    epoch: since(7, v.optional(taker.epoch)),
  }),
  /** Idempotent: repeating it with the same id returns the same task and renews its lease. */
  v.strictObject({
    kind: v.literal('tasks.take'),
    ...taker,
    /** How long to stay in the wait list. With 0 the worker does not wait. */
    waitMs: whole(0, maxWaitMs),
    /** Also promises to say when a suspect task begins. */
    full,
  }),
  /** Finishes tasks, and takes up to `count` under one id. Idempotent like both. Answered with `exchangeReply`. */
  v.strictObject({
    kind: v.literal('tasks.exchange'),
    ...taker,
    /** The number, token and result of each task. */
    ended: v.pipe(v.array(v.strictTuple([whole(), held.token, storedValue])), v.maxLength(maxExchanged)),
    count: whole(0, maxExchanged),
    /** How long to stay in the wait list if there is no task. An event may then deliver one. */
    waitMs: since(7, v.optional(whole(1, maxWaitMs))),
  }),
  /** Removes the worker from the wait list, and releases its tasks. With `token`, only that one. */
  v.strictObject({ kind: v.literal('tasks.leave'), queue, id, token: v.optional(held.token) }),
  v.strictObject({
    kind: v.literal('tasks.renew'),
    ...held,
    note: v.optional(note),
    position,
    /** Whether the work is under way, so that the loss of its worker counts against the task. */
    begun: v.optional(v.boolean()),
  }),
  v.strictObject({ kind: v.literal('tasks.finish'), ...held, result: storedValue, sent }),
  v.strictObject({
    kind: v.literal('tasks.fail'),
    ...held,
    error: text,
    /** An encoded `Thrown`. */
    failure: v.optional(encoded(maxThrownBytes)),
    retry: v.boolean(),
    /** Set if a rate limit or the mesh was the cause: the time to wait. The attempt then does not count as a failure. */
    pauseMs: v.optional(whole(0, maxPauseMs)),
  }),
  v.strictObject({
    kind: v.literal('tasks.giveBack'),
    ...held,
    note: v.optional(note),
    position,
    /** The task is a suspect that cannot begin here now. Other tasks go first. */
    aside: v.optional(v.literal(true)),
    /** The node held the task for a worker outside the mesh, and has lost that worker. */
    lost: v.optional(v.literal(true)),
  }),
  v.strictObject({ kind: v.literal('tasks.ask'), ...held, question: text, position }),
  v.strictObject({
    kind: v.literal('tasks.answer'),
    queue,
    key,
    answer: note,
    /** The question that the sender named. */
    question: v.optional(questionId),
    /** Otherwise the question that it last read, or '' for none. */
    seen: v.optional(questionId),
  }),
  v.strictObject({
    kind: v.literal('tasks.pause'),
    queue,
    paused: v.boolean(),
    by: since(11, v.optional(attributionText)),
    reason: since(11, v.optional(attributionText)),
  }),
  v.strictObject({ kind: v.literal('tasks.limit'), queue, group: v.optional(name), limits }),
  v.strictObject({ kind: v.literal('tasks.cancel'), queue, key }),
  v.strictObject({ kind: v.literal('tasks.retry'), queue, key }),
  /** Ends the pause of a task after a failure, and counts its attempts anew. Answered with false for any other task. */
  v.strictObject({ kind: since(8, v.literal('tasks.hasten')), queue, key }),
  v.strictObject({ kind: v.literal('tasks.delete'), queue, key }),
  /** Deletes some of the tasks in this state, oldest first. Answered with `deletedPart`. */
  v.strictObject({ kind: v.literal('tasks.deleteEnded'), queue, state: v.picklist(endedStates) }),
]);
export type TaskCommand = v.InferOutput<typeof taskCommands>;
export type CommandOf<Verb extends string> = Extract<TaskCommand, { kind: `tasks.${Verb}` }>;

export const taskStates = ['waiting', 'ready', 'running', 'asking', 'done', 'failed', 'cancelled'] as const;
const state = v.picklist(taskStates);
/** Position of a ready task: its priority, and its rank among the tasks with that priority. */
const turn = v.strictTuple([integer, whole()]);

/** Where a scan goes on. `below` bounds the numbers and versions in its queue. `after` is a key, or a version in `list`. */
export const scanPlace = v.pipe(
  v.strictTuple([v.union([v.literal(''), queue]), whole(), whole(), v.union([v.literal(''), key, whole()])]),
  v.readonly(),
);
export type ScanPlace = readonly [queue: string, below: number, list: number, after: string | number];

export const taskQueries = v.variant('kind', [
  v.strictObject({ kind: v.literal('tasks.get'), queue, key, full }),
  /** Lists tasks in the order of their last change. */
  v.strictObject({
    kind: v.literal('tasks.page'),
    queue,
    after: v.optional(whole(), 0),
    state: v.optional(state),
    full,
  }),
  /** Lists the tasks of some or all queues: those of some states by their last change, or else all by key. */
  v.strictObject({
    kind: since(11, v.literal('tasks.scan')),
    queues: v.optional(v.pipe(v.array(queue), v.maxLength(64))),
    states: v.optional(v.pipe(v.array(state), v.maxLength(taskStates.length))),
    after: scanPlace,
    inputs: v.optional(v.literal(true)),
  }),
  /** Lists the distinct criteria of ready tasks, ordered by the position of the first task with each. */
  v.strictObject({ kind: v.literal('tasks.criteria'), queue, after: v.optional(turn) }),
  /** Lists the open questions of all queues. */
  v.strictObject({ kind: v.literal('tasks.questions'), full }),
  /** Lists queues by name, starting after the name `after`. */
  v.strictObject({ kind: v.literal('tasks.queues'), after: v.optional(queue), full }),
  /** Like `tasks.queues`, for health and metrics (`pace.ts`). */
  v.strictObject({ kind: since(11, v.literal('tasks.paces')), after: v.optional(queue) }),
  /** Lists the paused queues in the same way. A page may be empty. */
  v.strictObject({ kind: since(11, v.literal('tasks.pauses')), after: v.optional(queue) }),
  /** Lists groups by name. The tasks without a group have the name ''. */
  v.strictObject({ kind: v.literal('tasks.groups'), queue, after: v.optional(v.union([v.literal(''), name])) }),
]);
export type TaskQuery = v.InferOutput<typeof taskQueries>;

/** A worker that holds a task or waits for one. */
export const holder = v.strictObject({
  node: knownNode,
  id: v.string(),
  agent: v.optional(v.string()),
  leaseMs: whole(),
  epoch: whole(),
  /**
   * Whether its loss counts against the task. False if the task was assigned while the worker waited, since it may be
   * dead, and until a suspect task begins. In the wait list: whether an event may deliver its task.
   */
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

/** A task as queries return it. */
export const taskRecord = v.strictObject({
  ...given,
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
  // Only with `full`, which leaves out `answers`.
  group: v.optional(v.string()),
  replaced: v.optional(v.literal(true)),
  failure: v.optional(bytes()),
  questionId: v.optional(v.string()),
  position,
});
export type TaskRecord = v.InferOutput<typeof taskRecord>;

/** What a worker needs of a task. Most tasks have none of the fields in the last item. */
const takenTask = v.strictTuple([
  v.string(),
  v.number(),
  bytes(),
  knownNode,
  v.number(),
  v.optional(v.partial(v.pick(taskRecord, ['failures', 'losses', 'maxLosses', 'trace', 'group', 'position', 'note']))),
]);
export type TakenTask =
  v.InferInput<typeof takenTask> | [key: string, token: number, input: Uint8Array, addedBy: NodeId, number: number];

/**
 * For each of the first ended tasks, why it was lost, or undefined if it is finished. The others were left alone. Then
 * the key, token, input, adder and number of each task that was taken. If the worker waits, the agreed time and a token.
 */
export const exchangeReply = v.strictTuple([
  v.array(v.optional(v.string())),
  v.array(takenTask),
  v.optional(v.strictTuple([v.number(), v.number()])),
]);

export const taskPage = v.strictObject({ tasks: v.array(taskRecord), next: v.optional(whole()) });

/** Questions that wait for a human, oldest task first. */
export const openQuestions = v.array(
  v.strictObject({
    queue: v.string(),
    key: v.string(),
    question: v.string(),
    id: v.optional(v.string()),
    holder: v.optional(v.strictObject({ node: knownNode, agent: v.optional(v.string()) })),
    changedAt: v.number(),
  }),
);

const queueTerms = v.strictObject({ paused: v.optional(v.literal(true)), perGroup: v.optional(limits) });

/** How many tasks each queue has in each state, in the order of `taskStates`. */
export const queuesPage = v.strictObject({
  queues: v.array(v.strictTuple([v.string(), v.array(whole()), v.optional(queueTerms)])),
  next: v.optional(v.string()),
});

/** A queue that was paused before the rule `queuePauses` has only its name. */
export const pausesPage = v.object({
  pauses: v.array(
    v.object({ queue, since: v.optional(whole()), by: v.optional(v.string()), reason: v.optional(v.string()) }),
  ),
  next: v.optional(v.string()),
});

/** Reports each pause or resume of any queue. */
export const queuePausesTopic = 'tasks/pauses';

export const groupsPage = v.strictObject({
  groups: v.array(
    v.strictObject({
      group: v.string(),
      waiting: whole(),
      ready: whole(),
      running: whole(),
      limits,
      heldBack: v.optional(v.picklist(['paused', 'concurrency', 'order', 'rate'])),
    }),
  ),
  next: v.optional(v.string()),
});

/** The reply to `tasks.ask` with a `position`: the next position, and the answer if there is one yet. */
export const askReply = v.strictObject({ position: whole(), answer: v.optional(bytes()) });

export const criteriaPage = v.strictObject({ criteria: v.array(bytes()), next: v.optional(turn) });

export const deletedPart = v.object({ deleted: whole(), left: whole() });

/** Emitted with a task's `key` when it changes. It may add that the task is `open`, or its version and result. */
export const changeEvent = v.object({ open: v.optional(v.boolean()), done: v.optional(v.tuple([whole(), bytes()])) });
export const changesOf = (queue: string): string => `tasks/changes/${queue}`;

/** Emitted when the waiting worker `id` is assigned a task, or when a task with the criteria `for` becomes ready. */
export const readyEvent = v.object({
  id: v.optional(v.string()),
  for: v.optional(bytes()),
  /** The agreed time at which the lease began, and the task. It needs no confirmation. */
  delivery: v.optional(v.tuple([v.number(), takenTask])),
});
export const readyOf = (queue: string): string => `tasks/ready/${queue}`;

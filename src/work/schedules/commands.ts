/** Commands, queries and answers of the schedules reducer. */
import * as v from 'valibot';
import { maxAttempts, maxBackoffMs } from '../../protocols/coordination/primitives/tasks/commands.ts';
import { name as anyName, bytes, integer, since, storedValue, whole } from '../../protocols/store/declare.ts';
import { defineRefusals } from '../../protocols/store/store.ts';
import { isAlarm, maxAlarmSchedule } from './alarm-names.ts';

/**
 * Characters in the name of a schedule.
 * @limit Schedules
 */
export const maxScheduleName = 200; // A tick's id adds at most 42, and must fit the name of a run or task.
export const maxCronLength = 256;
/**
 * The shortest interval between the ticks of a schedule.
 * @limit Schedules
 */
export const minEveryMs = 1_000;
/**
 * Missed ticks that a schedule makes up for, or ticks that wait for earlier work. Older ones do not start.
 * @limit Schedules
 */
export const maxBacklog = 100;
/** Work that holds up later ticks is reported once it is this old. Before that, it is an ordinary overlap. */
export const maxOverlapMs = 600_000;
export const maxProblemLength = 500;
/** The end of the year 9999. Later dates are written in another way. */
export const maxTime = 253_402_300_799_999;

/** The queue whose tasks are calls of agents. */
export const callsQueue = 'quorate/schedules';
/** The same for alarms. It keeps no task that is done. */
export const alarmsQueue = 'quorate/alarms';
/** The first pause after a call in either queue has failed. */
export const callBackoffMs = 1_000;
/** The longest delay of an alarm: a hundred years. */
export const maxAlarmDelayMs = 36_525 * 86_400_000;

export const isShortEnough = (text: string): boolean =>
  text.length <= (isAlarm(text) ? maxAlarmSchedule : maxScheduleName);
const prefix = v.pipe(v.string(), v.check(isShortEnough));
const name = v.pipe(prefix, v.minLength(1));
/** An instance of a strong agent. The command is refused if a later one holds the agent's record. */
const holder = v.optional(v.strictTuple([anyName, whole()]));
/** Also withdraws the calls of an alarm that are on their way. Its sender confirms each call with `ring`. */
const recalls = v.optional(v.literal(true));
const time = whole(0, maxTime);

/** The reducer stores a cron expression and its zone, and never reads them. */
const timing = v.union([
  v.strictObject({ cron: v.pipe(v.string(), v.maxLength(maxCronLength)), timeZone: anyName }),
  v.strictObject({ everyMs: whole(minEveryMs, maxTime) }),
  v.strictObject({ at: time }),
]);
export type Timing = v.InferOutput<typeof timing>;

export { maxAttempts };

const attempts = whole(1, maxAttempts);
const target = v.variant('kind', [
  v.strictObject({ kind: v.literal('workflow'), name: anyName }),
  v.strictObject({
    kind: v.literal('queue'),
    name: anyName,
    group: v.optional(anyName),
    priority: integer,
    attempts,
    backoffMs: whole(0, maxBackoffMs),
  }),
  /** Its input is a `Call`. */
  v.strictObject({
    kind: v.literal('agent'),
    name: anyName,
    method: v.optional(anyName),
    timeoutMs: v.optional(whole(1)),
    attempts,
  }),
]);
export type Target = v.InferOutput<typeof target>;

export const definition = v.strictObject({
  timing,
  target,
  missed: v.picklist(['latest', 'skip', 'all']),
  graceMs: whole(minEveryMs),
  overlap: v.picklist(['skip', 'queue', 'allow', 'cancel']),
});
export type Definition = v.InferOutput<typeof definition>;

/** The ticks of a `Span`, as a node computed them. */
const plan = v.strictObject({
  upTo: time,
  /** The last ticks of the span, in rising order. */
  ticks: v.pipe(v.array(time), v.maxLength(maxBacklog)),
  /** How many came before those. */
  earlier: whole(0, maxTime),
  /** The first tick after the span, if there is one. */
  next: v.optional(time),
});
export type Plan = v.InferOutput<typeof plan>;

const problem = {
  code: v.pipe(v.string(), v.maxLength(40)),
  message: v.pipe(v.string(), v.maxLength(maxProblemLength)),
};
/** These commands do nothing if the schedule has changed since it was read. */
const asRead = { name, version: whole(1) };

export const scheduleCommands = v.variant('kind', [
  v.strictObject({
    kind: v.literal('schedules.set'),
    name,
    definition,
    input: storedValue,
    /** Replaces the timing by one tick, this long after the agreed time. */
    delayMs: v.optional(whole(0, maxAlarmDelayMs)),
    /** For an alarm: the subject whose call sets it, and the run or ring that does (`alarm-subjects.ts`). */
    subject: since(9, v.optional(anyName)),
    cause: since(9, v.optional(anyName)),
    holder,
    recalls: since(7, recalls),
  }),
  v.strictObject({ kind: v.literal('schedules.pause'), name }),
  v.strictObject({ kind: v.literal('schedules.resume'), name }),
  /** Suspends or resumes an alarm, as the bans require. */
  v.strictObject({ kind: since(10, v.literal('schedules.followBan')), name }),
  v.strictObject({ kind: v.literal('schedules.trigger'), name }),
  /** With `recalls`, the answer is 'more' while calls are left. */
  v.strictObject({ kind: v.literal('schedules.delete'), name, holder, recalls: since(7, recalls) }),
  /** Says that the handler of an alarm's call is about to run. Answered with false if it must not. */
  v.strictObject({ kind: since(7, v.literal('schedules.ring')), token: whole() }),
  /** Says that such a call has failed for good, or goes on as a run. */
  v.strictObject({ kind: since(7, v.literal('schedules.follow')), token: whole(), run: v.optional(anyName) }),
  /** Deletes some of them. Answered with `deletedPart`. */
  v.strictObject({ kind: v.literal('schedules.deleteAll'), prefix }),
  /** Advances a schedule that is due, and starts its work. `plan` answers the `span` of a `Due`. */
  v.strictObject({ kind: v.literal('schedules.fire'), ...asRead, plan: v.optional(plan) }),
  /** Says why it could not be fired. It is due again later. */
  v.strictObject({ kind: v.literal('schedules.stall'), ...asRead, ...problem }),
]);
export type ScheduleCommand = v.InferOutput<typeof scheduleCommands>;
export type CommandOf<Verb extends string> = Extract<ScheduleCommand, { kind: `schedules.${Verb}` }>;

export const scheduleQueries = v.variant('kind', [
  v.strictObject({ kind: v.literal('schedules.get'), name }),
  v.strictObject({ kind: v.literal('schedules.list'), prefix, after: v.optional(prefix), stalled: v.boolean() }),
  /** The schedules that have been due for longest. */
  v.strictObject({ kind: v.literal('schedules.due') }),
  /** Answered with `failedAnswer`. */
  v.strictObject({ kind: since(7, v.literal('schedules.failed')) }),
]);
export type ScheduleQuery = v.InferOutput<typeof scheduleQueries>;

// Answers. They are not strict, so that a later release can add fields.

export const setAnswer = v.picklist(['created', 'changed', 'unchanged']);
/** The alarms that have failed for good, the call of one of them, and the error of its run. */
export const failedAnswer = v.optional(v.object({ count: whole(), key: v.string(), failure: v.optional(bytes()) }));
export type FailedAlarms = v.InferOutput<typeof failedAnswer>;
export const deletedPart = v.object({ deleted: whole(), isLast: v.boolean() });

/** The time after `after`, up to and including `upTo`. Intervals count from `origin`. */
const span = v.object({ timing, origin: time, after: time, upTo: time });
export type Span = v.InferOutput<typeof span>;

/** Without a span, only queued ticks are due. */
export const dueSchedules = v.array(
  v.object({ ...asRead, span: v.optional(span), isCall: v.boolean(), isStalled: v.boolean() }),
);
export type Due = v.InferOutput<typeof dueSchedules>[number];

const shownTick = v.object({
  at: time,
  state: v.picklist(['open', 'done', 'failed', 'cancelled', 'forgotten', 'missed', 'skipped']),
  id: v.optional(v.string()),
  startedAt: v.optional(time),
  isTriggered: v.boolean(),
  error: v.optional(v.string()),
});
export type ShownTick = v.InferOutput<typeof shownTick>;

/** The work of an old tick that has not ended, and keeps later ticks from starting. Without a queue it is a run. */
export const blocker = v.object({ at: time, id: v.string(), queue: v.optional(v.string()) });
export type Blocker = v.InferOutput<typeof blocker>;

const shown = v.object({
  name,
  definition,
  createdAt: time,
  changedAt: time,
  isPaused: v.boolean(),
  isSuspended: v.optional(v.literal(true)),
  /** The next tick. If `isPlanned` is false, it is only known to come after this time. */
  next: v.optional(time),
  isPlanned: v.boolean(),
  recent: v.array(shownTick),
  queued: whole(),
  counts: v.object({ started: whole(), missed: whole(), skipped: whole() }),
  problem: v.optional(v.object({ since: time, ...problem })),
  blocker: v.optional(blocker),
  /** The ticks up to `until` have started before the date was set back. */
  silent: v.optional(v.object({ since: time, until: time })),
});
export type Shown = v.InferOutput<typeof shown>;
export const foundSchedule = v.optional(v.object({ ...shown.entries, input: bytes() }));
export const schedulesPage = v.object({ schedules: v.array(shown), next: v.optional(v.string()) });

/** Says that schedules are due. Its payload counts how often that was repeated since one was last fired. */
export const dueTopic = 'schedules/due';
/** Says that a schedule has begun to wait for the work of an old tick. Its payload is [name, `Blocker`]. */
export const blockedTopic = 'schedules/blocked';
/** Says that a call was added to `callsQueue`. */
export const callsTopic = 'schedules/calls';
/** The names of the queues of zones begin with this. */
export const zoneQueues = 'zone/';
/** Has an event when a tick has added a task to such a queue. */
export const zoneTicksTopic = 'schedules/zones';
/**
 * With true, the same for `alarmsQueue`. With false, says that the list of failed alarms has changed. With the key of a
 * task, says that its call was withdrawn.
 */
export const alarmsTopic = 'schedules/alarms';

export const { accepted, refused } = defineRefusals({
  reasons: { 'wrong-ticks': 'its ticks are not in the time that is due' },
  handled: ['replaced'],
});

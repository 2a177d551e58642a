/** Work that starts at certain times, once for each tick in the whole mesh. */
import type { AgentId, Value } from '../../base/value.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import type { AcrossHomes } from '../homes/listing-options.ts';

/** One of the members of a union, without the fields of the others. */
export type OneOf<Union, Keys extends PropertyKey = Union extends unknown ? keyof Union : never> = Union extends unknown
  ? Union & { readonly [Key in Exclude<Keys, keyof Union>]?: undefined }
  : never;

/**
 * When a schedule ticks.
 *
 * @remarks
 * If `cron` restricts both the day of the month and the weekday, either one matches, as in POSIX. An expression that
 * never matches is refused. So is one from AWS, Quartz or Kubernetes that would mean something else here, such as
 * `0/15 * * * *` or `rate(5 minutes)`. The error gives the right spelling. In `0 0 9 ? * 1-5`, Monday is 1, and a
 * warning says that Quartz counts otherwise.
 *
 * When daylight saving time skips an hour, a fixed time such as `30 2 * * *` fires as the clocks change. When an hour
 * repeats, it fires only the first time. An expression with `*` in its time has no ticks in a skipped hour, and fires
 * both times in a repeated one.
 */
export type ScheduleTiming = OneOf<
  | {
      /**
       * Five fields from minute to weekday, six with seconds first, or one of `@hourly`, `@daily`, `@weekly`,
       * `@monthly` and `@yearly`.
       */
      readonly cron: string;
      /**
       * A name such as `Europe/Berlin`, or an offset such as `+02:00`. Default `UTC`. For an ambiguous abbreviation such
       * as `IST`, a warning says how it is read. `ART`, `AST`, `BST`, `NST` and `SST` are refused.
       */
      readonly timeZone?: string | undefined;
    }
  | {
      /** At least 1,000. Ticks are whole intervals after the schedule was first set. */
      readonly everyMs: number;
    }
  | {
      /** A single tick: a date, or milliseconds since 1970. If it is in the past, `missed` applies. */
      readonly at: Date | number;
    }
>;

/**
 * What a tick starts.
 *
 * @remarks
 * The call of an `agent` is a task in the queue `quorate/schedules`. A validator's node makes the call, with the tick's
 * id as its idempotency key, and drops the reply. `context.callerNode` is that validator, whichever member set the
 * schedule, so do not take it as proof of authority.
 *
 * - If the agent is absent or rejects the call, it is retried after 1 s, 2 s, 4 s and so on, up to an hour.
 * - If the handler throws, the tick fails. `quorate tasks retry quorate/schedules ID` tries it again.
 * - If the outcome is unknown, it is retried with the same key. The handler then runs twice only if the agent has
 *   restarted or moved, or more than five minutes have passed.
 */
export type ScheduleTarget = OneOf<
  | { readonly workflow: string }
  | {
      readonly queue: string;
      /** As for a task. So are `priority`, `attempts` and `backoffMs`. */
      readonly group?: string | undefined;
      readonly priority?: number | undefined;
      readonly attempts?: number | undefined;
      readonly backoffMs?: number | undefined;
    }
  | {
      readonly agent: AgentId;
      readonly method?: string | undefined;
      /** As for a call. */
      readonly timeoutMs?: number | undefined;
      /** How often to try a call that is not delivered, or whose outcome is unknown. Default 20: about eight hours. */
      readonly attempts?: number | undefined;
    }
>;

export interface SchedulePolicy {
  /**
   * What happens to ticks that could not start within `graceMs`, for example because the mesh was down.
   * - `latest` (default): the last one starts late, unless a later tick is due.
   * - `skip`: none starts.
   * - `all`: the last 100 start, oldest first. `overlap` must be `queue` or `allow`.
   */
  readonly missed?: 'latest' | 'skip' | 'all' | undefined;
  /** How late a tick may start without counting as missed. At least 1,000; default 60,000. */
  readonly graceMs?: number | undefined;
  /**
   * What happens to a tick while the work of an earlier one has not ended.
   * - `skip` (default): it does not start.
   * - `queue` (default with `missed: 'all'`): it waits for its turn. Beyond 100, the oldest is skipped.
   * - `allow`: it starts.
   * - `cancel`: it cancels that work, and starts when that has ended.
   */
  readonly overlap?: 'skip' | 'queue' | 'allow' | 'cancel' | undefined;
}

export type ScheduleDefinition = ScheduleTiming &
  ScheduleTarget &
  SchedulePolicy & {
    /** The input of each run or task, or the message of each call. At most 64 MiB, encoded. */
    readonly input?: unknown;
  };

/** A tick whose time has come. */
export interface ScheduleTick {
  /** The time that it was for, in milliseconds since 1970. */
  readonly at: number;
  /**
   * `missed` and `skipped` (for an overlap) ticks started nothing. The others tell the present state of the work:
   * `open` until it ends, and `forgotten` once the run or task is no longer kept.
   */
  readonly state: 'open' | 'done' | 'failed' | 'cancelled' | 'forgotten' | 'missed' | 'skipped';
  /** The id of the run, the key of the task, or the idempotency key of the call. `tickOf` reads it. */
  readonly id: string | undefined;
  readonly startedAt: number | undefined;
  /** True if `trigger` made the tick. */
  readonly isTriggered: boolean;
  /** Why the last attempt of the task or call failed. A run tells that itself. */
  readonly error: string | undefined;
}

export interface ScheduleStatus {
  readonly name: string;
  /**
   * - `stalled`: a tick cannot start, or work that is over ten minutes old holds it up. `problem` and `quorate doctor`
   *   say why. A refused tick is retried at least once a minute, and `missed` applies to it.
   * - `ended`: no tick is left. The schedule stays until you delete it.
   */
  readonly state: 'active' | 'paused' | 'stalled' | 'ended';
  /** Set for an alarm that is `paused` because its user is banned. `unban` resumes it. */
  readonly isSuspended?: true;
  /** With its defaults, and without its input. `at` is a number. */
  readonly definition: ScheduleTiming & ScheduleTarget & SchedulePolicy;
  readonly createdAt: number;
  /** When the definition last changed. */
  readonly changedAt: number;
  /** The times of the next ticks: five from `get`, and one from `list`. None while it is paused. */
  readonly next: readonly number[];
  /** The last ticks, newest first: ten from `get`, and one from `list`. */
  readonly recent: readonly ScheduleTick[];
  /** How many ticks wait for earlier work to end. */
  readonly queued: number;
  /** Ticks since the schedule was created. Of the cron ticks that one outage missed, about 1,000 are counted. */
  readonly counts: { readonly started: number; readonly missed: number; readonly skipped: number };
  /** Why the schedule is stalled: a refusal, or `TIMED_OUT` if the work of an old tick holds up later ones. */
  readonly problem: { readonly since: number; readonly code: string; readonly message: string } | undefined;
}

export interface ScheduleDetails extends ScheduleStatus {
  readonly input: Value;
}

export interface ListSchedulesOptions extends OrderingOptions, AcrossHomes {
  /** Only names that start with this. The alarms of agents are listed only under `quorate/alarms/`, or if stalled. */
  readonly prefix?: string | undefined;
  /** Starts behind this name. */
  readonly after?: string | undefined;
  /** With true, only the schedules that are stalled. */
  readonly stalled?: boolean | undefined;
}

/**
 * The validators keep the schedules, so these outlive the process that set them. A name has 1 to 200 characters.
 * All methods reject like other calls to the validators.
 *
 * @remarks
 * While a quorum runs, each tick is started once, or counted as missed or skipped. No tick starts early by the
 * validators' agreed clock. Other nodes need not run, and send nothing for schedules.
 */
export interface Schedules {
  /**
   * Creates a schedule, or replaces its definition. Call it at every start of your program: the same definition changes
   * nothing. A new one keeps the pause, the history, and the ticks that were due. Rejects with `INVALID_ARGUMENT`.
   *
   * @example
   * await mesh.schedules.set('digest', { cron: '0 8 * * 1-5', timeZone: 'Europe/Berlin', workflow: 'digest' });
   */
  set(
    name: string,
    definition: ScheduleDefinition,
    options?: OrderingOptions,
  ): Promise<'created' | 'changed' | 'unchanged'>;
  /** Resolves with undefined if there is no such schedule. */
  get(name: string, options?: OrderingOptions): Promise<ScheduleDetails | undefined>;
  /** Yields the schedules by name. It reads a page at a time. */
  list(options?: ListSchedulesOptions): AsyncIterable<ScheduleStatus>;
  /** Starts no more ticks. Those in the pause are not made up for, except that of `at`. Rejects with `NOT_FOUND`. */
  pause(name: string, options?: OrderingOptions): Promise<void>;
  /** Rejects with `NOT_FOUND`. */
  resume(name: string, options?: OrderingOptions): Promise<void>;
  /**
   * Starts the work once more, now, even during a pause or an overlap. Resolves with its id. Rejects with `NOT_FOUND`,
   * or with `LIMIT_EXCEEDED` if the storage is full.
   */
  trigger(name: string, options?: OrderingOptions): Promise<string>;
  /** Resolves with false if there was no such schedule. Work that has started goes on. */
  delete(name: string, options?: OrderingOptions): Promise<boolean>;
  /** Deletes the schedules whose names start with `prefix`, which must not be empty. Resolves with their number. */
  deleteAll(prefix: string, options?: OrderingOptions): Promise<number>;
}

/** The calls that have failed, and one of them. */
export interface FailingCalls {
  readonly count: number;
  /** How many of them are not tried again. */
  readonly final: number;
  readonly key: string;
  readonly error: string | undefined;
}

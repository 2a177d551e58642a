/** Work that starts at certain times, once for each tick in the whole mesh. */
import type { AgentId, Value } from '../../base/value.ts';
import type { OrderingOptions } from '../../protocols/coordination/client/ordering.ts';

/** One of the members of a union, without the fields of the others. */
export type OneOf<Union, Keys extends PropertyKey = Union extends unknown ? keyof Union : never> = Union extends unknown
  ? Union & { readonly [Key in Exclude<Keys, keyof Union>]?: undefined }
  : never;

/** When a schedule ticks. */
export type ScheduleTiming = OneOf<
  | {
      /** Five fields from minute to weekday, six with seconds first, or a name such as `@daily`. */
      readonly cron: string;
      /** An IANA name such as `Europe/Berlin`. Default `UTC`. */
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

/** What a tick starts. */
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
   * - `all`: the last 100 start, oldest first.
   */
  readonly missed?: 'latest' | 'skip' | 'all' | undefined;
  /** How late a tick may start without counting as missed. At least 1,000; default 60,000. */
  readonly graceMs?: number | undefined;
  /**
   * What happens to a tick while the work of an earlier one has not ended.
   * - `skip` (default): it does not start.
   * - `queue` (default with `missed: 'all'`): it waits for its turn, as one of at most 100.
   * - `allow`: it starts.
   * - `cancel`: it cancels that work, and starts when that has ended.
   */
  readonly overlap?: 'skip' | 'queue' | 'allow' | 'cancel' | undefined;
}

export type ScheduleDefinition = ScheduleTiming &
  ScheduleTarget &
  SchedulePolicy & {
    /** The input of each run or task, or the message of each call. */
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
  /** `stalled`: a tick is due and cannot start; see `problem`. `ended`: no tick is left. */
  readonly state: 'active' | 'paused' | 'stalled' | 'ended';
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

export interface ListSchedulesOptions extends OrderingOptions {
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
  /** Starts no more ticks. Those that fall into the pause are not made up for. Rejects with `NOT_FOUND`. */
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

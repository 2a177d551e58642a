/** Calls that an agent arranges for itself. They outlast its sleep and its process, and wake it. */
import type { OrderingOptions } from '../../protocols/store/options.ts';
import type { OneOf, ScheduleTiming } from '../../work/schedules/schedules.ts';

/** When an alarm rings: once with `delayMs` or `at`, and again and again with `everyMs` or `cron`. */
export type AlarmTiming = OneOf<
  | { readonly delayMs: number }
  | {
      /** A date, or milliseconds since 1970. If it is in the past, the alarm rings at once. */
      readonly at: Date | number;
    }
  | {
      /** At least 1,000. */
      readonly everyMs: number;
    }
  | {
      /** As for a schedule. So is `timeZone`. */
      readonly cron: string;
      readonly timeZone?: string | undefined;
    }
>;

export type AlarmOptions = AlarmTiming & {
  /** The method to call. Default: the name of the alarm. */
  readonly method?: string | undefined;
  /** The message of the call. */
  readonly input?: unknown;
  /** How long the call may take, with its wait in the mailbox. Default 900,000: a quarter of an hour. */
  readonly timeoutMs?: number | undefined;
  /**
   * Gives a call up when its method throws at this attempt or a later one. An agent without a host is still awaited.
   * Default: the call is retried until it succeeds.
   */
  readonly attempts?: number | undefined;
};

/** An alarm that has yet to ring. One that was set with `delayMs` has `at`. */
export type AlarmStatus = ScheduleTiming & {
  readonly name: string;
  readonly method: string;
  /** When it rings next, in milliseconds since 1970. */
  readonly next: number | undefined;
};

/**
 * The alarms of one durable or supervised agent. The validators keep them, so all methods need a quorum.
 *
 * @remarks
 * If the agent's process dies during an alarm's call, the method runs again within seconds. The same happens if the
 * validator that makes the call dies, and the first call may then still be running.
 *
 * If the method throws or times out, or the agent has no host or was stopped, the call is retried after 1, 2, 4 …
 * seconds, and eventually hourly. The validators' health then has the finding `alarms`, and the fifth failure is
 * logged. A call fails for good with a `NonRetryableError`, or when the run of an action fails. From its fifth
 * attempt on, a recurring alarm's call also fails if the next tick comes before the next attempt.
 *
 * A deploy ends the long pauses: when a host defines the kind or leaves, the calls that have failed six times or more
 * begin again at their first attempt, up to 320 a second for each validator.
 *
 * Such a call stays in health until a later one succeeds, you retry its task or rerun its run, that expires, or the
 * alarm is deleted. Each call is a task in the queue `quorate/alarms`, and each validator makes up to 4,096 at a time.
 * `quorate schedules list --prefix quorate/alarms/KIND/` lists the alarms of a kind. Without that prefix, and on the
 * dashboard, only stalled alarms appear.
 */
export interface AgentAlarms {
  /**
   * Sets an alarm, or replaces the one of this name. Once this resolves, the method is called at
   * least once: again if its process dies, and with growing pauses while it throws. Setting the same `everyMs` or
   * `cron` again changes nothing. Rejects with `INVALID_ARGUMENT`, and with `NOT_REGISTERED` once `signal` has aborted.
   *
   * @remarks
   * Replacing an alarm drops its call if the method has not begun, so a handler may set its own alarm again. A `set` in
   * the factory or in `local` drops no call, since that call may be what woke the agent. A recurring alarm skips its ticks until the
   * previous call, or its durable run, has ended.
   *
   * With a `method`, the name may be any text, such as the id of a tool call. Beyond 100 characters, `list` shows a hash in
   * place of its end. `set` and `delete` take either form.
   *
   * @example
   * await alarms.set('remind', { delayMs: 60_000, input: note });
   */
  set(name: string, alarm: AlarmOptions, options?: OrderingOptions): Promise<void>;
  /** Resolves with false if there was no such alarm. Its method does not begin afterwards; one that has begun goes on. */
  delete(name: string, options?: OrderingOptions): Promise<boolean>;
  /** Resolves with the alarms that have yet to ring, by name. Those that a ban has suspended are left out. */
  list(options?: OrderingOptions): Promise<AlarmStatus[]>;
}

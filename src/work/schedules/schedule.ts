/** A schedule as the validators store it. */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Definition, Timing } from './commands.ts';
import type { TargetQueue } from './targets.ts';

/** A run or task. Its id follows from the time and the token. */
export type Work = readonly [at: number, token: number, queue: TargetQueue];

export type PastTick =
  | readonly [what: 'started' | 'triggered', work: Work, startedAt: number]
  /** With the code of the problem, if the schedule was stalled. */
  | readonly [what: 'missed' | 'skipped', at: number, code: string | undefined];

export interface Schedule {
  readonly name: string;
  /** Intervals count from it. All times here but `wakeAt` are agreed dates. */
  createdAt: number;
  changedAt: number;
  /** The node that set the definition. It pays for the schedule and its work. */
  owner: NodeId;
  /** For an alarm: the user who has set it. */
  subject?: string;
  /** The ban during which this alarm does not ring. Unlike a pause, it keeps the ticks that come due. */
  suspendedBy?: string;
  definition: Definition;
  /** A token, new with each write. */
  version: number;
  isPaused: boolean;
  /** All ticks up to this time have been handled. */
  cursor: number;
  /** The next tick, or `cursor` if no node has computed it yet. Undefined if there is none. */
  next: number | undefined;
  /** Timings that were replaced while they had ticks due, each with the time of that. Oldest first. */
  former: (readonly [timing: Timing, until: number])[];
  /** Ticks that wait to start, oldest first. */
  queued: number[];
  /** The latest work that was open when it was last looked at. */
  open: Work[];
  /** Newest first. */
  recent: PastTick[];
  counts: { started: number; missed: number; skipped: number };
  problem:
    | { readonly since: number; readonly retryAt: number; readonly code: string; readonly message: string }
    | undefined;
  /** Its one tick was given as a delay from `changedAt`. */
  isDelay?: boolean;
  /** Of a cron expression: the dates between which every tick was started, the latest first. */
  stretches?: (readonly [from: number, to: number])[];
  /** Where the cursor was when it last went back. */
  reached?: number;
  /** The agreed time of its deadline. */
  wakeAt: number | undefined;
}

/** The context that reducers receive, and the answers that they return. */

import type { ErrorCode } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import type { Dates } from './dates.ts';
import type { CommonLimit, CommonReason } from './refusals.ts';

/**
 * The result of a command or query. A refusal must be identical at every replica, whatever library versions it runs.
 * So its data holds only codes, numbers and values from the command, and never a sentence (`refusals.ts`).
 */
export type Answer =
  | { readonly ok: true; readonly value: Value }
  | { readonly ok: false; readonly code: ErrorCode; readonly data: { readonly [key: string]: Value } };

export const done = (value: Value = undefined): Answer => ({ ok: true, value });

/** The data of a refusal, with the codes that it may hold. */
export type Details<Reason extends string, Limit extends string> = { readonly [key: string]: Value } & {
  readonly reason?: Reason | CommonReason;
  readonly what?: Limit;
};

/** Returns a refusal of the machine itself. Reducers use the function of that name from `defineRefusals`. */
export const refused = (code: ErrorCode, data: Details<never, CommonLimit> = {}): Answer => ({ ok: false, code, data });

export { personPrefix } from '../../../base/access/owned-ids.ts';

/** Who may speak for a person, or for an agent that the validators keep. */
export interface Voice {
  /** The node that holds its record, while it is awake. */
  readonly holder: NodeId | undefined;
  /** The only nodes that may host it, if its kind names them. */
  readonly hosts: readonly NodeId[] | undefined;
}

/** One call of a run in the journal. The call -1 stands for the run itself. */
export type RunCall = readonly [run: number, call: number];

/** The agreed time until which a run holds something. It never comes. */
export const never = 7e15;

/** The call for which the journal takes or frees something, and the id of its run. */
export interface Claimant {
  readonly call: RunCall;
  readonly run: string;
}

/** Everything that a reducer may use besides its own state. */
export interface Context extends Dates {
  /** Agreed time in milliseconds, for leases and retentions. It never decreases. Users see `date`. */
  readonly time: number;
  /** The date as if no correction had moved it back. The state machines of users are promised that. */
  readonly risingDate: number;
  /** The validators at this position in the log, in their configured order. */
  readonly validators: readonly NodeId[];
  /** The most bytes that the reducer may use in a snapshot. */
  readonly maxBytes: number;
  /** True if `maxBytes` is reached. Commands that add state must then be refused with `LIMIT_EXCEEDED`. */
  readonly isFull: boolean;
  /** Reports growth of the state in bytes. Needed only if it can exceed a few times the length of the command. */
  grew(bytes: number): void;
  /** Reports how many items were compared or changed, besides `nextToken`, `schedule` and `emit`. Deterministic. */
  worked(things: number): void;
  /** Returns a fencing token: a number higher than any returned before, to any reducer. */
  nextToken(): number;
  /**
   * Schedules `expire(key)` for the first command at or after this agreed time. Replaces the key's previous deadline;
   * undefined cancels it.
   */
  schedule(key: string, at: number | undefined): void;
  /** Sends an event to the topic's subscribers. A reducer's topics start with its name and a slash. */
  emit(topic: string, payload: Value): void;
  /** Ends the wait of a run with this value, after the present command. A run that waits no longer is left alone. */
  answer(call: RunCall, value?: Value): void;
}

export interface CommandContext extends Context {
  /** The node that submitted the command. */
  readonly client: NodeId;
  /** Set only if the journal has forwarded the command. No client can state it. */
  readonly claimant?: Claimant | undefined;
  /** Returns undefined for an agent that the validators do not keep, and in formats before 8. */
  voiceOf(agent: string): Voice | undefined;
}

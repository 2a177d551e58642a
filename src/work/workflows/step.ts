/** A call of a run, as people see it. */
import type { Thrown } from '../../base/thrown.ts';
import type { Value } from '../../base/value.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';

export interface StepsOptions extends OrderingOptions {
  /** Returns only this many steps, those with the highest numbers. Default: all. */
  readonly last?: number | undefined;
  /** Returns only steps with a lower number. With `last`, it pages backwards. */
  readonly before?: number | undefined;
  /** `false` leaves out the values above 32 KiB. Default `true`: only those beyond the first 16 MiB are left out. */
  readonly largeValues?: boolean | undefined;
  /** Lists only the open calls. Each read with the same object takes only the entries that are new. @internal */
  readonly following?: object | undefined;
}

/** One call of `flow`. A step or sleep is listed when it has taken a second, has failed once, or has ended. */
export interface WorkflowStep {
  /** Counts from 1, in the order in which the code made its calls. */
  readonly number: number;
  readonly kind: 'step' | 'sleep' | 'event' | 'approval' | 'child' | 'call' | 'send' | 'round';
  /** The name of the step, event, approval or round, the workflow of the child, or the agent and method of a message. */
  readonly name: string;
  /**
   * `retrying`: an attempt has failed, or a rate limit or budget holds the step back; `error` says which. `withdrawn`: it
   * lost a race, or was still open when the run ended or began to be undone.
   */
  readonly state: 'running' | 'retrying' | 'waiting' | 'done' | 'failed' | 'withdrawn' | 'undone' | 'notUndone';
  /** Milliseconds since 1970. */
  readonly startedAt: number;
  readonly endedAt: number | undefined;
  /** How many attempts have ended. */
  readonly tries: number | undefined;
  /** The `input` option of a step, the question of an approval, the id of a round, or a child's input of up to 1 KiB. */
  readonly input: Value;
  readonly result: Value;
  /** The error of the last attempt that failed, or the reason why the step was not undone. */
  readonly error: Thrown | undefined;
  /** The id of the child run, or of the run that a message becomes when it arrives. */
  readonly child: string | undefined;
  /** The encoded size of the values that were left out. */
  readonly omittedBytes?: number;
}

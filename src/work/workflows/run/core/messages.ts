/** What the driver tells the core of a run, and what the core has the driver do. */

import type { StuckReason } from '../../failures.ts';
import type { Entry, Written } from '../../journal/commands.ts';
import type { KeptKeys } from '../../journal/replies.ts';
import type { CallTerms } from './calls.ts';
import type { Outcome } from './state.ts';

export interface CallInput<Call> {
  readonly type: 'call';
  readonly name: string;
  readonly call: Call;
  /** The number of a recalled call without an outcome, which this call continues. */
  readonly vacant?: number | undefined;
  /** The journal must have a note of the call before it begins. */
  readonly isNoteDue?: boolean | undefined;
  /** A client has begun the step already, so it is seen to its end even if the run has failed. */
  readonly hasBegun?: boolean | undefined;
}

export interface PatchInput {
  readonly type: 'patch';
  readonly name: string;
  readonly isRetired: boolean;
  /** A client has decided by itself that the patch applies. */
  readonly isTaken: boolean;
}

export type Input<Call = CallTerms> =
  /** The journal has one more entry. */
  | { readonly type: 'entry'; readonly entry: Entry }
  /** The journal is read, so the code may begin. */
  | { readonly type: 'loaded'; readonly isAssigned: boolean }
  /** The journal has a note of the keys that the run keeps. This comes before the code begins. */
  | { readonly type: 'kept'; readonly keys: KeptKeys | undefined }
  /** The validators have stored the start of a tentative run, and have given it to this node. */
  | { readonly type: 'assigned'; readonly mark: number | undefined }
  /** The code asks for the run's token or for a key. */
  | { readonly type: 'needsAssignment' }
  /** The code must not begin, because it crashes its processes. `value` is that of the run's failure. */
  | { readonly type: 'poisoned'; readonly value: Uint8Array | undefined }
  | CallInput<Call>
  | PatchInput
  /** The code depends on something besides its input. This makes the note of it, once a call needs that. */
  | { readonly type: 'premise'; readonly note: () => Written }
  /** The code reads the date at which it began. */
  | { readonly type: 'beginning' }
  /** The code reads the next recorded call as data. If that has an outcome, `call` receives it. */
  | { readonly type: 'recall'; readonly call: Call }
  /** The code has caused an entry. */
  | { readonly type: 'write'; readonly entry: Written }
  /** The code has caused an entry that can wait for another, and that the validators take only once. */
  | { readonly type: 'piggyback'; readonly entry: Written }
  /** The note of a call that had `isNoteDue` is stored. */
  | { readonly type: 'noted' }
  /** A step has ended. `date` is set if the step and the clock allow the code to receive the result early. */
  | { readonly type: 'performed'; readonly outcome: Outcome; readonly date: number | undefined }
  /** The code is about to have an effect between its steps, or its end needs an upload. */
  | { readonly type: 'effect' }
  /** The code is ready for what `nextDelivery` has named. */
  | { readonly type: 'receive'; readonly what: Delivery; readonly value: Uint8Array | undefined }
  /** The code has reacted to all that it can receive now. */
  | { readonly type: 'rested' }
  /** The code has taken too long to make the call that is next in the journal. */
  | { readonly type: 'stalled' }
  /** The code has returned, has thrown or continues as new. */
  | { readonly type: 'closed'; readonly end: Written | 'pending' }
  /** The driver has found a reason why the run cannot go on. */
  | { readonly type: 'refuse'; readonly why: StuckReason }
  | { readonly type: 'drain' }
  /** This node gives the run back with these entries. */
  | { readonly type: 'leave'; readonly entries: readonly Written[] }
  | { readonly type: 'stop'; readonly reason: unknown };

/** What the code receives next: a result that is not stored yet, or the next entry, which may need its value. */
export type Delivery = 'early' | 'entry' | 'value';

/** A call has got its number. */
export interface Opened<Call> {
  readonly type: 'open';
  readonly number: number;
  readonly name: string;
  readonly call: Call;
  /** The driver writes a note of the call first, and answers with `noted`. */
  readonly isNoteDue: boolean;
  /** False if the journal has the outcome, or the run has failed. */
  readonly begins: boolean;
}

/** The code receives the outcome of a call. `index` is that of the entry, or -1 for a result that is not stored yet. */
export interface Settled<Call> {
  readonly type: 'settle';
  readonly number: number;
  readonly name: string;
  readonly call: Call;
  readonly isDone: boolean;
  readonly value: Uint8Array | undefined;
  readonly index: number;
}

export type Output<Call = CallTerms> =
  /** The driver starts the code, and then delivers. */
  | { readonly type: 'runCode' }
  | Opened<Call>
  | Settled<Call>
  /** An open call that has `onNote` receives a note. */
  | { readonly type: 'note'; readonly number: number; readonly call: Call; readonly value: Uint8Array | undefined }
  /** The call throws, because the run has `maxCalls` already. */
  | { readonly type: 'overflow' }
  /** The driver lets the code come to rest, and then asks `nextDelivery`. */
  | { readonly type: 'deliver' }
  | { readonly type: 'append'; readonly entry: Written }
  /** The node keeps this outcome until it is stored, even if it loses the run meanwhile. */
  | { readonly type: 'keep'; readonly outcome: Outcome }
  /** The run has failed: the driver aborts its steps and timers. */
  | { readonly type: 'halt' }
  /** The driver undoes the steps, and then ends the run with this entry. */
  | { readonly type: 'undo'; readonly end: Written }
  /** The driver abandons the steps that wait for a slot or a retry. */
  | { readonly type: 'drain' }
  /** The driver gives the run back as stuck, and then stops. */
  | { readonly type: 'stuck'; readonly why: StuckReason }
  | { readonly type: 'verdict'; readonly verdict: Verdict }
  /** The journal has ended or continues as new, and the driver stops. */
  | { readonly type: 'ended' }
  | { readonly type: 'stopped'; readonly reason?: unknown };

/** What a dry run has found. `end` is the entry with which the code would end the run, if it has got that far. */
export interface Verdict {
  readonly differs?: StuckReason | undefined;
  readonly end?: Written | undefined;
  /** The code needs an effect to go on, so only a real execution can tell whether it fits. */
  readonly isUnknown?: true;
}

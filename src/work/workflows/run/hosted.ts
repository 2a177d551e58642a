import type { OwnContext } from '../../../base/runtime/own-context.ts';
import type { Value } from '../../../base/value.ts';
import type { Entry, Written } from '../journal/commands.ts';
import type { ParentRun } from './children.ts';

/** A run with its code, and what its host wants to hear of it. */
export interface Hosted<Execution> extends ParentRun {
  readonly code: (execution: Execution, input: Value) => unknown;
  /** The asynchronous context in which the code and the undos start. */
  readonly context: OwnContext;
  /** Returns this node's estimate of the agreed date. */
  readonly agreedNow: () => number;
  /** Replaces `defaultStallMs`. The time begins anew if the code `isExcused` at its end. */
  readonly stall?: { readonly ms: number; isExcused(): boolean; onOver(): void } | undefined;
  readonly onEntry?: ((entry: Entry) => void) | undefined;
  /** Called when the code first rests. It gets the `ended` or `failing` entry if the code has ended and used nothing. */
  readonly onFirstRest?: ((end: Written | undefined) => void) | undefined;
  /** Called when the code has returned or continues as new. If it throws, the run fails. */
  readonly beforeEnd?: ((end: Written) => Promise<void> | undefined) | undefined;
  /** Called before the journal says that the run is stuck. */
  readonly onStuck?: (() => void) | undefined;
  /** Called when the journal has ended, or continues as new. */
  readonly onEnded: () => void;
}

/** The time in which one node executes one run, as the run's code, its steps and the parts of its driver see it. */

import type { AsyncLocalStorage } from 'node:async_hooks';
import type { Chain, ChainLimits } from '../../../base/chain.ts';
import { invalid } from '../../../base/checks/arguments.ts';
import type { QuorateError } from '../../../base/errors.ts';
import { type RunScope, runScope } from '../../../base/run-scope.ts';
import type { Semaphore } from '../../../base/runtime/semaphore.ts';
import type { Turns } from '../../../base/runtime/yielding.ts';
import type { Thrown } from '../../../base/thrown.ts';
import type { Value } from '../../../base/value.ts';
import type { Answer } from '../../../protocols/store/declare.ts';
import type { HeldLock, Sent, Store } from '../../../protocols/store/store.ts';
import { zoneIn } from '../../homes/names.ts';
import { kindAbove } from '../../host-lists.ts';
import type { StepContext, StepOptions } from '../calls.ts';
import { notOwner } from '../failures.ts';
import type { FlowServices, WaitingRun } from '../flow-services.ts';
import type { Entry, Retry, Written } from '../journal/commands.ts';
import type { Head, NextCall, Standing, WaitingCall } from '../journal/replies.ts';
import type { AskingRound } from '../journal/rows/asked.ts';
import type { Terms } from '../journal/rows/message.ts';
import type { ReservedWorkflow } from '../journal/rows/part.ts';
import type { ReportedRun, RunReporter } from '../reporter.ts';
import type { CallTerms } from './core/calls.ts';
import type { Input, Verdict } from './core/messages.ts';
import type { Gate, RunState, RunTerms } from './core/state.ts';
import type { RunClock } from './run-clock.ts';
import type { SharedQuestions } from './shared-questions.ts';
import type { WideAbort } from './wide-abort.ts';

/** Where the calling code runs. Each attempt of a step has its own object. */
export interface PlaceInRun extends RunScope {
  readonly tenure: Tenure;
  readonly step?: {
    readonly call: number;
    readonly key: string;
    readonly isUndo: boolean;
    isRetried(error: unknown): boolean;
    /** Notes what the attempt waits for. Throws if it should wait no longer on this node. */
    holdUp(why: QuorateError): void;
  };
}

export const inRun = runScope as AsyncLocalStorage<PlaceInRun>;

/** Returns a promise if the calling code has seen results that are not stored yet. No other run may hear of those. */
export const untilStored = (): Promise<void> | undefined => orLost(inRun.getStore()?.tenure.pass('firm'));

/** Makes the wait at a gate reject if that gate never opens. */
export const orLost = (passing: Promise<boolean> | undefined): Promise<void> | undefined =>
  passing?.then((isOpen) => (isOpen ? undefined : Promise.reject(notOwner())));

/** The fencing token of a dry run, and of its agent. Real tokens begin at 1. */
export const dryToken = 0;

/** A store without services has no mesh around it, as in tests of the journal. */
export type RunStore = Store & {
  readonly services?: FlowServices;
  /** An idle worker gives up its lease. That spares a device's disk and uplink, and delays its next run by a commit. */
  readonly restsWhenIdle?: boolean;
  readonly reserved?: ReservedWorkflow | undefined;
};

/** Returns the home that `scope: 'home'` means in a run. Throws `INVALID_ARGUMENT` if it has none. */
export function zoneOfRun({ services }: RunStore, id: string): string {
  if (services?.homes.schemeOf(kindAbove(id)) === 'zone') return zoneIn(id);
  throw invalid(`Run '${id}' has no home in its key`, {
    scope: "can be 'home' only in the calls of a kind with home: 'byKey'",
  });
}

/** Whether a name is below a kind that has a rule of homes. */
export const hasHome = ({ services }: RunStore, name: string): boolean =>
  services?.homes.schemeOf(kindAbove(name)) !== undefined;

/** A run that the validators have assigned to this node, with the token that fences its writes. */
export interface OwnedRun extends RunTerms, Pick<Head, 'workflow'> {
  readonly store: RunStore;
  readonly token: number;
  readonly subject?: string | undefined;
  /** For a durable call: the kind of its agent. */
  readonly kind?: string | undefined;
  /** Undefined in a dry run. */
  readonly reports?: RunReporter | undefined;
  /** Set if the run's input is a message. Each append brings them to the validators. */
  readonly terms?: Terms | undefined;
  /** Set for a message of a kind with `retryMessages`. It is called when the run has failed, and is undone. */
  readonly retryOf?: ((error: Uint8Array | undefined) => Promise<Retry | undefined>) | undefined;
  /** Set if the run answers this round. */
  readonly round?: AskingRound | undefined;
  /** Unset if the run's chain begins with its first entry. */
  readonly standing?: Standing | undefined;
  /** The option `chain` of its definition. */
  readonly limits?: ChainLimits | undefined;
  /** If set, it loads the input. */
  readonly questions?: SharedQuestions | undefined;
  /** Limits the concurrent steps of all runs of this definition on this node. */
  readonly slots: Semaphore;
  /** Makes the runs of this node yield to the event loop. */
  readonly turns: Turns;
  readonly slowSteps: { watch(onSlow: () => void): void; forget(onSlow: () => void): boolean };
  /** How long this node keeps its runs without renewing its lease. */
  readonly leaseMs: number;
  /** Returns this run's outcomes that are not in the journal yet. The arguments tell apart runs that reuse an id. */
  readonly outcomesOf: (startedAt: number, mark: number | undefined) => Outcomes;
  /** Asked for each result. If it returns false, that result is stored before the code receives it. */
  readonly mayLookAhead?: (() => boolean) | undefined;
  /** Asked before a long step is repeated. Returns true if the run leaves for a newer host instead. */
  readonly passOn?: (() => boolean) | undefined;
  /** May send the command that ends the run well, as part of another. Without an answer, it is sent as usual. */
  readonly sendEnd?: ((command: Sent) => Promise<Answer | undefined> | undefined) | undefined;
  /** If set, the end of the run claims the next call of its agent. The command was sent at `sentAt`, and ran at `date`. */
  readonly onNext?:
    | ((next: NextCall, date: number, sentAt: number, waiting?: readonly WaitingCall[]) => void)
    | undefined;
  /** How many of the calls that wait behind the next one `onNext` wants to see. */
  readonly preview?: number | undefined;
  /** Receives what a dry run finds (`dry-run.ts`). */
  readonly onVerdict?: ((verdict: Verdict) => void) | undefined;
  /** A dry run throws here when its code is about to send a message outside of a step. */
  readonly onSend?: (() => void) | undefined;
}

/** The outcomes of one run, by a key of their call. */
export interface Outcomes {
  values(): Iterable<Written>;
  set(key: string, outcome: Written): void;
  delete(key: string): void;
  /** Notes that steps of an execution that has stopped may add outcomes until `ended` resolves. */
  expect(ended: Promise<void>): void;
  /** Returns the promise that `expect` was given, until it resolves. */
  expected(): Promise<void> | undefined;
}

export interface Tenure extends Pick<WaitingRun, 'rest'>, Pick<ReportedRun, 'pending'> {
  readonly id: string;
  readonly run: OwnedRun;
  /** The release of the code: that of this node, or of the client that serves it. */
  readonly release: string | undefined;
  readonly state: Readonly<RunState<Call>>;
  readonly clock: RunClock;
  /** Whether the run is a durable call. */
  readonly isOfAgent: boolean;
  /** Aborts when this node stops executing the run. */
  readonly over: WideAbort;
  /** Aborts with `over`, or earlier when the run fails or is cancelled. */
  readonly halted: WideAbort;
  /** The final state of the run. It is undefined if the run goes on, here or elsewhere. */
  readonly endedAs: Head['state'] | undefined;
  /** Whether the code is receiving outcomes, or reacting to one. */
  readonly isDelivering: boolean;
  /** Set once the code has asked for a lock of the process (`process-locks.ts`). */
  locks: { readonly isHolding: boolean; add(lock: HeldLock): void; abandon(): string[] } | undefined;
  /** How many things the code listens to that its journal would not wake it for, such as abort signals. */
  listeners: number;
  /** See `ReportedRun`. */
  streamed: number;
  /** Gives the core an input, and carries out its outputs. */
  tell(input: Input<Call>): void;
  /** Returns a promise unless the gate is open. That resolves with true when it opens, or with false if it never will. */
  pass(gate: Gate): Promise<boolean> | undefined;
  /** Writes an entry that the code has caused. Resolves when it and all earlier ones are in the journal, or dropped. */
  write(entry: Written): Promise<void> | undefined;
  /** Returns a promise if a command that the code sends between steps must wait. It rejects if the run is lost. */
  beforeEffect(): Promise<void> | undefined;
  /** Returns a promise while the run is tentative, because a read could miss the run and the calls before it. */
  beforeRead(): Promise<unknown> | undefined;
  /** Returns the place in its chain of a run that this one asks for now. */
  chainBelow(): Chain;
  onEntry(entry: Entry): void;
  warn(error: unknown): void;
}

/** A call whose outcome the code has not received yet. */
export interface Call extends CallTerms {
  /** Performs the call and writes its outcome. Not called if the journal has the outcome. */
  readonly begin: (number: number) => void;
  /** Gives the code its result. `index` is the position of the outcome in the journal. */
  readonly resolve: (value: Value, index: number) => void;
  readonly reject: (error: Error) => void;
  /** Default: the error of a failed step. */
  readonly errorOf?: (failure: Thrown, entry: Entry) => Error;
  readonly undo?: ((number: number) => Undo) | undefined;
  /** Returns what the run's history shows of the call. */
  readonly shown?: ((number: number) => Step['shown']) | undefined;
}

type AttemptOptions = {
  readonly [Name in 'timeoutMs' | 'retries' | 'backoffMs' | 'key' | 'signal']?: StepOptions<never>[Name] | undefined;
};

export interface Step {
  readonly name: string;
  readonly options: AttemptOptions;
  /** The step only waits for a child run. It takes no slot, because the child may need one. */
  readonly isChild: boolean;
  readonly run: (context: StepContext) => unknown;
  /** The call whose holding is freed together with this step's outcome. */
  readonly frees?: number | undefined;
  /** What the run's history shows of the step: its input, and the id of a child. */
  readonly shown?: { readonly input?: Value; readonly child?: string } | undefined;
}

export interface Undo extends Pick<Step, 'options' | 'isChild'> {
  readonly run: (result: Value, context: StepContext) => unknown;
}

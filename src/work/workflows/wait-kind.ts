/**
 * A *wait* is a call of a run that its journal stores as open, until something outside of the run ends it. Each kind of
 * wait is declared once, and listed in `features/waits.ts`. The journal, statuses, steps, reruns and the search for
 * deadlocks know a kind only by its declaration. `test/simulation/waits` tries every kind in that list.
 */

import type { Value } from '../../base/value.ts';
import type { ReadOptions } from '../../protocols/store/options.ts';
import type { Store } from '../../protocols/store/store.ts';
import type { Homes } from '../homes/homes.ts';
import type { Change } from './journal/rows/change.ts';
import type { JournalWait, Target } from './journal/rows/waits.ts';
import type { WorkflowStep } from './step.ts';
import type { RunDelay, WorkflowWait } from './workflows.ts';

export interface WaitKind extends JournalWait<Change> {
  /** Set if `waitsFor` returns gatherings. It reads one in its home, and resolves with undefined if that is over. */
  readonly readGathering:
    | ((which: Pick<Target, 'id' | 'lacks'>, store: Store, options: ReadOptions) => Promise<Gathering | undefined>)
    | undefined;
  readonly status: {
    readonly delay: RunDelay['kind'];
    /** Set if the wait is answered through its run, which then lists it in `waitsFor`. */
    readonly listedAs: WorkflowWait['kind'] | undefined;
    /** True if the delay shows it ahead of older waits and working steps, because a person must act. */
    readonly needsPerson: boolean;
    /** Says who holds the wait up. If it does not, the delay only names the wait. */
    readonly explain: ((wait: OpenWait, reader: WaitReader) => Promise<Delay | undefined>) | undefined;
  };
  /** How `steps` lists it. Without this, it is a plain step that has the label as its name. */
  readonly step: StepView | undefined;
  readonly rerun: {
    /** Set if the run holds something once the wait is answered. Returns the name of the step that frees it. */
    readonly freedBy: ((name: string) => string) | undefined;
    /**
     * Set if a failed wait need not be a fault, as when the code handles a timeout. By the wait's outcome,
     * these are the error codes of a failed run for which a rerun goes back to the wait.
     */
    readonly blamedFor: Readonly<Record<'done' | 'failed', readonly string[]>> | undefined;
    /** Set if the wait asks many, and ends well even if none of them answers. */
    readonly asking?: Asking;
  };
  /**
   * The kind of the query that lists the agents which open waits of this kind name (`primitives/named.ts`). None of them
   * expires meanwhile. Undefined if the wait names no agent.
   */
  readonly namedBy: string | undefined;
  /** What the wait does when the one agent that it waits for is deleted, with the default options. */
  readonly onDeletion: 'keepsWaiting' | 'resolves' | 'rejects';
  /** Whether a run in a home needs a stand-in in the root to wait for an agent of another home. */
  readonly acrossHomes: 'direct' | 'standIn';
  /** Whether a run at a linked site can wait for an agent of its hub. If not, it fails with the reason `across-link`. */
  readonly acrossLink: 'works' | 'refused';
}

/** Says whether all answers are known to be missing, or only some. */
export type Outage = 'total' | 'partial';

export interface Asking {
  /** Returns the names of the steps that the library may add to the wait. They can be repeated with it. */
  readonly ownSteps: (name: string) => readonly string[];
  /** Judges the result of the wait, or that of the step `freedBy` if the kind has one. */
  readonly outageIn: (outcome: Value, name: string) => Outage | undefined;
}

/** The deadline of a vote or round that names none. A cycle that would last this long is a deadlock. Milliseconds. */
export const defaultDeadlineMs = 86_400_000;

/** An open gathering, such as a barrier or a vote, as the search for deadlocks sees it. */
export interface Gathering {
  /** Its name in a cycle. */
  readonly name: string;
  /** The missing participants. Those that no run can hold up, such as people, may be left out. */
  readonly missing: readonly Awaited[];
  /** The most missing participants without which it might still end before its deadline. */
  readonly spare: number;
  /** The time from its opening to its deadline, or infinity. */
  readonly deadlineMs: number;
  /** Differs for each gathering that has had this id. */
  readonly stamp: string;
}

export interface Awaited extends Target {
  /** For a run that answers an invitation: how long its vote or auction can last. */
  readonly invitedForMs?: number | undefined;
}

/** Returns `Gathering.spare` for missing participants with these weights, of which `lacks` must still answer. */
export function spareAmong(weights: readonly number[], lacks: number): number {
  const spare = weights.toSorted((a, b) => a - b);
  let answered = spare.pop() ?? 0;
  while (answered < lacks && spare.length > 0) answered += spare.pop() ?? 0;
  return spare.length;
}

export type Delay = RunDelay & { readonly message: string };

export interface OpenWait {
  /** The id of its run. */
  readonly run: string;
  readonly name: string;
  /** The value of its entry in the journal, if that is small. */
  readonly value: Value;
  /** The delay that only names the wait. */
  readonly plain: Delay;
  /** How many waiting runs lie between its run and the one whose status is read. */
  readonly depth: number;
}

/** Reads what a wait's delay needs. The runs of one list share a reader. */
export interface WaitReader {
  /** The store of the waiting run's home. */
  readonly store: Store & { readonly services?: { readonly homes: Homes } };
  readonly options: ReadOptions | undefined;
  /** Calls `read` only the first time for each key. */
  once<T>(key: string, read: () => Promise<T>): Promise<T>;
  /** Resolves with the delay of an awaited run, or says that it does not exist yet, or that its home does not answer. */
  follow(wait: OpenWait, run: string): Promise<Delay | undefined | 'missing' | 'away'>;
  /** Resolves with the lock that the run waits for, and the runs that hold it or get their permits first. */
  lockOf(wait: OpenWait): Promise<{ readonly lock: Target; readonly inWay: readonly Target[] } | undefined>;
  /** Replaces a delay if the run is in a deadlock. `shared` is searched first, once for all runs that wait for it. */
  orDeadlock(wait: OpenWait, delay: Delay, shared?: Target): Promise<Delay>;
}

type StepValues = Pick<WorkflowStep, 'input' | 'result'> & { readonly child: Value };

export interface StepView {
  readonly kind: WorkflowStep['kind'];
  /** Returns those of the values that are shown otherwise than they are stored. */
  readonly show: (stored: StepValues) => Partial<StepValues>;
}

/** What executions tell their node, for its metrics, its health and its log (`node/reports`). A dry run tells nothing. */
import type { Store } from '../../protocols/store/store.ts';
import type { Entry } from './journal/commands.ts';

/** The application's code for which a run waits. It is the same object until that code gets on. */
export interface Pending {
  readonly sort: 'step' | 'undo' | 'code';
  readonly name?: string;
}

/** An execution, as far as reports read it. */
export interface ReportedRun {
  readonly id: string;
  readonly release: string | undefined;
  readonly run: {
    readonly store: Store;
    readonly workflow: string;
    readonly kind?: string | undefined;
    readonly terms?: object | undefined;
  };
  readonly state: { readonly entries: readonly Entry[]; readonly isPaused: boolean };
  readonly over: { readonly aborted: boolean; listen(listener: () => void): void };
  readonly halted: { readonly aborted: boolean };
  /** How many items its code has written to streams. Each shows that it is getting on. */
  readonly streamed: number;
  /** Leaves out what ends by itself, such as a step with a timeout. */
  pending(): Iterable<Pending>;
}

export interface RunReporter {
  /** Executions are in this set from the start of their code until they stop. */
  readonly running?: Set<ReportedRun>;
  /** A caller or an alarm waits for the result of this run, and so would hear of its failure. */
  onAwaited?(id: string, by: 'caller' | 'alarm'): void;
  /** An attempt of a step has thrown, or else the run's own code. */
  onThrown(run: ReportedRun, thrown: unknown, step?: string): void;
  /** Receives the whole journal, also in a replay. */
  onEntry?(run: ReportedRun, entry: Entry): void;
  /** The run begins or ceases to have a step that waits for a slot. */
  onQueued?(run: ReportedRun, isQueued: boolean): void;
  /** The run leaves memory. Its next attempt is due in `dueInMs`, which is infinite if there is none. */
  onParked?(run: ReportedRun, dueInMs: number): void;
  /** The validators have stored the end that this execution sent, `tookMs` after it began. */
  onEnded?(run: ReportedRun, end: Entry, tookMs: number): void;
}

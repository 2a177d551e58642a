/** What executions tell their node, for its metrics, its health and its log (`node/reports`). A dry run tells nothing. */
import type { Entry } from './journal/commands.ts';

/** An execution, as far as reports read it. */
export interface ReportedRun {
  readonly id: string;
  readonly release: string | undefined;
  readonly run: { readonly workflow: string; readonly kind?: string | undefined; readonly terms?: object | undefined };
  readonly state: { readonly entries: readonly Entry[]; readonly isPaused: boolean };
  readonly over: { listen(listener: () => void): void };
}

export interface RunReporter {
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

/** Makes one report of each run that ends on this node. Metrics, health, the log and the dashboard all come from it. */
import { keepNewest } from '../../base/collections/maps.ts';
import { seriesLength, stepMs } from '../../base/reporting/activity.ts';
import { isNotApproved } from '../../base/reporting/error-group.ts';
import type { Logger } from '../../base/reporting/log.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { Entry } from '../../work/workflows/journal/commands.ts';
import type { ReportedRun, RunReporter } from '../../work/workflows/reporter.ts';
import { Failures } from './failures.ts';
import { type Bucket, errorIn, type RunReport, type Source } from './report.ts';
import { Retries } from './retries.ts';

interface RunReportsParts {
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly metrics: { add(report: RunReport): void } | undefined;
}

const maxSources = 500;
/** A caller's run may end on another node, so the oldest callers are forgotten. */
const maxAwaited = 10_000;

export class RunReports implements RunReporter {
  /** The runs of the last minutes, by workflow. Steps in which none has ended are left out. */
  readonly recent = new Map<string, { readonly source: Source; readonly buckets: Bucket[] }>();
  /** The runs that wait for a slot of this node, each with the time since when. */
  readonly queued = new Map<ReportedRun, number>();
  readonly running = new Set<ReportedRun>();
  readonly failures: Failures;
  /** Made when the first step is retried. */
  retries: Retries | undefined;
  readonly #parts: RunReportsParts;
  readonly #awaited = new Map<string, RunReport['heardBy']>();
  /** How long each run has waited for the slot of its first step. */
  readonly #slotWaits = new WeakMap<ReportedRun, number>();

  constructor(parts: RunReportsParts) {
    this.#parts = parts;
    this.failures = new Failures({ ...parts, bucketsOf: ({ workflow }) => this.recent.get(workflow)?.buckets ?? [] });
  }

  onAwaited(id: string, by: 'caller' | 'alarm'): void {
    keepNewest(this.#awaited, id, by, maxAwaited);
  }

  onThrown(run: ReportedRun, thrown: unknown, step?: string): void {
    this.failures.onThrown(run, thrown, step);
  }

  onEntry(run: ReportedRun, entry: Entry): void {
    if (entry.kind === 'retrying') this.retries ??= new Retries(this.#parts.clock);
    this.retries?.onEntry(run, entry);
  }

  onQueued(run: ReportedRun, isQueued: boolean): void {
    const now = this.#parts.clock.now();
    if (isQueued) this.queued.set(run, now);
    else {
      const hasBegun = run.state.entries.some(({ call }) => call !== undefined);
      if (!hasBegun) this.#slotWaits.set(run, now - (this.queued.get(run) ?? now));
      this.queued.delete(run);
    }
  }

  onParked(run: ReportedRun, dueInMs: number): void {
    this.retries?.onParked(run, dueInMs);
  }

  onEnded(execution: ReportedRun, end: Entry, tookMs: number): void {
    const { id, release, state } = execution;
    const { workflow, kind, terms } = execution.run;
    // The library's own runs, such as stand-ins, are no work of the application.
    if (workflow.startsWith('quorate.')) return;
    const [started = end] = state.entries;
    const taken = state.entries.find((entry) => entry.kind === 'taken') ?? started;
    const slotMs = this.#slotWaits.get(execution) ?? 0;
    const report: RunReport = {
      id,
      source: { workflow, kind },
      outcome: end.name as string,
      error: end.name === 'failed' ? errorIn(end) : undefined,
      waitMs: Math.max(0, taken.at - started.at) + slotMs,
      // The entries of a brief call all have one date.
      durationMs: Math.max(tookMs, end.at - taken.at) - slotMs,
      release,
      heardBy: terms === undefined ? this.#awaited.get(id) : 'sender',
    };
    this.#awaited.delete(id);
    this.#count(report);
    this.#parts.metrics?.add(report);
    if (report.error !== undefined) this.failures.add(report, report.error);
  }

  #count({ source, error, waitMs }: RunReport): void {
    const step = Math.floor(this.#parts.clock.now() / stepMs);
    const recent = this.recent.getOrInsertComputed(source.workflow, () => ({ source, buckets: [] }));
    const { buckets } = recent;
    let bucket = buckets.at(-1);
    if (bucket?.step !== step) {
      bucket = { step, calls: 0, failures: 0, waitMs: 0 };
      if (buckets.push(bucket) > seriesLength) buckets.shift();
      keepNewest(this.recent, source.workflow, recent, maxSources);
    }
    bucket.calls += 1;
    bucket.waitMs += waitMs;
    if (error !== undefined && !isNotApproved(error)) bucket.failures += 1;
  }
}

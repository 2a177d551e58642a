/** The runs of this node whose steps are being retried. It follows their journals, so a deploy does not reset their age. */
import { keepNewest } from '../../base/collections/maps.ts';
import { errorGroupOf } from '../../base/reporting/error-group.ts';
import { duration } from '../../base/reporting/figures.ts';
import { type Finding, warn } from '../../base/reporting/finding.ts';
import { printable } from '../../base/reporting/printable.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { Entry } from '../../work/workflows/journal/commands.ts';
import type { ReportedRun } from '../../work/workflows/reporter.ts';
import { errorIn, ownerOf, type Source, termOf } from './report.ts';

interface FailingStep {
  readonly name: string | undefined;
  readonly tries: number;
  readonly error: string;
  /** The first failure, as an agreed date and on the monotonic clock. */
  readonly date: number;
  readonly since: number;
}

interface Retrying {
  readonly source: Source;
  /** By the number of their calls, in the order of their first failures. */
  readonly steps: Map<number, FailingStep>;
  /** Undefined while the run is parked. It then counts until `dueAt`, when any node may get it. */
  execution: ReportedRun | undefined;
  dueAt: number;
}

/** With the default backoff, a step has had about six attempts by then. */
const longMs = 60_000;
const maxRuns = 20_000;
const outcomes: ReadonlySet<string> = new Set(['done', 'failed', 'undone', 'notUndone']);

export class Retries {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #runs = new Map<string, Retrying>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  onEntry(run: ReportedRun, entry: Entry): void {
    const { kind, call = -1, name, tries = 0, at } = entry;
    if (outcomes.has(kind)) this.#runs.get(run.id)?.steps.delete(call);
    else if (kind === 'failing' || kind === 'cancel') this.#runs.get(run.id)?.steps.clear();
    // A note without a failed attempt only says what the step waits for, such as a rate limit.
    else if (kind === 'retrying' && tries > 0) {
      const { steps } = this.#follow(run);
      const date = steps.get(call)?.date ?? at;
      steps.set(call, {
        name,
        tries,
        error: errorGroupOf(errorIn(entry)),
        date,
        since: this.#clock.now() - (at - date),
      });
    }
  }

  onParked({ id }: ReportedRun, dueInMs: number): void {
    const retrying = this.#runs.get(id);
    if (retrying === undefined || !Number.isFinite(dueInMs)) return;
    retrying.execution = undefined;
    retrying.dueAt = this.#clock.now() + dueInMs;
  }

  /** Yields each run that is retrying, with the step that has been failing longest. */
  *current(): Generator<{ readonly source: Source; readonly step: FailingStep }> {
    const now = this.#clock.now();
    for (const [id, { source, steps, execution, dueAt }] of this.#runs) {
      const [step] = steps.values();
      if (dueAt < now) this.#runs.delete(id);
      else if (step !== undefined && !execution?.state.isPaused) yield { source, step };
    }
  }

  findings(): Finding[] {
    const now = this.#clock.now();
    const long = [...this.current()].filter(({ step }) => now - step.since >= longMs);
    if (long.length === 0) return [];
    const { source, step } = long.reduce((oldest, one) => (one.step.since < oldest.step.since ? one : oldest));
    const about = ownerOf(source);
    const runs = long.length === 1 ? '1 run keeps' : `${long.length} runs keep`;
    const found = `${runs} retrying. Step '${step.name}' of ${nameOfWorkflow(source.workflow)} has been failing for ${duration(now - step.since)}, last at attempt ${step.tries}: ${step.error}`;
    const advice = `They go on when the cause is mended. List them with: quorate workflows list ${termOf(about)} --open`;
    return [{ ...warn('retries', printable(found), printable(advice)), about }];
  }

  #follow(execution: ReportedRun): Retrying {
    const { id, run } = execution;
    const known = this.#runs.get(id);
    if (known?.execution === execution) return known;
    const source = { workflow: run.workflow, kind: run.kind };
    const retrying: Retrying = { source, steps: new Map(), execution, dueAt: Number.POSITIVE_INFINITY };
    keepNewest(this.#runs, id, retrying, maxRuns);
    execution.over.listen(() => {
      if (this.#runs.get(id)?.execution === execution) this.#runs.delete(id);
    });
    return retrying;
  }
}

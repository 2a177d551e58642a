/** Finds the steps, undos and code on this node that take far longer than usual. The lease of a run hides those from all others. */
import type { HaltedWork } from '../../base/reporting/finding.ts';
import { leastHaltMs, patienceFor } from '../../base/reporting/patience.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { Pending, ReportedRun } from '../../work/workflows/reporter.ts';
import { sampleMs, type UsualDurations } from './usual-durations.ts';

interface Watched {
  readonly run: ReportedRun;
  readonly pending: Pending;
  readonly streamed: number;
  /** When a look first saw it with that count, and when it is next compared with what is usual. */
  readonly since: number;
  dueAt: number;
  /** Once it is set, others that recover from the same outage cannot make this one look usual. */
  verdict?: { readonly usualMs: number | undefined };
}

export class HungRuns {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #usual: UsualDurations;
  #watched = new Map<Pending, Watched>();

  constructor(clock: Pick<Clock, 'now'>, usual: UsualDurations) {
    this.#clock = clock;
    this.#usual = usual;
  }

  async look(runs: Iterable<ReportedRun>): Promise<void> {
    const now = this.#clock.now();
    const watched = new Map<Pending, Watched>();
    for (const run of runs) {
      // The library's own runs, such as stand-ins, wait for as long as others need them.
      if (run.run.workflow.startsWith('quorate.')) continue;
      const { streamed } = run;
      for (const pending of run.pending()) {
        const known = this.#watched.get(pending);
        // A step that streams on after its cancellation still holds up the undoing.
        const isStill = known !== undefined && (known.streamed === streamed || isUnwanted(known));
        watched.set(pending, isStill ? known : { run, pending, streamed, since: now, dueAt: now + leastHaltMs });
      }
    }
    this.#watched = watched;
    for (const one of watched.values()) if (one.verdict === undefined && one.dueAt <= now) await this.#judge(one, now);
  }

  async #judge(watched: Watched, now: number): Promise<void> {
    const { run, pending, since } = watched;
    const usualMs = await this.#usual.of(run.run.store, run.run.workflow, pending, run.state.entries);
    // A step that has been told to stop gets no benefit of the doubt.
    const endsAt = since + patienceFor(usualMs ?? (isUnwanted(watched) ? 0 : undefined));
    if (endsAt <= now) watched.verdict = { usualMs };
    else watched.dueAt = usualMs === undefined ? Math.min(endsAt, now + sampleMs) : endsAt;
  }

  /** Yields each run once, with what it has waited for longest. */
  *halted(): Generator<HaltedWork> {
    const now = this.#clock.now();
    const hung = [...this.#watched.values()].filter(({ verdict, run }) => verdict !== undefined && !run.over.aborted);
    for (const [run, all] of Map.groupBy(hung, (one) => one.run)) {
      const oldest = all.reduce((a, b) => (b.since < a.since ? b : a));
      const { pending, since, verdict } = oldest;
      yield {
        sort: isUnwanted(oldest) ? 'cancel' : pending.sort,
        name: nameOfWorkflow(run.run.workflow),
        count: 1,
        ageMs: now - since,
        example: run.id,
        ...(pending.name !== undefined && { steps: [pending.name] }),
        ...(verdict?.usualMs !== undefined && { usualMs: verdict.usualMs }),
      };
    }
  }
}

const isUnwanted = ({ run, pending }: Watched): boolean => pending.sort === 'step' && run.halted.aborted;

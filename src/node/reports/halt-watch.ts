/** Finds the work that should be moving and is not, for one finding and one gauge. `StuckWork` finds what has an error. */
import { reportUnless } from '../../base/catching.ts';
import type { Finding, HaltedWork } from '../../base/reporting/finding.ts';
import { byCause, causeOf, ofHalted } from '../../base/reporting/halted.ts';
import type { Logger } from '../../base/reporting/log.ts';
import { isExpected, type Store } from '../../protocols/store/store.ts';
import type { ReportedRun } from '../../work/workflows/reporter.ts';
import { GroupHalts, type GroupHaltsParts } from './group-halts.ts';
import { HungRuns } from './hung-runs.ts';
import { UsualDurations } from './usual-durations.ts';

interface HaltWatchParts extends Pick<Store, 'clock' | 'onError'> {
  readonly logger: Pick<Logger, 'warn'>;
  readonly running: ReadonlySet<ReportedRun>;
}

export class HaltWatch {
  readonly groups: GroupHalts[] = [];
  readonly #parts: HaltWatchParts;
  readonly #usual = new UsualDurations();
  readonly #runs: HungRuns;
  #causes: readonly HaltedWork[] = [];
  #findings: readonly Finding[] = [];
  /** The watches whose looks have not ended. A group that does not answer must not hold up the others. */
  readonly #looking = new Set<object>();

  constructor(parts: HaltWatchParts) {
    this.#parts = parts;
    this.#runs = new HungRuns(parts.clock, this.#usual);
  }

  addGroup(parts: Omit<GroupHaltsParts, 'usual'>): void {
    this.groups.push(new GroupHalts({ ...parts, usual: this.#usual }));
  }

  /** Call it every few seconds. */
  async look(): Promise<void> {
    const { running, onError } = this.#parts;
    const looks = [this.#runs, ...this.groups].map(async (watch) => {
      if (this.#looking.has(watch)) return;
      this.#looking.add(watch);
      await watch.look(running).catch(reportUnless(onError, 'looking for halted work', isExpected));
      this.#looking.delete(watch);
      this.#sumUp();
    });
    await Promise.all(looks);
  }

  runIds(): string[] {
    return Array.from(this.#runs.halted(), ({ example }) => example);
  }

  findings(): readonly Finding[] {
    return this.#findings;
  }

  /** Logs each cause when it begins. */
  #sumUp(): void {
    const known = new Set(this.#causes.map(causeOf));
    this.#causes = byCause([this.#runs, ...this.groups].flatMap((watch) => [...watch.halted()]));
    this.#findings = ofHalted(this.#causes);
    for (const cause of this.#causes.filter((one) => !known.has(causeOf(one))))
      for (const { found, advice } of ofHalted([cause])) this.#parts.logger.warn(`Work is halted: ${found}. ${advice}`);
  }
}

/** Turns reports into metrics. Labels have names from the code, and no id or message. */
import { errorTypeOf } from '../../base/reporting/error-group.ts';
import type { Facts } from '../../base/reporting/telemetry.ts';
import type { NodeTelemetry, Reading, RunReadings } from '../telemetry/figures.ts';
import type { GroupHalts } from './group-halts.ts';
import type { HomeCounts } from './home-counts.ts';
import { countByOwner, type Owner, ownerOf, type RunCounts, type RunReport, type Source } from './report.ts';
import type { Retries } from './retries.ts';

type Count = [runs: number, labels: Facts];

/** Further combinations of labels are counted by their outcome alone. */
const maxSeries = 1_000;
const other: Facts = { 'quorate.workflow': '_OTHER' };

const labelOf = ({ sort, name }: Owner): Facts => ({ [`quorate.${sort}`]: name });

const inHome = (home: string): Facts => ({ 'quorate.home': home || '(root)' });

const readingsOf = (counts: RunCounts, more?: Facts): Reading[] =>
  Array.from(counts.values(), ({ owner, runs }) => [runs, { ...labelOf(owner), ...more }]);

function labelsOf(source: Source): Facts {
  const { workflow, kind } = source;
  // The name of a round is chosen at run time, so all answers count as one action.
  const action = kind && workflow.slice(kind.length + 1).replace(/^\$(\w+).*/s, '$1');
  return { ...labelOf(ownerOf(source)), ...(action && { 'quorate.action': action }) };
}

export class RunMetrics {
  readonly #telemetry: Pick<NodeTelemetry, 'record'>;
  readonly #ended = new Map<string, Count>();

  constructor(telemetry: Pick<NodeTelemetry, 'record'>) {
    this.#telemetry = telemetry;
  }

  add({ source, outcome, error, release, waitMs, durationMs }: RunReport): void {
    const names = labelsOf(source);
    const labels = {
      ...names,
      'quorate.outcome': outcome,
      ...(error && { 'error.type': errorTypeOf(error) }),
      ...(release && { 'quorate.release': release }),
    };
    const key = JSON.stringify(labels);
    const fits = this.#ended.has(key) || this.#ended.size < maxSeries;
    const counted = fits ? labels : { ...other, 'quorate.outcome': outcome };
    this.#ended.getOrInsertComputed(fits ? key : outcome, (): Count => [0, counted])[0] += 1;
    this.#telemetry.record('quorate.run.wait', waitMs, fits ? names : other);
    this.#telemetry.record('quorate.run.duration', durationMs, fits ? names : other);
  }

  read(
    homes: readonly HomeCounts[],
    queued: RunCounts,
    retries: Retries | undefined,
    groups: readonly GroupHalts[],
  ): RunReadings {
    const inHomes = (which: 'open' | 'waiting'): Reading[] =>
      homes.flatMap((home) => readingsOf(home[which], inHome(home.backlog.place)));
    const backlogs = groups.flatMap(({ home, paces }) =>
      paces.map(({ queue, backlog }): Reading => [backlog, { 'quorate.queue': queue, ...inHome(home) }]),
    );
    return {
      ended: [...this.#ended.values()],
      open: inHomes('open'),
      waiting: inHomes('waiting'),
      backlogs: backlogs.sort(([a], [b]) => b - a).slice(0, maxSeries),
      queued: readingsOf(queued),
      retrying: readingsOf(countByOwner(retries?.current().map(({ source }) => source) ?? [])),
    };
  }
}

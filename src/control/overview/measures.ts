/** The four measures of a kind of agents or a workflow, as the dashboard and `quorate top` show them. Pure. */
import { type KindActivity, stepMs } from '../../base/reporting/activity.ts';
import { duration } from '../../base/reporting/figures.ts';

export interface Measure {
  readonly label: 'Calls' | 'Failures' | 'Mean wait' | 'Backlog';
  readonly series: readonly number[];
  /** The value of the last minute. That of the backlog is the latest. */
  readonly current: string;
  /** The highest value of the series. */
  readonly peak: string;
}

const stepsPerMinute = 60_000 / stepMs;

const whole = (number: number): string => number.toLocaleString('en-US');
const lastMinute = (series: readonly number[]): number =>
  series.slice(-stepsPerMinute).reduce((sum, value) => sum + value, 0);

/** Each point is the sum of the minute before it, so that the plot has the unit of the current value. */
const perMinute = (series: readonly number[]): number[] => series.map((_, at) => lastMinute(series.slice(0, at + 1)));

function measure(label: Measure['label'], series: readonly number[], format: (value: number) => string): Measure {
  return { label, series, current: format(series.at(-1) ?? 0), peak: format(Math.max(0, ...series)) };
}

export function measuresOf({ calls, failures, waitMs, backlog }: KindActivity): Measure[] {
  const ended = perMinute(calls);
  const waited = perMinute(waitMs.map((mean, at) => mean * (calls[at] ?? 0)));
  const meanWaits = waited.map((sum, at) => Math.round(sum / (ended[at] || 1)));
  const rate = (value: number): string => `${whole(value)}/min`;
  return [
    measure('Calls', ended, rate),
    measure('Failures', perMinute(failures), rate),
    measure('Mean wait', meanWaits, duration),
    measure('Backlog', backlog, whole),
  ];
}

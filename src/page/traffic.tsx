/** Plots how the trials of a variable were shared among its values, as stacked columns over time. */
import { percent } from '../base/reporting/figures.ts';
import { type Learning, labelOf } from '../control/overview/standings.ts';
import { plural } from './pieces.tsx';
import { momentOf } from './plot.tsx';

/** The number of colours in `variable.css`. */
const maxSeries = 8;

/** Returns the indexes of the choices with the most traffic. They are sorted by value, so a new leader keeps its colour. */
export function seriesOf({ choices, traffic }: Learning): readonly number[] {
  return choices
    .map(({ value }, index) => ({
      value,
      index,
      total: traffic.reduce((sum, { trials, shares }) => sum + trials * (shares[index] ?? 0), 0),
    }))
    .sort((a, b) => b.total - a.total)
    .slice(0, maxSeries)
    .sort(({ value: a }, { value: b }) =>
      typeof a === 'number' && typeof b === 'number' ? a - b : labelOf(a).localeCompare(labelOf(b)),
    )
    .map(({ index }) => index);
}

interface TrafficProps {
  readonly learnt: Learning;
  readonly series: readonly number[];
  readonly now: number;
}

export function Traffic({ learnt: { choices, traffic }, series, now }: TrafficProps) {
  const [first, last] = [traffic[0], traffic.at(-1)];
  if (first === undefined || last === undefined) return null;
  const lengthMs = Math.max(last.until, last.from + 1) - first.from;
  const columns = traffic.map(({ from, until, trials, shares }) => {
    const bands = series.map((index) => ({ label: labelOf(choices[index]?.value), share: shares[index] ?? 0 }));
    const sumBelow = (place: number): number => bands.slice(0, place).reduce((sum, { share }) => sum + share, 0);
    const others = { label: 'other values', share: trials === 0 ? 0 : Math.max(0, 1 - sumBelow(bands.length)) };
    return [...bands, others].map((band, place) => (
      <rect
        key={`${from} ${place}`}
        data-series={band === others ? -1 : place}
        x={(from - first.from) / lengthMs}
        y={1 - sumBelow(place) - band.share}
        width={Math.max(1, until - from) / lengthMs}
        height={band.share}
      >
        <title>{`${band.label}: ${percent(band.share)} of ${plural(Math.round(trials), 'trial')}`}</title>
      </rect>
    ));
  });
  return (
    <figure class="plot">
      <ul>
        {[1, 0.5, 0].map((share) => (
          <li key={share}>{percent(share)}</li>
        ))}
      </ul>
      <svg class="line" viewBox="0 0 1 1" preserveAspectRatio="none" role="img" aria-label="Share of traffic over time">
        {columns}
      </svg>
      <figcaption>
        <time>{momentOf(first.from, now)}</time>
        <time>{momentOf(last.until, now)}</time>
      </figcaption>
    </figure>
  );
}

/** Plots the changes of a variable, as its node has kept them. A number has a scale, and each other value a row. */
import { figure } from '../base/reporting/figures.ts';

export interface Change {
  readonly value: unknown;
  readonly previous: unknown;
  readonly at: number;
}

/** Only the latest changes that fit into this many rows are shown. */
const maxRows = 6;

export const textOf = (value: unknown): string =>
  typeof value === 'number' ? figure(value) : typeof value === 'string' ? value : JSON.stringify(value);

/** Formats a time, with its date unless it is recent. */
export const momentOf = (at: number, now: number): string =>
  now - at < 43_200_000 ? new Date(at).toLocaleTimeString() : new Date(at).toLocaleString();

/** `now` is by the clock of the node, as the changes are. */
export function Plot({
  name,
  history,
  now,
}: {
  readonly name: string;
  readonly history: readonly Change[];
  readonly now: number;
}) {
  const isNumber = typeof history[0]?.value === 'number';
  const changes = isNumber ? history : latestThatFit(history);
  const [first] = changes;
  if (first === undefined) return <p>This node has seen no change.</p>;
  const values = [first.previous, ...changes.map(({ value }) => value)];
  const rows = [...new Set(values.map(textOf))].sort();
  const levels = isNumber ? (values as number[]) : values.map((value) => -rows.indexOf(textOf(value)));
  const [least, most] = [Math.min(...levels), Math.max(...levels)];
  // The value before the first change gets a twentieth of the width.
  const x = (at: number): number => 5 + (95 * (at - first.at)) / Math.max(1, now - first.at);
  const y = (level = 0): number => (100 * (most - level)) / (most - least || 1);
  const steps = changes.map(({ at }, index) => `H${x(at).toFixed(2)}V${y(levels[index + 1]).toFixed(2)}`);
  return (
    <figure class="plot">
      <ul>
        {(isNumber ? [most, (most + least) / 2, least].map(figure) : rows).map((label) => (
          <li key={label}>{label}</li>
        ))}
      </ul>
      <svg class="line" viewBox="0 0 100 100" preserveAspectRatio="none" role="img" aria-label={`${name} over time`}>
        <path d={`M0 ${y(levels[0])}${steps.join('')}H100`} />
      </svg>
      <figcaption>
        <time>{momentOf(first.at, now)}</time> now
      </figcaption>
    </figure>
  );
}

function latestThatFit(history: readonly Change[]): readonly Change[] {
  const seen = new Set<string>();
  const tooEarly = history.findLastIndex(
    ({ value, previous }) => seen.add(textOf(value)).add(textOf(previous)).size > maxRows,
  );
  return history.slice(tooEarly + 1);
}

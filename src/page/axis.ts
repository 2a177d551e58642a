/**
 * The time axis of a timeline. It is linear, except that a few long stretches in which nothing works are folded:
 * beside a wait of three days, no step would be visible. Pure.
 */

export interface Span {
  readonly from: number;
  readonly to: number;
}

export interface Axis extends Span {
  /** The folded stretches, in order. */
  readonly folds: readonly Span[];
  /** Returns the place of a time, from 0 to 1. */
  placeOf(at: number): number;
}

const maxFolds = 4;
/** The part of the axis that one fold takes. */
const foldWidth = 0.14;
const shortestFoldMs = 2_000;
/** A stretch is folded if it is this many times as long as all the work. */
const foldRatio = 2;

/** Returns the axis for the spans. It never folds one with `isWork`. */
export function axisOf(spans: readonly (Span & { readonly isWork: boolean })[]): Axis {
  const times = [...new Set(spans.flatMap(({ from, to }) => [from, to]))].sort((a, b) => a - b);
  const [from = 0, to = 0] = [times[0], times.at(-1)];
  const idle = times
    .slice(1)
    .map((end, at) => ({ from: times[at] as number, to: end }))
    .filter((one) => !spans.some((span) => span.isWork && span.from < one.to && one.from < span.to))
    .sort((a, b) => lengthOf(b) - lengthOf(a));
  const restWithout = (some: readonly Span[]): number => some.reduce((rest, one) => rest - lengthOf(one), to - from);
  const workMs = restWithout(idle);
  // Among many waits of a kind, as in a loop, none is singled out.
  const least = Math.max(
    shortestFoldMs,
    foldRatio * workMs,
    foldRatio * lengthOf(idle[maxFolds] ?? { from, to: from }),
  );
  const folds = workMs === 0 ? [] : idle.filter((one) => lengthOf(one) >= least).sort((a, b) => a.from - b.from);
  const perMs = (1 - folds.length * foldWidth) / Math.max(1, restWithout(folds));
  const placeOf = (at: number): number =>
    folds.reduce(
      (place, fold) => {
        const within = Math.min(Math.max(0, at - fold.from), lengthOf(fold));
        return place + within * (foldWidth / lengthOf(fold) - perMs);
      },
      (at - from) * perMs,
    );
  return { from, to, folds, placeOf };
}

const lengthOf = ({ from, to }: Span): number => to - from;

/**
 * The linear mixed model of one context: reward = effect of the point + level of the stratum + noise. The level takes a
 * random walk through the periods (Harvey, 1989), and has an offset for each `among`. The less it varies, the more
 * trials of different strata can be compared (recovery of inter-block information: Yates, 1940).
 *
 * The level is a sum of independent normal shocks, and is 0 in the newest period for the usual mix of `among`.
 */

import { sum } from '../../../../base/collections/weighted.ts';
import type { Entry, Series, Stratum } from './series.ts';
import { addSquare, addTo, between, dot, ridgeFactorOf, solve, type Vector, zeros } from './vectors.ts';

/** The variances of the level. */
export interface Volatility {
  /** That of a step across all trials. */
  readonly drift: number;
  /** That of the offset of an `among`. */
  readonly spread: number;
  /** Those of sudden steps, by the last period before each. */
  readonly jumps: ReadonlyMap<number, number>;
}

/** A part of a series in which the effect is constant. */
export interface Segment {
  readonly series: Series;
  readonly entries: readonly Entry[];
}

/** Some entries of a segment, less their levels. */
export interface Sample {
  readonly trials: number;
  /** The inverse of the variance that `mean` would have if the levels were known. */
  readonly precision: number;
  readonly mean: number;
  /** The variance of one trial. */
  readonly variance: number;
  /** The error of its level, as factors of independent standard normal variables. */
  readonly loadings: Vector;
}

/** The level takes a step after at least this many trials, and this share of the later ones. That bounds the cost. */
const leastStep = { trials: 16, share: 1 / 8 };
/**
 * The level also moves within a period, as do the shares of the points, and it does not move all points quite alike. So
 * each entry has an error of its own, with this share of the variance of its period's step.
 */
const overdispersion = 0.01;
/** Long periods average over daily swings, so the variance of a step grows only with this power of its length. */
const power = 0.5;

interface Row {
  /** How much each shock adds to the level. */
  readonly design: Vector;
  precision: number;
  /** The sum of the entries' deviations from the means of their segments, times their precisions. */
  deviation: number;
  loadings: Vector | undefined;
}

export class Levels {
  readonly segments: readonly Segment[];
  /** The logarithm of the restricted likelihood (Patterson and Thompson, 1971). */
  readonly likelihood: number;
  readonly #shocks: readonly Shock[];
  readonly #errors: readonly number[];
  readonly #rows = new Map<number, Row>();
  readonly #samples = new Map<Segment, readonly Sample[]>();
  readonly #factor: readonly Vector[];
  /** The estimated shocks, in the coordinates of loadings. */
  readonly #solution: Vector;

  /** `sizes` has the weight of each period in all contexts. */
  constructor(segments: readonly Segment[], sizes: readonly number[], volatility: Volatility) {
    const total = sum(sizes);
    const stepOf = (size: number): number => volatility.drift * (size / total) ** power;
    this.segments = segments;
    this.#errors = sizes.map((size) => overdispersion * stepOf(size));
    this.#shocks = [...stepsOf(segments, sizes, stepOf, volatility.jumps), ...offsetsOf(segments, volatility.spread)];

    // The effects are absorbed, which leaves one normal equation for each shock.
    const { length } = this.#shocks;
    const matrix = this.#shocks.map((_, at) => zeros(at + 1));
    let deviance = 0;
    for (const { series, entries } of segments) {
      if (entries.length === 1) continue;
      let all = 0;
      let mean = 0;
      for (const entry of entries) {
        const precision = this.#precisionOf(series, entry);
        all += precision;
        mean += (precision / all) * (entry.mean - mean);
      }
      const design = zeros(length);
      for (const entry of entries) {
        const precision = this.#precisionOf(series, entry);
        const row = this.#rowOf(entry);
        row.precision += precision;
        row.deviation += precision * (entry.mean - mean);
        addTo(design, precision / all, row.design);
        deviance += precision * (entry.mean - mean) ** 2 - Math.log(precision);
      }
      addSquare(matrix, -all, design);
      deviance += Math.log(all);
    }
    const rightSide = zeros(length);
    for (const { design, precision, deviation } of this.#rows.values()) {
      addSquare(matrix, precision, design);
      addTo(rightSide, deviation, design);
    }
    this.#factor = ridgeFactorOf(matrix);
    this.#solution = solve(this.#factor, rightSide);
    const complexity = sum(this.#factor.map((row) => Math.log(row.at(-1) as number)));
    this.likelihood = (dot(this.#solution, this.#solution) - deviance) / 2 - complexity;
  }

  /** Estimates the level of the average trial, which tells how far the present one is from it. */
  average(): { readonly mean: number; readonly error: number } {
    const rows = [...this.#rows.values()];
    const all = sum(rows.map(({ precision }) => precision));
    const design = zeros(this.#shocks.length);
    if (all > 0) for (const row of rows) addTo(design, row.precision / all, row.design);
    const loadings = solve(this.#factor, design);
    return { mean: dot(loadings, this.#solution), error: dot(loadings, loadings) };
  }

  /** Returns a sample for each entry. */
  samplesOf(segment: Segment): readonly Sample[] {
    return this.#samples.getOrInsertComputed(segment, () => this.#adjust(segment));
  }

  #adjust({ series, entries }: Segment): Sample[] {
    return entries.map((entry) => {
      const row = this.#rowOf(entry);
      row.loadings ??= solve(this.#factor, row.design);
      const { loadings } = row;
      const precision = this.#precisionOf(series, entry);
      const mean = entry.mean - dot(loadings, this.#solution);
      return { trials: entry.weight, precision, mean, variance: entry.variance, loadings };
    });
  }

  #precisionOf({ noise }: Series, { weight, period }: Entry): number {
    return 1 / (noise / weight + (this.#errors[period] as number));
  }

  #rowOf(stratum: Stratum): Row {
    let row = this.#rows.get(stratum.id);
    if (row === undefined) {
      const design = zeros(this.#shocks.length);
      for (let at = 0; at < design.length; at++) design[at] = (this.#shocks[at] as Shock)(stratum);
      row = { design, precision: 0, deviation: 0, loadings: undefined };
      this.#rows.set(stratum.id, row);
    }
    return row;
  }
}

export function merge(a: Sample, b: Sample): Sample {
  const precision = a.precision + b.precision;
  const share = b.precision / precision;
  const gap = b.mean - a.mean;
  return {
    trials: a.trials + b.trials,
    precision,
    mean: a.mean + share * gap,
    variance: (1 - share) * a.variance + share * b.variance + share * (1 - share) * gap * gap,
    loadings: between(a.loadings, b.loadings, share),
  };
}

/** What a shock of one deviation adds to the level of a stratum. */
type Shock = (stratum: Stratum) => number;

function stepsOf(
  segments: readonly Segment[],
  sizes: readonly number[],
  stepOf: (size: number) => number,
  jumps: Volatility['jumps'],
): Shock[] {
  const own = zeros(sizes.length);
  for (const { entries } of segments) for (const { period, weight } of entries) (own[period] as number) += weight;
  const steps: Shock[] = [];
  let later = 0;
  let trials = 0;
  let elapsed = 0;
  sizes.forEach((size, at) => {
    if (jumps.has(at) || trials >= Math.max(leastStep.trials, leastStep.share * later)) {
      const deviation = Math.sqrt(stepOf(elapsed) + (jumps.get(at) ?? 0));
      if (deviation > 0) steps.push(({ period }) => (period >= at ? deviation : 0));
      later += trials;
      trials = 0;
      elapsed = 0;
    }
    trials += own[at] as number;
    elapsed += size;
  });
  return steps;
}

function offsetsOf(segments: readonly Segment[], spread: number): Shock[] {
  if (spread === 0) return [];
  const weights = new Map<string, number>();
  for (const { entries } of segments)
    for (const { among, weight } of entries) weights.set(among, (weights.get(among) ?? 0) + weight);
  const total = sum([...weights.values()]);
  return Array.from(
    weights,
    ([key, weight]) =>
      ({ among }) =>
        Math.sqrt(spread) * (Number(among === key) - weight / total),
  );
}

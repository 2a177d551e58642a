/**
 * Gaussian process regression (Rasmussen and Williams 2006, algorithm 2.1) with a constant trend, which is ordinary
 * kriging. The kernel is Matérn 5/2 with a length scale for each axis. Variances are multiples of the prior variance.
 */

/** A coordinate from 0 to 1 for each number, and an index for each choice. */
export type Position = Float64Array;

export interface Axis {
  readonly isChoice: boolean;
  readonly length: number;
}

export interface Measurement {
  readonly position: Position;
  readonly value: number;
  /** The variance of its error. */
  readonly noise: number;
}

export interface Prediction {
  readonly position: Position;
  readonly mean: number;
  readonly variance: number;
  /** The whitened correlations with the measurements, from which covariances follow. */
  readonly loadings: Float64Array;
}

/** A measurement's row of the Cholesky factor. The pivot is on the diagonal. */
interface Row {
  readonly position: Position;
  readonly value: number;
  readonly loadings: Float64Array;
  readonly pivot: number;
}

/** Keeps the kernel matrix positive definite when measurements are exact. */
export const jitter = 1e-9;

export class GaussianProcess {
  /** The two terms of the marginal likelihood. */
  readonly logDeterminant: number;
  readonly misfit: number;
  readonly #axes: readonly Axis[];
  readonly #factor: readonly Row[];
  readonly #trend: number;
  readonly #residuals: Float64Array;

  static *of(axes: readonly Axis[], measurements: readonly Measurement[]): Generator<void, GaussianProcess> {
    const factor: Row[] = [];
    for (const { position, value, noise } of measurements) {
      if (factor.length % 16 === 15) yield;
      const loadings = loadingsAt(axes, factor, position);
      const pivot = Math.sqrt(Math.max(0, 1 - dot(loadings, loadings)) + noise + jitter);
      factor.push({ position, value, loadings, pivot });
    }
    return new GaussianProcess(axes, factor);
  }

  private constructor(axes: readonly Axis[], factor: readonly Row[]) {
    this.#axes = axes;
    this.#factor = factor;
    // Generalized least squares, so that a cluster of measurements counts about once.
    const values = whiten(factor, ({ value }) => value);
    const ones = whiten(factor, () => 1);
    this.#trend = factor.length === 0 ? 0 : dot(ones, values) / dot(ones, ones);
    this.#residuals = whiten(factor, ({ value }) => value - this.#trend);
    this.logDeterminant = factor.reduce((total, { pivot }) => total + 2 * Math.log(pivot), 0);
    this.misfit = dot(this.#residuals, this.#residuals);
  }

  predict(position: Position): Prediction {
    const loadings = loadingsAt(this.#axes, this.#factor, position);
    return {
      position,
      mean: this.#trend + dot(loadings, this.#residuals),
      variance: Math.max(0, 1 - dot(loadings, loadings)),
      loadings,
    };
  }

  covariance(a: Prediction, b: Prediction): number {
    return correlation(this.#axes, a.position, b.position) - dot(a.loadings, b.loadings);
  }
}

function correlation(axes: readonly Axis[], a: Position, b: Position): number {
  const scaled = Math.sqrt(5) * distance(axes, a, b);
  return (1 + scaled + (scaled * scaled) / 3) * Math.exp(-scaled);
}

function loadingsAt(axes: readonly Axis[], factor: readonly Row[], position: Position): Float64Array {
  return whiten(factor, (row) => correlation(axes, position, row.position));
}

/** Solves the triangular system by forward substitution. */
function whiten(factor: readonly Row[], rightSide: (row: Row) => number): Float64Array {
  const solution = new Float64Array(factor.length);
  for (let index = 0; index < factor.length; index++) {
    const row = factor[index] as Row;
    solution[index] = (rightSide(row) - dot(row.loadings, solution)) / row.pivot;
  }
  return solution;
}

/** The Euclidean distance in length scales. Any two choices are as far apart as the ends of a range. */
export function distance(axes: readonly Axis[], a: Position, b: Position): number {
  let squares = 0;
  for (let index = 0; index < axes.length; index++) {
    const { isChoice, length } = axes[index] as Axis;
    const difference = (a[index] as number) - (b[index] as number);
    const scaled = (isChoice ? Math.sign(difference) : difference) / length;
    squares += scaled * scaled;
  }
  return Math.sqrt(squares);
}

/** `b` may be longer than `a`. */
function dot(a: Float64Array, b: Float64Array): number {
  let total = 0;
  for (let index = 0; index < a.length; index++) total += (a[index] as number) * (b[index] as number);
  return total;
}

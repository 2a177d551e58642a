/**
 * Gaussian process regression (Rasmussen and Williams 2006, algorithm 2.1) with a constant trend, which is ordinary
 * kriging. The kernel is Matérn 5/2 with a length scale for each axis. Variances are multiples of the prior variance.
 */

/** A coordinate from 0 to 1 for each number, and an index for each choice. */
export type Position = readonly number[];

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
  readonly loadings: readonly number[];
}

/** Keeps the kernel matrix positive definite when measurements are exact. */
export const jitter = 1e-9;

export class GaussianProcess {
  /** The two terms of the marginal likelihood. */
  readonly logDeterminant: number = 0;
  readonly misfit: number;
  readonly #axes: readonly Axis[];
  readonly #positions: Position[] = [];
  /** The rows of the Cholesky factor. */
  readonly #factor: number[][] = [];
  readonly #trend: number;
  readonly #residuals: readonly number[];

  constructor(axes: readonly Axis[], measurements: readonly Measurement[]) {
    this.#axes = axes;
    for (const { position, noise } of measurements) {
      const row = this.#loadingsAt(position);
      const pivot = Math.max(0, 1 - dot(row, row)) + noise + jitter;
      row.push(Math.sqrt(pivot));
      this.#factor.push(row);
      this.#positions.push(position);
      this.logDeterminant += Math.log(pivot);
    }
    // Generalized least squares, so that a cluster of measurements counts about once.
    const values = this.#whiten(measurements.map(({ value }) => value));
    const ones = this.#whiten(measurements.map(() => 1));
    this.#trend = measurements.length === 0 ? 0 : dot(ones, values) / dot(ones, ones);
    this.#residuals = values.map((value, index) => value - this.#trend * (ones[index] as number));
    this.misfit = dot(this.#residuals, this.#residuals);
  }

  predict(position: Position): Prediction {
    const loadings = this.#loadingsAt(position);
    return {
      position,
      mean: this.#trend + dot(loadings, this.#residuals),
      variance: Math.max(0, 1 - dot(loadings, loadings)),
      loadings,
    };
  }

  covariance(a: Prediction, b: Prediction): number {
    return this.#correlation(a.position, b.position) - dot(a.loadings, b.loadings);
  }

  #correlation(a: Position, b: Position): number {
    const scaled = Math.sqrt(5) * distance(this.#axes, a, b);
    return (1 + scaled + (scaled * scaled) / 3) * Math.exp(-scaled);
  }

  #loadingsAt(position: Position): number[] {
    const correlations: number[] = [];
    for (const other of this.#positions) correlations.push(this.#correlation(position, other));
    return this.#whiten(correlations);
  }

  /** Forward substitution, in place. */
  #whiten(vector: number[]): number[] {
    for (let index = 0; index < vector.length; index++) {
      const row = this.#factor[index] as number[];
      vector[index] = ((vector[index] as number) - dot(row, vector, index)) / (row[index] as number);
    }
    return vector;
  }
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

function dot(a: readonly number[], b: readonly number[], count: number = a.length): number {
  let total = 0;
  for (let index = 0; index < count; index++) total += (a[index] as number) * (b[index] as number);
  return total;
}

import { type GaussianProcess, jitter, type Prediction } from './gaussian-process.ts';

/** The joint uncertainty of a few predictions. Its operations cost the same however large the process is. */
export class Belief {
  readonly #size: number;
  /** The lower triangle of the covariance matrix. */
  readonly #rows: number[][];

  constructor(process: GaussianProcess, predictions: readonly Prediction[]) {
    this.#size = predictions.length;
    this.#rows = predictions.map((a, index) => predictions.slice(0, index + 1).map((b) => process.covariance(a, b)));
  }

  variance(index: number): number {
    return Math.max(0, this.#covariance(index, index));
  }

  /** Conditions on a measurement. Returns how far each mean would move if it came out one deviation higher. */
  measure(index: number, noise: number): readonly number[] {
    const deviation = Math.sqrt(this.variance(index) + noise + jitter);
    const shifts = this.#rows.map((_, other) => this.#covariance(index, other) / deviation);
    for (let a = 0; a < this.#size; a++) {
      const row = this.#rows[a] as number[];
      const shift = shifts[a] as number;
      for (let b = 0; b <= a; b++) (row[b] as number) -= shift * (shifts[b] as number);
    }
    return shifts;
  }

  #covariance(a: number, b: number): number {
    return (this.#rows[Math.max(a, b)] as number[])[Math.min(a, b)] as number;
  }
}

/**
 * A compact, mergeable sketch for percentiles. Masson, Rim, Lee: "DDSketch: a fast and fully-mergeable quantile sketch
 * with relative-error guarantees", VLDB 2019.
 *
 * Bucket boundaries grow by the factor γ = (1 + α) / (1 − α). Each bucket's representative is within the relative error
 * α of all its values, so a percentile is too. Adding the counts of two sketches merges them.
 *
 * Invariants:
 * - `quantile(q)` is within `relativeError` of the measurement of rank ⌊q · (n − 1)⌋, and within 1e-9 near zero. This
 * holds down to 10^-8.8 times the largest magnitude of the same sign; lower buckets are collapsed (section 3).
 * - Merging is commutative and associative, and equals adding all measurements to one sketch (sums up to rounding).
 * - Count, sum, minimum and maximum are exact. Memory is bounded by 2 × `maxBins` counters.
 */

export const relativeError = 0.01;
const gamma = (1 + relativeError) / (1 - relativeError);
const logGamma = Math.log(gamma);
/** Smaller magnitudes count as zero. */
const smallest = 1e-9;

/** The lowest and highest possible bucket. */
export const bucketRange = {
  low: bucketOf(smallest),
  high: bucketOf(Number.MAX_VALUE),
} as const;

/** Returns the index i of the bucket (γ^(i−1), γ^i] that contains a positive number. */
function bucketOf(magnitude: number): number {
  return Math.ceil(Math.log(magnitude) / logGamma);
}

/** Returns the bucket's representative, 2γ^i / (γ + 1), which is within α of all its values. */
function middleOf(bucket: number): number {
  return Math.exp(bucket * logGamma + Math.log(2 / (gamma + 1)));
}

export class DDSketch {
  readonly positive = new SketchBins();
  /** Negative values, counted by magnitude. */
  readonly negative = new SketchBins();
  zeros = 0;
  sum = 0;
  min = Number.POSITIVE_INFINITY;
  max = Number.NEGATIVE_INFINITY;

  get count(): number {
    return this.positive.total + this.negative.total + this.zeros;
  }

  /** Adds a value, which must be finite. */
  add(value: number): void {
    if (value >= smallest) this.positive.add(bucketOf(value), 1);
    else if (value <= -smallest) this.negative.add(bucketOf(-value), 1);
    else this.zeros += 1;
    this.sum += value;
    if (value < this.min) this.min = value;
    if (value > this.max) this.max = value;
  }

  merge(other: DDSketch, weight = 1): void {
    this.positive.addAll(other.positive, weight);
    this.negative.addAll(other.negative, weight);
    this.zeros += other.zeros * weight;
    this.sum += other.sum * weight;
    if (other.min < this.min) this.min = other.min;
    if (other.max > this.max) this.max = other.max;
  }

  /** Returns the quantile for `share` (0 to 1), or undefined if the sketch is empty. */
  quantile(share: number): number | undefined {
    const { count } = this;
    if (count === 0) return undefined;
    if (share <= 0) return this.min;
    if (share >= 1) return this.max;
    // Weighted counts are fractions, so the rank is not rounded before it is compared.
    const rank = share * Math.max(0, count - 1);
    return Math.min(this.max, Math.max(this.min, this.#atRank(rank)));
  }

  #atRank(rank: number): number {
    let before = 0;
    // For negative values, ascending order means descending magnitude.
    for (const [bucket, count] of this.negative.sorted().reverse()) {
      before += count;
      if (before > rank) return -middleOf(bucket);
    }
    before += this.zeros;
    if (before > rank) return 0;
    for (const [bucket, count] of this.positive.sorted()) {
      before += count;
      if (before > rank) return middleOf(bucket);
    }
    // Fractions may add up to a little less than the count.
    return this.max;
  }
}

/** At a relative error of 1 %, this spans nearly nine orders of magnitude: a microsecond to a quarter of an hour. */
export const maxBins = 1_024;

/**
 * Counts per logarithmic bucket, for at most `maxBins` adjacent buckets.
 *
 * Lower values are counted in the lowest retained bucket, the floor, so only the smallest magnitudes lose precision.
 * The floor depends only on the highest bucket and never falls, so the order of additions does not affect the result.
 */
export class SketchBins {
  readonly #counts = new Map<number, number>();
  #floor = Number.NEGATIVE_INFINITY;
  total = 0;

  /** Returns the buckets that have a count, the lowest first. */
  sorted(): (readonly [bucket: number, count: number])[] {
    return [...this.#counts].sort(([a], [b]) => a - b);
  }

  add(bucket: number, count: number): void {
    if (bucket - maxBins >= this.#floor) this.#raiseFloor(bucket - maxBins + 1);
    this.#count(Math.max(bucket, this.#floor), count);
    this.total += count;
  }

  addAll(other: SketchBins, factor: number): void {
    for (const [bucket, count] of other.#counts) this.add(bucket, count * factor);
  }

  #count(bucket: number, count: number): void {
    this.#counts.set(bucket, (this.#counts.get(bucket) ?? 0) + count);
  }

  #raiseFloor(floor: number): void {
    this.#floor = floor;
    for (const [bucket, count] of this.#counts) {
      if (bucket < floor && this.#counts.delete(bucket)) this.#count(floor, count);
    }
  }
}

/**
 * Aggregates the measurements of many nodes.
 *
 * Percentiles come from one merged sketch, so they are true percentiles and not averages of percentiles. Each node's
 * weight is capped at that of the (liars + 1)-th busiest node. So a node that claims a billion measurements weighs no
 * more than an honest node, and `liars` of n equally busy nodes hold a share of liars / n. An honest node loses weight
 * only if it is among the `liars` busiest.
 *
 * Minimum, maximum, mean, sum, count and rate have no such protection: one malicious node can set them to anything.
 */
import { DDSketch } from './ddsketch.ts';
import type { Aggregation } from './monitor.ts';

/** What one node has measured. */
export interface Measured {
  readonly sketch: DDSketch;
  /** The time span of the measurements, in milliseconds. */
  readonly coveredMs: number;
}

const percents = { p50: 50, p90: 90, p95: 95, p99: 99 } as const;
/** The shortest time span used to compute a rate. */
const shortestMs = 100;

/** Returns the weight (at most 1) of each node's measurements, given each node's number of measurements. */
export function weights(counts: readonly number[], liars: number): number[] {
  const most = [...counts].sort((a, b) => b - a)[liars];
  return counts.map((count) => (most === undefined || count <= most ? 1 : most / count));
}

export class Aggregate {
  readonly samples: number;
  readonly #weighted = new DDSketch();
  readonly #all: readonly Measured[];

  /** Each element of `all` must contain at least one measurement. */
  constructor(all: readonly Measured[], liars: number) {
    this.#all = all;
    const counts = all.map(({ sketch }) => sketch.count);
    const weight = weights(counts, liars);
    for (const [n, { sketch }] of all.entries()) this.#weighted.merge(sketch, weight[n]);
    this.samples = counts.reduce((sum, count) => sum + count, 0);
  }

  percentile(percent: number): number | undefined {
    return this.#weighted.quantile(percent / 100);
  }

  /** Returns the aggregate. Without measurements, count, sum and rate are 0, and all others are undefined. */
  value(aggregation: Aggregation): number | undefined {
    switch (aggregation) {
      case 'count':
        return this.samples;
      case 'sum':
        return this.#sum();
      case 'rate':
        return this.#all.reduce(
          (sum, { sketch, coveredMs }) => sum + (sketch.count * 1_000) / Math.max(shortestMs, coveredMs),
          0,
        );
      default:
        if (this.samples === 0) return undefined;
    }
    if (aggregation === 'min') return this.#weighted.min;
    if (aggregation === 'max') return this.#weighted.max;
    if (aggregation === 'mean') return this.#sum() / this.samples;
    return this.percentile(percents[aggregation]);
  }

  #sum(): number {
    return this.#all.reduce((sum, { sketch }) => sum + sketch.sum, 0);
  }
}

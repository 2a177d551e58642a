/** Sorts cells into series: the rewards or the failures of one point in one context, by period and `among`. */

import { medianOf, sum } from '../../../../base/collections/weighted.ts';
import type { Cell, Sums } from '../evidence.ts';
import { leastVariance, type Moments, moderated } from './moments.ts';
import { totalOf, votesOf } from './rewards.ts';
import { visitAll } from './visit.ts';

/** Trials of one context are alike if they share a stratum. */
export interface Stratum {
  readonly id: number;
  /** The newest is 0. */
  readonly period: number;
  readonly among: string;
}

export interface Entry extends Stratum, Moments {
  /** How many of its trials tell as much as one that is independent. */
  readonly designEffect: number;
}

export interface Series {
  /** The index of the point. */
  readonly point: number;
  readonly context: string;
  /** The newest first. */
  readonly entries: readonly Entry[];
  /** The variance of one trial. */
  readonly noise: number;
}

export interface Table {
  readonly series: readonly Series[];
  /** The weight of each period. */
  readonly sizes: readonly number[];
  /** The variance of a typical trial. */
  readonly noise: number;
}

/** The cells of one point in one context and stratum. They differ in their lanes. */
export interface Block extends Stratum {
  readonly context: string;
  readonly until: number;
  readonly sums: Sums;
  readonly votes: Sums;
  /** The rated votes, each times its design effect. */
  readonly inflated: number;
}

/**
 * Returns the blocks of each point, the newest first. Periods are ordered by their midpoints, since those of a site
 * that was offline can overlap the others.
 */
export function* blocksOf(points: readonly (readonly Cell[])[]): Generator<void, Block[][]> {
  const timeOf = ({ from, until }: Cell): number => (from + until) / 2;
  const times = [...new Set(points.flat().map(timeOf))].sort((a, b) => b - a);
  const periods = new Map(times.map((time, period) => [time, period]));
  const groups = new Map<string, Map<string, number>>();
  let count = 0;
  const all: Block[][] = [];
  yield* visitAll(points, (cells) => {
    const blocks = new Map<number, Block>();
    for (const cell of cells) {
      const { context, among = '', until } = cell;
      const period = periods.get(timeOf(cell)) as number;
      const id =
        period +
        times.length * groups.getOrInsertComputed(context, () => new Map()).getOrInsertComputed(among, () => count++);
      const known = blocks.get(id);
      const own = votesOf(cell);
      const sums = known === undefined ? cell : totalOf([known.sums, cell]);
      const votes = known === undefined ? own : totalOf([known.votes, own]);
      const inflated = (known?.inflated ?? 0) + own.rated * (cell.votes?.designEffect ?? 1);
      blocks.set(id, { id, period, among, context, until, sums, votes, inflated });
    }
    all.push([...blocks.values()].sort((a, b) => a.period - b.period));
  });
  return all;
}

/** What the models read of a block. */
export type Measure = (block: Block, point: number) => Moments & Pick<Entry, 'designEffect'>;

export function* tabulate(points: readonly (readonly Block[])[], measure: Measure): Generator<void, Table> {
  const sizes: number[] = Array(1 + Math.max(0, ...points.map((blocks) => blocks.at(-1)?.period ?? 0))).fill(0);
  const found: (Omit<Series, 'noise'> & { readonly scatter: Scatter })[] = [];
  yield* visitAll([...points.entries()], ([point, blocks]) => {
    const byContext = new Map<string, Entry[]>();
    for (const block of blocks) {
      const { id, period, among, context } = block;
      const { weight, mean, variance, designEffect } = measure(block, point);
      if (weight <= 0) continue;
      (sizes[period] as number) += weight;
      byContext
        .getOrInsertComputed(context, () => [])
        .push({ id, period, among, weight, mean, variance, designEffect });
    }
    for (const [context, entries] of byContext) found.push({ point, context, entries, scatter: scatterOf(entries) });
  });
  const noisy = found.map(({ scatter }) => scatter).filter(({ value }) => value > leastVariance);
  const noise = noisy.length === 0 ? leastVariance : medianOf(noisy).value;
  const series = found.map(({ point, context, entries, scatter }) => {
    const rounding = leastVariance * (1 + (entries[0] as Entry).mean ** 2);
    return { point, context, entries, noise: moderated(scatter.value, scatter.weight, noise) + rounding };
  });
  return { series, sizes, noise };
}

interface Scatter {
  readonly value: number;
  readonly weight: number;
}

/** The variance within entries and between neighbours (von Neumann, 1941), which a change of the mean hardly affects. */
function scatterOf(entries: readonly Entry[]): Scatter {
  const squares = entries.map((entry, at) => {
    const next = entries[at + 1] ?? entry;
    // Large entries show their own variance, and a gap between them is more likely to be a change.
    const between = (entry.mean - next.mean) ** 2 / Math.max(1, 1 / entry.weight + 1 / next.weight);
    return entry.weight * entry.variance + between;
  });
  const weight = sum(entries.map((entry) => entry.weight));
  return { value: sum(squares) / Math.max(1, weight - 1), weight };
}

/**
 * Estimates how alike one reporter's ratings of a point are: their intraclass correlation, by the method of moments.
 * A rating is compared only with its block, so reporters before and after a change of scores do not seem to differ.
 */

import { sum } from '../../../../../base/collections/weighted.ts';
import type { Sliced } from '../../../../../base/runtime/slices.ts';
import type { Ballot, Poll } from './ballots.ts';

/** An estimate within this many standard errors of 0 counts as 0, so that reporters who agree lose no weight. */
const significance = 3;
/** A residual below this share of its score may be only rounding. */
const precision = 1e-9;

/** Sums over a cluster. A ballot's *company* is the share of its block that other reporters gave. */
interface Residuals {
  sum: number;
  /** What the square of `sum` should be if the ratings are independent. */
  expected: number;
  company: number;
  squaredCompany: number;
  /** The pairs of other reporters' ratings that reach `sum` through the means of the blocks. */
  foreignPairs: number;
  /** The ballots in the current block. */
  present: number;
}

/** How a cluster differs from the other ratings of its point, in their standard deviations. */
interface Offset {
  readonly voter: number;
  readonly total: number;
  readonly size: number;
  /** The sum of the products of its residuals, and the effective number of those. */
  readonly products: number;
  readonly pairs: number;
}

export interface Correlation {
  /** From 0 to 1. */
  readonly total: number;
  /** The part of it that a reporter has for one point only. The rest is how strict the reporter is with all. */
  readonly taste: number;
}

/** Returns undefined for a ballot to leave out. */
type Measure = (ballot: Ballot) => number | undefined;

export function* correlationOf(poll: Poll, measure: Measure): Sliced<Correlation> {
  const offsets = yield* offsetsOf(poll, measure);
  yield;
  const products = sum(offsets.map((one) => one.products));
  const pairs = sum(offsets.map((one) => one.pairs));
  if (!isSignificant(products, pairs)) return { total: 0, taste: 0 };
  const total = Math.min(1, products / pairs);
  return { total, taste: Math.min(total, tasteOf(offsets)) };
}

function* offsetsOf({ blocks, clusters, voters }: Poll, measure: Measure): Sliced<Offset[]> {
  const all = clusters.map(
    (): Residuals => ({ sum: 0, expected: 0, company: 0, squaredCompany: 0, foreignPairs: 0, present: 0 }),
  );
  const residualsOf = ({ cluster }: Ballot): Residuals => all[cluster.index] as Residuals;
  const noises = new Map<number, { squares: number; freedom: number }>();
  for (const block of blocks) {
    const ballots = block.ballots.filter((ballot) => measure(ballot) !== undefined);
    const size = ballots.length;
    if (size < 2) continue;
    const mean = ballots.reduce((total, ballot) => total + (measure(ballot) as number), 0) / size;
    const noise = noises.getOrInsertComputed(block.point, () => ({ squares: 0, freedom: 0 }));
    noise.freedom += size - 1;
    for (const ballot of ballots) residualsOf(ballot).present++;
    const pairs = ballots.reduce((total, ballot) => total + residualsOf(ballot).present - 1, 0);
    for (const ballot of ballots) {
      const own = residualsOf(ballot);
      const gap = (measure(ballot) as number) - mean;
      const residual = Math.abs(gap) > precision * Math.abs(mean) ? gap : 0;
      const company = 1 - own.present / size;
      noise.squares += residual * residual;
      own.sum += residual;
      own.expected += (residual * residual * company * size) / (size - 1);
      own.company += company;
      own.squaredCompany += company * company;
      own.foreignPairs += ((own.present - 1) * (pairs - own.present * (own.present - 1))) / size ** 2;
    }
    for (const ballot of ballots) residualsOf(ballot).present = 0;
    yield;
  }

  const offsets: Offset[] = [];
  for (const { index, voter, point } of clusters) {
    const { sum, expected, company, squaredCompany, foreignPairs } = all[index] as Residuals;
    const noise = noises.get(point);
    if (noise === undefined || noise.squares === 0 || company === 0 || voters[voter]?.length === 1) continue;
    const variance = noise.squares / noise.freedom;
    const products = (sum * sum - expected) / variance;
    const pairs = company * company - squaredCompany + foreignPairs;
    offsets.push({ voter, total: sum / Math.sqrt(variance), size: company, products, pairs });
  }
  return offsets;
}

/** The variance of a reporter's offsets between points (DerSimonian and Laird, 1986). */
function tasteOf(offsets: readonly Offset[]): number {
  let q = 0;
  let freedom = 0;
  let information = 0;
  for (const own of Map.groupBy(offsets, ({ voter }) => voter).values()) {
    if (own.length < 2) continue;
    const size = sum(own.map((one) => one.size));
    const mean = sum(own.map(({ total }) => total)) / size;
    q += sum(own.map((one) => (one.total - one.size * mean) ** 2 / one.size));
    freedom += own.length - 1;
    information += size - sum(own.map((one) => one.size ** 2)) / size;
  }
  return isSignificant(q - freedom, freedom) ? (q - freedom) / information : 0;
}

const isSignificant = (excess: number, freedom: number): boolean =>
  freedom >= 1 && excess > significance * Math.sqrt(2 * freedom);

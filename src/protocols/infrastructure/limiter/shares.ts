/**
 * Divides a rate among nodes. A pure function of their demands, so nodes with the same view get the same result.
 *
 * It uses weighted max-min fairness (water filling; Bertsekas and Gallager, Data Networks, 6.5.2). Once all demands are
 * met, the remainder is distributed as headroom for sudden increases.
 *
 * Invariants:
 * - The shares are non-negative and sum to the rate.
 * - No node gets less than its demand while another gets more relative to its weight.
 * - A higher demand never yields a lower share.
 * - A demand is capped at `maxClaimFactor` times the median demand or the equal share, whichever is larger. So when the
 * honest nodes want the whole rate, k malicious nodes out of n get at most `4k / (n + 3k)` of it instead of `k / n`.
 */
import { sum } from '../../../base/collections/weighted.ts';

export type Distribution = 'weightedByCapacity' | 'equal' | 'byDemand';

export interface Claim {
  readonly demand: number;
  /** The announced capacity. If undefined, the median is used. */
  readonly capacity: number | undefined;
}

/** A demand or capacity counts up to this multiple of the median. */
export const maxClaimFactor = 4;
/** The fraction of an equal share that an idle node gets, so that its first requests can pass. */
export const idleShare = 0.02;

export function divide(rate: number, distribution: Distribution, claims: readonly Claim[]): number[] {
  const count = claims.length;
  if (count === 0) return [];
  const equal = rate / count;
  const believed = maxClaimFactor * Math.max(equal, lowerMedian(claims.map(({ demand }) => demand)));
  const demands = claims.map(({ demand }) => Math.min(believed, Math.max(demand, idleShare * equal)));
  const weights = weightsOf(distribution, claims, demands);
  const shares = pour(rate, demands, weights);
  const left = rate - sum(shares);
  if (left <= 0) return shares;
  // An idle node gets as much headroom as a node that demands an equal share, because its need is unpredictable.
  const lent = distribution === 'byDemand' ? weights.map((weight) => Math.max(weight, equal)) : weights;
  const width = sum(lent);
  return shares.map((share, at) => share + (left * (lent[at] as number)) / width);
}

function weightsOf(
  distribution: Distribution,
  claims: readonly Claim[],
  demands: readonly number[],
): readonly number[] {
  switch (distribution) {
    case 'equal':
      return claims.map(() => 1);
    case 'byDemand':
      return demands;
    case 'weightedByCapacity': {
      const announced = claims.flatMap(({ capacity }) => (isUsable(capacity) ? [capacity] : []));
      const usual = announced.length === 0 ? 1 : lowerMedian(announced);
      // The lower bound keeps a node from being starved while its processors are briefly busy.
      return claims.map(({ capacity = usual }) =>
        Math.min(
          maxClaimFactor * usual,
          Math.max(Number.isFinite(capacity) ? capacity : 0, usual / (4 * maxClaimFactor)),
        ),
      );
    }
  }
}

/** Reports whether a capacity is in a range that is safe to compute with. Others do not count for the median. */
const isUsable = (capacity: number | undefined): capacity is number =>
  capacity !== undefined && capacity >= 1e-6 && capacity <= 1e12;

/** Raises all shares in proportion to their weights, each up to its demand, until the rate is used up. */
function pour(rate: number, demands: readonly number[], weights: readonly number[]): number[] {
  const depth = (at: number): number => (demands[at] as number) / (weights[at] as number);
  const shallowFirst = demands.map((_, at) => at).sort((a, b) => depth(a) - depth(b));
  const shares = demands.map(() => 0);
  let left = rate;
  let width = sum(weights);
  for (const at of shallowFirst) {
    const weight = weights[at] as number;
    const share = Math.min(demands[at] as number, (left * weight) / width);
    shares[at] = share;
    left = Math.max(0, left - share);
    width -= weight;
    if (width <= 0) break;
  }
  return shares;
}

function lowerMedian(numbers: readonly number[]): number {
  const sorted = [...numbers].sort((a, b) => a - b);
  return sorted[(sorted.length - 1) >> 1] as number;
}

/**
 * Rules for numbers: weighted mean, extremes, median and trimmed mean.
 *
 * The last two ignore outliers. Malicious nodes cannot move the median outside the honest values with less than half
 * of the weight, nor the trimmed mean with less than a quarter (Yin et al., "Byzantine-Robust Distributed Learning",
 * ICML 2018, for one dimension). One malicious node is enough to control an extreme.
 */
import { meanOf, medianOf, middle, weightsOf } from '../../../base/collections/weighted.ts';
import type { Contribution } from '../variable-options.ts';
import { meritsOf, type Resolution, type Rule, sharesOf } from './rule.ts';

/** The fraction of the weight that `trimmedMean` cuts from each end. */
const trimmedShare = 0.25;

export const max: Rule<number> = { name: 'max', resolve: (contributions) => extreme(contributions, (a, b) => a > b) };

export const min: Rule<number> = { name: 'min', resolve: (contributions) => extreme(contributions, (a, b) => a < b) };

/** The weighted median. If it falls between two values, their mean. */
export const median: Rule<number> = {
  name: 'median',
  resolve(contributions) {
    const { value, kept } = medianOf(contributions);
    return { value, shares: () => sharesOf(kept) };
  },
};

/** The mean of what is left when a quarter of the weight has been cut from each end. */
export const trimmedMean: Rule<number> = {
  name: 'trimmedMean',
  resolve(contributions) {
    const weights = weightsOf(contributions);
    const kept = middle(contributions, weights, trimmedShare);
    return { value: meanOf(contributions, kept), shares: () => sharesOf(kept) };
  },
};

/** Returns the extreme value. Contributions with zero weight are ignored, unless all weights are zero. */
function extreme(
  contributions: readonly Contribution<number>[],
  isBeyond: (a: number, b: number) => boolean,
): Resolution<number> {
  const weights = weightsOf(contributions);
  let best: number | undefined;
  for (const [index, { value }] of contributions.entries()) {
    if ((weights[index] as number) > 0 && (best === undefined || isBeyond(value, best))) best = value;
  }
  const value = best as number;
  return {
    value,
    shares: () => sharesOf(contributions.map((one, index) => (one.value === value ? (weights[index] as number) : 0))),
  };
}

/** The mean weighted by merit. It offers no protection against malicious nodes. */
export const weightedAverageByPerformance: Rule<number> = {
  name: 'weightedAverageByPerformance',
  resolve(contributions) {
    const merits = meritsOf(contributions);
    return { value: meanOf(contributions, merits), shares: () => sharesOf(merits) };
  },
};

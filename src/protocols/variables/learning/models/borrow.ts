/**
 * Lets a sample borrow from related ones: those of the same point in other contexts, or before a change. The more the
 * samples agree, the more it borrows. This is the meta-analytic predictive prior (Neuenschwander et al., 2010).
 */

import { sum } from '../../../../base/collections/weighted.ts';
import {
  bayesFactor,
  contrast,
  join,
  joinAll,
  leastVariance,
  type Moments,
  pooledVariance,
  type Suspicion,
  withWeight,
} from './moments.ts';

/** Until samples can be compared, the variance of their true means is taken to be this share of the noise. */
const priorHeterogeneity = 1 / 4;
/** The prior odds that some point is an exception in a context. */
const exceptionOdds = 0.5;
/** With a higher Bayes factor, a sample borrows next to nothing anyway. */
const mostEvidence = 3;

/** Returns `own` together with what it borrows. */
export function borrow(own: Moments, related: readonly Moments[]): Moments {
  const others = related.filter(({ weight }) => weight > 0);
  if (others.length === 0) return own;
  const heterogeneity = heterogeneityOf(own.weight > 0 ? [own, ...others] : others);
  const common = joinAll(others.map((sample) => discount(sample, heterogeneity)));
  // Each of the others deviates from their common mean, and so does this sample, which may be an exception.
  return join(own, discount(common, Math.max(heterogeneity, conflictOf(own, common))));
}

/** The hypothesis that a context is an exception. Without it, a point that is poor elsewhere would never be tried there. */
export function exceptionsOf(own: Moments, related: readonly Moments[]): Suspicion[] {
  const others = joinAll(related);
  return others.weight === 0
    ? []
    : [{ odds: exceptionOdds * Math.min(mostEvidence, bayesFactor(own, others)), rewards: own }];
}

function discount(sample: Moments, heterogeneity: number): Moments {
  return withWeight(sample, sample.weight / (1 + sample.weight * heterogeneity));
}

/** The part of the squared gap between two means that chance does not explain, as a share of the noise. */
function conflictOf(a: Moments, b: Moments): number {
  return a.weight === 0 ? 0 : (contrast(a, b) - 1) * (1 / a.weight + 1 / b.weight);
}

/**
 * The variance of the true means, as a share of the noise (DerSimonian and Laird, 1986). The prior weighs about one
 * standard error of Cochran's Q, so that agreement by chance does not pool the samples completely.
 */
export function heterogeneityOf(samples: readonly Moments[]): number {
  const all = joinAll(samples);
  const noise = (pooledVariance(samples) ?? all.variance) + all.variance / all.weight + leastVariance;
  const freedom = samples.length - 1;
  const q = sum(samples.map(({ weight, mean }) => weight * (mean - all.mean) ** 2)) / noise;
  const information = all.weight - sum(samples.map(({ weight }) => weight * weight)) / all.weight;
  const doubt = Math.sqrt(1 + 2 * freedom);
  return (Math.max(0, q - freedom) + doubt) / (information + doubt / priorHeterogeneity);
}

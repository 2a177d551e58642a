/** Weighted means and medians. */

interface Weighed {
  readonly value: number;
  readonly weight: number;
}

/**
 * Returns the weighted median. If it falls between two numbers, it is their mean. `kept` is above 0 for the one or two
 * numbers that determine it.
 */
export function medianOf(numbers: readonly Weighed[]): { readonly value: number; readonly kept: readonly number[] } {
  const kept = middle(numbers, weightsOf(numbers), 0.5);
  return { value: meanOf(numbers, kept), kept };
}

/** Returns the weights. If all are 0, it returns equal weights instead, so that a result always exists. */
export function weightsOf(numbers: readonly { readonly weight: number }[]): number[] {
  const weights = numbers.map(({ weight }) => weight);
  return weights.some((weight) => weight > 0) ? weights : weights.map(() => 1);
}

/**
 * Returns the remaining weight of each number after the fraction `cut` of the total weight is trimmed from each end, in
 * order of value. A cut of 0.5 would leave nothing, so it keeps the one or two numbers at the midpoint.
 */
export function middle(numbers: readonly Weighed[], weights: readonly number[], cut: number): readonly number[] {
  const row = numbers
    .map(({ value }, index) => ({ value, index, weight: weights[index] as number }))
    .filter(({ weight }) => weight > 0)
    .sort((a, b) => a.value - b.value || a.index - b.index);
  const total = sum(weights);
  const kept: number[] = numbers.map(() => 0);
  const [from, to] = [cut * total, (1 - cut) * total];
  let before = 0;
  for (const [place, { index, weight }] of row.entries()) {
    const after = place === row.length - 1 ? total : before + weight;
    // The median: the number that the middle of the weight falls into, or both neighbours when it falls between two.
    kept[index] =
      cut === 0.5 ? Number(before <= from && after >= to) : Math.max(0, Math.min(after, to) - Math.max(before, from));
    before = after;
  }
  return kept;
}

/**
 * Returns the weighted mean. At least one weight must be above 0. It sums the differences from the first weighted
 * value, so the mean of equal values is exact.
 */
export function meanOf(numbers: readonly Weighed[], weights: readonly number[]): number {
  const total = sum(weights);
  const mean = meanBy(numbers, weights, total);
  if (Number.isFinite(mean)) return mean;
  // The products overflowed. Normalize the weights first, at the cost of some rounding.
  const shares = weights.map((weight) => weight / total);
  return meanBy(numbers, shares, 1);
}

function meanBy(numbers: readonly Weighed[], weights: readonly number[], total: number): number {
  let base: number | undefined;
  let moment = 0;
  for (const [index, { value }] of numbers.entries()) {
    const weight = weights[index] as number;
    if (weight === 0) continue;
    base ??= value;
    moment += (value - base) * weight;
  }
  return (base as number) + moment / total;
}

export function sum(numbers: readonly number[]): number {
  let total = 0;
  for (const number of numbers) total += number;
  return total;
}

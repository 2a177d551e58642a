/** The normal distribution. */

/** The half-width of an interval of 95%, in deviations. */
export const z95 = 1.96;

/** Draws from the standard normal distribution, by the Box-Muller transform. `random` is uniform in [0, 1). */
export function normal(random: () => number): number {
  return Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random());
}

/** The probability of a standard normal value below `z`, within 1e-7 (Abramowitz and Stegun, formula 26.2.17). */
export function normalCdf(z: number): number {
  const t = 1 / (1 + 0.2316419 * Math.abs(z));
  const series = t * (0.31938153 + t * (-0.356563782 + t * (1.781477937 + t * (-1.821255978 + t * 1.330274429))));
  const tail = (series * Math.exp((-z * z) / 2)) / Math.sqrt(2 * Math.PI);
  return z > 0 ? 1 - tail : tail;
}

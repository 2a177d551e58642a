/** Formats measurements for the command line and the dashboard. */

/** Formats a number with four significant digits. A tiny one, such as a learning rate, gets an exponent. */
export function figure(value: number): string {
  const rounded = Number(value.toPrecision(4));
  if (rounded !== 0 && Math.abs(rounded) < 1e-4) return rounded.toExponential();
  return rounded.toLocaleString('en-US', { maximumSignificantDigits: 4 });
}

export const percent = (share: number): string => `${Math.round(100 * share)} %`;

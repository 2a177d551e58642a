/**
 * Counts numbers in whole units of a common power of ten. Each counts as the decimal that it prints as, so 0.1 + 0.2
 * equals 0.3, and a sum does not depend on its order.
 */
export class DecimalScale {
  readonly #exponent: number;

  /** The unit is a tenth of the finest digit in `numbers`, so that halves are exact too. */
  constructor(numbers: readonly number[]) {
    this.#exponent = numbers.reduce((least, number) => Math.min(least, decimalOf(number).exponent), 0) - 1;
  }

  /** `number` must have no finer digit than those from which the scale was made. */
  toUnits(number: number): bigint {
    const { digits, exponent } = decimalOf(number);
    return digits * 10n ** BigInt(exponent - this.#exponent);
  }

  toNumber(units: bigint): number {
    return Number(`${units}e${this.#exponent}`);
  }
}

function decimalOf(number: number): { readonly digits: bigint; readonly exponent: number } {
  const [mantissa = '', power] = number.toExponential().split('e');
  const [whole = '', fraction = ''] = mantissa.split('.');
  return { digits: BigInt(whole + fraction), exponent: Number(power) - fraction.length };
}

export const sum = (all: readonly bigint[]): bigint => all.reduce((total, one) => total + one, 0n);

export const min = (a: bigint, b: bigint): bigint => (a < b ? a : b);

export const max = (a: bigint, b: bigint): bigint => (a > b ? a : b);

export const ascending = <T>(a: T, b: T): number => Number(a > b) - Number(a < b);

/** A numeric check has one threshold at which its finding starts and another at which it ends, so that it does not flap. */
import type { Finding } from '../../base/reporting/finding.ts';

export interface Measure {
  readonly begins: number;
  readonly ends: number;
}

export const exceeds = (value: number, { begins, ends }: Measure, open: Finding | undefined): boolean =>
  value > (open === undefined ? begins : ends);
export const fallsBelow = (value: number, { begins, ends }: Measure, open: Finding | undefined): boolean =>
  value < (open === undefined ? begins : ends);

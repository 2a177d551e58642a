/** Warns of brakes on variables that do not hold. */

import { type Finding, warn } from '../../base/reporting/finding.ts';

const maxNamed = 3;

export function brakeFindings(warnings: readonly string[]): Finding[] {
  if (warnings.length === 0) return [];
  const more = warnings.length > maxNamed ? `; and ${warnings.length - maxNamed} more` : '';
  const advice = "Remove a brake that a deploy has outdated with 'quorate variables release'.";
  return [warn('brakes', warnings.slice(0, maxNamed).join('; ') + more, advice)];
}

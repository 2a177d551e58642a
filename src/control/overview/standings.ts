/** The table of what a variable has learnt, which the command line and the dashboard share. */
import { figure, percent } from '../../base/reporting/figures.ts';
import type { Value } from '../../base/value.ts';
import type { Mesh } from '../../node/mesh.ts';

type Explanation = ReturnType<ReturnType<Mesh['variables']['observe']>['explain']>;
export type Learning = NonNullable<Explanation['learnt']>;
export type Braking = Pick<Explanation, 'brakes' | 'floors' | 'warnings'>;

export type Verdict = Pick<NonNullable<Explanation['verdict']>, 'is' | 'summary'>;

/** The chance is no test, and reaches 100 % before the verdict comes. So it is left out where it could contradict one. */
const showsChance = (verdict: Verdict | undefined): boolean => verdict === undefined || verdict.is === 'better';

export const standingHeadings = (verdict: Verdict | undefined): string[] => [
  ...['Value', 'Trials', 'Pending', 'Failed', 'Mean', '95 % interval'],
  ...(showsChance(verdict) ? ['Chance best'] : []),
];

const whyAvoided = { overdue: 'avoided: ratings overdue', excluded: 'excluded' };

/** Formats a value that was tried: a choice, a number, or the settings of a joint variable. */
export function labelOf(value: Value): string {
  if (typeof value === 'number') return Number.isInteger(value) ? String(value) : figure(value);
  if (typeof value !== 'object' || value === null) return String(value);
  return Object.entries(value)
    .map(([setting, one]) => `${setting}=${labelOf(one)}`)
    .join(' ');
}

/** Returns the cells of each choice. `valueUnit` is the unit of the values, which need not be that of the scores. */
export function standingRows({ choices, unit }: Learning, valueUnit: Value, verdict: Verdict | undefined): string[][] {
  return choices.map(({ value, trials, pending, failed, mean, interval, chance, avoided }) => [
    withUnit(labelOf(value), valueUnit) + (avoided ? ` (${whyAvoided[avoided]})` : ''),
    ...[trials, pending, failed].map((count) => Math.round(count).toLocaleString('en-US')),
    typeof mean === 'number' ? withUnit(figure(mean), unit) : '–',
    interval ? withUnit(interval.map(figure).join(' to '), unit) : '–',
    ...(showsChance(verdict) ? [percent(chance)] : []),
  ]);
}

export const withUnit = (text: string, unit: Value): string =>
  typeof unit === 'string' && unit !== '' ? `${text} ${unit}` : text;

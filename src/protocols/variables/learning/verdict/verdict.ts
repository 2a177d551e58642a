/** Says whether one of some choices is better than the others, or as good. Pure. */

import { figure } from '../../../../base/reporting/figures.ts';
import type { VariableVerdict } from '../../verdict-types.ts';
import type { Cell } from '../evidence.ts';
import { withoutWildScores } from '../models/rewards.ts';
import type { Choice } from '../search-space.ts';
import { type Lead, leadOf, type Results, resultsIn, type Scoring } from './lead.ts';

export interface Question extends Scoring {
  /** The first leads, unless another beats it. */
  readonly choices: readonly Choice[];
  /** The choices that are left out, because they break a limit. */
  readonly excluded?: readonly Choice[];
  readonly margin?: number | undefined;
  readonly unit?: string | undefined;
}

/** The probability that any interval ever misses. It is divided among all pairs (Bonferroni), since any may lead. */
const totalRisk = 0.05;
/** The default margin, as a share of the leader's mean. */
const usualMargin = 0.05;
/** A rival with less than this share of the leader's trials holds up the verdict. */
const starvedShare = 0.2;
const maxNamed = 3;
const maxNameLength = 40;

export function verdictOf(cells: readonly Cell[], question: Question): VariableVerdict<Choice> {
  const { choices, excluded = [] } = question;
  const byChoice = Map.groupBy(cells, ({ point }) => point['']);
  const resultsOf = resultsIn(cells);
  const results = new Map(
    choices.map((choice) => [choice, resultsOf(withoutWildScores(question.goal, byChoice.get(choice) ?? []))]),
  );
  const risk = totalRisk / ((choices.length * (choices.length - 1)) / 2);
  const compare = (a: Choice, b: Choice): Lead | undefined =>
    leadOf(results.get(a) as Results, results.get(b) as Results, question, risk);
  const isAhead = (lead: Lead | undefined): boolean => lead !== undefined && lead.interval[0] > 0;
  const value = choices.reduce((leader, other) => (isAhead(compare(other, leader)) ? other : leader));
  const { mean } = (results.get(value) as Results).all.scores;
  const { margin = Number((usualMargin * Math.abs(mean)).toPrecision(2)) } = question;
  const rivals = choices
    .filter((choice) => choice !== value)
    .map((choice) => {
      const known = compare(value, choice);
      return { value: choice, isBeaten: isAhead(known), lead: known?.lead, interval: known?.interval };
    });
  const open = rivals.filter(({ isBeaten }) => !isBeaten);
  const areEqual = open.every(({ interval }) => interval?.every((end) => Math.abs(end) <= margin));
  const is = rivals.length === 0 || !areEqual ? 'unknown' : open.length === 0 ? 'better' : 'equal';
  const verdict = { is, value, rivals, margin } as const;
  const trialsOf = (choice: Choice): number => (results.get(choice) as Results).all.failures.weight;
  const starved = open.map((rival) => rival.value).filter((one) => trialsOf(one) + 10 < starvedShare * trialsOf(value));
  const advice = ` ${listed([value])} leads, but there are too few trials of ${listed(starved)} to prove it. A floor gives a choice more trials.`;
  const summary = inWords(verdict, question.unit) + (is === 'unknown' && starved.length > 0 ? advice : '');
  if (excluded.length === 0) return { ...verdict, summary };
  return { ...verdict, excluded, summary: `${summary} A limit on a measure excludes ${listed(excluded)}.` };
}

function inWords(verdict: Omit<VariableVerdict<Choice>, 'summary'>, unit?: string): string {
  const { is, value, rivals, margin } = verdict;
  const amount = (size: number): string => figure(Number(size.toPrecision(2))) + (unit ? ` ${unit}` : '');
  const beaten = rivals.filter(({ isBeaten }) => isBeaten);
  const open = [value, ...rivals.filter(({ isBeaten }) => !isBeaten).map((rival) => rival.value)];
  const losers = listed(beaten.map((rival) => rival.value));
  if (rivals.length === 0) return `There is no other choice to compare ${listed([value])} with.`;
  if (is === 'better') {
    const least = Math.min(...beaten.map(({ interval }) => interval?.[0] as number));
    return `${listed([value])} is better than ${losers}, by at least ${amount(least)}.`;
  }
  const rest = beaten.length === 0 ? '' : `; ${losers} ${beaten.length === 1 ? 'is' : 'are'} worse`;
  return is === 'equal'
    ? `${listed(open)} are equal within ${amount(margin)}${rest}.`
    : `It is not known yet whether ${listed(open)} differ${rest}.`;
}

/** A choice may be a whole prompt. */
function listed(choices: readonly Choice[]): string {
  const names = choices.map(String).map((name) => {
    return `'${name.length > maxNameLength ? `${name.slice(0, maxNameLength).toWellFormed()}…` : name}'`;
  });
  const shown = names.length > maxNamed + 1 ? [...names.slice(0, maxNamed), `${names.length - maxNamed} more`] : names;
  return shown.length > 1 ? `${shown.slice(0, -1).join(', ')} and ${shown.at(-1)}` : shown.join('');
}

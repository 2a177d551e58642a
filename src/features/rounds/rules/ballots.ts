/** Reads an answer as a ballot. Models write many answers, so a wrong one is spoiled, and never throws. */
import { isPlain } from '../../../base/thrown-fields.ts';
import type { RoundChoice } from './rules.ts';

/** A vote with all that it names as candidates, which the poll then checks, or why the answer is spoiled. */
export type Reading<Vote> = { readonly vote: Vote; readonly named: readonly unknown[] } | { readonly cause: string };

/** Groups of tied candidates, the best first. Those that are left out share the last place. */
export type Ranking = readonly (readonly RoundChoice[])[];

/** `__proto__` is refused because programs look a winner up by its name. */
export const isChoice = (value: unknown): value is RoundChoice =>
  (typeof value === 'string' && value !== '__proto__') || typeof value === 'boolean' || Number.isFinite(value);

const mostShownCharacters = 60;

/** Names a value briefly, for a sentence. */
export function shown(value: unknown): string {
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'object' && value !== null) return 'an object';
  if (typeof value !== 'string') return String(value);
  const start = value.slice(0, mostShownCharacters).toWellFormed();
  return value.length > mostShownCharacters ? `'${start}…'` : `'${start}'`;
}

export function readRanking(value: unknown): Reading<Ranking> {
  if (!Array.isArray(value)) return { cause: `${shown(value)} is not a list of candidates` };
  const vote = Array.from(value, (place) => (Array.isArray(place) ? place : [place])).filter((tied) => tied.length > 0);
  return vote.length === 0 ? { cause: 'it names no candidate' } : { vote, named: vote.flat() };
}

/** Reads one candidate, or the first of a ranking. */
export function readChoice(value: unknown): Reading<RoundChoice> {
  const ranking = readRanking(Array.isArray(value) ? value : [value]);
  if ('cause' in ranking) return ranking;
  const [first = []] = ranking.vote;
  if (first.length > 1) return { cause: 'it has several first choices' };
  return { vote: first[0] as RoundChoice, named: ranking.named };
}

export function readNumber(value: unknown): Reading<number> {
  if (!Number.isFinite(value)) return { cause: `${shown(value)} is not a finite number` };
  return { vote: value as number, named: [] };
}

export function readScores(value: unknown): Reading<ReadonlyMap<RoundChoice, number>> {
  if (!isPlain(value)) return { cause: `${shown(value)} does not map candidates to scores` };
  const named = Object.keys(value).sort();
  if (named.length === 0) return { cause: 'it names no candidate' };
  const wrong = named.find((name) => !Number.isFinite(value[name]));
  if (wrong !== undefined) return { cause: `the score of ${shown(wrong)} is not a finite number` };
  return { vote: new Map(named.map((name) => [name, value[name] as number])), named };
}

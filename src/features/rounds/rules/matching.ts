/** Finds the candidate that a name in an answer stands for, under `match: 'loose'`. */
import { byName, isChoice, type Matcher } from './ballots.ts';
import { ascending } from './decimal-scale.ts';
import { looseKeyOf } from './loose-key.ts';
import type { RoundChoice } from './rules.ts';

/** A name that matches several candidates stays as it is, so it counts only if it is exactly one of them. */
export function looseMatcher(candidates: readonly RoundChoice[]): Matcher {
  const byKey = Map.groupBy(candidates, looseKeyOf);
  const known = new Map<RoundChoice, RoundChoice>();
  const match = (name: RoundChoice): RoundChoice => {
    const [first = name, second] = byKey.get(looseKeyOf(name)) ?? [];
    return second === undefined ? first : name;
  };
  return (name) => (isChoice(name) ? known.getOrInsertComputed(name, () => match(name)) : name);
}

/** Returns one of each group of matching names: the most frequent, or else the shortest, or else that in lower case. */
export function usualSpellings(names: readonly RoundChoice[]): RoundChoice[] {
  const usualLast = [...Map.groupBy(names, (name) => name)].sort(
    ([a, ofA], [b, ofB]) => ofA.length - ofB.length || ascending(`${b}`.length, `${a}`.length) || byName(a, b),
  );
  return [...new Map(usualLast.map(([name]) => [looseKeyOf(name), name])).values()];
}

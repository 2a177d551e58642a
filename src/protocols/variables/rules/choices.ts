/** Rules that pick one of the contributed values. They work for every kind. */
import type { Contribution } from '../variable-options.ts';
import { meritsOf, type Rule, sharesOf } from './rule.ts';

export type KeyOf<T> = (value: T) => string | number | boolean;

/** Picks the latest contribution; the greater node id breaks ties. Zero weights count only if all weights are zero. */
export function lastWriter<T>(): Rule<T> {
  return {
    name: 'lastWriter',
    resolve(contributions) {
      const last = latest(contributions);
      return { value: last.value, shares: () => contributions.map((one) => Number(one === last)) };
    },
  };
}

/** Returns the latest contribution. `contributions` must be non-empty and ordered by node id. */
function latest<T>(contributions: readonly Contribution<T>[]): Contribution<T> {
  const weighing = contributions.filter(({ weight }) => weight > 0);
  const counted = weighing.length > 0 ? weighing : contributions;
  return counted.reduce((before, one) => (one.at >= before.at ? one : before));
}

export interface Score<T> {
  readonly value: T;
  readonly score: number;
}

/** Picks the value with the highest total merit. Ties go to the default, and otherwise to the smallest key. */
export function majority<T>(keyOf: KeyOf<T>, fallback: T): Rule<T> {
  return {
    name: 'majority',
    resolve(contributions) {
      const merits = meritsOf(contributions);
      const { value } = best(scores(contributions, keyOf, merits), keyOf, fallback);
      const key = keyOf(value);
      return {
        value,
        shares: () => sharesOf(merits.map((merit, index) => (keyOf(contributions[index]!.value) === key ? merit : 0))),
      };
    },
  };
}

export function scores<T>(
  contributions: readonly Contribution<T>[],
  keyOf: KeyOf<T>,
  merits: readonly number[] = meritsOf(contributions),
): Map<string | number | boolean, Score<T>> {
  const byKey = new Map<string | number | boolean, Score<T>>();
  for (const [index, { value }] of contributions.entries()) {
    const key = keyOf(value);
    const former = byKey.get(key);
    byKey.set(key, { value: former?.value ?? value, score: (former?.score ?? 0) + (merits[index] as number) });
  }
  return byKey;
}

/** Returns the highest score. `byKey` must not be empty. */
export function best<T>(
  byKey: ReadonlyMap<string | number | boolean, Score<T>>,
  keyOf: KeyOf<T>,
  fallback: T,
): Score<T> {
  const defaultKey = keyOf(fallback);
  let found: Score<T> | undefined;
  let foundKey: string | number | boolean | undefined;
  for (const [key, score] of byKey) {
    const isBetter =
      found === undefined ||
      foundKey === undefined ||
      score.score > found.score ||
      (score.score === found.score && foundKey !== defaultKey && (key === defaultKey || key < foundKey));
    if (!isBetter) continue;
    found = score;
    foundKey = key;
  }
  return found as Score<T>;
}

/** Which of a hub's maps and variables a grant mirrors. */

import type { AccessGrant } from '../../../base/access/access.ts';
import { readableIn } from '../wire/readable.ts';

export const sorts = ['variables', 'maps'] as const;
export type Sort = (typeof sorts)[number];

/** One name, or all names with a prefix. */
export type Rule = readonly [sort: Sort, name: string, isPrefix: boolean];

export const covers = ([of, start, isPrefix]: Rule, sort: Sort, name: string): boolean =>
  of === sort && (isPrefix ? name.startsWith(start) : name === start);

/** Returns the rules of a grant that allow reading. */
export function rulesOf(grant: AccessGrant): Rule[] {
  return sorts.flatMap((sort) => readableIn(grant, sort).map(({ start, isExact }): Rule => [sort, start, !isExact]));
}

/** Returns rules for the names that both lists cover. */
export function intersection(some: readonly Rule[], others: readonly Rule[]): Rule[] {
  const isWithin = ([sort, name, isPrefix]: Rule, rules: readonly Rule[]): boolean =>
    rules.some((rule) => covers(rule, sort, name) && (rule[2] || !isPrefix));
  const kept = some.filter((rule) => isWithin(rule, others));
  return [...kept, ...others.filter((rule) => isWithin(rule, some) && !isWithin(rule, kept))];
}

/** Which of a hub's maps and variables a grant mirrors. */

import type { AccessGrant } from '../../../base/access/access.ts';
import { readableIn } from '../wire/readable.ts';

export const sorts = ['variables', 'maps'] as const;
export type Sort = (typeof sorts)[number];

/** One name, or all names with a prefix. */
export type Pattern = readonly [sort: Sort, name: string, isPrefix: boolean];

export const covers = ([of, start, isPrefix]: Pattern, sort: Sort, name: string): boolean =>
  of === sort && (isPrefix ? name.startsWith(start) : name === start);

/** Returns the patterns of a grant that allow reading. */
export function patternsOf(grant: AccessGrant): Pattern[] {
  return sorts.flatMap((sort) => readableIn(grant, sort).map(({ start, isExact }): Pattern => [sort, start, !isExact]));
}

/** Returns patterns for the names that both lists cover. */
export function intersection(some: readonly Pattern[], others: readonly Pattern[]): Pattern[] {
  const isWithin = ([sort, name, isPrefix]: Pattern, patterns: readonly Pattern[]): boolean =>
    patterns.some((pattern) => covers(pattern, sort, name) && (pattern[2] || !isPrefix));
  const kept = some.filter((pattern) => isWithin(pattern, others));
  return [...kept, ...others.filter((pattern) => isWithin(pattern, some) && !isWithin(pattern, kept))];
}

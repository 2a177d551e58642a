/** Which of a hub's maps and variables a grant mirrors. */
import type { AccessGrant } from '../../../base/access/access.ts';
import { allows } from '../../../base/access/grant.ts';

export const sorts = ['variables', 'maps'] as const;
export type Sort = (typeof sorts)[number];

/** One name, or all names with a prefix. */
export type Rule = readonly [sort: Sort, name: string, isPrefix: boolean];

export const covers = ([of, start, isPrefix]: Rule, sort: Sort, name: string): boolean =>
  of === sort && (isPrefix ? name.startsWith(start) : name === start);

/** Returns the rules of a grant that allow reading. */
export function rulesOf(grant: AccessGrant): Rule[] {
  return sorts.flatMap((sort) =>
    (grant[sort] ?? []).flatMap((given): Rule[] => {
      const alone = { subject: grant.subject, [sort]: [given] };
      if (!allows(alone, { verb: 'read', resource: sort, name: undefined })) return [];
      const { name = '', prefix }: { name?: string; prefix?: string } =
        typeof given === 'string' ? { name: given } : given;
      return [[sort, prefix ?? name, prefix !== undefined]];
    }),
  );
}

/** Returns rules for the names that both lists cover. */
export function intersection(some: readonly Rule[], others: readonly Rule[]): Rule[] {
  const isWithin = ([sort, name, isPrefix]: Rule, rules: readonly Rule[]): boolean =>
    rules.some((rule) => covers(rule, sort, name) && (rule[2] || !isPrefix));
  const kept = some.filter((rule) => isWithin(rule, others));
  return [...kept, ...others.filter((rule) => isWithin(rule, some) && !isWithin(rule, kept))];
}

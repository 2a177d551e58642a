/** Writes conditions as terms, for reports and the operations log. Pure. */

import type { Condition, Vocabulary } from '../../../base/selection/conditions.ts';
import { termFor } from '../../../base/terms.ts';
import type { Value } from '../../../base/value.ts';

const symbols = { in: '=', notIn: '!=', gt: '>', gte: '>=', lt: '<', lte: '<=', contains: '~' } as const;
/** An entry of the operations log has room for this and the id of the change. */
const maxLength = 400;

export function termsOf(conditions: readonly Condition[], { fields }: Vocabulary): string {
  const terms = conditions.map(([path, given, op]) => {
    const isTime = fields[path.join('.')] === 'time';
    const written = (value: Value): string => {
      if (isTime && typeof value === 'number') return new Date(value).toJSON();
      return typeof value === 'string' ? termFor('', value).slice(1) : String(value);
    };
    // Digits in the application's data stand for a number and for a text, and were typed once.
    const values = Map.groupBy([given].flat() as Value[], String).values();
    return path.join('.') + symbols[op] + Array.from(values, ([first]) => written(first)).join(',');
  });
  const text = terms.join(' ') || 'all';
  return text.length > maxLength ? `${text.slice(0, maxLength).toWellFormed()}…` : text;
}

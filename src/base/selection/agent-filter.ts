/** Decides whether an agent, or another item, meets the conditions of a selection. Pure. */

import type { Value } from '../value.ts';
import type { Condition } from './conditions.ts';
import { fieldTest, invalidCriteria, readPath } from './criteria.ts';

/** Returns the text with which all selected ids begin. Throws `INVALID_CRITERIA` if there is more than one. */
export function prefixOf(conditions: readonly Condition[]): string {
  const given = conditions.filter(([[field]]) => field === 'prefix');
  const [prefix = '', ...others] = given.flatMap(([, values, op]) => (op === 'in' ? (values as Value[]) : [null]));
  if (typeof prefix === 'string' && others.length === 0) return prefix;
  throw invalidCriteria(['prefix takes one text, as in prefix=order/eu-']);
}

/** Returns a test for an object with those fields of a `SelectedAgent` that the conditions name. */
export function agentFilter(conditions: readonly Condition[]): (agent: { readonly id: string }) => boolean {
  const prefix = prefixOf(conditions);
  if (conditions.some(([[field]]) => field === 'change'))
    throw invalidCriteria(['change needs the operations log of a running mesh; remove that term']);
  const tests = conditions.filter(([[field]]) => field !== 'prefix').map((one) => testOf(one, one[0][0] === 'state'));
  return (agent) => agent.id.startsWith(prefix) && tests.every((holds) => holds(agent));
}

/** `isData`: the path leads into a value of the application, such as a state or an input. */
export function testOf([path, value, op]: Condition, isData: boolean): (item: object) => boolean {
  const passes = fieldTest(op, isData ? comparable(value) : value);
  return (item) => {
    const found = readPath(item, path);
    if (!isData) return passes(found);
    // `state.cents!=0` must not select the agents of kinds that have no cents.
    return (found !== undefined || op !== 'notIn') && passes(comparable(found));
  };
}

/** A term cannot spell a date or a small bigint, so those are compared as ISO text and as a number. */
function comparable(value: Value): Value {
  if (Array.isArray(value)) return value.map(comparable);
  if (value instanceof Date) return value.toJSON();
  return typeof value === 'bigint' && Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

/** Decides whether an agent meets the conditions of a selection. Pure. */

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
  const tests = conditions.filter(([[field]]) => field !== 'prefix').map(testOf);
  return (agent) => agent.id.startsWith(prefix) && tests.every((holds) => holds(agent));
}

function testOf([path, value, op]: Condition): (agent: object) => boolean {
  const isState = path[0] === 'state';
  const passes = fieldTest(op, isState ? comparable(value) : value);
  return (agent) => {
    const found = readPath(agent, path);
    if (!isState) return passes(found);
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

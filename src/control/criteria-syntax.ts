/**
 * Parses criteria from the command line: `capabilities=index-text zone=eu-1,eu-2 'capacity.cpu>=0.5'`. An agent must
 * match every term, and a list matches any of its values. A single JSON argument can express other criteria.
 */

import { QuorateError } from '../base/errors.ts';
import { operatorSymbols, readTerm } from '../base/terms.ts';
import type { Value } from '../base/value.ts';
import type { Mesh } from '../node/mesh.ts';
import { describeFault, jsonFault } from './json-faults.ts';
import { readValue } from './json-form.ts';

type Criteria = NonNullable<Parameters<Mesh['registry']['query']>[0]>;

/** Returns undefined for no terms at all. Throws `INVALID_CRITERIA` for a term that is not valid. */
export function parseTerms(terms: readonly string[]): Criteria | undefined {
  if (terms.length === 0) return undefined;
  if (terms.length === 1 && /^\s*[[{]/.test(terms[0] as string)) return parseJson(terms[0] as string);
  const criteria: Record<string, unknown> = {};
  for (const text of terms) {
    const term = readTerm(text);
    if (term === undefined) {
      throw new QuorateError(
        'INVALID_CRITERIA',
        `'${text}' is not a valid term. Terms look like capabilities=summarise, zone=eu-1,eu-2, capacity.cpu>=0.5 (operators: ${operatorSymbols}); or give one JSON object.`,
        { term: text },
      );
    }
    addTerm(criteria, term.path.split('.'), term.operator, term.typed);
  }
  return criteria as Criteria;
}

function addTerm(criteria: Record<string, unknown>, path: readonly string[], operator: string, typed: string): void {
  const refuse = (why: string): QuorateError => new QuorateError('INVALID_CRITERIA', `${path.join('.')} ${why}.`);
  if (path.includes('__proto__')) throw refuse('is not a valid field');
  const inner = (outer: Record<string, unknown>, key: string): Record<string, unknown> => {
    if (!Object.hasOwn(outer, key)) outer[key] = {};
    const found = outer[key];
    if (typeof found === 'object' && found !== null && !Array.isArray(found)) return found as Record<string, unknown>;
    throw refuse(`cannot be combined with the earlier term ${key}=…; remove one of them`);
  };
  if (operator !== 'eq') {
    const conditions = path.reduce(inner, criteria);
    if (Object.hasOwn(conditions, operator)) {
      throw refuse(
        `has the same operator twice; give one JSON list instead, such as [["${path.join('.')}", …, "${operator}"], …]`,
      );
    }
    conditions[operator] = parseValue(typed);
    return;
  }
  const at = path.slice(0, -1).reduce(inner, criteria);
  const key = path.at(-1) as string;
  if (Object.hasOwn(at, key)) throw refuse('is asked for twice; join the values with commas');
  // A bare value means `eq`, or `contains` for a list field. A bare list matches any of its values.
  const values = typed.split(',').map(parseValue);
  at[key] = values.length === 1 ? values[0] : values;
}

function parseValue(typed: string): Value {
  if (/^-?[1-9]\d*$/.test(typed)) return readValue(typed);
  if (/^-?\d+(\.\d+)?([eE][+-]?\d+)?$/.test(typed)) return Number(typed);
  if (typed === 'true' || typed === 'false') return typed === 'true';
  return typed === 'null' ? null : typed;
}

function parseJson(text: string): Criteria {
  try {
    return readValue(text) as Criteria;
  } catch (cause) {
    const fault = cause instanceof SyntaxError ? jsonFault(text) : undefined;
    if (fault === undefined) throw cause;
    throw new QuorateError('INVALID_CRITERIA', `These criteria begin like JSON, but are ${describeFault(fault)}`, {
      text,
    });
  }
}

/**
 * Reads both styles of criteria as one list of comparisons, and applies their operators. Pure.
 *
 * Fields are read by own properties only, so a path such as `__proto__` or `constructor` finds nothing.
 */

import { QuorateError } from '../errors.ts';
import { isPlain } from '../thrown-fields.ts';
import type { Value } from '../value.ts';

/**
 * How a field is compared with the value of a criterion.
 *
 * - `eq`: equal in type and value, so `1` is neither `'1'` nor `1n`. Lists, objects, dates and bytes are compared by
 *   content. `null` also matches a missing field.
 * - `neq`: the opposite of `eq`, so a missing field matches any value but `null`.
 * - `gt`, `gte`, `lt`, `lte`: compare numbers, bigints, strings (by UTF-16 code units) or dates. Both sides must have
 *   the same type. A missing field never matches.
 * - `in`: the value is a list, and the field equals one of its items. A list field must contain one of them.
 * - `notIn`: the opposite of `in`, so a missing field matches unless the list contains `null`.
 * - `contains`: a list field contains the value, or a string field contains it as a substring.
 */
export type Operator = (typeof operators)[number];
const operators = ['eq', 'neq', 'gt', 'gte', 'lt', 'lte', 'in', 'notIn', 'contains'] as const;

/** `match` is what a plain value in an object means: `eq`, and for a list field `contains`. */
type TestOperator = Operator | 'match';

export type Path = readonly string[];

const maxTests = 64;
const maxPathLength = 16;
const maxEqualityDepth = 64;

const isOperator = (name: unknown): name is Operator => (operators as readonly unknown[]).includes(name);

export interface Comparison {
  readonly path: Path;
  readonly op: TestOperator;
  readonly value: Value;
}

interface Compilation {
  readonly tests: Comparison[];
  readonly problems: string[];
  /** Returns why a path names no field. */
  readonly problemOf: (path: Path) => string | undefined;
}

/** Throws `INVALID_CRITERIA`, which lists every problem. */
export function comparisonsOf(criteria: unknown, problemOf: Compilation['problemOf']): readonly Comparison[] {
  const tests: Comparison[] = [];
  const problems: string[] = [];
  const into = { tests, problems, problemOf };
  if (Array.isArray(criteria)) compileTuples(criteria, into);
  else if (isPlain(criteria)) compileObject(criteria, [], into);
  else problems.push('they must be an object of fields or a list of [path, value, operator]');
  if (tests.length > maxTests) problems.push(`there are ${tests.length} conditions, at most ${maxTests} are allowed`);
  if (problems.length > 0) throw invalidCriteria(problems);
  return tests;
}

export function invalidCriteria(problems: readonly string[]): QuorateError {
  return new QuorateError('INVALID_CRITERIA', `These criteria cannot be used: ${problems.join('; ')}.`, { problems });
}

function compileTuples(criteria: readonly unknown[], into: Compilation): void {
  criteria.forEach((criterion, at) => {
    if (!Array.isArray(criterion) || criterion.length !== 3) {
      const hint = typeof criterion === 'string' ? '; a single criterion goes into a list of its own' : '';
      into.problems.push(`criterion ${at} must be a list [path, value, operator]${hint}`);
      return;
    }
    const [given, value, op] = criterion as [unknown, Value, unknown];
    const path = compilePath(given);
    if (path === undefined)
      into.problems.push(`criterion ${at} has no path: it must be a dotted string or a list of keys`);
    if (!isOperator(op)) into.problems.push(`criterion ${at} has the unknown operator ${quote(op)}`);
    if (path !== undefined && isOperator(op)) addTest(path, op, value, into);
  });
}

function compileObject(criteria: Record<string, unknown>, prefix: Path, into: Compilation): void {
  for (const field of Object.keys(criteria)) {
    if (into.tests.length > maxTests) return;
    const value = criteria[field];
    const own = field.includes('.') ? compilePath(field) : [field];
    if (own === undefined || field === '') {
      into.problems.push(`${quote(field)} is not a valid path`);
      continue;
    }
    const path = prefix.length === 0 ? own : [...prefix, ...own];
    if (typeof value === 'string') addTest(path, 'match', value, into);
    else if (Array.isArray(value)) addTest(path, 'in', value, into);
    else if (isPlain(value)) compileNested(value, path, into);
    else addTest(path, 'match', value as Value, into);
  }
}

function compileNested(value: Record<string, unknown>, path: Path, into: Compilation): void {
  const keys = Object.keys(value);
  const found = keys.filter(isOperator);
  const where = path.join('.');
  if (keys.length === 0) into.problems.push(`${where} has an empty condition; leave the field out`);
  else if (path.length > maxPathLength) into.problems.push(`${where} nests too deep`);
  else if (found.length === 0) compileObject(value, path, into);
  else if (found.length === keys.length) {
    for (const op of found) addTest(path, op, value[op] as Value, into);
  } else {
    const unknown = keys.filter((key) => !isOperator(key)).map(quote);
    into.problems.push(`${where} mixes operators with ${unknown.join(', ')}, which is not an operator`);
  }
}

/** Returns the keys of a dotted string or a list of keys, or undefined if `path` is neither. */
export function compilePath(path: unknown): Path | undefined {
  const keys: unknown = typeof path === 'string' ? path.split('.') : path;
  if (!Array.isArray(keys) || keys.length === 0 || keys.length > maxPathLength) return undefined;
  return keys.every((key) => typeof key === 'string' && key !== '') ? (keys as string[]) : undefined;
}

function addTest(path: Path, op: TestOperator, value: Value, into: Compilation): void {
  const problem = into.problemOf(path) ?? valueProblem(op, value);
  if (problem === undefined) into.tests.push({ path, op, value });
  else into.problems.push(`${path.join('.')} ${problem}`);
}

function valueProblem(op: TestOperator, value: Value): string | undefined {
  if (value === undefined) return 'is compared with undefined; leave it out, or use null for "has no value"';
  if (typeof value === 'function' || typeof value === 'symbol') return `is compared with a ${typeof value}`;
  if ((op === 'in' || op === 'notIn') && !Array.isArray(value)) return `needs a list for the operator '${op}'`;
  if (op === 'gt' || op === 'gte' || op === 'lt' || op === 'lte') {
    if (compareValues(value, value) !== 0) {
      return `cannot be ordered by ${quote(value)}: '${op}' takes a number, bigint, string or date`;
    }
  }
  return undefined;
}

const quote = (value: unknown): string => {
  if (typeof value === 'string') return `'${value.slice(0, 64)}'`;
  return typeof value === 'number' || typeof value === 'boolean' || value === null ? String(value) : typeof value;
};

/** Returns the value at `path`, or undefined if there is none. Follows only own properties. */
export function readPath(record: object, path: Path): Value {
  let value: unknown = record;
  for (const key of path) {
    if (typeof value !== 'object' || value === null || !Object.hasOwn(value, key)) return undefined;
    value = (value as Record<string, unknown>)[key];
  }
  return value as Value;
}

/** The validators filter runs with this, so its results for plain values are part of the agreed format. */
export function fieldTest(op: TestOperator, value: Value): (field: Value) => boolean {
  if (op !== 'in' && op !== 'notIn') return (field) => applyOperator(op, field, value);
  const isIn = oneOf(value as readonly Value[]);
  return op === 'in' ? isIn : (field) => !isIn(field);
}

function applyOperator(op: Exclude<TestOperator, 'in' | 'notIn'>, field: Value, value: Value): boolean {
  switch (op) {
    case 'eq':
      return equalOrNone(field, value);
    case 'neq':
      return !equalOrNone(field, value);
    case 'match':
      return Array.isArray(field) ? field.some((item) => equalValues(item, value)) : equalOrNone(field, value);
    case 'contains':
      if (Array.isArray(field)) return field.some((item) => equalValues(item, value));
      return typeof field === 'string' && typeof value === 'string' && field.includes(value);
    default: {
      const order = compareValues(field, value);
      if (order === undefined) return false;
      if (op === 'gt') return order > 0;
      if (op === 'gte') return order >= 0;
      return op === 'lt' ? order < 0 : order <= 0;
    }
  }
}

/** Returns a test for whether a field, or an item of a list field, is in `values`. Primitives take one lookup. */
function oneOf(values: readonly Value[]): (field: Value) => boolean {
  const isObject = (value: Value): boolean => typeof value === 'object' && value !== null;
  const plain = new Set(values.filter((value) => !isObject(value)));
  const objects = values.filter(isObject);
  const has = (item: Value): boolean =>
    isObject(item) ? objects.some((value) => equalValues(item, value)) : plain.has(item);
  return (field) => has(field ?? (plain.has(null) ? null : field)) || (Array.isArray(field) && field.some(has));
}

/** Compares for equality. A missing field equals null, because criteria have no other way to say "has no value". */
function equalOrNone(field: Value, value: Value): boolean {
  return value === null ? field === undefined || field === null : equalValues(field, value);
}

/** Compares by type and content. Values nested deeper than 64 levels count as different, so cycles terminate. */
export function equalValues(a: Value, b: Value, depth = maxEqualityDepth): boolean {
  if (a === b || (Number.isNaN(a) && Number.isNaN(b))) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null || depth === 0) return false;
  if (Array.isArray(a)) {
    return Array.isArray(b) && a.length === b.length && a.every((item, at) => equalValues(item, b[at], depth - 1));
  }
  if (a instanceof Date) return b instanceof Date && Object.is(a.getTime(), b.getTime());
  if (a instanceof Uint8Array) {
    return b instanceof Uint8Array && a.length === b.length && a.every((byte, at) => byte === b[at]);
  }
  if (a instanceof Map) {
    if (!(b instanceof Map) || a.size !== b.size) return false;
    for (const [key, value] of a) if (!b.has(key) || !equalValues(value, b.get(key), depth - 1)) return false;
    return true;
  }
  if (!isPlain(a) || !isPlain(b)) return false;
  const keys = Object.keys(a);
  if (keys.length !== Object.keys(b).length) return false;
  return keys.every((key) => Object.hasOwn(b, key) && equalValues(a[key] as Value, b[key] as Value, depth - 1));
}

/** Returns the sign of `a - b`, or undefined if the values have no order: other types, NaN or a missing value. */
export function compareValues(a: Value, b: Value): number | undefined {
  if (a instanceof Date && b instanceof Date) return compareValues(a.getTime(), b.getTime());
  if (typeof a !== typeof b) return undefined;
  if (typeof a !== 'number' && typeof a !== 'bigint' && typeof a !== 'string') return undefined;
  const other = b as typeof a;
  if (a < other) return -1;
  if (a > other) return 1;
  return a === other ? 0 : undefined;
}

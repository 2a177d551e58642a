/**
 * Turns terms and criteria into checked conditions. Pure.
 *
 * A selection may be cancelled or deleted, so whatever looks like a slip is refused. The type of a field decides how
 * its values are read: `key=007` is text, and `depth=007` a number.
 */

import { didYouMean } from '../checks/known-names.ts';
import { parseIsoTime } from '../encoding/canonical-forms.ts';
import { momentProblem, parseMoment } from '../moments.ts';
import { type Literal, operatorSymbols, readLiterals, readTerm, splitTerms } from '../terms.ts';
import type { Value } from '../value.ts';
import { comparisonsOf, fieldTest, invalidCriteria, type Operator, type Path } from './criteria.ts';

/**
 * Which runs, agents, tasks or schedules to select. All conditions must hold.
 *
 * - A text has terms between spaces: `kind=payment state=failed since=1h`. The term `all` selects everything.
 * - An object has the form of `Criteria`: `{ kind: 'payment', depth: { gte: 3 } }`.
 * - A list may mix single terms, objects and `[path, value, operator]`.
 */
export type Where =
  | string
  | { readonly [field: string]: Value }
  | readonly (
      | string
      | { readonly [field: string]: Value }
      | readonly [path: string | readonly string[], value: Value, op: Operator]
    )[];

/**
 * Items in a page of a selection, and groups in a count. A higher `limit` is refused with `INVALID_ARGUMENT`.
 * @limit Workflows
 */
export const maxSelected = 1_000;

/** A list names the allowed values. `data` is any value of the application, and a term may name a path in it. */
type FieldType = 'text' | 'number' | 'boolean' | 'time' | 'data' | readonly string[];

/** What can be selected. Each is also the first word of its commands. */
export const sorts = ['workflows', 'agents', 'tasks', 'schedules'] as const;
export type Sort = (typeof sorts)[number];

/** The fields of one sort. */
export interface Vocabulary {
  readonly sort: Sort;
  /** With its article, for messages. */
  readonly noun: string;
  readonly fields: Readonly<Record<string, FieldType>>;
  /** Returns advice for a name that resembles no field. Default: a list of the fields. */
  readonly adviceFor?: (name: string) => string;
  /** The field that `since` and `until` compare. */
  readonly time: string;
  /** The fields, besides `home`, whose values can name a linked site. */
  readonly placedBy: readonly string[];
}

/** Equality is always written as `in` or `notIn`, with a list. */
export type Condition = readonly [path: Path, value: Value, op: Exclude<Operator, 'eq' | 'neq'>];

const everything = 'all';
const bounds = new Map<unknown, 'gte' | 'lt'>([
  ['since', 'gte'],
  ['until', 'lt'],
]);

function refuse(problem: string): never {
  throw invalidCriteria([problem]);
}

/** Throws `INVALID_CRITERIA`. `now` is the date from which times such as `1h` count back. */
export function conditionsOf(where: unknown, vocabulary: Vocabulary, now: number): Condition[] {
  const parts = typeof where === 'string' ? splitTerms(where) : [where].flat().flatMap(termsInWord);
  const problemOf = (path: Path) => (bounds.has(path.join('.')) ? undefined : fieldProblem(vocabulary, path));
  const isEmpty = (part: unknown): boolean => Object.keys(part ?? {}).length === 0;
  if (isEmpty(parts) || parts.some(isEmpty))
    refuse(`they are empty; name a condition such as kind=order, or write '${everything}' to select everything`);
  const criteria = parts.flatMap((part): unknown[] => {
    if (typeof part === 'string') return part === everything ? [] : [criterionOf(part, vocabulary)];
    const tests = comparisonsOf(Array.isArray(part) ? [part] : part, problemOf);
    return tests.map(({ path, value, op }) => [path, value, op === 'match' ? 'eq' : op]);
  });
  return comparisonsOf(criteria, problemOf).map(({ path, value, op }) => {
    if (op === 'eq' || op === 'match') return checked([path, [value], 'in'], vocabulary, now);
    return checked(op === 'neq' ? [path, [value], 'notIn'] : [path, value, op], vocabulary, now);
  });
}

/** The inverse of `conditionsOf`. */
export const whereOf = (conditions: readonly Condition[]): Where => (conditions.length === 0 ? everything : conditions);

/** Returns the only values that a field can have, if a condition lists them. */
export const valuesOf = (conditions: readonly Condition[], field: string): readonly Value[] | undefined =>
  conditions.find(([path, , op]) => op === 'in' && path.join('.') === field)?.[1] as readonly Value[] | undefined;

/** Returns the texts that conditions rule out for a field. */
export const excludedOf = (conditions: readonly Condition[], field: string): string[] =>
  conditions
    .flatMap(([[name], values, op]) => (op === 'notIn' && name === field ? (values as readonly Value[]) : []))
    .filter((value) => typeof value === 'string');

/** Ruling out a mistyped name rules out nothing. So this throws `INVALID_CRITERIA` unless each is among the `known`. */
export function checkExcluded(conditions: readonly Condition[], field: string, known: readonly string[]): void {
  const name = excludedOf(conditions, field).find((one) => !known.includes(one));
  if (name === undefined) return;
  refuse(`there is no ${field} '${name}' to leave out${didYouMean(name, known)}; correct the term, or remove it`);
}

/** Returns a test for whether the conditions allow a home. */
export function homeTest(conditions: readonly Condition[]): (home: string) => boolean {
  return (home) => conditions.every(([[field], value, op]) => field !== 'home' || fieldTest(op, value)(home));
}

/** Throws `INVALID_CRITERIA` if a condition names another home than these. */
export function checkHomes(conditions: readonly Condition[], homes: readonly { readonly name: string }[]): void {
  const known = homes.map(({ name }) => name);
  for (const name of [...(valuesOf(conditions, 'home') ?? []), ...excludedOf(conditions, 'home')].map(String)) {
    if (known.includes(name)) continue;
    refuse(
      `this mesh keeps no home '${name}'${didYouMean(name, known)}; the root is home="", and 'quorate links' lists the sites`,
    );
  }
}

/** Throws `INVALID_CRITERIA` for the term `site`, where no site can be asked. */
export function refuseSites(conditions: readonly Condition[]): void {
  if (conditions.some(([[field]]) => field === 'site'))
    refuse('site selects the linked sites of a hub, and none can be asked here; remove the term');
}

export function fieldProblem(
  { noun, fields, adviceFor }: Pick<Vocabulary, 'noun' | 'fields' | 'adviceFor'>,
  [field = '', ...rest]: Path,
): string | undefined {
  const names = Object.keys(fields);
  if (!names.includes(field)) {
    const hint = didYouMean(field, [...names, 'since', 'until']);
    const advice = adviceFor?.(field) ?? `the fields are ${names.join(', ')}`;
    return `is not a field of ${noun}${hint || `; ${advice}`}`;
  }
  if (rest.length === 0 || fields[field] === 'data') return undefined;
  return `is neither a field of ${noun} nor an operator (eq, neq, gt, gte, lt, lte, in, notIn, contains)`;
}

/** A shell has removed the quotes around a word. It is one term with spaces, unless it goes on with another term. */
function termsInWord(word: unknown): unknown[] {
  const terms = typeof word === 'string' ? splitTerms(word) : [];
  return terms.slice(1).some(readTerm) ? terms : [word];
}

function criterionOf(text: string, { fields }: Vocabulary): readonly [string, Value, Operator] {
  const { path, operator, typed } =
    readTerm(text) ??
    refuse(
      `'${text}' is no term; write one like kind=order (operators: ${operatorSymbols}), and quote values with spaces`,
    );
  const isList = operator === 'eq' || operator === 'neq';
  const literals = readLiterals(typed, isList) ?? refuse(`in ${text}, a quote must end where its value ends`);
  for (const { text: value, isQuoted } of literals) {
    if (isQuoted) continue;
    if (value === '') refuse(`${text} has an empty value; for a field without a value, write ${path}=null`);
    if (/^[=<>~!]/.test(value)) refuse(`${text} has an unknown operator; use ${operatorSymbols}, or quote the value`);
    if (/^\*|\*$/.test(value)) refuse(`in ${text}, * is no wildcard; use ~ for a part of a text, or quote the value`);
  }
  const values = literals.flatMap((literal) => readingsOf(literal, fields[path.split('.')[0] as string]));
  if (isList) return [path, values, operator === 'eq' ? 'in' : 'notIn'];
  return [path, operator === 'contains' ? literals[0]?.text : values[0], operator];
}

/** Returns what a typed value may mean, the likeliest first. The application may keep digits as a number or as text. */
function readingsOf({ text, isQuoted }: Literal, type: FieldType | undefined): Value[] {
  if (isQuoted) return [text];
  if (text === 'null') return [null];
  if ((type === 'boolean' || type === 'data') && /^(true|false)$/.test(text)) return [text === 'true'];
  if (!/^-?\d+(\.\d+)?(e[+-]?\d+)?$/i.test(text)) return [text];
  const isLong = /^-?\d+$/.test(text) && !Number.isSafeInteger(Number(text));
  if (type === 'data') return [isLong ? BigInt(text) : Number(text), text];
  return [type === 'number' ? Number(text) : text];
}

function checked([path, given, op]: Condition, vocabulary: Vocabulary, now: number): Condition {
  const name = path.join('.');
  const isList = op === 'in' || op === 'notIn';
  const values = isList ? (given as readonly Value[]) : [given];
  const bound = bounds.get(name);
  if (bound !== undefined) {
    if (op !== 'in' || values.length > 1) refuse(`${name} takes one time, as in ${name}=1h`);
    return [[vocabulary.time], typedAs('time', name, values[0], now), bound];
  }
  const type = vocabulary.fields[path[0] as string] as FieldType;
  // The name of the root is empty, and so may be a text of the application.
  const mayBeEmpty = isList && (type === 'data' || name === 'home');
  if (values.length === 0 || (values.includes('') && !mayBeEmpty))
    refuse(`${name} has an empty value; for a field without a value, use null`);
  if (name === 'change' && (!isList || values.includes(null)))
    refuse('change takes = or !=, and the id of a bulk change');
  const isChoice = type === 'boolean' || typeof type === 'object';
  if (isChoice && !isList) refuse(`${name} can only be compared with = and !=`);
  if (op === 'contains' && type !== 'text' && type !== 'data') refuse(`${name} is no text; compare it with <, > or =`);
  // Dates in a state or an input are ordered as ISO text, where any day would fit in.
  const [day] =
    (!isList &&
      op !== 'contains' &&
      type === 'data' &&
      typeof given === 'string' &&
      /^\d{4}-\d\d-\d\d(?=T|$)/.exec(given)) ||
    [];
  if (day !== undefined && parseIsoTime(`${day}T00:00Z`) === undefined)
    refuse(`${name} is compared with ${day}, a day that does not exist`);
  if (!isList) return [path, typedAs(type, name, given, now), op];
  return [path, values.map((value) => (value === null && !isChoice ? null : typedAs(type, name, value, now))), op];
}

function typedAs(type: FieldType, name: string, value: Value, now: number): Value {
  if (type === 'data') return value;
  if (type === 'text') return typeof value === 'string' ? value : refuse(`${name} must be text`);
  if (type === 'boolean') return typeof value === 'boolean' ? value : refuse(`${name} must be true or false`);
  if (type === 'number') return Number.isFinite(value) ? value : refuse(`${name} must be a number`);
  if (type === 'time') {
    const date = typeof value === 'string' ? parseMoment(value, now) : value;
    const ms = date instanceof Date ? date.getTime() : date;
    return Number.isFinite(ms) ? ms : refuse(`${name} ${momentProblem}`);
  }
  if (typeof value === 'string' && type.includes(value)) return value;
  return refuse(`${name} must be one of ${type.join(', ')}${typeof value === 'string' ? didYouMean(value, type) : ''}`);
}

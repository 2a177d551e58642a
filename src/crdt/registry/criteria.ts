/**
 * Compiles both styles of criteria into one list of tests, all of which must pass. A test can check a record, and names
 * the index that answers it, if there is one. `AgentIndex` picks the most selective index.
 */

import { didYouMean } from '../../base/checks/known-names.ts';
import {
  type Comparison,
  compareValues,
  comparisonsOf,
  fieldTest,
  type Operator,
  type Path,
  readPath,
} from '../../base/selection/criteria.ts';
import type { Value } from '../../base/value.ts';
import type { AgentRecord } from './record.ts';
import { recordFields } from './record-fields.ts';

/** A field of an agent's record, or a dotted path into one: `zone`, `capacity.cpu`, `custom.model`. */
export type AgentPath = keyof AgentRecord | `${keyof AgentRecord}.${string}`;

/** One condition, such as `['capacity.cpu', 0.5, 'gte']`. The path is a dotted string or an array of keys. */
export type Criterion = readonly [
  path: AgentPath | readonly [keyof AgentRecord, ...string[]],
  value: Value,
  op: Operator,
];

/** Conditions on one field, such as `{ gte: 0.5 }`. If there are several operators, all must match. */
export type OperatorObject = { readonly [K in Operator]?: Value };

/**
 * Conditions that select agents. All of them must match. Give either a list of `Criterion` tuples, or an object whose
 * keys are field names or dotted paths. In an object:
 *
 * - A plain value means `eq`, or `contains` for a list field.
 * - An array means `in`. A list field matches if it has any item in common with the array.
 * - An `OperatorObject` applies its operators.
 * - Any other object gives conditions on nested fields.
 *
 * Empty criteria, `{}` or `[]`, match every record.
 *
 * @example { capabilities: 'summarise', zone: ['eu-1', 'eu-2'], capacity: { cpu: { gte: 0.5 } } }
 * @example [['capabilities', 'summarise', 'contains'], ['capacity.cpu', 0.5, 'gte']]
 */
export type Criteria = readonly Criterion[] | CriteriaObject;
export type CriteriaObject = { readonly [Path in AgentPath]?: Condition };
type Condition = Value | OperatorObject | { readonly [field: string]: Condition };

/** The fields with an index: field → the records that have the key. */
export type IndexedField = (typeof indexedFields)[number];
const indexedFields = ['id', 'node', 'zone', 'kind', 'health', 'capabilities'] as const;

export interface Test extends Comparison {
  /** Set when the records that pass are exactly those found in this index under one of `keys`. */
  readonly index: IndexedField | undefined;
  readonly keys: readonly string[];
  holds(record: Partial<AgentRecord>): boolean;
}

const noTests: readonly Test[] = [];

/** Compiles criteria into tests. Throws `INVALID_CRITERIA`, which lists every problem. */
export function compileCriteria(criteria: unknown): readonly Test[] {
  return criteria === undefined ? noTests : comparisonsOf(criteria, fieldProblem).map(makeTest);
}

/** Returns a problem if the path does not start at a field of a record. Such a path could never find a value. */
export function fieldProblem([field = '']: Path): string | undefined {
  if (recordFields.includes(field)) return undefined;
  const hint = didYouMean(field, recordFields);
  return `is not a field of an agent${hint === '' ? `; a field of your own is custom.${field}` : hint}`;
}

function makeTest({ path, op, value }: Comparison): Test {
  const field = path.length === 1 ? indexedFields.find((name) => name === path[0]) : undefined;
  const keys = field === undefined ? undefined : indexKeys(field, op, value);
  if (field === undefined || keys === undefined) {
    const passes = fieldTest(op, value);
    return {
      path,
      op,
      value,
      index: undefined,
      keys: [],
      holds: (record: AgentRecord) => passes(readPath(record, path)),
    };
  }
  return { path, op, value, index: field, keys, holds: indexedTest(field, keys) };
}

/** Returns the index keys that select exactly the passing records, or undefined if the index cannot answer the test. */
function indexKeys(field: IndexedField, op: Test['op'], value: Value): readonly string[] | undefined {
  const isList = field === 'capabilities';
  if (typeof value === 'string') {
    return op === 'match' || op === (isList ? 'contains' : 'eq') ? [value] : undefined;
  }
  if (op !== 'in' || !(value as readonly Value[]).every((item) => typeof item === 'string')) return undefined;
  return [...new Set(value as readonly string[])];
}

function indexedTest(field: IndexedField, keys: readonly string[]): (record: AgentRecord) => boolean {
  const [only] = keys;
  if (keys.length === 1 && only !== undefined) {
    if (field === 'capabilities') return (record) => record.capabilities.includes(only);
    return (record) => record[field] === only;
  }
  const set = new Set(keys);
  if (field === 'capabilities') return (record) => record.capabilities.some((name) => set.has(name));
  return (record) => set.has(record[field] as string);
}

const orderOfTypes = ['number', 'bigint', 'object', 'string'];

/** Sorts in place, stably, by the field at `path`. Records without an orderable value come last in both directions. */
export function sortRecords(records: AgentRecord[], path: Path, direction: 'asc' | 'desc'): void {
  const sign = direction === 'asc' ? 1 : -1;
  const keyed = records.map((record) => {
    const value = readPath(record, path);
    return { record, value: compareValues(value, value) === 0 ? value : undefined };
  });
  keyed.sort((a, b) => {
    if (a.value === undefined || b.value === undefined) {
      return Number(a.value === undefined) - Number(b.value === undefined);
    }
    const order = compareValues(a.value, b.value);
    return sign * (order ?? orderOfTypes.indexOf(typeof a.value) - orderOfTypes.indexOf(typeof b.value));
  });
  keyed.forEach(({ record }, at) => {
    records[at] = record;
  });
}

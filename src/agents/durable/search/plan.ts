/**
 * Turns the tests of a search into the clauses that the validators can join for one kind. Pure.
 *
 * Invariant: every agent that passes the tests has a term in each clause. So a test without a clause only costs time.
 */

import type { Path } from '../../../base/selection/criteria.ts';
import type { Value } from '../../../base/value.ts';
import type { Test } from '../../../crdt/registry/criteria.ts';
import type { AgentRecord } from '../../../crdt/registry/record.ts';
import { maxSpans } from '../../shared/states/commands.ts';
import { type Place, type Span, spanOfType, termOf } from '../../shared/states/terms.ts';

export interface Plan {
  readonly clauses: readonly (readonly Span[])[];
  /** If the tests name ids, only these can match. They are sorted. */
  readonly ids: readonly string[] | undefined;
}

/** The fields in which the sleeping agents of a kind differ. */
const ownFields = ['id', 'zone', 'custom'];

/** `blank` is the record of a sleeping agent that has no listing. Returns undefined if no agent of the kind can match. */
export function planOf(tests: readonly Test[], blank: Partial<AgentRecord>): Plan | undefined {
  // A test that the blank record passes can be passed without any term.
  const open = tests.filter((test) => test.path[0] !== 'id' && !test.holds(blank));
  if (open.some(({ path }) => !ownFields.includes(path[0] as string))) return undefined;
  const indexed = open.filter(({ path }) => !path.slice(2).some(mayEnterList));
  const clauses: (readonly Span[])[] = [];
  let room = maxSpans;
  for (const spans of [...indexed.map(spansOf), ...rangesOf(indexed)]) {
    if (spans === undefined || spans.length > room) continue;
    clauses.push(spans);
    room -= Math.max(1, spans.length);
  }
  const ids = tests.find(({ index }) => index === 'id')?.keys.filter((id) => id.startsWith(`${blank.kind}/`));
  return ids?.length === 0 ? undefined : { clauses, ids: ids?.toSorted() };
}

/** The items of a list have terms, but their positions have none. */
const mayEnterList = (name: string): boolean => /^(\d+|length)$/.test(name);

function spansOf({ path, op, value }: Test): Span[] | undefined {
  if (op === 'eq') return exactly(path, ['field'], [value]);
  if (op === 'match') return exactly(path, ['field', 'item'], [value]);
  if (op === 'in') return exactly(path, ['field', 'item'], value as readonly Value[]);
  if (op !== 'contains') return undefined;
  const asItem = exactly(path, ['item'], [value]);
  // Any string may contain a string.
  return asItem && typeof value === 'string' ? [...asItem, spanOfType(path, value) as Span] : asItem;
}

function exactly(path: Path, places: readonly Place[], values: readonly Value[]): Span[] | undefined {
  const terms = values.flatMap((value) => places.map((place) => termOf(path, place, value)));
  return terms.every((term) => term !== undefined) ? terms.map((term) => [term, term]) : undefined;
}

/** The bounds of one field make one clause, since each alone may select too many agents to be of use. */
function rangesOf(tests: readonly Test[]): Span[][] {
  const ranges = new Map<string, Span>();
  for (const { path, op, value } of tests) {
    const isLower = op === 'gt' || op === 'gte';
    const isUpper = op === 'lt' || op === 'lte';
    const all = isLower || isUpper ? spanOfType(path, value) : undefined;
    if (all === undefined) continue;
    const field = JSON.stringify([path, all[0]]);
    const [first, last] = ranges.get(field) ?? all;
    const bound = termOf(path, 'field', value) as string;
    ranges.set(field, [isLower && bound > first ? bound : first, isUpper && bound < last ? bound : last]);
  }
  return [...ranges.values()].map((span) => [span]);
}

/** Applies the order and the limit of a query. */
import { compilePath, invalidCriteria, type Path } from '../../base/selection/criteria.ts';
import { fieldProblem, sortRecords, type Test } from '../../crdt/registry/criteria.ts';
import type { QueryOptions } from '../../crdt/registry/queries.ts';
import type { AgentRecord } from '../../crdt/registry/record.ts';
import type { RegistryView } from '../../crdt/registry/view.ts';

export function select(view: RegistryView, tests: readonly Test[], options: QueryOptions | undefined): AgentRecord[] {
  if (options === undefined) return view.select(tests);
  const limit = checkLimit(options.limit);
  const order = checkOrder(options.orderBy);
  const records = view.select(tests, order === undefined ? limit : undefined);
  if (order !== undefined) {
    sortRecords(records, order.path, order.direction);
    if (records.length > limit) records.length = limit;
  }
  return records;
}

function checkLimit(limit: number | undefined): number {
  if (limit === undefined) return Number.POSITIVE_INFINITY;
  if (Number.isInteger(limit) && limit >= 0) return limit;
  throw invalidCriteria(['limit must be a whole number, not negative']);
}

function checkOrder(
  orderBy: QueryOptions['orderBy'],
): { readonly path: Path; readonly direction: 'asc' | 'desc' } | undefined {
  if (orderBy === undefined) return undefined;
  const [given, direction] = Array.isArray(orderBy) ? (orderBy as readonly unknown[]) : [orderBy, 'asc'];
  const path = typeof given === 'string' ? compilePath(given) : undefined;
  const problem = path && fieldProblem(path);
  if (problem !== undefined) throw invalidCriteria([`orderBy: ${given} ${problem}`]);
  if (path !== undefined && (direction === 'asc' || direction === 'desc')) return { path, direction };
  throw invalidCriteria(["orderBy must be a path, or a list [path, 'asc' or 'desc']"]);
}

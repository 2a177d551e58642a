/** The query with which a reducer lists the agents that its open waits *name*. Such an agent does not expire. */
import * as v from 'valibot';
import type { Value } from '../../../base/value.ts';
import { name, type RowReader, since, type Table, whole } from '../../store/declare.ts';

/** A page ends after this many items, or once its ids have this many bytes. The last item may exceed that. */
const maxPageItems = 250;
const maxPageBytes = 32 * 1024;

const cursor = v.strictTuple([v.pipe(v.string(), v.maxLength(512)), whole(), whole()]);
/** Where a list goes on. Each reducer uses the parts that it needs. */
export type NamedCursor = readonly [text: string, first: number, second: number];

export const namedQuery = <const Kind extends string>(kind: Kind) =>
  v.strictObject({ kind: since(11, v.literal(kind)), prefix: name, after: v.optional(cursor) });

export interface NamedQuery {
  readonly prefix: string;
  readonly after?: NamedCursor | undefined;
}

export const namedPage = v.object({ ids: v.array(v.string()), next: v.optional(cursor) });

/** Each item may cost a few rows. */
export type Naming = Iterable<readonly [at: NamedCursor, agents: readonly string[]]>;

export function pageOfNamed({ prefix }: NamedQuery, items: Naming): Value {
  const ids: string[] = [];
  let itemsLeft = maxPageItems;
  let room = maxPageBytes;
  for (const [next, agents] of items) {
    for (const id of agents.filter((agent) => agent.startsWith(prefix))) {
      ids.push(id);
      room -= Buffer.byteLength(id);
    }
    itemsLeft -= 1;
    if (itemsLeft === 0 || room <= 0) return { ids, next };
  }
  return { ids };
}

/** Answers from a table whose keys begin with the agent. It reads one row of each. */
export function pageOfNamedIn<Key extends readonly [agent: string, ...(string | number)[]]>(
  rows: RowReader,
  index: Table<Key, unknown>,
  query: NamedQuery,
): Value {
  const byAgent = index as unknown as Table<[agent: string], unknown>;
  function* items(): Naming {
    const start =
      query.after === undefined ? { from: [query.prefix] as [string] } : { after: [query.after[0]] as [string] };
    let agent = rows.first(byAgent, [], start)?.[0][0];
    while (agent?.startsWith(query.prefix)) {
      yield [[agent, 0, 0], [agent]];
      agent = rows.first(byAgent, [], { after: [agent] })?.[0][0];
    }
  }
  return pageOfNamed(query, items());
}

/**
 * Maps with versioned entries. A version is the token of the change that wrote the entry. So it is never reused, even
 * for a key that is deleted and created again. Each event names the map's previous change, so listeners detect gaps.
 */

import * as v from 'valibot';
import { isAnswersMap } from '../../../../base/access/owned-ids.ts';
import { valueBytes } from '../../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import {
  type Answer,
  bytes,
  done,
  type Follows,
  integer,
  isStoredValue,
  maxNameLength,
  maxValueBytes,
  name,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  type Share,
  shareOf,
  since,
  table,
  whole,
} from '../../../store/declare.ts';
import { primitiveRules } from '../rules.ts';
import { refused } from './refusals.ts';

/** The most entries in one page. */
export const maxPageEntries = 1_000;
/** The most bytes of keys and values in a page, well below the answer limit. The first entry is always included. */
const maxPageBytes = 64 * 1024;

const key = v.pipe(v.string(), v.maxLength(maxNameLength));
const value = bytes(maxValueBytes);
const version = whole();

const mapCommand = v.variant('kind', [
  v.strictObject({
    kind: v.literal('map.set'),
    name,
    key,
    value,
    ifVersion: v.optional(version),
    subject: since(8, v.optional(name)),
    hasBegun: since(8, v.optional(v.literal(true))),
  }),
  v.strictObject({ kind: v.literal('map.delete'), name, key, ifVersion: v.optional(version) }),
]);
const mapQuery = v.variant('kind', [
  v.strictObject({ kind: v.literal('map.get'), name, key }),
  v.strictObject({
    kind: v.literal('map.page'),
    name,
    prefix: key,
    after: v.optional(key),
    limit: whole(1, maxPageEntries),
  }),
  /** The version of the latest change of any entry; 0 before the first, and once an empty map is forgotten. */
  v.strictObject({ kind: v.literal('map.last'), name }),
]);

export type MapCommand = v.InferOutput<typeof mapCommand>;
export type MapQuery = v.InferOutput<typeof mapQuery>;

type Entry = readonly [bytes: Uint8Array, version: number];

export const entries = table<readonly [map: string, key: string], Entry>('map.entry');
/** An empty map is kept for a while, so that listeners can verify that they missed nothing. */
export const lastChange = table<[map: string], number>('map.last');
/** The maps with a deadline, each with the change that had emptied it then. */
const emptied = table<[map: string], readonly [version: number, node: NodeId]>('map.emptied');
const keepEmptyMs = 600_000;

export const accessMap = 'quorate/access';

export class MapReducer implements RowReducer<MapCommand, MapQuery> {
  readonly name = 'map';
  readonly commands = mapCommand;
  readonly queries = mapQuery;

  quotaClassOf({ kind, name }: MapCommand, follows: Follows): QuotaClass {
    const accessReserve = follows(primitiveRules.accessReserve);
    if (kind !== 'map.set') return 'end';
    return accessReserve && name === accessMap ? 'open' : 'new';
  }

  apply(command: MapCommand, context: RowCommandContext): Answer {
    const { name, key, ifVersion } = command;
    const { rows } = context;
    const present = rows.get(entries, [name, key]);
    if (ifVersion !== undefined && ifVersion !== (present?.[1] ?? 0)) return conflict(key, ifVersion, present);
    const value = command.kind === 'map.set' ? command.value : undefined;
    if (value === undefined && present === undefined) return done(false);
    if (value !== undefined && !isStoredValue(value)) return refused('INVALID_ARGUMENT', { reason: 'not-encoded' });
    const payer = { node: context.client, name };
    const [previous, version] = [rows.get(lastChange, [name]) ?? 0, context.nextToken()];
    const subject = command.kind === 'map.set' ? command.subject : undefined;
    if (command.kind === 'map.set' && !command.hasBegun) context.limitTo(subject);
    rows.put(lastChange, [name], version, payer);
    if (value === undefined) rows.delete(entries, [name, key]);
    else
      rows.put(entries, [name, key], [value, version], { node: payer.node, name, share: shareIn(name, key, subject) });
    context.emit(topicOf(name), { key, version, previous, ...(value !== undefined && { value }) });
    if (value === undefined && context.follows(primitiveRules.dropsEmptyMaps))
      watchIfEmpty(name, version, payer.node, context);
    return done(value === undefined || version);
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    const { rows } = context;
    const name = String(key);
    const [version, node] = rows.get(emptied, [name]) as readonly [number, NodeId];
    const latest = rows.get(lastChange, [name]) ?? 0;
    rows.delete(emptied, [name]);
    if (latest === version) rows.delete(lastChange, [name]);
    else watchIfEmpty(name, latest, node, context);
  }

  query(query: MapQuery, rows: RowReader): Answer {
    if (query.kind === 'map.get') return done(rows.get(entries, [query.name, query.key]));
    const last = rows.get(lastChange, [query.name]) ?? 0;
    return done(query.kind === 'map.last' ? last : { last, ...page(rows, query) });
  }
}

function watchIfEmpty(name: string, version: number, node: NodeId, { rows, schedule, time }: RowContext): void {
  if (rows.first(entries, [name]) !== undefined || rows.has(emptied, [name])) return;
  rows.put(emptied, [name], [version, node], { node, name });
  schedule({ at: time + keepEmptyMs, key: name, kind: 'retention' }, { node, name });
}

const shareIn = (map: string, key: string, subject: string | undefined): Share | undefined =>
  subject !== undefined && isAnswersMap(map)
    ? shareOf(subject, 'answers', map, key.slice(0, key.indexOf('.') + 1))
    : shareOf(subject, 'entry', map, key);

export const topicOf = (map: string): string => `map/${map}`;

function conflict(key: string, expected: number, present: Entry | undefined): Answer {
  const data = { key, expected, actual: present?.[1] ?? 0 };
  return refused('CONFLICT', present === undefined ? data : { ...data, value: present[0] });
}

/** A large value counts with its own size, because the client loads the values of a page. */
function page(rows: RowReader, { name, prefix, after, limit }: MapQuery & { kind: 'map.page' }): Omit<MapPage, 'last'> {
  const found: MapPage['entries'] = [];
  const bounds = { from: [name, prefix], after: after === undefined ? undefined : ([name, after] as const) } as const;
  let bytes = 0;
  for (const [[, key], [value, version]] of rows.range(entries, [name], bounds)) {
    if (!key.startsWith(prefix)) break;
    bytes += 64 + 3 * key.length + valueBytes(value);
    const isFull = found.length === limit || (bytes > maxPageBytes && found.length > 0);
    if (isFull) return { entries: found, next: found.at(-1)?.[0] };
    found.push([key, value as Uint8Array<ArrayBuffer>, version]);
  }
  return { entries: found, next: undefined };
}

// Schemas for clients.

/** Undefined if the entry was deleted. */
const storedValue = v.optional(v.instance(Uint8Array));

export const storedSchema = v.tuple([v.instance(Uint8Array), integer]);
export const conflictSchema = v.object({ actual: integer, value: storedValue });
export const pageSchema = v.object({
  last: integer,
  entries: v.array(v.tuple([v.string(), v.instance(Uint8Array), integer])),
  next: v.optional(v.string()),
});
export type MapPage = v.InferOutput<typeof pageSchema>;
/** `previous` is the version of the map's previous change. */
export const changeSchema = v.object({ key: v.string(), version: integer, previous: integer, value: storedValue });

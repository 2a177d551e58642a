/**
 * Maps with versioned entries. A version is the token of the change that wrote the entry. So it is never reused, even
 * for a key that is deleted and created again. Each event names the map's previous change, so listeners detect gaps.
 */
import * as v from 'valibot';
import { byKey, byText, Sorted } from '../../base/collections/sorted.ts';
import { decodePayload } from '../../base/encoding/codec.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import * as mapRows from '../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { refused, tooMany } from '../../protocols/coordination/primitives/atoms/refusals.ts';
import { type Answer, type Context, done } from '../../protocols/store/machine/context.ts';
import { maxNameLength, maxThings, maxValueBytes } from '../../protocols/store/machine/limits.ts';
import type { Reducer } from '../../protocols/store/machine/reducer.ts';
import type { Converter } from '../../protocols/store/machine/row-reducer.ts';
import { bytes, name, whole } from '../../protocols/store/machine/shapes.ts';

/** The most entries in one page. */
const maxPageEntries = 1_000;
/** The most bytes of keys and values in a page, well below the answer limit. The first entry is always included. */
const maxPageBytes = 64 * 1024;

const key = v.pipe(v.string(), v.maxLength(maxNameLength));
const value = bytes(maxValueBytes);
const version = whole();

const mapCommand = v.variant('kind', [
  v.strictObject({ kind: v.literal('map.set'), name, key, value, ifVersion: v.optional(version) }),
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
  /** The version of the latest change of any entry; 0 before the first. */
  v.strictObject({ kind: v.literal('map.last'), name }),
]);
const mapSnapshot = v.array(v.strictTuple([name, version, v.array(v.strictTuple([key, bytes(), version]))]));

type MapCommand = v.InferOutput<typeof mapCommand>;
type MapQuery = v.InferOutput<typeof mapQuery>;

interface Entry {
  readonly bytes: Uint8Array;
  readonly version: number;
}

interface Table {
  last: number;
  readonly entries: Map<string, Entry>;
  readonly keys: Sorted<string>;
}

function stored(key: string, entries: ReadonlyMap<string, Entry>): Value {
  const { bytes, version } = entries.get(key) as Entry;
  return [key, bytes, version];
}

/** Returns an upper bound on the encoded size of an entry. */
const costOf = (key: string, bytes: Uint8Array): number => costOfMap(key) + bytes.length;
const costOfMap = (of: string): number => 64 + 3 * of.length;

export class MapReducer implements Reducer<MapCommand, MapQuery> {
  readonly name = 'map';
  readonly maxStateBytes = 44 << 20;
  readonly commands = mapCommand;
  readonly queries = mapQuery;
  readonly countsBytes = true;
  readonly #tables = new Map<string, Table>();
  #bytes = 0;

  apply(command: MapCommand, context: Context): Answer {
    const present = this.#tables.get(command.name)?.entries.get(command.key);
    const { ifVersion } = command;
    if (ifVersion !== undefined && ifVersion !== (present?.version ?? 0))
      return conflict(command.key, ifVersion, present);
    return command.kind === 'map.set' ? this.#set(command, present, context) : this.#delete(command, present, context);
  }

  query(query: MapQuery): Answer {
    const table = this.#tables.get(query.name);
    if (query.kind === 'map.last') return done(table?.last ?? 0);
    if (query.kind === 'map.page') return done(page(table, query));
    const entry = table?.entries.get(query.key);
    return done(entry && [entry.bytes, entry.version]);
  }

  snapshot(): Value {
    const tables = [...this.#tables].sort(byKey);
    return tables.map(([of, { last, entries, keys }]) => [of, last, keys.all().map((one) => stored(one, entries))]);
  }

  restore(snapshot: Value): void {
    const tables = v.parse(mapSnapshot, snapshot);
    this.#tables.clear();
    this.#bytes = 0;
    for (const [of, last, listed] of tables) {
      const keys = listed.map(([one]) => one);
      const table: Table = { last, entries: new Map(), keys: new Sorted(byText, keys) };
      for (const [one, bytes, at] of listed) {
        table.entries.set(one, { bytes, version: at });
        this.#bytes += costOf(one, bytes);
      }
      this.#tables.set(of, table);
      this.#bytes += costOfMap(of);
    }
  }

  #set({ name, key, value }: MapCommand & { kind: 'map.set' }, present: Entry | undefined, context: Context): Answer {
    if (!decodePayload(value).ok) return refused('INVALID_ARGUMENT', { reason: 'not-encoded' });
    const known = this.#tables.get(name);
    if (known === undefined && this.#tables.size >= maxThings) {
      return tooMany('maps', maxThings);
    }
    const before = present === undefined ? 0 : costOf(key, present.bytes);
    const grown = costOf(key, value) - before + (known === undefined ? costOfMap(name) : 0);
    if (grown > 0 && this.#bytes + grown > context.maxBytes) {
      return tooMany('map-bytes', context.maxBytes);
    }
    const table = known ?? { last: 0, entries: new Map(), keys: new Sorted(byText) };
    const version = context.nextToken();
    context.emit(topicOf(name), { key, version, previous: table.last, value });
    table.last = version;
    table.entries.set(key, { bytes: value, version });
    if (present === undefined) table.keys.add(key);
    this.#tables.set(name, table);
    this.#bytes += grown;
    return done(version);
  }

  #delete(command: MapCommand & { kind: 'map.delete' }, present: Entry | undefined, context: Context): Answer {
    const table = this.#tables.get(command.name);
    if (present === undefined || table === undefined) return done(false);
    const previous = table.last;
    // An empty map is kept, so that listeners can verify that they missed nothing.
    table.last = context.nextToken();
    table.entries.delete(command.key);
    table.keys.delete(command.key);
    this.#bytes -= costOf(command.key, present.bytes);
    context.emit(topicOf(command.name), { key: command.key, version: table.last, previous });
    return done(true);
  }
}

const topicOf = (map: string): string => `map/${map}`;

function conflict(key: string, expected: number, present: Entry | undefined): Answer {
  const data = { key, expected, actual: present?.version ?? 0 };
  return refused('CONFLICT', present === undefined ? data : { ...data, value: present.bytes });
}

function page(table: Table | undefined, query: MapQuery & { kind: 'map.page' }): Value {
  const entries: Value[] = [];
  let bytes = 0;
  let next: string | undefined;
  for (const key of table?.keys.from(query.prefix, query.after) ?? []) {
    if (!key.startsWith(query.prefix)) break;
    const entry = table?.entries.get(key) as Entry;
    bytes += costOf(key, entry.bytes);
    const full = entries.length === query.limit || (bytes > maxPageBytes && entries.length > 0);
    if (full) {
      next = (entries.at(-1) as [string])[0];
      break;
    }
    entries.push([key, entry.bytes, entry.version]);
  }
  return { last: table?.last ?? 0, entries, next };
}

export const convertMaps: Converter = (snapshot, _deadlines, { rows }) => {
  for (const [name, last, listed] of v.parse(mapSnapshot, snapshot)) {
    // Format 5 did not record who wrote an entry.
    const payer = { node: '' as NodeId, name };
    rows.put(mapRows.lastChange, [name], last, payer);
    for (const [key, ...entry] of listed) rows.put(mapRows.entries, [name, key], entry, payer);
  }
};

/** Adds to the reducer of maps what mirrors need: logs at the hub, and writes of many entries at a site. */

import * as v from 'valibot';
import { valueBytes } from '../../../../base/encoding/value-reference.ts';
import {
  entries,
  lastChange,
  type MapCommand,
  type MapQuery,
  type MapReducer,
} from '../../../../protocols/coordination/primitives/atoms/map-reducer.ts';
import {
  type Answer,
  done,
  type Follows,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  refused,
  since,
  table,
} from '../../../../protocols/store/declare.ts';
import { linkRules } from '../../validator/rules.ts';
import { differenceOf, fingerprintsOf } from './comparison.ts';
import {
  append,
  beginLogs,
  changesOf,
  dropTombstone,
  endLogIfGone,
  headsOf,
  isLogged,
  noticesIn,
  notify,
  onRestored,
} from './log.ts';
import { isMirrorable, isOfVariable } from './names.ts';
import { type MirrorCommand, type MirrorQuery, mirrorCommand, mirrorQuery } from './requests.ts';

type Command = MapCommand | MirrorCommand;
type Query = MapQuery | MirrorQuery;

const mirrored = table<[name: 'bytes' | 'tokens'], number>('map.mirrored');
/** An upper bound on the overhead of a row, besides its map's name, its key and its value. */
const rowBytes = 128;

const sizeOf = (name: string, key: string, value: Uint8Array | undefined): number =>
  value === undefined ? 0 : rowBytes + 2 * (name.length + key.length) + valueBytes(value);

export class MirroredMaps implements RowReducer<Command, Query> {
  readonly name = 'map';
  readonly commands: v.GenericSchema<unknown, Command>;
  readonly queries: v.GenericSchema<unknown, Query>;
  readonly #maps: MapReducer;

  constructor(maps: MapReducer) {
    this.#maps = maps;
    this.commands = v.variant('kind', [...maps.commands.options, ...mirrorCommand.options.map((one) => since(9, one))]);
    this.queries = v.variant('kind', [...maps.queries.options, ...mirrorQuery.options.map((one) => since(9, one))]);
  }

  quotaClassOf(command: Command, follows: Follows): QuotaClass {
    if (command.kind === 'map.track') return 'open';
    return command.kind === 'map.write' ? 'new' : this.#maps.quotaClassOf(command, follows);
  }

  apply(command: Command, context: RowCommandContext): Answer {
    if (command.kind === 'map.write') return this.#write(command, context);
    if (command.kind !== 'map.track') return this.#change(command, context);
    beginLogs(command.names, context);
    return done();
  }

  query(query: Query, rows: RowReader): Answer {
    switch (query.kind) {
      case 'map.mirrored':
        return done(rows.get(mirrored, ['bytes']) ?? 0);
      case 'map.notices':
        return done(noticesIn(rows));
      case 'map.heads':
        return done(headsOf(rows, query));
      case 'map.changes':
        return done(changesOf(rows, query));
      case 'map.fingerprints':
        return done(fingerprintsOf(rows, query));
      case 'map.difference':
        return done(differenceOf(rows, query));
      default:
        return this.#maps.query(query, rows);
    }
  }

  expire(deadline: RowDeadline, context: RowContext): void {
    if (deadline.kind === 'spare') {
      dropTombstone(deadline, context);
      return;
    }
    this.#maps.expire(deadline, context);
    endLogIfGone(String(deadline.key), context);
  }

  recovered(context: RowContext): void {
    onRestored(context);
  }

  tokensOfCopies(rows: RowReader): number {
    return rows.get(mirrored, ['tokens']) ?? 0;
  }

  #change(command: MapCommand, context: RowCommandContext): Answer {
    const { rows } = context;
    if (noticesIn(rows) === undefined) return this.#maps.apply(command, context);
    const { name, key } = command;
    const isNew = isMirrorable(name) && !rows.has(lastChange, [name]);
    const replaced = isLogged(rows, name) && {
      version: rows.get(entries, [name, key])?.[1] ?? 0,
      isPersonal: rows.subjectOf(entries, [name, key]) !== undefined,
    };
    const answer = this.#maps.apply(command, context);
    if (!answer.ok || answer.value === false) return answer;
    if (replaced) append(name, key, replaced, context);
    if (replaced || isNew || isOfVariable(name, key)) notify(name, key, context);
    return answer;
  }

  #write(command: MirrorCommand & { kind: 'map.write' }, context: RowCommandContext): Answer {
    const { rows, client } = context;
    const { along, ifVersion, maxMirrored } = command;
    const actual = rows.get(entries, [command.name, command.key])?.[1] ?? 0;
    if (actual !== ifVersion) return refused('CONFLICT', { key: command.key, expected: ifVersion, actual });
    const others = along?.changes.map(([key, value]) => ({ name: along.name, key, value })) ?? [];
    let answer = done();
    let added = 0;
    let tokens = 0;
    for (const write of [...others, command]) {
      const { name, key, value } = write;
      const present = rows.get(entries, [name, key])?.[0];
      // Skip unchanged values. A site may fetch a change twice, and its watchers must see it once.
      if (write !== command && present && value && Buffer.compare(present, value) === 0) continue;
      added += sizeOf(name, key, value) - sizeOf(name, key, present);
      answer = this.#change(value ? { kind: 'map.set', name, key, value } : { kind: 'map.delete', name, key }, context);
      if (!answer.ok) return answer;
      // Each change takes one token, as the entry's version.
      if (answer.value !== false) tokens += 1;
    }
    if (context.follows(linkRules.formerGroups))
      rows.put(mirrored, ['tokens'], this.tokensOfCopies(rows) + tokens, { node: client, name: command.name });
    if (maxMirrored === undefined) return answer;
    const total = (rows.get(mirrored, ['bytes']) ?? 0) + added;
    if (added > 0 && total > maxMirrored) return refused('LIMIT_EXCEEDED', { limit: maxMirrored });
    rows.put(mirrored, ['bytes'], total, { node: client, name: command.name });
    return answer;
  }
}

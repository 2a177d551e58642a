/** Answers the queries of an export from the rows of other reducers. Each reads a bounded number, and fits into a reply. */
import * as v from 'valibot';
import { hasDocument, heads, isAgent, namesIn, ownersOf } from '../../../agents/shared/documents/store.ts';
import { listsOf, pageOfItems, revisionOfList } from '../../../agents/shared/states/list-rows.ts';
import { chains } from '../../../agents/shared/states/patch-rows.ts';
import { exists, inputs, pageOfSaves, savesOf, subjectOfBase } from '../../../agents/shared/states/saves.ts';
import { inRank } from '../../../agents/shared/states/version-vector.ts';
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { Value } from '../../../base/value.ts';
import { entries } from '../../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { counters, sequences } from '../../../protocols/coordination/primitives/atoms/number-reducers.ts';
import {
  type Answer,
  type ChargedRows,
  done,
  type QuotaClass,
  type RowReducer,
} from '../../../protocols/store/declare.ts';
import { isGuest } from '../../../work/gone.ts';
import { alarmsOf } from '../../../work/schedules/alarm-names.ts';
import { inputs as calls, schedules } from '../../../work/schedules/store.ts';
import { firstOpenOf } from '../../../work/workflows/journal/rows/fair-queue.ts';
import { revisionOfAgent } from '../format/revision.ts';
import { type ExportQuery, exportQueries, maxAgents } from './export-queries.ts';

type QueryOf<Verb extends string> = Extract<ExportQuery, { kind: `exports.${Verb}` }>;

const pageItems = 250;
const pageBytes = 120 << 10;
/** An agent brings so much of its alarms, and of its lists. With the largest state and input, it still fits a page. */
const broughtBytes = 24 << 10;

export class ExportsReducer implements RowReducer<never, ExportQuery> {
  readonly name = 'exports';
  readonly commands = v.variant('kind', []);
  readonly queries = exportQueries;

  quotaClassOf(command: never): QuotaClass {
    return command;
  }

  apply(command: never): Answer {
    return command;
  }

  query(query: ExportQuery, rows: ChargedRows): Answer {
    switch (query.kind) {
      case 'exports.ids': {
        const { found, next } = pageOfSaves(rows, query.prefix, query.after, 2 * maxAgents);
        return done({ ids: [...found.keys()], next });
      }
      case 'exports.agents':
        return done(pageOf(query.ids.values().map((id) => agentIn(rows, id))));
      case 'exports.alarms':
        return done(pageOf(alarmsIn(rows, query.id, query.after)));
      case 'exports.items': {
        const { id, list, revision, start, end } = query;
        return done(revisionOfList(rows, id, list) === revision ? pageOfItems(rows, id, list, start, end) : []);
      }
      case 'exports.documents':
        return done(pageOf(documentsIn(rows, query)));
      case 'exports.entries':
        return done(pageOf(entriesIn(rows, query)));
      default:
        return done(pageOf(numbersIn(rows, query)));
    }
  }
}

/** Takes the items that fit, and deducts them from `room`. */
function pageOf(all: Iterable<Value>, room = { bytes: pageBytes }): { items: Value[]; hasMore: boolean } {
  const items: Value[] = [];
  for (const item of all) {
    room.bytes -= encodeValue(item).length;
    if (room.bytes < 0 || items.length === pageItems) return { items, hasMore: true };
    items.push(item);
  }
  return { items, hasMore: false };
}

function agentIn(rows: ChargedRows, id: string): Value {
  const [winner, loser] = inRank(savesOf(rows, id).filter(exists));
  if (winner === undefined || isGuest(rows, id)) return undefined;
  const { kind, savedAt, state, isPatched } = winner;
  const room = { bytes: broughtBytes };
  const lists = listsOf(rows, id).map(([name, length]) => ({
    name,
    length,
    revision: revisionOfList(rows, id, name),
    segments: room.bytes > 0 ? pageOf(pageOfItems(rows, id, name, 0, length), room).items : [],
  }));
  return {
    id,
    revision: revisionOfAgent(rows, id),
    save: { kind, savedAt, state, isPatched },
    subject: isPatched ? rows.get(chains, [id])?.subject : subjectOfBase(rows, id),
    input: rows.get(inputs, [id]),
    lists,
    alarms: pageOf(alarmsIn(rows, id, ''), { bytes: broughtBytes }),
    hasDocuments: hasDocument(rows, id),
    hasOpenCalls: firstOpenOf(rows, id) !== undefined,
    hasConflict: loser !== undefined,
  };
}

function* alarmsIn(rows: ChargedRows, id: string, after: string): Generator<Value, void> {
  const prefix = alarmsOf(id);
  for (const [[name], { definition, isPaused, subject }] of rows.range(schedules, [], { after: [prefix + after] })) {
    if (!name.startsWith(prefix)) return;
    yield {
      name: name.slice(prefix.length),
      timing: definition.timing,
      call: rows.get(calls, [name]),
      isPaused,
      subject,
    };
  }
}

function* documentsIn(rows: ChargedRows, { prefix, after, also }: QueryOf<'documents'>): Generator<Value, void> {
  const describe = (name: string): Value => ({
    name,
    owner: ownersOf(rows, name).find((id) => isAgent(rows, id)),
    subject: rows.subjectOf(heads, [name]),
    bytes: rows.get(heads, [name])?.bytes,
  });
  if (also !== undefined && after === undefined && rows.has(heads, [also])) yield describe(also);
  yield* namesIn(rows, prefix, after).map(describe);
}

function* entriesIn(rows: ChargedRows, { prefix, after }: QueryOf<'entries'>): Generator<Value, void> {
  for (const [[map, key], [value, version]] of rows.range(entries, [], { from: [prefix], after })) {
    if (!map.startsWith(prefix)) return;
    yield { map, key, value, version, subject: rows.subjectOf(entries, [map, key]) };
  }
}

function* numbersIn(rows: ChargedRows, { of, prefix, after = '' }: QueryOf<'numbers'>): Generator<Value, void> {
  const numbers = of === 'counter' ? counters : sequences;
  for (const [[name], value] of rows.range(numbers, [], { from: [prefix], after: [after] })) {
    if (!name.startsWith(prefix)) return;
    yield { name, value, subject: rows.subjectOf(numbers, [name]) };
  }
}

/** Stores the operations log of one home. An index of words spares `inspect` and each erasure a scan. */

import type { LoggedOperation } from '../../base/access/attribution.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import {
  type Answer,
  done,
  type Payer,
  personPrefix,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  since,
  table,
} from '../../protocols/store/declare.ts';
import { type Command, commands, type Query, queries } from './commands.ts';
import { hasName, withoutName, wordsIn } from './names.ts';

const dayMs = 86_400_000;
/** Code may delete an agent for each request, so its entries last only as long as runs do. */
const keptMs = { byPerson: 400 * dayMs, byCode: 7 * dayMs };
/**
 * Entries in the operations log for one client with a grant, in each home. A further one replaces the oldest.
 * @limit Clients and HTTP
 */
export const maxOfClient = 500;
/** A page ends after this many rows, or once its texts have this many characters. */
const maxPageRows = 200;
const maxPageLength = 16_000;

interface Entry extends LoggedOperation {
  readonly id: string;
  readonly expiresAt: number;
}

const entries = table<[number: number], Entry>('operations.entry');
/** The items of larger changes are kept apart, so that a million of them do not bury the other entries. */
const items = table<[number: number], Entry>('operations.item');
/** Has the words of each entry, its id, and its whole `by`. */
const index = table<[term: string, number: number]>('operations.term');

/** A longer term would not fit into a key. */
const keyOf = (term: string): string => term.slice(0, 200).toWellFormed();
/** An item is not under its whole `by`, so that it pushes out none of a client's entries. */
const termsOf = ({ id, target, by = id, partOf }: Entry): string[] =>
  [id, partOf ? id : by, ...wordsIn(`${target} ${by}`)].map(keyOf);
const tableOf = ({ partOf }: Entry): typeof entries => (partOf === undefined ? entries : items);
const find = (rows: RowReader, number: number): Entry | undefined =>
  rows.get(entries, [number]) ?? rows.get(items, [number]);
const payerOf = (node: NodeId): Payer => ({ node, name: 'log' });
const deadlineOf = (number: number, { expiresAt }: Entry): RowDeadline => ({
  at: expiresAt,
  key: number,
  kind: 'spare',
});
const isClient = (by: string | undefined): boolean => by?.startsWith(personPrefix) === true;

export class OperationsLogReducer implements RowReducer<Command, Query> {
  readonly name = 'operations';
  readonly commands = since(10, commands);
  readonly queries = since(10, queries);

  /** What an operator does about a full quota is recorded in its reserve. */
  quotaClassOf(command: Command): QuotaClass {
    if (command.kind === 'operations.redact') return 'end';
    return command.by === undefined || command.partOf !== undefined || isClient(command.by) ? 'new' : 'open';
  }

  apply(command: Command, context: RowCommandContext): Answer {
    if (command.kind === 'operations.record') record(command, context);
    else redact(command.number, command.name, context);
    return done();
  }

  query({ about, after = Number.MAX_SAFE_INTEGER }: Query, rows: RowReader): Answer {
    const found = [];
    let rowsLeft = maxPageRows;
    let room = maxPageLength;
    for (const number of candidates(rows, about, after)) {
      const { at, node, verb, target, by, reason, partOf } = find(rows, number) as Entry;
      if (about === undefined || hasName(target, about) || hasName(by ?? '', about)) {
        found.push({ number, at, node, verb, target, by, reason, ...(partOf && { partOf }) });
        room -= [node, verb, target, by, reason, partOf].join().length;
      }
      if (--rowsLeft === 0 || room <= 0) return done({ entries: found, next: number });
    }
    return done({ entries: found });
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    remove(Number(key), context);
  }
}

/** Yields falling numbers. Of the words of an id, the last is usually the rarest. */
function candidates(rows: RowReader, about: string | undefined, after: number): Iterable<number> {
  const word = wordsIn(about ?? '').at(-1);
  if (word === undefined) return rows.range(entries, [], { after: [after], reverse: true }).map(([[number]]) => number);
  const term = keyOf(word);
  return rows.range(index, [term], { after: [term, after], reverse: true }).map(([[, number]]) => number);
}

function record(
  { id, verb, target, by, reason, partOf }: Command & { kind: 'operations.record' },
  context: RowCommandContext,
): void {
  const { rows, time, date, client: node } = context;
  if (rows.first(index, [keyOf(id)]) !== undefined) return;
  if (by !== undefined && isClient(by) && partOf === undefined) makeRoomFor(by, context);
  const expiresAt = time + (by === undefined || partOf !== undefined ? keptMs.byCode : keptMs.byPerson);
  const entry = { id, at: date, node, verb, target, by, reason, partOf, expiresAt };
  const number = context.nextToken();
  put(number, entry, context);
  context.schedule(deadlineOf(number, entry), payerOf(node));
}

/** Entries do not count against a client's limits, so their number is bounded instead. */
function makeRoomFor(client: string, context: RowContext): void {
  const [oldest] = context.rows.range(index, [keyOf(client)], { reverse: true }).drop(maxOfClient - 1);
  if (oldest === undefined) return;
  const [[, number]] = oldest;
  context.unschedule(deadlineOf(number, remove(number, context)));
}

/** The entry stays, so that an erasure cannot hide what an operator has done. */
function redact(number: number, name: string, context: RowContext): void {
  if (find(context.rows, number) === undefined) return;
  const entry = remove(number, context);
  const by = entry.by === personPrefix + name ? withoutName(entry.by, name) : entry.by;
  const target = withoutName(entry.target, name);
  const reason = by === entry.by && target === entry.target ? entry.reason : undefined;
  put(number, { ...entry, by, target, reason, partOf: entry.partOf && withoutName(entry.partOf, name) }, context);
}

function put(number: number, entry: Entry, { rows }: RowContext): void {
  rows.put(tableOf(entry), [number], entry, payerOf(entry.node));
  for (const term of new Set(termsOf(entry))) rows.put(index, [term, number], true, payerOf(entry.node));
}

function remove(number: number, { rows }: RowContext): Entry {
  const entry = find(rows, number) as Entry;
  rows.delete(tableOf(entry), [number]);
  for (const term of new Set(termsOf(entry))) rows.delete(index, [term, number]);
  return entry;
}

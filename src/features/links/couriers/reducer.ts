/**
 * The rows of a courier: of a site in its home, and of a hub in its root. They also have what the mesh has sealed itself,
 * and what it has not opened yet.
 *
 * Couriers get a tenth of the group's quota. Each sender is held to what is still free of that, and to half as much for
 * one receiver. So neither a busy sender nor an absent receiver takes the room of the others.
 */
import { valueBytes } from '../../../base/encoding/value-reference.ts';
import { noNode } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import {
  type Answer,
  done,
  type Fill,
  type Payer,
  type QuotaClass,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  since,
  table,
} from '../../../protocols/store/declare.ts';
import { isSameSeries, type Label, merged, type Stream, type StreamKey, type Want } from './bag.ts';
import {
  batchOverhead,
  type Command,
  commands,
  couriersTopic,
  type Holding,
  type Load,
  pageSize,
  type Query,
  queries,
} from './commands.ts';

/**
 * The share of a group's `quotaBytes` that it gives to sealed messages, in percent. Further ones wait at their sender.
 * @limit Links
 */
const carriedPercent = 10;
/** About what the rows of a stream take, with its receipt. */
const streamOverhead = 1_024;
/** A page of batches ends before it exceeds this, so that one command can store it. */
const pageBytes = 40 * 1024;
const deletedAtOnce = 200;

type Sum = readonly [bytes: number, messages: number];

interface StreamRow {
  readonly stream: Stream;
  /** The token under which the batches of its series are stored. */
  readonly token: number;
  readonly change: number;
  readonly receipt?: Uint8Array | undefined;
  /** Of all batches that the series has had here, and of those that a receipt has passed. */
  readonly taken: Sum;
  readonly passed: Sum;
}

type RowKey = readonly [crew: string, from: string, to: string, id: string];

const streams = table<RowKey, StreamRow>('couriers.stream');
/** Each batch has the stream's `taken` up to it, so that a receipt need not read the batches that it passes. */
const batches = table<[token: number, end: number], readonly [sealed: Uint8Array, taken: Sum]>('couriers.batch');
const changes = table<[crew: string, change: number], RowKey>('couriers.change');
/** The bytes from a sender to a receiver. An empty name stands for all. */
const used = table<[from: string, to: string], number>('couriers.used');
const loads = table<[from: string, to: string], Load>('couriers.load');

const payer: Payer = { node: noNode, name: 'couriers' };
const nothing: Sum = [0, 0];

const keyOf = (crew: string, { from, to, id }: StreamKey): RowKey => [crew, from, to, id];
const heldIn = ({ taken, passed }: StreamRow): Sum => [taken[0] - passed[0], taken[1] - passed[1]];
const quotaOf = ({ quota }: Fill): number => Math.floor((quota * carriedPercent) / 100);

export class CouriersReducer implements RowReducer<Command, Query> {
  readonly name = 'couriers';
  readonly commands = since(11, commands);
  readonly queries = since(11, queries);

  quotaClassOf(command: Command): QuotaClass {
    if (command.kind === 'couriers.drop') return 'end';
    return command.items.some(({ label }) => label.kind === 'batch' && label.messages > 0) ? 'new' : 'open';
  }

  apply(command: Command, context: RowContext): Answer {
    if (command.kind === 'couriers.put')
      return done(command.items.every(({ label, sealed }) => put(context, command.crew, label, sealed)));
    const key = keyOf(command.crew, command.stream);
    const row = context.rows.get(streams, key);
    if (row?.change === command.change) save(context, key, row, undefined);
    return done();
  }

  query(query: Query, rows: RowReader, fill: Fill): Answer {
    switch (query.kind) {
      case 'couriers.changes': {
        const later = rows.range(changes, [query.crew], { after: [query.crew, query.after] }).take(pageSize);
        return done(Array.from(later, ([[, change], key]) => ({ stream: rows.get(streams, key)?.stream, change })));
      }
      case 'couriers.streams':
        return done(query.streams.map((one) => holdingOf(rows, fill, keyOf(query.crew, one))));
      case 'couriers.items':
        return done(itemsOf(rows, rows.get(streams, keyOf(query.crew, query.stream)), query.want));
      case 'couriers.loads': {
        const page = Array.from(rows.range(loads, [], query).take(pageSize), ([, load]) => load);
        return done({ loads: page, used: rows.get(used, ['', '']) ?? 0, quota: quotaOf(fill) });
      }
    }
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    deleteBatches(context, ...(JSON.parse(key as string) as [number, number]));
  }
}

function holdingOf(rows: RowReader, fill: Fill, key: RowKey): Holding {
  const [, from, to] = key;
  const row = rows.get(streams, key);
  const usedBy = (...parties: [string, string]): number => rows.get(used, parties) ?? 0;
  const free = quotaOf(fill) - usedBy('', '');
  const room = Math.floor(Math.min((free - usedBy(from, '')) / 2, (free - 2 * usedBy(from, to)) / 3));
  const [bytes] = row === undefined ? nothing : heldIn(row);
  return { stream: row?.stream, bytes, room: room - (row === undefined ? streamOverhead : 0) };
}

/** Returns false if there is no room. */
function put(context: RowContext, crew: string, label: Label, sealed: Uint8Array): boolean {
  const { rows, fill, nextToken } = context;
  const key = keyOf(crew, label);
  const held = rows.get(streams, key);
  const stream = merged(held?.stream, label);
  if (stream === undefined) return true;
  const same = isSameSeries(label, held?.stream) ? held : undefined;
  const bytes = label.kind === 'batch' ? valueBytes(sealed) + batchOverhead : 0;
  const growth = bytes - (held !== undefined && same === undefined ? heldIn(held)[0] : 0);
  // What only asks for the cursor frees the others, so it always has room in a stream that exists.
  const isLoad = held === undefined || (label.kind === 'batch' && label.messages > 0);
  if (isLoad && growth > holdingOf(rows, fill, key).room) return false;

  const row = {
    token: same?.token ?? nextToken(),
    taken: nothing,
    passed: nothing,
    ...same,
    stream,
    change: nextToken(),
  };
  if (label.kind === 'batch') {
    const taken: Sum = [row.taken[0] + bytes, row.taken[1] + label.messages];
    rows.put(batches, [row.token, label.end], [sealed, taken], payer);
    save(context, key, held, { ...row, taken });
  } else {
    const through = label.isStuck ? Number.MAX_SAFE_INTEGER : label.through;
    const [, last] = rows.first(batches, [row.token], { from: [row.token, through], reverse: true }) ?? [];
    const passed = last?.[1] ?? row.passed;
    deleteBatches(context, row.token, through);
    save(context, key, held, { ...row, passed, receipt: sealed });
  }
  return true;
}

function save(context: RowContext, key: RowKey, before: StreamRow | undefined, row: StreamRow | undefined): void {
  const { rows, date, emit } = context;
  const [crew, from, to] = key;
  if (before !== undefined) rows.delete(changes, [crew, before.change]);
  if (before !== undefined && before.token !== row?.token)
    deleteBatches(context, before.token, Number.MAX_SAFE_INTEGER);
  if (row === undefined) rows.delete(streams, key);
  else {
    rows.put(streams, key, row, payer);
    rows.put(changes, [crew, row.change], key, payer);
  }
  const [[bytesBefore, messagesBefore], [bytes, messages]] = [before, row].map((one) =>
    one ? heldIn(one) : nothing,
  ) as [Sum, Sum];
  const growth = bytes - bytesBefore + streamOverhead * (Number(row !== undefined) - Number(before !== undefined));
  for (const parties of [
    [from, to],
    [from, ''],
    ['', ''],
  ] as [string, string][]) {
    const sum = (rows.get(used, parties) ?? 0) + growth;
    if (sum === 0) rows.delete(used, parties);
    else rows.put(used, parties, sum, payer);
  }
  const load = rows.get(loads, [from, to]) ?? { from, to, messages: 0, bytes: 0, since: Math.floor(date) };
  const changed = {
    ...load,
    crew,
    messages: load.messages + messages - messagesBefore,
    bytes: load.bytes + bytes - bytesBefore,
  };
  if (changed.bytes === 0) rows.delete(loads, [from, to]);
  else rows.put(loads, [from, to], changed, payer);
  emit(couriersTopic, [crew, from, to, row?.token !== before?.token || row?.receipt !== before?.receipt]);
}

function deleteBatches(context: RowContext, token: number, through: number): void {
  const { rows, time } = context;
  const passed = rows
    .range(batches, [token])
    .take(deletedAtOnce)
    .filter(([[, end]]) => end <= through)
    .toArray();
  for (const [key] of passed) rows.delete(batches, key);
  if (passed.length === deletedAtOnce)
    context.schedule({ at: time, key: JSON.stringify([token, through]), kind: 'retention' }, payer);
}

function itemsOf(rows: RowReader, row: StreamRow | undefined, want: Want): Value {
  if (row === undefined) return undefined;
  const { stream, token, receipt } = row;
  const after = Math.max(stream.through ?? -1, want.batches?.after ?? -1);
  const later = rows.range(batches, [token], { after: [token, after] });
  const page: Uint8Array[] = [];
  let bytes = 0;
  for (const [, [sealed]] of later.take(want.batches === undefined || stream.isStuck ? 0 : pageSize)) {
    bytes += valueBytes(sealed);
    if (page.length > 0 && bytes > pageBytes) break;
    page.push(sealed);
  }
  return { stream, receipt: want.receipt ? receipt : undefined, batches: page };
}

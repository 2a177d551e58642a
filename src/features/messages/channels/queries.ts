/** Answers the queries of forwarders and of health. */

import { encodeValue } from '../../../base/encoding/codec.ts';
import type { Value } from '../../../base/value.ts';
import { pageOfNamedIn } from '../../../protocols/coordination/primitives/named.ts';
import type { Fill, RowReader } from '../../../protocols/store/declare.ts';
import { withoutChain } from '../migrate/without-chain.ts';
import { delayedOf } from './by-agent.ts';
import { batchBytes, type ChannelKey, type ChannelQuery, type ChannelState, pageSize } from './commands.ts';
import { countUnacknowledged, stateOfQueue } from './numbering.ts';
import { envelopeOf, readPage } from './pages.ts';
import { isQueued, oldestIn, queues } from './queue.ts';
import { droppedHere, droppedTo } from './reading-rows.ts';
import { refusalAhead, summaryOfAside } from './refused.ts';
import { largeBacklogs, roomOfLink } from './room.ts';
import { cursors, delayed, heads, held, heldByAge, heldCount, losses, noParcel, parcels, sent } from './rows.ts';
import { nextStep } from './sealing.ts';
import { scanDelayed } from './selecting.ts';
import { overdueCalls } from './unknown-kinds.ts';

const maxScanned = 1_000;

export function answerTo(query: ChannelQuery, rows: RowReader, fill: Fill): Value {
  switch (query.kind) {
    case 'channels.get':
      return rows.get(heads, query.channel)?.isArriving ? undefined : stateOf(rows, query.channel);
    case 'channels.list':
      return Array.from(rows.range(heads, [], query).take(pageSize), ([channel]) => summaryOf(rows, channel));
    case 'channels.read':
      return readPage(rows, query);
    case 'channels.sealing':
      return nextStep(rows, query);
    case 'channels.queued': {
      const { channel, parcel: id } = query;
      const parcel = isQueued(rows, id) ? rows.get(parcels, [id]) : undefined;
      return parcel && envelopeOf(parcel, refusalAhead(rows, channel[0], id, parcel));
    }
    case 'channels.named':
      return pageOfNamedIn(rows, delayed, query);
    case 'channels.cursor':
      return rows.get(cursors, query.source);
    case 'channels.held': {
      const [unit, since] = rows.first(heldByAge, [])?.[1] ?? [];
      return unit === undefined ? undefined : { backlog: rows.get(heldCount, []), unit, since };
    }
    case 'channels.room':
      return roomOfLink(rows, fill, query.peer, query.main);
    case 'channels.backlogs':
      return largeBacklogs(rows, fill);
    case 'channels.dropped':
      return rows.get(droppedHere, []);
    case 'channels.delayed':
      return pageOfDelayed(rows, query);
    case 'channels.delayedOf':
      return delayedOf(rows, query.agent);
    case 'channels.scanDelayed':
      return scanDelayed(rows, query);
    case 'channels.overdue':
      return overdueCalls(rows, query.unit, query.date).length > 0;
    case 'channels.units':
      return unitsAfter(rows, query.after).take(pageSize).toArray();
    case 'channels.losses':
      return Array.from(rows.range(losses, [], query).take(pageSize), ([, loss]) => loss);
  }
}

export function stateOf(rows: RowReader, channel: ChannelKey): ChannelState | undefined {
  const summary = summaryOf(rows, channel);
  const queue = stateOfQueue(rows, channel);
  return summary && queue ? { ...summary, queue } : summary;
}

/** Leaves out what only a forwarder needs. */
function summaryOf(rows: RowReader, channel: ChannelKey): ChannelState | undefined {
  const head = rows.get(heads, channel);
  if (head === undefined) return undefined;
  const { version, origin, cursor, acknowledged } = head;
  const queue = rows.get(queues, channel);
  const backlog = countUnacknowledged(rows, channel, head) + (queue?.count ?? 0);
  const oldest = queue && oldestIn(rows, channel);
  const first = rows.get(sent, [...channel, acknowledged + 1]);
  const id = first?.[0] ?? oldest?.parcel ?? noParcel;
  const date = first?.[5] ?? first?.[1];
  const since = oldest === undefined ? date : Math.min(oldest.date, date ?? oldest.date);
  const receiver = rows.get(parcels, [id])?.receiver;
  const refused = channel[1] === 'calls' ? summaryOfAside(rows, channel[0]) : undefined;
  const dropped = channel[1] === 'calls' && rows.get(droppedTo, [channel[0]]);
  return {
    channel,
    version,
    origin,
    cursor,
    acknowledged,
    backlog,
    since,
    receiver,
    refused,
    ...(dropped && { dropped }),
  };
}

function pageOfDelayed(rows: RowReader, { date, after = 0 }: ChannelQuery & { kind: 'channels.delayed' }): Value {
  const messages: Value[] = [];
  let room = batchBytes;
  let next: number | undefined;
  for (const [[id], { message, delay }] of rows.range(parcels, [], { after: [after] }).take(maxScanned)) {
    next = id;
    if (delay === undefined || delay[1] <= date) continue;
    messages.push(withoutChain(message));
    room -= encodeValue(message).length;
    if (room <= 0) break;
  }
  return { messages, next };
}

function* unitsAfter(rows: RowReader, start = ''): Generator<string, undefined> {
  const next = (after: string): string | undefined => rows.first(held, [], { after: [after] })?.[0][0];
  for (let unit = next(start); unit !== undefined; unit = next(unit)) yield unit;
}

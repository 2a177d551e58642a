/** Lists the waiting parcels by agent, so that an operator sees them, and a deleted agent does not wake itself. */

import { fieldOf } from '../../base/thrown-fields.ts';
import type { Value } from '../../base/value.ts';
import { endOfDelay, type RowContext, type RowReader, type Rows, table } from '../../protocols/store/declare.ts';
import { batchSize } from './commands.ts';
import { agentsOf, delayed, ofGroup, type Parcel, parcels, payerOf, takeParcel, toSelf, writeParcel } from './rows.ts';

/** For a deleted agent whose parcels to itself are still being dropped: the id of the last. */
const droppedUpTo = table<[agent: string], number>('channels.droppedUpTo');

/** The keys of the deadlines that go on with a long job. */
export type Sweep = { readonly dropsOf: string } | { readonly listsAfter: number };

/**
 * Delayed messages that `inspect` shows of one agent: those that were sent first.
 * @limit Agents
 */
const maxShownDelayed = 50;

export function listByAgent(rows: Rows, id: number, parcel: Parcel): void {
  const payer = payerOf(parcel);
  if (parcel.sender === parcel.receiver) rows.put(toSelf, [parcel.receiver, id], true, payer);
  if (parcel.delay !== undefined) for (const agent of agentsOf(parcel)) rows.put(delayed, [agent, id], true, payer);
}

export function delayedOf(rows: RowReader, agent: string): Value {
  const first = rows.range(delayed, [agent]).take(maxShownDelayed + 1);
  const found = [...first].flatMap(([[, id]]) => rows.get(parcels, [id]) ?? []);
  const messages = found.map(({ sender, receiver, message, delay }) => {
    const action = String(fieldOf(message, 'method'));
    return { id: String(fieldOf(message, 'id')), from: sender, to: receiver, action, at: delay?.[1] };
  });
  return { messages: messages.slice(0, maxShownDelayed), hasMore: messages.length > maxShownDelayed };
}

export const hasSentToItself = (rows: RowReader, agent: string): boolean => rows.first(toSelf, [agent]) !== undefined;

/** Returns whether a parcel only waits to be dropped with its agent. */
export const isDropped = (rows: RowReader, id: number, { sender, receiver }: Parcel): boolean =>
  sender === receiver && id <= (rows.get(droppedUpTo, [receiver]) ?? 0);

export function dropOwn(context: RowContext, agent: string): void {
  context.rows.put(droppedUpTo, [agent], context.nextToken(), ofGroup);
  dropSome(context, agent);
}

export function sweep(context: RowContext, job: Sweep): void {
  if ('dropsOf' in job) dropSome(context, job.dropsOf);
  else listStored(context, job.listsAfter);
}

function goOn({ schedule, time }: RowContext, job: Sweep): void {
  schedule({ at: time, key: JSON.stringify(job), kind: 'timer' }, ofGroup);
}

function dropSome(context: RowContext, agent: string): void {
  const { rows } = context;
  const left = rows.range(toSelf, [agent], { from: [agent, rows.get(droppedUpTo, [agent]) ?? 0], reverse: true });
  const portion = left.take(batchSize).toArray();
  for (const [[, id]] of portion) takeParcel(rows, id);
  if (portion.length < batchSize) rows.delete(droppedUpTo, [agent]);
  else goOn(context, { dropsOf: agent });
}

/** Lists a portion of the delayed parcels that an earlier format has stored. */
export function listStored(context: RowContext, after: number): void {
  const { rows, date } = context;
  const portion = rows
    .range(parcels, [], { after: [after] })
    .take(batchSize)
    .toArray();
  for (const [[id], stored] of portion) {
    if (stored.delay === undefined || endOfDelay(...stored.delay, context) <= date) continue;
    const sender = fieldOf(fieldOf(stored.message, 'sender'), 'agent') as string | undefined;
    const parcel = { sender, ...stored };
    writeParcel(rows, id, parcel);
    listByAgent(rows, id, parcel);
  }
  const [last] = portion[batchSize - 1] ?? [];
  if (last !== undefined) goOn(context, { listsAfter: last[0] });
}

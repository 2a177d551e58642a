/**
 * Lists what a former group has not delivered, in the order in which another group adopts it (`adoption.ts`). Pure.
 *
 * Only one-way messages are left over. A call that is awaited ends with its caller, and a result with its run.
 */
import type { RowReader } from '../../../protocols/store/declare.ts';
import type { Message } from '../../../work/workflows/journal/rows/message.ts';
import type { ChannelKey, Leftover, LeftoverCall } from './commands.ts';
import { endsOf } from './former-names.ts';
import { placeAt } from './head.ts';
import { entries } from './queue.ts';
import { aside, delayed, type Head, heads, held, type Parcel, parcels, sent } from './rows.ts';

/** `origin` is the former group's. What that had adopted itself keeps its own. */
export function* leftoversIn(rows: RowReader, origin: string): Generator<Leftover> {
  for (const [channel, head] of rows.range(heads, [])) {
    if (channel[1] === 'calls') yield* ofChannel(rows, channel, head, origin);
  }
  for (const [, id] of rows.range(held, [])) yield* unrouted(rows.get(parcels, [id]), origin);
  for (const [[agent, id]] of rows.range(delayed, [])) {
    const parcel = rows.get(parcels, [id]);
    if (parcel?.receiver === agent) yield* unrouted(parcel, origin);
  }
}

function* ofChannel(rows: RowReader, channel: ChannelKey, head: Head, ownOrigin: string): Generator<Leftover> {
  const { home: to, origin = ownOrigin } = endsOf(channel[0]);
  const { origin: receiver, cursor, epochs, seenRefusals, start, acknowledged } = head;
  const last = placeAt(rows, channel, head, acknowledged) ?? head.base;
  const base = { number: last.number, date: last.date, digest: last.digest };
  const callAt = (id: number): LeftoverCall | undefined => oneWayCall(rows.get(parcels, [id]));
  yield {
    kind: 'head',
    to,
    origin,
    head: { origin: receiver, cursor, base, epochs: [...epochs], seenRefusals, start },
  };

  // Refused messages come first, so that later ones for the same action stay behind them.
  for (const [, [id, refusal]] of rows.range(aside, [channel[0]])) {
    const call = callAt(id);
    if (call !== undefined) yield { kind: 'waiting', to, origin, call, refusal };
  }
  let after = base.digest;
  for (const [[, , number], row] of rows.range(sent, channel, { after: [...channel, acknowledged] })) {
    const [id, date, digest, , stamp] = row;
    yield { kind: 'row', to, origin, after, place: { number, date, digest }, stamp, call: callAt(id) };
    after = digest;
  }
  for (const [, { parcel }] of rows.range(entries, channel)) {
    const call = callAt(parcel);
    if (call !== undefined) yield { kind: 'waiting', to, origin, call };
  }
  yield { kind: 'end', to, origin };
}

/** Yields a message whose home is not known yet, unless an agent has sent it to itself. */
function* unrouted(parcel: Parcel | undefined, origin: string): Generator<Leftover> {
  const call = oneWayCall(parcel);
  if (call === undefined || call.message.sender.agent === call.receiver) return;
  yield { kind: 'waiting', origin: parcel?.origin ?? origin, call, dueAt: parcel?.delay?.[1] };
}

function oneWayCall(parcel: Parcel | undefined): LeftoverCall | undefined {
  if (parcel === undefined) return undefined;
  const { receiver, subject, action } = parcel;
  const message = parcel.message as Message;
  if (message.kind !== 'call' || message.sender.call !== undefined || message.sender.round !== undefined)
    return undefined;
  return { receiver, message, ...(subject !== undefined && { subject }), ...(action !== undefined && { action }) };
}

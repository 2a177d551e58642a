/** The tables of channels, and what other reducers may do with them. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { peerIn } from '../../../base/links/users.ts';
import type { RefusalReason } from '../../../base/reporting/link-refusals.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import { type RowContext, type RowReader, type Rows, shareOf, table } from '../../../protocols/store/declare.ts';
import { unitOf } from '../../../work/homes/names.ts';
import { addItem, type BacklogKey, itemOf, ofLink, removeItem } from '../../../work/workflows/journal/rows/backlogs.ts';
import type { ChannelKey, Envelope, Lane, Loss, Mark, Source } from './commands.ts';
import { ofGroup, payerOf } from './payers.ts';
import { unqueue } from './queue.ts';
import { listReading, unlistReading } from './reading-rows.ts';

export { ofGroup, payerOf };

/** A message at its sender. Other rows name only its id, so it is stored once, and can be erased wherever it waits. */
export interface Parcel extends Envelope {
  readonly lane: Lane;
  /** The node that pays for the rows. */
  readonly node: NodeId;
  readonly awaited?: string | undefined;
  /** The action or workflow that has sent it, if it is a call from this group. */
  readonly action?: string | undefined;
  /** The agent that has sent it. */
  readonly sender?: string | undefined;
  /** Orders the retries, which get new ids. It is set when a delay ends, or else to the id at the first refusal. */
  readonly turn?: number | undefined;
  /** The dates between which the message is delayed. */
  readonly delay?: readonly [since: number, until: number] | undefined;
  /** The origin of the former group that has left it, if it had no channel yet (`adoption.ts`). */
  readonly origin?: string;
}

/** A stretch of a channel, which begins after the row with this number and date. A restored sender begins a new one. */
export interface Epoch {
  readonly id: number;
  readonly after: number;
  readonly date: number;
  /** The newest stamp of the queue that was restored. */
  readonly queued?: string | undefined;
}

/** The queued messages up to this stamp and date have left before, in a history that the sender has forgotten. */
export interface Left {
  readonly stamp: string;
  readonly date: number;
}

export type Place = Omit<Mark, 'epoch'>;

/** The sender's side of a channel. */
export interface Head {
  readonly version: number;
  /** The receiver's origin, once that has answered. */
  readonly origin?: string | undefined;
  /** The receiver's cursor, as last seen. */
  readonly cursor: Mark;
  /** The number of the last row that need not be sent. It equals the cursor's, except just after a restore. */
  readonly acknowledged: number;
  /** How many refusals the receiver's cursors have named. */
  readonly seenRefusals?: number | undefined;
  /** The token at which the receiver's cursor last went back, across a link. Earlier receipts no longer count. */
  readonly setBackAt?: number;
  /** The newest row that has been deleted. The stored rows follow it. */
  readonly base: Place;
  /** The rows up to this one went to a receiver that has been replaced. */
  readonly start?: number | undefined;
  /** Sorted by `id` and by `after`, and never empty. */
  readonly epochs: readonly Epoch[];
  /** Set while a restored sender catches up with the cursor. */
  readonly left?: Left;
  /** The receiver is a home of this mesh, so senders need not take turns. */
  readonly isInMesh?: boolean;
  /** For the channel of a former group: the last row that was acknowledged there (`adoption.ts`). */
  readonly adoptedAfter?: number;
  /** Set while such a channel still lacks rows. */
  readonly isArriving?: true;
}

export type RowKey = readonly [...ChannelKey, number: number];
/** Where an awaited message is. */
export type AwaitedKey = readonly [to: string, lane: Lane | 'queued', numberOrTicket: number];

/**
 * A row of a channel. One with `gapUntil` has no parcel, and tells the receiver that results are lost. One from the
 * queue has its stamp, and the date `since` which it has waited.
 */
type SentRow = readonly [
  parcel: number,
  date: number,
  digest: string,
  gapUntil?: number | undefined,
  stamp?: string | undefined,
  since?: number,
];
export const noParcel = 0;

export const parcels = table<[id: number], Parcel>('channels.parcel');
export const heads = table<ChannelKey, Head>('channels.head');
export const sent = table<RowKey, SentRow>('channels.sent');
export const cursors = table<Source, Mark>('channels.cursor');
export const losses = table<readonly [to: string, kind: Loss['kind']], Loss>('channels.loss');

/**
 * The time by which a peer has regained all channels that it has opened. Without `channelRates` it is their number,
 * which reads as a time long past after the upgrade.
 */
export const cursorCharges = table<[peer: string, device: string], number>('channels.cursorCount');

/** The one-way messages that a receiver has refused. */
export const aside = table<
  [to: string, unit: string, turn: number],
  readonly [parcel: number, RefusalReason, action: string]
>('channels.aside');
/** The refused messages whose action the link may not call. Later messages for that action wait behind them. */
export const asideByAction = table<[to: string, action: string, turn: number], RefusalReason>('channels.asideByAction');
export const asideCounts = table<[to: string], number>('channels.asideCount');

/** The parcels that are *held back* until the home of their unit is known. A *unit* is the `kind/key` of a name. */
export const held = table<[unit: string, turn: number], number>('channels.held');
export const heldByAge = table<[turn: number], readonly [unit: string, since: number]>('channels.heldByAge');
export const heldCount = table<[], number>('channels.heldCount');

/** The parcels that wait for their date, under their sender and under their receiver. */
export const delayed = table<[agent: string, parcel: number]>('channels.delayed');
/** The parcels that an agent has sent to itself, until they arrive. */
export const toSelf = table<[agent: string, parcel: number]>('channels.toSelf');

export const agentsOf = ({ sender, receiver }: Parcel): string[] => [...new Set([receiver, sender ?? receiver])];

/** Returns whether the parcel was listed as delayed. */
export function unlistDelayed(rows: Rows, id: number, parcel: Parcel): boolean {
  if (parcel.delay === undefined || !rows.has(delayed, [parcel.receiver, id])) return false;
  for (const agent of agentsOf(parcel)) rows.delete(delayed, [agent, id]);
  return true;
}

export function unlistToSelf(rows: Rows, id: number, { sender, receiver }: Parcel): void {
  if (sender === receiver) rows.delete(toSelf, [receiver, id]);
}

/** The parcels whose sender expects a reply. They are kept until then, to be bounced if the receiver is lost. */
export const awaited = table<[key: string], readonly [parcel: number, row?: AwaitedKey]>('channels.awaited');
export const awaitedRows = table<AwaitedKey, readonly [parcel: number, date: number]>('channels.awaitedRow');

/** Returns a receiver's unit as a valid key of a row. `unitOf` may cut a long name in the middle of a character. */
export const unitOfReceiver = (receiver: string): string => unitOf(receiver).toWellFormed();

/** Returns true if earlier messages to this agent may wait for its home. A further one must then be posted behind them. */
export const isHeldBack = (rows: RowReader, agent: string): boolean =>
  rows.first(held, [unitOfReceiver(agent)]) !== undefined;

/** Returns true if a message that was meant for this group must first wait for the home of its agent. */
export const mustBeHeld = ({ rows, isElsewhere }: RowContext, agent: string): boolean =>
  isHeldBack(rows, agent) || isElsewhere(agent);

/** Notes that nobody waits any more for the message that was posted with this key, if there is one. */
export function stopAwaiting(rows: Rows, key: string): void {
  const [id, row] = rows.get(awaited, [key]) ?? [];
  if (id === undefined) return;
  rows.delete(awaited, [key]);
  if (row === undefined) return;
  rows.delete(awaitedRows, row);
  const [to, lane, number] = row;
  stopCounting(rows, id);
  if (lane === 'queued') unqueue(rows, id);
  if (lane === 'queued' || !rows.has(sent, [to, lane, number])) rows.delete(parcels, [id]);
}

/** Deletes an awaited message that is still delayed or held back. Returns false if it may have left already. */
export function withdraw(rows: Rows, key: string): boolean {
  const [id, row] = rows.get(awaited, [key]) ?? [];
  return id !== undefined && row === undefined && takeParcel(rows, id) !== undefined;
}

/** Stores a parcel, and returns its id. */
export function putParcel(context: RowContext, parcel: Parcel): number {
  const id = context.nextToken();
  writeParcel(context.rows, id, parcel);
  listReading(context, id, parcel.message, payerOf(parcel), parcel.turn);
  return id;
}

export function writeParcel(rows: Rows, id: number, parcel: Parcel): void {
  rows.put(parcels, [id], parcel, { ...payerOf(parcel), share: shareOf(parcel.subject, 'message', String(id)) });
}

/** About what the rows of a waiting message take, besides its value. */
const overheadBytes = 512;

/**
 * Returns the backlogs that a parcel counts for. A call from this group never counts for a link, or two sides that
 * answer each other's messages could each hold back what would relieve the other.
 */
export function backlogsOf({ action, subject, message }: Parcel): BacklogKey[] {
  const peer = peerIn(subject);
  if (action === undefined) return peer === undefined ? [] : [ofLink(peer)];
  const agent = fieldOf(fieldOf(message, 'sender'), 'agent');
  return (typeof agent === 'string' ? ['', agent] : ['']).map((one) => ['sender', action, one]);
}

/** A parcel counts from when it is due until it is acknowledged or given up. */
export function countWaiting(context: RowContext, id: number, parcel: Parcel): void {
  const value = fieldOf(parcel.message, 'input') ?? fieldOf(parcel.message, 'value');
  const run = fieldOf(fieldOf(parcel.message, 'sender'), 'run') as string | undefined;
  addItem(context, id, backlogsOf(parcel), itemOf(overheadBytes, value), run);
}

export function stopCounting(rows: Rows, id: number, parcel = rows.get(parcels, [id])): void {
  if (parcel !== undefined) removeItem(rows, id, backlogsOf(parcel));
}

/** Deletes a parcel and returns it. The rows that still name it count as empty. */
export function takeParcel(rows: Rows, id: number): Parcel | undefined {
  const parcel = rows.get(parcels, [id]);
  stopCounting(rows, id, parcel);
  const key = parcel?.awaited;
  // A later parcel may have taken over the key.
  if (key !== undefined && rows.get(awaited, [key])?.[0] === id) stopAwaiting(rows, key);
  rows.delete(parcels, [id]);
  if (parcel !== undefined) {
    unlistDelayed(rows, id, parcel);
    unlistToSelf(rows, id, parcel);
    unqueue(rows, id);
    unlistReading(rows, id);
  }
  return parcel;
}

/** Deletes the message that a share of the sort `message` names. If it has not been delivered, it never will be. */
export function eraseMessage(rows: Rows, id: string): void {
  takeParcel(rows, Number(id));
}

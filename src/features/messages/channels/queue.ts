/**
 * The *queue* of a channel has the messages that have no number yet. Each waits in the *line* of its sender, and each
 * line waits in a *ring*, which the size of its first message decides. Rings take turns, and so do the lines of a ring.
 * As in FQ-CoDel (RFC 8290), new lines have a ring of their own, so a rare sender does not wait for all busy ones.
 *
 * Invariant: no row is left of an empty line or queue.
 */

import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import { type RowReader, type Rows, table, uncharged } from '../../../protocols/store/declare.ts';
import type { ChannelKey, QueueState } from './commands.ts';
import { ofGroup } from './payers.ts';
import { stampOf, ticketIn } from './stamps.ts';

/** A small message takes at most an eighth of a second at 128 kbit/s. */
const smallBytes = 2_048;
/** Small messages of new lines and of busy ones, and longer messages that have no large value. */
const [newRing, busyRing, longRing] = [0, 1, 2];
/** `ahead` values of a ring are sent at once. The smaller they are, the more of their time is round trips. */
const largeRings = [
  { ring: 3, mostBytes: 256 << 10, ahead: 8 },
  { ring: 4, mostBytes: 2 << 20, ahead: 2 },
  { ring: 5, mostBytes: Number.POSITIVE_INFINITY, ahead: 1 },
];
export const rings = [newRing, busyRing, longRing, ...largeRings.map(({ ring }) => ring)];

export interface Entry {
  readonly stamp: string;
  readonly date: number;
  /** Without its large value. */
  readonly bytes: number;
  readonly large?: ValueReference;
  readonly parcel: number;
  /** The notice of a gap has none. It is in no line, and waits for all that is older. */
  readonly sender?: string;
  readonly gapUntil?: number;
}

export interface Queue {
  readonly count: number;
  /** The watermark of the last row (`stamps.ts`). */
  readonly watermark: string;
  readonly newest: string;
  /** Of the messages that have overtaken an older one: the highest stamp, and the number of the last row. */
  readonly overtaking?: readonly [stamp: string, number: number];
}

type Turn = readonly [ring: number, place: number];

export const queues = table<ChannelKey, Queue>('channels.queue');
export const entries = table<[...ChannelKey, stamp: string], Entry>('channels.queued');
const entryKeys = table<[parcel: number], [...ChannelKey, stamp: string]>('channels.queuedParcel');
const lines = table<[...ChannelKey, sender: string], Turn>('channels.line');
const inLines = table<[...ChannelKey, sender: string, stamp: string]>('channels.inLine');
/** The stamp of the first message of each line. */
const turns = table<[...ChannelKey, ...Turn], string>('channels.turn');

/** Returns true if a parcel waits for its number. */
export const isQueued = (rows: RowReader, parcel: number): boolean => rows.has(entryKeys, [parcel]);

/** Returns the home in whose queue a parcel waits, if any. */
export const queuedTo = (rows: RowReader, parcel: number): string | undefined => rows.get(entryKeys, [parcel])?.[0];

export const oldestIn = (rows: RowReader, channel: ChannelKey): Entry | undefined => rows.first(entries, channel)?.[1];

/** Returns the message whose turn it is in a ring. */
export function nextIn(rows: RowReader, channel: ChannelKey, ring: number): Entry | undefined {
  const stamp = rows.first(turns, [...channel, ring])?.[1];
  return stamp === undefined ? undefined : rows.get(entries, [...channel, stamp]);
}

/** Yields the first message of each line. */
export const firstOfLines = (rows: RowReader, channel: ChannelKey): IteratorObject<Entry, undefined> =>
  rows.range(turns, channel).map(([, stamp]) => rows.get(entries, [...channel, stamp]) as Entry);

/** Returns the large values whose turns come next. */
export function nextLarge(rows: RowReader, channel: ChannelKey): QueueState['large'] {
  const entryOf = (stamp: string): Entry => rows.get(entries, [...channel, stamp]) as Entry;
  return largeRings.flatMap(({ ring, ahead }) => {
    const first = Array.from(rows.range(turns, [...channel, ring]).take(ahead), ([, stamp]) => entryOf(stamp));
    const next = first.flatMap(({ sender = '' }) => {
      const line = rows.range(inLines, [...channel, sender]).take(Math.floor(ahead / first.length));
      return Array.from(line, ([key]) => entryOf(key[3])).filter((entry) => ringOf(entry, busyRing) === ring);
    });
    return next.map(({ large, parcel }, at) => ({ hash: large?.hash as string, parcel, ring, isNext: at === 0 }));
  });
}

function ringOf({ bytes, large }: Entry, ifSmall: number): number {
  const ofLarge = large && largeRings.find(({ mostBytes }) => large.bytes <= mostBytes);
  return ofLarge?.ring ?? (bytes <= smallBytes ? ifSmall : longRing);
}

function placeLine(rows: Rows, channel: ChannelKey, { sender = '', stamp }: Entry, turn: Turn): void {
  rows.put(lines, [...channel, sender], turn, uncharged);
  rows.put(turns, [...channel, ...turn], stamp, uncharged);
}

/** Returns true if the entry waits behind none of its sender's. */
export function enqueue(rows: Rows, channel: ChannelKey, entry: Entry): boolean {
  const { stamp, sender } = entry;
  const queue = rows.get(queues, channel) ?? { count: 0, watermark: stampOf(ticketIn(stamp) - 1, stamp) };
  rows.put(queues, channel, { ...queue, count: queue.count + 1, newest: stamp }, ofGroup);
  rows.put(entries, [...channel, stamp], entry, uncharged);
  if (sender === undefined) return true;

  rows.put(entryKeys, [entry.parcel], [...channel, stamp], uncharged);
  rows.put(inLines, [...channel, sender, stamp], true, uncharged);
  if (rows.has(lines, [...channel, sender])) return false;
  placeLine(rows, channel, entry, [ringOf(entry, newRing), ticketIn(stamp)]);
  return true;
}

/** Removes an entry from anywhere in its line. A line that has had its turn gets a new `place`, behind all others. */
export function dequeue(rows: Rows, channel: ChannelKey, entry: Entry, place?: number): void {
  const { stamp, sender } = entry;
  const queue = rows.get(queues, channel) as Queue;
  if (queue.count === 1) rows.delete(queues, channel);
  else rows.put(queues, channel, { ...queue, count: queue.count - 1 }, ofGroup);
  rows.delete(entries, [...channel, stamp]);
  if (sender === undefined) return;

  rows.delete(entryKeys, [entry.parcel]);
  rows.delete(inLines, [...channel, sender, stamp]);
  const turn = rows.get(lines, [...channel, sender]) as Turn;
  rows.delete(turns, [...channel, ...turn]);
  const [key] = rows.first(inLines, [...channel, sender]) ?? [];
  const first = key && rows.get(entries, [...channel, key[3]]);
  if (first === undefined) rows.delete(lines, [...channel, sender]);
  else placeLine(rows, channel, first, [ringOf(first, busyRing), place ?? turn[1]]);
}

/** Removes a parcel from the queue in which it waits, if any. */
export function unqueue(rows: Rows, parcel: number): void {
  const key = rows.get(entryKeys, [parcel]);
  if (key !== undefined) dequeue(rows, [key[0], key[1]], rows.get(entries, key) as Entry);
}

/** The answers to queries about streams. Each reads a bounded number of rows, and fits into a reply. */

import { encodeValue } from '../../base/encoding/codec.ts';
import type { Value } from '../../base/value.ts';
import { dateAt, type RowReader } from '../../protocols/store/declare.ts';
import type { Batch, Caller, Depth, Page, ReadRequest, Shown, StreamQuery } from './commands.ts';
import { awaitedBy } from './retention.ts';
import {
  batches,
  callerOf,
  errorOf,
  type Head,
  hasEnded,
  heads,
  headsIn,
  idOf,
  positions,
  stampAt,
  unread,
} from './store.ts';
import { gaps, inStream, subscribers } from './subscribers.ts';

/** An answer ends when it has this many bytes. Its last batch, which came in one command, may add 64 KiB. */
const maxPageBytes = 56 * 1024;
const maxPageRows = 800;
const maxListed = 100;
/** Upper bounds for what is encoded around them. */
const [pageBytes, stampsBytes, batchBytes, entryBytes] = [120, 40, 16, 3];

export const isWithin = ({ prefix, depth }: { prefix: string; depth: Depth }, name: string): boolean =>
  depth === 'any' || name.includes('/', prefix.length) === (depth === 'nested');

/** Leaves out a stamp that is undefined, because answers without the rule `stamps` have no such field. */
const stamped = (field: string, stamp: number | undefined): object | undefined =>
  stamp === undefined ? undefined : { [field]: stamp };

export function answerTo(query: StreamQuery, rows: RowReader): Value {
  if (query.kind === 'streams.read') return read(rows, query.wants);
  if (query.kind === 'streams.subscribers') return pageOfSubscriptions(rows, query);
  if (query.kind === 'streams.gap') return firstUnread(rows) ?? rows.first(gaps, [])?.[1];
  if (query.kind === 'streams.info') {
    const head = rows.get(heads, [query.name]);
    if (head === undefined) return undefined;
    const readers = rows.range(positions, [head.key]).map(([[, name], [position, , at]]) => ({
      name,
      position,
      at: dateAt(rows, at),
      ...stamped('stamp', stampAt(rows, head, position)),
    }));
    return { ...shown(rows, query.name, head), readers: [...readers] };
  }
  const streams: Shown[] = [];
  let [seen, bytes] = [0, 0];
  for (const [name, head] of headsIn(rows, query.prefix, query.after)) {
    if (isWithin(query, name)) {
      streams.push(shown(rows, name, head));
      bytes += encodeValue(streams.at(-1)).length;
    }
    if (++seen === maxListed || bytes >= maxPageBytes) return { streams, next: name };
  }
  return { streams };
}

/** A reader may have caught up since the retention looked. */
function firstUnread(rows: RowReader): Value {
  for (const [[topic]] of rows.range(unread, []).take(maxListed)) {
    const holder = awaitedBy(rows, topic, rows.get(heads, [topic]) as Head);
    if (holder !== undefined) return { topic, ...holder };
  }
  return undefined;
}

function pageOfSubscriptions(rows: RowReader, { prefix, after }: StreamQuery & { kind: 'streams.subscribers' }): Value {
  const subscriptions: Value[] = [];
  let bytes = 0;
  for (const [next, subscriber] of rows.range(subscribers, [], after === undefined ? { from: [prefix] } : { after })) {
    const { topic, agent, method: action } = subscriber.ask;
    if (!topic.startsWith(prefix)) break;
    const { key = 0, removed = 0, last = 0 } = rows.get(heads, [topic]) ?? {};
    const { done, sent, missed } = inStream(subscriber, key);
    const one = { topic, agent, action, lag: last - done, missed: missed + Math.max(0, removed - sent) };
    subscriptions.push(one);
    bytes += encodeValue(one).length;
    if (subscriptions.length === maxListed || bytes >= maxPageBytes) return { subscriptions, next };
  }
  return { subscriptions };
}

function shown(rows: RowReader, name: string, head: Head): Shown {
  const { state, removed, last, items, bytes, restarts, createdAt, changedAt, keepMs, keepBytes } = head;
  const counts = { removed, last, items, bytes, restarts };
  const caller = state === 'topic' ? rows.get(batches, [head.key, last])?.[5] : callerOf(head);
  return {
    name,
    id: idOf(head),
    state,
    ...counts,
    createdAt: dateAt(rows, createdAt),
    changedAt: dateAt(rows, changedAt),
    keepMs,
    keepBytes,
    error: errorOf(rows, head),
    ...stamped('removedStamp', head.removedStamp),
    ...stamped('lastStamp', head.lastStamp),
    ...(caller && { caller }),
  };
}

function positionOf(head: Head, from: ReadRequest[1]): number {
  if (from === 'oldest') return head.removed;
  if (from === 'start') return Math.max(head.removed, head.start);
  const wanted = from === 'now' ? head.last : from;
  // A reader learns how a stream ended from its last entry.
  return wanted === head.last && hasEnded(head) ? wanted - 1 : wanted;
}

function read(rows: RowReader, wants: readonly ReadRequest[]): (Page | undefined)[] {
  const pages: (Page | undefined)[] = [];
  let [bytes, count] = [0, 0];
  const isFull = (): boolean => bytes >= maxPageBytes || count >= maxPageRows;
  for (const [name, from] of wants) {
    if (isFull()) break;
    const head = rows.get(heads, [name]);
    count += 1;
    if (head === undefined) {
      pages.push(undefined);
      continue;
    }
    const { key, removed, last } = head;
    const after = positionOf(head, from);
    const found: Batch[] = [];
    const stamp = stampAt(rows, head, typeof from === 'number' ? from : after);
    const stamps = { ...stamped('stamp', stamp), ...stamped('removedStamp', head.removedStamp) };
    bytes += pageBytes + (head.lastStamp === undefined ? 0 : stampsBytes);
    pages.push({ id: idOf(head), isTopic: head.state === 'topic', removed, last, after, batches: found, ...stamps });
    if (after < removed || after >= last) continue;
    for (const [[, end], [at, all, ...rest]] of rows.range(batches, [key], { after: [key, after] })) {
      const entries = all.slice(Math.max(0, all.length - (end - after)));
      const [isStamped, date, chain, caller] = rest;
      if (caller !== undefined) found.push([at, entries, isStamped, date, undefined, caller]);
      else found.push(chain === undefined ? [at, entries, ...rest] : [at, entries, isStamped, date]);
      bytes += bytesOfCaller(caller);
      bytes += entries.reduce((sum, entry) => sum + entryBytes + sizeOf(entry), batchBytes);
      count += 1;
      if (isFull()) break;
    }
  }
  return pages;
}

export const bytesOfCaller = (caller: Caller | undefined): number =>
  caller === undefined ? 0 : 16 + Buffer.byteLength(caller.join(''));

export const sizeOf = (entry: Batch[1][number]): number =>
  entry instanceof Uint8Array ? entry.length : 16 + (entry[1]?.length ?? 0);

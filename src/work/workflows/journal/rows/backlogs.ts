/**
 * Counts the bytes of messages that the store cannot drop, by who has caused them. An *item* is a run or a waiting
 * message, and is named by its token. The sizes are estimates.
 *
 * Invariant: a backlog is the sum of its items, with each large value counted once. An empty one has no row.
 */

import { hash } from 'node:crypto';
import { referenceIn } from '../../../../base/encoding/value-reference.ts';
import { peerIn } from '../../../../base/links/users.ts';
import { type RowContext, type RowReader, type Rows, table, uncharged } from '../../../../protocols/store/declare.ts';
import { journalRules } from '../rules.ts';
import type { Run } from './run.ts';
import { entries, part } from './tables.ts';

/**
 * - `link`: what this peer has sent here.
 * - `sender`: what this action or workflow has sent to other homes, from one agent, or with `''` from all.
 */
export type BacklogKey = readonly [sort: 'link' | 'sender', name: string, agent: string];

/** `burst` is what was added on the last `occasion`: by one run, at one agreed time. */
type Backlog = readonly [bytes: number, burst: number, occasion: string];
type Item = readonly [bytes: number, hash?: string, valueBytes?: number];

export const backlogItems = table<[token: number], Item>('backlog.item');
const sums = table<BacklogKey, Backlog>('backlog.sum');
const valueUses = table<readonly [...BacklogKey, hash: string], number>('backlog.value');
/** Backlogs by the number of bits in their size, so that few changes move one. Those below 4 KiB are left out. */
const bySize = table<[sort: BacklogKey[0], bits: number, name: string, agent: string]>('backlog.size');
const leastBits = 13;

/** About what the rows of a message's run take, besides its input. */
export const runOverheadBytes = 1_024;

export const ofLink = (peer: string): BacklogKey => ['link', peer, ''];

export const backlogOf = (rows: RowReader, key: BacklogKey): Backlog => rows.get(sums, key) ?? [0, 0, ''];

/** Returns the largest backlogs. Among sizes within a factor of two, any may be left out. */
export function largestBacklogs(rows: RowReader, sort: BacklogKey[0], count: number): BacklogKey[] {
  const largest = rows.range(bySize, [sort], { reverse: true }).take(count);
  return Array.from(largest, ([[, , name, agent]]) => [sort, name, agent]);
}

export function itemOf(overheadBytes: number, value: unknown): Item {
  if (!(value instanceof Uint8Array)) return [overheadBytes];
  const large = referenceIn(value);
  return large === undefined ? [overheadBytes + value.length] : [overheadBytes, large.hash, large.bytes];
}

export function addItem(context: RowContext, token: number, keys: readonly BacklogKey[], item: Item, run = ''): void {
  const { rows, time, follows } = context;
  if (!follows(journalRules.fairBacklogs) || keys.length === 0 || rows.has(backlogItems, [token])) return;
  rows.put(backlogItems, [token], item, uncharged);
  // The id of a run may name a user, and the sum outlasts her erasure.
  const occasion = hash('sha256', `${time} ${run}`, 'base64url').slice(0, 11);
  for (const key of keys) {
    const [bytes, burst, last] = backlogOf(rows, key);
    const more = countUse(rows, key, item, 1);
    write(rows, key, bytes, [bytes + more, last === occasion ? burst + more : more, occasion]);
  }
}

/** Takes the keys with which the item was added. Does nothing if it was not. */
export function removeItem(rows: Rows, token: number, keys: readonly BacklogKey[]): void {
  const item = rows.get(backlogItems, [token]);
  if (item === undefined) return;
  rows.delete(backlogItems, [token]);
  for (const key of keys) {
    const [bytes, burst, occasion] = backlogOf(rows, key);
    write(rows, key, bytes, [bytes - countUse(rows, key, item, -1), burst, occasion]);
  }
}

/** Adds the run of a message to the backlog of its link, if it has one, or removes it. */
export function countRunOfLink(context: RowContext, { number, subject }: Run, isPending: boolean): void {
  const { rows } = context;
  const peer = peerIn(subject);
  if (peer === undefined) return;
  if (isPending) {
    const [, , , , , input] = rows.get(entries, [number, part.entry, 0]) ?? [];
    addItem(context, number, [ofLink(peer)], itemOf(runOverheadBytes, input));
  } else removeItem(rows, number, [ofLink(peer)]);
}

/** Counts a use of an item's large value. Returns the item's bytes, with the value unless other items have it too. */
function countUse(rows: Rows, key: BacklogKey, [bytes, digest, valueBytes = 0]: Item, step: 1 | -1): number {
  if (digest === undefined) return bytes;
  const before = rows.get(valueUses, [...key, digest]) ?? 0;
  const uses = before + step;
  if (uses === 0) rows.delete(valueUses, [...key, digest]);
  else rows.put(valueUses, [...key, digest], uses, uncharged);
  return before === 0 || uses === 0 ? bytes + valueBytes : bytes;
}

const bitsOf = (bytes: number): number => bytes.toString(2).length;

function write(rows: Rows, key: BacklogKey, before: number, backlog: Backlog): void {
  const [sort, name, agent] = key;
  const [bytes] = backlog;
  if (bytes === 0) rows.delete(sums, key);
  else rows.put(sums, key, backlog, uncharged);
  if (bitsOf(before) === bitsOf(bytes)) return;
  if (bitsOf(before) >= leastBits) rows.delete(bySize, [sort, bitsOf(before), name, agent]);
  if (bitsOf(bytes) >= leastBits) rows.put(bySize, [sort, bitsOf(bytes), name, agent], true, uncharged);
}

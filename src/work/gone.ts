/**
 * When a participant is *gone*, so that no round, vote, auction or barrier waits for it.
 *
 * - It is `deleted` while it has a tombstone: from its deletion until it gets an ordinary durable call, saves a state or
 *   is started. A mere wake changes nothing, so being asked cannot revive it.
 * - It is `unknown` if no node has ever hosted its kind. An agent that sleeps, moves or has lost its hosts is not gone.
 *
 * An agent that has stored nothing, or has expired, is not gone either. It answers as a *guest*: no search finds it, and its record ends
 * with its sleep.
 */

import { hash } from 'node:crypto';
import type { RowCommandContext, RowContext, RowDeadline, RowReader } from '../protocols/store/declare.ts';
import { dateAt, table } from '../protocols/store/declare.ts';
import { hostLists, kindAbove } from './host-lists.ts';
import { workRules } from './rules.ts';

/** How long a deleted agent counts as gone, unless space runs short. Milliseconds. */
const tombstoneMs = 90 * 86_400_000;
/** How long an unknown participant is waited for, because its first host may be starting. Milliseconds. */
export const unknownGraceMs = 60_000;

/** The most ids in `states.deleted` and `states.guests`. */
export const maxProbedIds = 64;
/** Has the id of each agent that gets a tombstone. */
export const deletedTopic = 'states/deleted';

/** What the agents of a kind share. The first host of a sleeping kind stores it, and it stays. */
export const descriptions = table<[kind: string], Uint8Array>('states.description');
/** The time at which each expires. The key is a digest, because an id may name a user who has been erased. */
export const tombstones = table<[digest: string], number>('states.tombstone');
/** The agents whose record only a wake has created, and whether they have been asked, which makes them guests. */
export const newcomers = table<[id: string], boolean>('states.newcomer');

const digestOf = (agent: string): string => hash('sha256', agent, 'base64url').slice(0, 22);
const expiryOf = (digest: string, at: number): RowDeadline => ({ at, key: digest, kind: 'spare' });

export const isDeleted = (rows: RowReader, agent: string): boolean => rows.has(tombstones, [digestOf(agent)]);

/** Without a date, any deletion counts. */
export function isDeletedAfter(rows: RowReader, agent: string, date = Number.NEGATIVE_INFINITY): boolean {
  const expiry = rows.get(tombstones, [digestOf(agent)]);
  return expiry !== undefined && dateAt(rows, expiry - tombstoneMs) > date;
}

export const isGuest = (rows: RowReader, agent: string): boolean => rows.get(newcomers, [agent]) === true;

export const isOfKnownKind = (rows: RowReader, agent: string): boolean =>
  rows.has(descriptions, [kindAbove(agent)]) || rows.has(hostLists, [kindAbove(agent)]);

/** For the reducer `states`, which passes the tombstone's deadline to `expireTombstone`. */
export function putTombstone(agent: string, context: RowCommandContext): void {
  const { rows, time, client, follows, schedule, unschedule, emit } = context;
  const digest = digestOf(agent);
  emit(deletedTopic, agent);
  if (rows.has(tombstones, [digest])) {
    if (!follows(workRules.earlierDeletions)) return;
    unschedule(expiryOf(digest, rows.get(tombstones, [digest]) as number));
  }
  const payer = { node: client, name: kindAbove(agent) };
  rows.put(tombstones, [digest], time + tombstoneMs, payer);
  schedule(expiryOf(digest, time + tombstoneMs), payer);
}

/** Notes that an agent is in ordinary use. Any reducer may call this, so the deadline of a tombstone stays. */
export function noteUse(agent: string, { rows }: RowContext): void {
  if (rows.has(newcomers, [agent])) rows.delete(newcomers, [agent]);
  if (isDeleted(rows, agent)) rows.delete(tombstones, [digestOf(agent)]);
}

export function expireTombstone({ key, at }: RowDeadline, { rows }: RowContext): void {
  if (rows.get(tombstones, [String(key)]) === at) rows.delete(tombstones, [String(key)]);
}

/** What time does to a stream. Each has at most one deadline, for whatever happens to it next. */
import type { NodeId } from '../../base/identity/node-id.ts';
import { type RowContext, type RowDeadline, type RowReader, shareOf } from '../../protocols/store/declare.ts';
import { workRules } from '../rules.ts';
import { stampOf, unlimited } from './commands.ts';
import {
  batches,
  bytesIn,
  type Changes,
  errorOf,
  type Head,
  heads,
  itemsIn,
  payerOf,
  positions,
  unread,
} from './store.ts';
import { lacking, noteRemoval } from './subscribers.ts';
import { stateOfWork } from './work-state.ts';

export const streamKeepMs = 86_400_000;
export const topicKeepMs = 7 * 86_400_000;
/** Even when space is short, live readers get this long. */
export const leastKeepMs = 60_000;
/** How often a topic looks whether its readers still lack an item that is overdue. */
const recheckMs = 86_400_000;
/** The most rows that one deadline removes. */
const maxRemoved = 200;

/** The keys of deadlines. A number is the key of a deleted stream that still has rows. */
export const streamPrefix = 's';

type Holder = { readonly agent: string } | { readonly reader: string };

const nobody = { node: '' as NodeId, name: '' };

/** Returns the deadline for what is kept from `since` on. */
function retentionFrom(since: number, { keepMs, state }: Head, time: number): Head['due'] {
  // Whole seconds, so that an idle mesh does not need a command for each batch.
  const after = (ms: number): number => Math.ceil((since + ms) / 1_000) * 1_000;
  if (keepMs !== undefined) return after(keepMs) < unlimited ? [after(keepMs), 'retention'] : undefined;
  if (time < since + leastKeepMs) return [after(leastKeepMs), 'retention'];
  return [after(state === 'topic' ? topicKeepMs : streamKeepMs), 'spare'];
}

function isOver(since: number, head: Head, time: number, isShort: boolean): boolean {
  const due = retentionFrom(since, head, time);
  return due !== undefined && (due[0] <= time || (isShort && due[1] === 'spare'));
}

/** Returns a subscriber or a named reader for which the default retention of a topic keeps its oldest batch. */
export function awaitedBy(rows: RowReader, name: string, head: Head, withReaders = true): Holder | undefined {
  const [, position] = (head.keepMs === undefined && rows.first(batches, [head.key])?.[0]) || [];
  if (position === undefined) return undefined;
  const subscriber = lacking(rows, name, [head.key, position]);
  if (subscriber !== undefined) return { agent: subscriber.ask.agent };
  if (!withReaders || head.readers === 0) return undefined;
  const [key] = rows.range(positions, [head.key]).find(([, [read]]) => read < position) ?? [];
  return key && { reader: key[1] };
}

const isAwaited = ({ rows, follows }: RowContext, name: string, head: Head): boolean =>
  awaitedBy(rows, name, head, follows(workRules.keptUnread)) !== undefined;

const isTooLarge = ({ bytes, keepBytes = unlimited }: Head, oldestBytes: number): boolean =>
  bytes - oldestBytes >= keepBytes;

const graceEndOf = ({ changedAt, work, writer }: Head): number =>
  Math.max(changedAt, work?.[1] ?? 0) + (writer?.[2] ?? 0);

/** Streams look at their work, so work without streams pays nothing. Round times let many share a command. */
function nextCheckOf({ changedAt }: Head, time: number): number {
  const everyMs = [10_000, 1_000].find((ms) => time - changedAt >= 2 * ms) ?? 200;
  return time - (time % everyMs) + everyMs;
}

/** Fails an interrupted stream if no writer is to be expected any more. */
function review(changes: Changes, name: string, head: Head): void {
  const { rows, time } = changes.context;
  const work = head.work?.[0];
  const state = work && stateOfWork(rows, work);
  if (work !== undefined && state === 'open') head.work = [work, time];
  else if (head.awaitsFallback && graceEndOf(head) > time) return;
  else if (state instanceof Uint8Array) changes.mark(name, head, ['fail', state]);
  else if (graceEndOf(head) <= time) changes.mark(name, head, ['abandoned', errorOf(rows, head)]);
}

function dueOf(context: RowContext, name: string, head: Head): Head['due'] {
  const { rows, time } = context;
  const { state, changedAt, bytes, keepBytes = unlimited } = head;
  const oldest = state === 'topic' || bytes >= keepBytes ? rows.first(batches, [head.key])?.[1] : undefined;
  if (oldest !== undefined && isTooLarge(head, bytesIn(oldest))) return [time, 'retention'];
  if (state === 'open') return undefined;
  if (state === 'topic') {
    if (oldest === undefined) return undefined;
    const [since] = oldest;
    const isHeld = isOver(since, head, time, false) && isAwaited(context, name, head);
    return isHeld ? [time - (time % recheckMs) + recheckMs, 'spare'] : retentionFrom(since, head, time);
  }
  if (state === 'interrupted') return [head.work === undefined ? graceEndOf(head) : nextCheckOf(head, time), 'timer'];
  return retentionFrom(changedAt, head, time);
}

/** Writes a head, and moves its deadline. */
export function save(context: RowContext, name: string, head: Head, due = dueOf(context, name, head)): void {
  const payer = payerOf(head.owner, name, shareOf(head.subject, 'output', name));
  if (due?.[0] !== head.due?.[0] || due?.[1] !== head.due?.[1]) {
    cancel(context, name, head);
    if (due !== undefined) context.schedule({ at: due[0], kind: due[1], key: streamPrefix + name }, payer);
    head.due = due;
  }
  context.rows.put(heads, [name], head, payer);
}

function cancel({ unschedule }: RowContext, name: string, { due }: Head): void {
  if (due !== undefined) unschedule({ at: due[0], kind: due[1], key: streamPrefix + name });
}

export function onDue(changes: Changes, name: string, { at }: RowDeadline): void {
  const { context } = changes;
  const { rows, time } = context;
  const head = rows.get(heads, [name]);
  if (head === undefined) return;
  head.due = undefined;
  const isShort = at > time;
  const { state, changedAt, removed } = head;
  if ((state === 'ended' || state === 'failed') && isOver(changedAt, head, time, isShort)) {
    remove(changes, name, head, maxRemoved);
    return;
  }
  if (state === 'interrupted') review(changes, name, head);
  const keepsUnread = context.follows(workRules.keptUnread);
  let isHeld = false;
  for (const [key, batch] of rows.range(batches, [head.key]).take(maxRemoved)) {
    const bytes = bytesIn(batch);
    const isOld = state === 'topic' && isOver(batch[0], head, time, isShort);
    const mustGo = isTooLarge(head, bytes);
    isHeld = isOld && !mustGo && (keepsUnread || !isShort) && isAwaited(context, name, head);
    if (isHeld || (!isOld && !mustGo)) break;
    rows.delete(batches, key);
    head.removed = key[1];
    const stamp = stampOf(batch);
    if (stamp !== undefined) head.removedStamp = stamp;
    head.items -= itemsIn(batch);
    head.bytes -= bytes;
    // That may have freed enough. If not, the deadline comes again at once.
    if (isShort) break;
  }
  if (head.removed > removed) noteRemoval(context, name, [head.key, head.removed]);
  if (keepsUnread && isHeld) rows.put(unread, [name], true, payerOf(head.owner, name));
  else if (keepsUnread) rows.delete(unread, [name]);
  // While space is short, a spare deadline would come again at once.
  save(context, name, head, isHeld && isShort ? [time + leastKeepMs, 'retention'] : undefined);
}

/** Deletes a stream, and up to `count` of its rows. The others follow at a deadline. */
export function remove(changes: Changes, name: string, head: Head, count: number): void {
  const { context } = changes;
  changes.release(name, head);
  changes.tell(name, head);
  cancel(context, name, head);
  noteRemoval(context, name, [head.key, head.last]);
  context.rows.delete(heads, [name]);
  if (context.follows(workRules.keptUnread)) context.rows.delete(unread, [name]);
  sweep(context, head.key, count);
}

export function sweep({ rows, schedule, time }: RowContext, key: number, count: number = maxRemoved): void {
  let left = count;
  for (const [found] of rows.range(positions, [key]).take(left)) left -= Number(rows.delete(positions, found));
  for (const [found] of rows.range(batches, [key]).take(left)) left -= Number(rows.delete(batches, found));
  if (left === 0) schedule({ at: time, key, kind: 'retention' }, nobody);
}

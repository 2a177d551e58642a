/**
 * The subscriptions of agents. Each is a cursor in a topic. It lies in the agent's group, and advances in the command that
 * stores an item's call. So requests and answers may be repeated, as after a restore, and still each item runs once.
 *
 * Invariant: a subscription has open calls, or has asked its topic for what follows its cursor.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Payer, type RowContext, type RowReader, table } from '../../../protocols/store/declare.ts';
import { type Change, maxRunsAtOnce } from '../../../work/workflows/journal/rows/change.ts';
import type { MessageOf, Route } from '../../../work/workflows/journal/rows/message.ts';
import type { Run } from '../../../work/workflows/journal/rows/run.ts';
import { stopAwaiting } from '../channels/rows.ts';

export interface Subscription extends Omit<MessageOf<'ask'>, 'kind' | 'home'> {
  /** The way from the agent to the topic. */
  readonly route: Route;
  /** The node that pays for the rows. */
  readonly node: NodeId;
  /** The ids of the calls that have not ended. */
  readonly open: readonly string[];
}

/** An agent's subscriptions are stored under a token, so that its deletion ends any number of them at once. */
const lists = table<[agent: string], number>('journal.subscriber');
type Key = [list: number, topic: string];
const subscriptions = table<Key, Subscription>('journal.subscription');

export const unsubscribePrefix = 'unsubscribe ';
export const askAgainPrefix = 'ask ';

const paidBy = (node: NodeId): Payer => ({ node, name: 'subscriptions' });

export const hasSubscriptions = (rows: RowReader, agent: string): boolean => rows.has(lists, [agent]);

export function subscriptionOf(rows: RowReader, agent: string, topic: string): Subscription | undefined {
  const list = rows.get(lists, [agent]);
  return list === undefined ? undefined : rows.get(subscriptions, [list, topic]);
}

/** Stores a subscription, and asks for more items unless it has open calls. */
export function proceed({ rows, context, letters }: Change, subscription: Subscription): void {
  const { route, node, open, ...terms } = subscription;
  const known = rows.get(lists, [terms.agent]);
  const list = known ?? context.nextToken();
  if (known === undefined) rows.put(lists, [terms.agent], list, paidBy(node));
  rows.put(subscriptions, [list, terms.topic], subscription, paidBy(node));
  if (open.length === 0) letters.push({ message: { kind: 'ask', home: route.from, ...terms }, route, ...paidBy(node) });
}

/** Notes that the call of an item has ended, in whichever way. */
export function finishItem(change: Change, { id, agent }: Run, topic: string): void {
  const subscription = subscriptionOf(change.rows, agent as string, topic);
  if (subscription?.open.includes(id))
    proceed(change, { ...subscription, open: subscription.open.filter((other) => other !== id) });
}

type Leaver = Pick<Subscription, 'topic' | 'agent' | 'token' | 'route' | 'node'>;

/** Returns the key under which a subscription's latest message of a kind is awaited in its channel. */
export const awaitedKeyOf = (kind: string, { agent, token }: Pick<Subscription, 'agent' | 'token'>): string =>
  `${kind} ${token} ${agent}`;

export function postLeave({ rows, letters }: Change, { topic, agent, token, route, node }: Leaver): void {
  stopAwaiting(rows, awaitedKeyOf('ask', { agent, token }));
  letters.push({ message: { kind: 'leave', topic, agent, token }, route, ...paidBy(node) });
}

export function deleteSubscription({ rows }: Change, { agent, topic }: Subscription): void {
  const list = rows.get(lists, [agent]) as number;
  rows.delete(subscriptions, [list, topic]);
  if (rows.first(subscriptions, [list]) === undefined) rows.delete(lists, [agent]);
}

/** Ends the subscriptions of a deleted agent. Deadlines tell their topics. */
export function dropSubscriptions(change: Change, agent: string): void {
  const list = change.rows.get(lists, [agent]);
  if (list === undefined) return;
  change.rows.delete(lists, [agent]);
  leaveLater(change, list);
}

function leaveLater({ rows, context, time }: Change, list: number): void {
  const [, next] = rows.first(subscriptions, [list]) ?? [];
  if (next !== undefined)
    context.schedule({ at: time, key: unsubscribePrefix + list, kind: 'timer' }, paidBy(next.node));
}

export function leaveSome(change: Change, list: number): void {
  for (const [key, subscription] of change.rows.range(subscriptions, [list]).take(maxRunsAtOnce)) {
    change.rows.delete(subscriptions, key);
    postLeave(change, subscription);
  }
  leaveLater(change, list);
}

/** After a restore, has each subscription ask again, because its topic may have dropped it since the backup. */
export function askAgain({ rows, schedule, time }: RowContext, after?: Key): void {
  const next = rows.first(subscriptions, [], { after });
  if (next === undefined) return;
  const [key, { node }] = next;
  schedule({ at: time, key: askAgainPrefix + JSON.stringify(key), kind: 'timer' }, paidBy(node));
}

export function onAskAgain(change: Change, encodedKey: string): void {
  const { rows, context } = change;
  const key = JSON.parse(encodedKey) as Key;
  const subscription = rows.get(subscriptions, key);
  // Skip the subscriptions of a deleted agent, whose rows are still being removed.
  if (subscription !== undefined && rows.get(lists, [subscription.agent]) === key[0]) proceed(change, subscription);
  askAgain(context, key);
}

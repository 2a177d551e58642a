/** What the journal does with the messages of subscriptions: those of an action, of a topic, and for a topic. */

import { agentInIds } from '../../../base/access/owned-ids.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { RowReader } from '../../../protocols/store/declare.ts';
import { hostsOf } from '../../../work/host-lists.ts';
import { cancel } from '../../../work/workflows/journal/deferred-work.ts';
import { isDropped } from '../../../work/workflows/journal/owners.ts';
import { accepted } from '../../../work/workflows/journal/refusals.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import {
  type Cursor,
  type MessageOf,
  messageIdOf,
  type Route,
  type Subscribed,
} from '../../../work/workflows/journal/rows/message.ts';
import { spent } from '../../../work/workflows/journal/rows/tables.ts';
import type { Bounce } from '../channels/commands.ts';
import { stopAwaiting } from '../channels/rows.ts';
import { type Arrival, receiveCall } from './receive.ts';
import { awaitedKeyOf, deleteSubscription, postLeave, proceed, subscriptionOf } from './subscriptions.ts';

type OfTopic = MessageOf<'ask' | 'item' | 'leave'>;

/** A subscription from `now` to another home's topic starts this much earlier, in case that home's clock is behind. */
const skewMs = 1_000;

export function deliverOfTopic(change: Change, message: OfTopic | Subscribed, route: Route, node: NodeId): void {
  if (message.kind === 'subscribe') subscribe(change, message, node);
  else if (message.kind === 'unsubscribe') unsubscribe(change, message, node);
  else if (route.to === route.from) receiveOfTopic(change, message, { node, home: route.from });
  else {
    const command = { kind: 'channels.post', to: route.to, message, ...envelopeOf(message) };
    accepted(change.context.forward(command, node));
  }
}

/** Chooses a message's lane. Requests take that of results, so that a topic whose home is full can still be read. */
function envelopeOf(message: OfTopic): object {
  const awaited = isAwaited(message) ? awaitedKeyOf(message.kind, message) : undefined;
  if (message.kind === 'item') return { lane: 'calls', receiver: message.agent, subject: message.subject, awaited };
  return { lane: 'results', receiver: message.topic, awaited };
}

/** A request and the end of a portion expect a reply, so the channel bounces them if the other home is lost. */
const isAwaited = (message: OfTopic): boolean =>
  message.kind === 'ask' || (message.kind === 'item' && message.input === undefined);

function subscribe(change: Change, given: Subscribed & { kind: 'subscribe' }, node: NodeId): void {
  const { rows, runs, context, date } = change;
  const { agent, topic, method, route } = given;
  // Staged messages are released after their action's end, and its agent may have been deleted since.
  const run = runs.find(given.run);
  if (run === undefined ? rows.has(spent, [given.run]) : isDropped(rows, run)) return;
  const now = Math.floor(route.to === route.from ? date : Math.max(0, date - skewMs));
  const since = given.from === 'now' ? now : undefined;
  const known = subscriptionOf(rows, agent, topic) ?? { agent, topic, token: context.nextToken(), since, open: [] };
  proceed(change, { ...known, method, route, node });
}

function unsubscribe(change: Change, { agent, topic }: Subscribed, node: NodeId): void {
  const subscription = subscriptionOf(change.rows, agent, topic);
  if (subscription === undefined) return;
  deleteSubscription(change, subscription);
  postLeave(change, subscription);
  for (const id of subscription.open) {
    const run = change.runs.find(id);
    if (run !== undefined && (run.ended ?? run.undoing) === undefined) cancel(change, run, node);
  }
}

/** True if topic and agent both name hosts. Both are then in the root, so a message from a channel is forged. */
export const needsNoChannel = (rows: RowReader, { topic, agent }: OfTopic): boolean =>
  hostsOf(rows, topic) !== undefined && hostsOf(rows, agent) !== undefined;

export function receiveOfTopic(change: Change, message: OfTopic, arrival: Arrival): void {
  if (message.kind === 'item') {
    receiveItem(change, message, arrival);
    return;
  }
  if (message.kind === 'leave') stopAwaiting(change.rows, awaitedKeyOf('item', message));
  const command = { kind: 'streams.request', request: message, home: arrival.home };
  accepted(change.context.forward(command, arrival.node));
}

/** A subscription that has not had an item has no cursor, which comes before all others. */
function isBefore(one: Cursor | undefined, other: Cursor | undefined): boolean {
  if (one === undefined || other === undefined) return other !== undefined;
  return (one[0] - other[0] || one[1] - other[1] || one[2] - other[2]) < 0;
}

function receiveItem(change: Change, item: MessageOf<'item'>, arrival: Arrival): void {
  const { topic, agent, token, cursor, input } = item;
  const subscription = subscriptionOf(change.rows, agent, topic);
  const route = { from: arrival.home, to: item.home };
  const isStray = subscription?.token !== token;
  if (isStray || isBefore(subscription.after, item.after)) {
    // This answers a request that was withdrawn, or lost in a restore. Correct the topic once, at the portion's end.
    if (input !== undefined) return;
    if (isStray) postLeave(change, { topic, agent, token, route, node: arrival.node });
    if (subscription !== undefined) proceed(change, subscription);
    return;
  }
  if (!isBefore(subscription.after, cursor)) return;
  const open = [...subscription.open];
  if (input !== undefined) {
    const call = callOf(change.rows, item, subscription.method, input);
    receiveCall(change, call, arrival);
    const run = change.runs.find(call.id);
    if (run !== undefined && run.ended === undefined) open.push(call.id);
  }
  proceed(change, { ...subscription, route, after: cursor, open });
}

/** A kind that names its hosts believes an item's subject only if no other node can append to the topic. */
function callOf(
  rows: RowReader,
  item: MessageOf<'item'>,
  method: string,
  input: MessageOf<'call'>['input'],
): MessageOf<'call'> {
  const { topic, agent, token, cursor, home, chain } = item;
  const hosts = hostsOf(rows, agent);
  const writers = hostsOf(rows, topic);
  const isBelieved = hosts === undefined || writers?.every((node) => hosts.includes(node));
  const id = messageIdOf(agent, method, [token, ...cursor], home);
  const sender = { home, run: `topic ${agentInIds(topic)}`, topic, node: writers?.[0] };
  return { kind: 'call', id, agent, method, input, subject: isBelieved ? item.subject : undefined, sender, chain };
}

/** Takes back a message that its channel has given up. Returns false if something is lost with it. */
export function bounceOfTopic(change: Change, node: NodeId, message: OfTopic, { reason, from, to }: Bounce): boolean {
  if (message.kind === 'leave') return true;
  const { topic, agent, token } = message;
  if (message.kind === 'item') {
    if (reason === 'forgotten') receiveOfTopic(change, { kind: 'leave', topic, agent, token }, { node, home: from });
    // An empty portion shows a restored subscriber that it is behind, and so it asks again.
    else if (reason === 'restored') deliverOfTopic(change, { ...message, after: message.cursor }, { from, to }, node);
    else return false;
    return true;
  }
  const subscription = subscriptionOf(change.rows, agent, topic);
  if (subscription?.token !== token) return true;
  if (reason === 'restored') proceed(change, subscription);
  else deleteSubscription(change, subscription);
  return reason === 'restored';
}

/** What the group of a topic knows of its subscribers. The rows go by the topic's name, so they need no stream. */
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Payer, type RowContext, type RowReader, type Rows, table } from '../../protocols/store/declare.ts';
import type { MessageOf } from '../workflows/journal/rows/message.ts';
import type { Gap, SubscriberKey } from './commands.ts';

export interface Subscriber {
  /** The subscriber's latest request. */
  readonly ask: MessageOf<'ask'>;
  /** The name of this group's home, and the node that pays for the rows. */
  readonly here: string;
  readonly node: NodeId;
  /** The key of the stream in which the two positions count. In a later stream of that name, both are 0. */
  readonly stream: number;
  /** The subscriber has finished the entries up to `done`, and was sent those up to `sent`. */
  readonly done: number;
  readonly sent: number;
  /** How many entries before `sent` were removed before they could be sent. */
  readonly missed: number;
  readonly state: 'asking' | 'answered';
}

type Place = readonly [
  topic: string,
  state: Subscriber['state'],
  stream: number,
  sent: number,
  agent: string,
  token: number,
];

export const subscribers = table<SubscriberKey, Subscriber>('streams.subscriber');
/** With this index, neither an append nor the retention visits more subscribers than the one that is furthest behind. */
const places = table<Place>('streams.place');
export const gaps = table<[topic: string], Gap & { readonly until: number }>('streams.gap');

/** The keys of deadlines begin with these letters. */
export const answerPrefix = 'a';
export const gapPrefix = 'g';
/** Health names a topic for this long after it has removed an item that a subscriber lacked. */
const gapShownMs = 86_400_000;

export const keyOf = ({ topic, agent, token }: MessageOf<'ask' | 'leave'>): SubscriberKey => [topic, agent, token];

export const paidBy = (node: NodeId): Payer => ({ node, name: 'subscriptions' });

function placeOf({ ask, state, stream, sent }: Subscriber): Place {
  return [ask.topic, state, stream, sent, ask.agent, ask.token];
}

export function deleteSubscriber(rows: Rows, key: SubscriberKey): void {
  const known = rows.get(subscribers, key);
  if (known === undefined) return;
  rows.delete(places, placeOf(known));
  rows.delete(subscribers, key);
}

export function putSubscriber(rows: Rows, subscriber: Subscriber): void {
  const key = keyOf(subscriber.ask);
  deleteSubscriber(rows, key);
  rows.put(subscribers, key, subscriber, paidBy(subscriber.node));
  rows.put(places, placeOf(subscriber), true, paidBy(subscriber.node));
}

/** Returns a subscriber with its positions in the stream that has the name now. */
export const inStream = (subscriber: Subscriber, stream: number): Subscriber =>
  subscriber.stream === stream ? subscriber : { ...subscriber, stream, done: 0, sent: 0 };

/** The key of a stream, and a position in it. */
type Entry = readonly [stream: number, position: number];

/** Returns a subscriber that has not been sent an entry, if there is one in these states. */
export function lacking(
  rows: RowReader,
  topic: string,
  [stream, position]: Entry,
  states: readonly Subscriber['state'][] = ['answered', 'asking'],
): Subscriber | undefined {
  for (const state of states) {
    const [place] = rows.first(places, [topic, state]) ?? [];
    if (place === undefined) continue;
    const [, , , , agent, token] = place;
    const last = inStream(rows.get(subscribers, [topic, agent, token]) as Subscriber, stream);
    if (last.sent < position) return last;
  }
  return undefined;
}

/** Sets the deadline that answers those who ask for an entry. So the cost and the quota of a writer never depend on them. */
export function scheduleAnswers({ rows, schedule, time }: RowContext, topic: string, entry: Entry): void {
  const asking = lacking(rows, topic, entry, ['asking']);
  if (asking !== undefined) schedule({ at: time, key: answerPrefix + topic, kind: 'timer' }, paidBy(asking.node));
}

/** Tells health if a subscriber lacks an entry that has been removed. */
export function noteRemoval(context: RowContext, topic: string, entry: Entry): void {
  const { rows, time } = context;
  const subscriber = lacking(rows, topic, entry);
  if (subscriber === undefined) return;
  const deadline = { key: gapPrefix + topic, kind: 'retention' } as const;
  const former = rows.get(gaps, [topic]);
  if (former !== undefined) context.unschedule({ ...deadline, at: former.until });
  const until = time + gapShownMs;
  rows.put(gaps, [topic], { topic, agent: subscriber.ask.agent, until }, paidBy(subscriber.node));
  context.schedule({ ...deadline, at: until }, paidBy(subscriber.node));
}

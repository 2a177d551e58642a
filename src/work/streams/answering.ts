/**
 * The topic's side of a subscription. A subscriber asks for what follows its cursor, and gets one portion as soon as
 * there is any. It asks again when it has finished that (`messages/validator/subscriptions.ts`). So a backlog stays in the
 * topic, where it is stored once for all subscribers.
 */
import { valueBytes } from '../../base/encoding/value-reference.ts';
import { type RowCommandContext, type RowContext, type RowReader, timeOfDate } from '../../protocols/store/declare.ts';
import type { Cursor, MessageOf } from '../workflows/journal/rows/message.ts';
import { accepted, type StreamCommand, type SubscriberKey } from './commands.ts';
import { batches, type Head, heads, stampAt } from './store.ts';
import {
  deleteSubscriber,
  inStream,
  keyOf,
  lacking,
  noteRemoval,
  paidBy,
  putSubscriber,
  type Subscriber,
  scheduleAnswers,
  subscribers,
} from './subscribers.ts';

/**
 * Items that one subscription has stored as calls at a time. The others wait in the topic.
 * @limit Streams
 */
export const portionItems = 32;
/** A portion ends with the item that brings it to this size. */
const portionBytes = 32 * 1024;
/** The most subscribers that one deadline examines for a move. */
const maxMoved = 50;

export const movePrefix = 'm';

export function onRequest(
  context: RowCommandContext,
  { request, home: here }: StreamCommand & { kind: 'streams.request' },
): void {
  const { rows, client: node } = context;
  if (request.kind === 'leave') deleteSubscriber(rows, keyOf(request));
  else if (context.isElsewhere(request.topic)) passOn(context, { ask: request, here, node });
  else enrol(context, { ask: request, here, node });
}

type Asker = Pick<Subscriber, 'ask' | 'here' | 'node'>;

function enrol(context: RowContext, asker: Asker): void {
  const { rows } = context;
  const { ask } = asker;
  const head = rows.get(heads, [ask.topic]);
  const known = rows.get(subscribers, keyOf(ask));
  const done = head === undefined ? 0 : positionFor(context, head, ask, known);
  const missed = known?.missed ?? 0;
  putSubscriber(rows, { ...asker, stream: head?.key ?? 0, done, sent: done, missed, state: 'asking' });
  if (head === undefined) return;
  if (done < head.removed) noteRemoval(context, ask.topic, [head.key, head.removed]);
  scheduleAnswers(context, ask.topic, [head.key, head.last]);
}

/** Returns the last entry that a request does not want. */
function positionFor(context: RowContext, head: Head, { after, since }: MessageOf<'ask'>, known?: Subscriber): number {
  const { rows } = context;
  if (after === undefined) {
    // A repeat of the first request must not move the beginning.
    if (known !== undefined && known.ask.after === undefined) return inStream(known, head.key).done;
    return since === undefined ? head.removed : lastStoredBy(rows, head, timeOfDate(since, context));
  }
  const [time, stream, position] = after;
  if (stream !== head.key && head.createdAt >= time) return 0;
  const isOwn = stream === head.key && position <= head.last;
  if (isOwn && (position < head.removed || timeAt(rows, head, position) === time)) return position;
  // A restore has lost the cursor's entry. All that was appended since then has a later time.
  return lastStoredBy(rows, head, time);
}

/** The entries without a stamp come before all others. */
const timeAt = (rows: RowReader, head: Head, position: number): number =>
  stampAt(rows, head, position) ?? head.createdAt;

/** Of the removed entries, only the last one's time is known. So the result may be too high, but it shows the gap. */
function lastStoredBy(rows: RowReader, head: Head, time: number): number {
  if (head.createdAt > time) return 0;
  if (head.changedAt <= time) return head.last;
  let low = Math.max(0, head.removed - 1);
  let high = head.last;
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (timeAt(rows, head, middle) <= time) low = middle;
    else high = middle - 1;
  }
  return low;
}

/** Sends a portion to the asking subscriber that is furthest behind. Further deadlines answer the others. */
export function answerOne(context: RowContext, topic: string): void {
  const { rows } = context;
  const head = rows.get(heads, [topic]);
  const subscriber = head && lacking(rows, topic, [head.key, head.last], ['asking']);
  if (head === undefined || subscriber === undefined) return;
  const { agent, token, after, home } = subscriber.ask;
  const from = Math.max(subscriber.sent, head.removed);
  const { items, end } = portionAfter(context, head, from);
  const missed = subscriber.missed + from - subscriber.sent;
  putSubscriber(rows, { ...subscriber, sent: end, missed, state: 'answered' });
  scheduleAnswers(context, topic, [head.key, head.last]);
  // The last message has no item and no subject. It moves the cursor past marks, and items that are erased on the way.
  const parts = [...items, { cursor: cursorAt(rows, head, end) }];
  const common = { kind: 'item', topic, agent, token, home: subscriber.here, after } as const;
  const messages = parts.map((part) => ({ ...common, ...part }));
  const command = { kind: 'journal.post', messages, route: { from: subscriber.here, to: home } };
  accepted(context.forward(command, subscriber.node));
}

const cursorAt = (rows: RowReader, head: Head, position: number): Cursor => [
  timeAt(rows, head, position),
  head.key,
  position,
];

type Item = Pick<MessageOf<'item'>, 'cursor' | 'input' | 'subject' | 'chain'>;

function portionAfter({ rows }: RowContext, head: Head, from: number): { items: Item[]; end: number } {
  const items: Item[] = [];
  let end = from;
  let bytes = 0;
  for (const [key, [, entries, , , chain]] of rows.range(batches, [head.key], { after: [head.key, from] })) {
    const [, last] = key;
    const time = timeAt(rows, head, last);
    const subject = rows.subjectOf(batches, key);
    for (const input of entries.slice(end - last)) {
      end += 1;
      if (input instanceof Uint8Array) {
        items.push({ cursor: [time, head.key, end], input, subject, ...(chain && { chain }) });
        bytes += valueBytes(input);
      }
      if (end - from === portionItems || bytes >= portionBytes) return { items, end };
    }
  }
  return { items, end };
}

/** Leaves it to the channels to find the topic's home. The subscriber learns of that home with its first item. */
function passOn({ rows, forward }: RowContext, { ask, node }: Asker): void {
  deleteSubscriber(rows, keyOf(ask));
  const command = { kind: 'channels.post', lane: 'results', receiver: ask.topic, message: ask };
  accepted(forward(command, node));
}

/** The subscribers under a prefix, from a key on. */
export type Move = readonly [prefix: string, from: SubscriberKey | [topic: string]];

/** Passes on a portion of the requests that came before the kind of their topic had its homes. */
export function moveSome(context: RowContext, [prefix, from]: Move): void {
  const { rows, time } = context;
  let left = maxMoved;
  for (const [key, subscriber] of rows.range(subscribers, [], { from })) {
    const [topic] = key;
    if (!topic.startsWith(prefix)) return;
    if (left === 0) {
      const rest: Move = [prefix, key];
      context.schedule({ at: time, key: movePrefix + JSON.stringify(rest), kind: 'timer' }, paidBy(subscriber.node));
      return;
    }
    left -= 1;
    if (context.isElsewhere(topic)) passOn(context, subscriber);
  }
}

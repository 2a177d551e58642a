/** The rows of streams: a head for each stream, and a row for each batch of its entries. */

import { valueBytes } from '../../base/encoding/value-reference.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import {
  type Payer,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type Share,
  shareOf,
  table,
} from '../../protocols/store/declare.ts';
import { workRules } from '../rules.ts';
import {
  allStreamsTopic,
  type Batch,
  type Caller,
  type Mark,
  type Part,
  type Shown,
  stampOf,
  topicOf,
  type Update,
  type Work,
} from './commands.ts';
import { scheduleAnswers, subscribers } from './subscribers.ts';

export interface Head {
  /** A token. The batches are stored under it, so those of a deleted stream can be removed later. */
  readonly key: number;
  readonly createdAt: number;
  /** The node that created or last opened it. It pays for the head. */
  owner: NodeId;
  state: Shown['state'];
  changedAt: number;
  /** The entries up to this number are gone. */
  removed: number;
  /** The number of the last restart, or 0. */
  start: number;
  last: number;
  items: number;
  bytes: number;
  restarts: number;
  readers: number;
  /** The highest fencing token that has written. */
  token: number;
  /** The last writer, which is one of `owner`. */
  writer?: readonly [epoch: number, writer: number, graceMs: number, agentToken: number | undefined];
  /** What that writer wrote for, and when this was last found to be open. */
  work?: readonly [work: Work, openAt: number];
  /** The subject of that work. */
  subject?: string;
  /** The method of that subject's call. */
  method?: string;
  /** Another writer may follow work that has failed, so the stream first waits out its grace time. */
  awaitsFallback?: true;
  /** The stamps of the entries `removed` and `last`, if they have one. */
  removedStamp?: number;
  lastStamp?: number;
  keepMs?: number;
  keepBytes?: number;
  due?: readonly [at: number, kind: RowDeadline['kind']] | undefined;
}

export const heads = table<[name: string], Head>('streams.head');
/** By the number of their last entry, so that a seek finds the batch of any entry. */
export const batches = table<[key: number, last: number], Batch>('streams.batch');
export const positions = table<[key: number, reader: string], readonly [position: number, token: number, at: number]>(
  'streams.position',
);
/** The topics whose retention, when it last looked, had to wait for a reader. */
export const unread = table<[name: string]>('streams.unread');
/** The open streams of each process. */
export const held = table<[node: NodeId, epoch: number, name: string]>('streams.held');

/** The time is part of it because tokens begin again in a new mesh, and in a single process at each start. */
export const idOf = ({ createdAt, key }: Head): string => `${createdAt.toString(36)}-${key.toString(36)}`;

/** Returns the stamp of an entry that is kept, or that was the last to be removed. */
export function stampAt(rows: RowReader, head: Head, position: number): number | undefined {
  if (head.lastStamp === undefined || position < head.removed || position > head.last) return undefined;
  if (position === head.last) return head.lastStamp;
  if (position === head.removed) return head.removedStamp;
  return stampOf(rows.first(batches, [head.key], { from: [head.key, position] })?.[1] as Batch);
}

export const callerOf = ({ subject, method }: Head): Caller | undefined =>
  subject === undefined || method === undefined ? undefined : [subject, method];

export const hasEnded = ({ state }: Head): boolean => state === 'ended' || state === 'failed';

/** Streams share the account of the first part of their names: one for each would cost more than a short stream. */
export const payerOf = (node: NodeId, name: string, share?: Share): Payer => ({
  node,
  name: name.split('/', 1)[0] as string,
  share,
});

export const bytesIn = ([, entries]: Batch): number =>
  entries.reduce((sum, entry) => sum + (entry instanceof Uint8Array ? valueBytes(entry) : 0), 0);

/** A batch holds items, or one mark. */
export const itemsIn = ([, entries]: Batch): number => (entries[0] instanceof Uint8Array ? entries.length : 0);

/** Returns the error of a stream that has failed or was interrupted. */
export function errorOf(rows: RowReader, head: Head): Uint8Array | undefined {
  if (head.state !== 'failed' && head.state !== 'interrupted') return undefined;
  return (rows.get(batches, [head.key, head.last])?.[1][0] as Mark | undefined)?.[1];
}

/** Yields the heads whose names start with `prefix`. */
export function* headsIn(rows: RowReader, prefix: string, after?: string): Generator<[string, Head], undefined> {
  const options = { from: [prefix] as [string], after: after === undefined ? undefined : ([after] as [string]) };
  for (const [[name], head] of rows.range(heads, [], options)) {
    if (!name.startsWith(prefix)) return;
    yield [name, head];
  }
}

const states = {
  restart: 'open',
  interrupted: 'interrupted',
  end: 'ended',
  fail: 'failed',
  abandoned: 'failed',
} as const;

type Cause = Pick<Part<'append'>, 'subject' | 'chain' | 'caller'>;

/** The changes of one command or deadline. Whoever changes a head must then `save` it (`retention.ts`). */
export class Changes {
  readonly context: RowContext;
  readonly #updates: Update[] = [];

  constructor(context: RowContext) {
    this.context = context;
  }

  create(name: string, owner: NodeId, state: 'open' | 'topic'): Head {
    const { time, nextToken } = this.context;
    const counts = { removed: 0, start: 0, last: 0, items: 0, bytes: 0, restarts: 0, readers: 0, token: 0 };
    const head = { key: nextToken(), createdAt: time, changedAt: time, owner, state, ...counts };
    this.tell(name, head);
    return head;
  }

  add(
    name: string,
    head: Head,
    entries: Batch[1],
    node: NodeId,
    { subject = head.subject, chain, caller = callerOf(head) }: Cause = {},
  ): void {
    const { rows, time, date, follows } = this.context;
    const isStamped = follows(workRules.stamps);
    const batch: Batch = isStamped ? [time, entries, true] : [time, entries];
    if (date !== time) batch[3] = date;
    if (caller !== undefined) batch.splice(2, 2, batch[2], batch[3], undefined, caller);
    this.tell(name, head, batch);
    if (isStamped) head.lastStamp = time;
    head.last += entries.length;
    head.items += itemsIn(batch);
    head.bytes += bytesIn(batch);
    head.changedAt = time;
    const causesCalls = chain !== undefined && rows.first(subscribers, [name]) !== undefined;
    const stored: Batch = causesCalls ? [time, entries, batch[2], batch[3], chain] : batch;
    if (caller !== undefined) stored[5] = caller;
    rows.put(batches, [head.key, head.last], stored, payerOf(node, name, shareOf(subject, 'stream', name)));
    scheduleAnswers(this.context, name, [head.key, head.last]);
  }

  mark(name: string, head: Head, mark: Mark): void {
    this.release(name, head);
    this.add(name, head, [mark], head.owner);
    head.state = states[mark[0]];
  }

  /** Takes the stream from its writer, if it has one. */
  release(name: string, { state, owner, writer }: Head): void {
    if (state === 'open' && writer !== undefined) this.context.rows.delete(held, [owner, writer[0], name]);
  }

  tell(name: string, head: Head, batch?: Batch): void {
    const update: Update = [name, idOf(head), head.last, batch];
    if (head.lastStamp !== undefined) update[4] = head.lastStamp;
    this.#updates.push(update);
    this.context.emit(topicOf(name), [update]);
  }

  /** Call it last. */
  announce(): void {
    if (this.#updates.length > 0) this.context.emit(allStreamsTopic, this.#updates);
  }
}

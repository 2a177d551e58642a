/**
 * The outbox of a node. The zone stores its messages (`outbox-store.ts`). This node sends them whenever the receiver
 * is reachable, in order and one at a time per receiver.
 *
 * A message is retried until it is answered. The receiver detects duplicates by message number (`shared-receipts.ts`),
 * so deduplication does not depend on clocks.
 */

import * as v from 'valibot';
import { ignorePromise, neverUnhandled, reportUnless } from '../../base/catching.ts';
import { checkCall, numberFrom, wholeFrom } from '../../base/checks/arguments.ts';
import { keepNewest } from '../../base/collections/maps.ts';
import { encodeMessage } from '../../base/encoding/codec.ts';
import { isQuorateError, QuorateError, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { during, type Work } from '../../base/reporting/telemetry.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import { pause } from '../../base/runtime/clock.ts';
import { untilAborted, within } from '../../base/runtime/waiting.ts';
import { describeThrown, withCauses } from '../../base/thrown.ts';
import type { Value } from '../../base/value.ts';
import { latestDate } from '../../base/value.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import { newTaskCommand } from '../../protocols/coordination/primitives/tasks/new-task.ts';
import type { NewTask, Task } from '../../protocols/coordination/primitives/tasks/tasks.ts';
import { maxValueBytes } from '../../protocols/store/declare.ts';
import { givenName, isRetryable, signalArguments } from '../../protocols/store/store.ts';
import {
  type Attempts,
  cancelled,
  Delivery,
  type DeliveryParts,
  type Item,
  itemSchema,
  maxKeepMs,
  type OutboxLinks,
} from './delivery.ts';
import { DeliveryNotes } from './delivery-notes.ts';
import type { Kept, Outbox, OutboxEntry, OutboxOptions, Undelivered } from './outbox.ts';
import { OutboxStore, outboxOf, type StoredMessage } from './outbox-store.ts';

export interface OutboxParts extends Omit<DeliveryParts, 'across'> {
  readonly across?: DeliveryParts['across'];
  /** The node whose messages this outbox sends. Default: this node. */
  readonly owner?: NodeId;
  readonly coordination: Coordination;
  /** The largest message that a call can carry, in bytes. */
  readonly maxMessageBytes: number;
  readonly former: readonly FormerFeed[];
  /** Resolves when this node's writes to `entries` are on disk. */
  readonly settled: () => Promise<void>;
  readonly onUndelivered: (lost: Undelivered) => void;
}

/**
 * A message expires only after this process has tried it for this long, or for its `keepMs` if that is shorter. A
 * device's clock may be years behind until it has a link. Milliseconds.
 */
const leastMs = 3_600_000;
/**
 * After this long, this node checks with the zone before it sends, because another node may soon take over
 * (`orphaned-outboxes.ts`). Milliseconds.
 */
const sureMs = 300_000;
/** How long a node may be absent before another node takes over its outbox, in milliseconds. A guess. */
export const awayMs = 600_000;
const firstPauseMs = 50;
const longestPauseMs = 1_000;
/** Maximum number of ended messages that `list` returns. */
const maxEnded = 1_000;
/** Longest time that removing ended messages may delay shutdown, in milliseconds. */
const removeMs = 1_000;
/** Room for the names and the ticket in a call, in bytes. */
const headerBytes = 8 * 1024;

interface Sending extends Attempts {
  readonly applied: PromiseWithResolvers<void>;
  /** Monotonic time at which this process queued the message. */
  readonly since: number;
  /**
   * When this node last confirmed that it is responsible for the message. It includes the wall clock, which keeps
   * running while the machine sleeps.
   */
  sureAt: readonly [now: number, wallNow: number];
  state: OutboxEntry['state'];
  error: string | undefined;
}

const keeping = {
  keepMs: v.optional(numberFrom(1, maxKeepMs)),
  ...signalArguments.entries,
};
const finishArguments = v.object({
  ...keeping,
  queue: givenName,
  task: v.object(
    { key: givenName, token: wholeFrom(0, Number.MAX_SAFE_INTEGER) },
    'must be a task that this node took',
  ),
});
const castArguments = v.object({ ...keeping, agent: givenName, method: v.optional(givenName) });
const taskArguments = v.object({ ...keeping, queue: givenName });
export class MeshOutbox implements Outbox {
  readonly #parts: OutboxParts;
  /** The node on whose behalf this outbox sends, or undefined for this node's own outbox. */
  readonly #owner: NodeId | undefined;
  readonly #kept: OutboxStore<Item>;
  readonly #notes: DeliveryNotes;
  readonly #delivery: Delivery;
  readonly #stopping = new AbortController();
  /** Returns the outboxes that this node has taken over from absent nodes. */
  others: () => Iterable<MeshOutbox> = () => [];
  /** Set once the node has links. */
  links: OutboxLinks | undefined;
  /** Pending messages by key, in the order of their numbers. */
  readonly #open = new Map<string, Sending>();
  /** Ended messages by key, newest last. */
  readonly #ended = new Map<string, Sending>();
  /** The key of each receiver's last ended message, until the zone has removed it. */
  readonly #lastEnded = new Map<string, string>();
  /** Pending messages by receiver, in sending order. */
  readonly #sendQueues = new Map<string, Sending[]>();
  /** One sending loop per receiver with pending messages. */
  readonly #senders = new Set<Promise<void>>();
  #isFinishing = false;
  /** The time of the zone's last reply. */
  #heardAt: readonly [number, number];
  /** Monotonic time of the first reply after a gap so long that another node may have taken over the outbox. */
  #backAt = Number.NEGATIVE_INFINITY;

  constructor(parts: OutboxParts) {
    const { coordination, store, owner = store.self, entries, former, settled } = parts;
    this.#parts = parts;
    this.#owner = owner === store.self ? undefined : owner;
    this.#heardAt = this.#now();
    this.#notes = new DeliveryNotes(entries, former, settled);
    this.#kept = new OutboxStore<Item>({
      tasks: coordination.tasks<Item>(outboxOf(owner), { scope: 'zone' }),
      owner,
      isItem: (input) => this.#owner === undefined || v.is(itemSchema, input),
      outline: (item) => ({ ...item, value: undefined }),
      mayBeOpen: (number) => this.#notes.mayBeOpen(number),
      store,
      onStored: (message, isOver) => this.#enqueue(message, isOver),
      settled,
    });
    const { signal } = this.#stopping;
    this.#delivery = new Delivery({
      across: () => this.links,
      ...parts,
      owner: this.#owner,
      kept: this.#kept,
      notes: this.#notes,
      signal,
    });
  }

  async cast(agent: string, message: unknown, options: Parameters<Outbox['cast']>[2] = {}): Promise<Kept> {
    const { method, keepMs, signal } = checkCall('outbox.cast', castArguments, options, { agent });
    // It travels as a call, perhaps days from now.
    encodeMessage(message, Math.max(maxValueBytes, this.#parts.maxMessageBytes - headerBytes));
    return this.#keep({ kind: 'cast', to: agent, value: message as Value, method }, keepMs, signal);
  }

  async addTask(queue: string, task: NewTask, options: OutboxOptions = {}): Promise<Kept> {
    const { keepMs, signal } = checkCall('outbox.addTask', taskArguments, options, { queue });
    // Validate the task now, because the link may be down for days.
    const { key } = newTaskCommand(this.#parts.store, task);
    const named = { ...task, key } as unknown as Value;
    return this.#keep({ kind: 'task', to: queue, value: named }, keepMs, signal);
  }

  async finishTask(
    queue: string,
    taken: Pick<Task, 'key' | 'token'>,
    result: unknown,
    options: OutboxOptions = {},
  ): Promise<Kept> {
    const { task, keepMs, signal } = checkCall('outbox.finishTask', finishArguments, options, { queue, task: taken });
    return this.#keep({ kind: 'result', to: queue, value: result as Value, task }, keepMs, signal);
  }

  async *list(): AsyncGenerator<OutboxEntry, void> {
    this.start();
    await this.#kept.read();
    for (const { message, state, error } of [...this.#ended.values(), ...this.#open.values()]) {
      const { key, keptAt, item } = message;
      yield {
        key,
        node: this.#owner ?? this.#parts.store.self,
        to: item.to,
        state,
        error,
        keptAt,
        keptUntil: item.until,
      };
    }
    for (const other of this.others()) yield* other.list();
  }

  /** Whether an earlier process of this node left messages to send. */
  get isContinued(): boolean {
    return this.#notes.isContinued;
  }

  /** Starts sending the stored messages. Idempotent. */
  start(): void {
    this.#kept.start();
  }

  /**
   * Starts no more deliveries, and waits up to `graceMs` until those in flight have ended and the zone has removed
   * them. Otherwise the next sender would repeat them.
   */
  async finish(graceMs: number): Promise<void> {
    this.#isFinishing = true;
    await within(this.#parts.store.clock, graceMs, Promise.all(this.#senders));
  }

  async stop(): Promise<void> {
    this.#stopping.abort(stopped());
    for (const { applied } of this.#open.values()) applied.reject(stopped());
    await this.#kept.stop(removeMs);
  }

  async #keep(
    item: Omit<Item, 'until' | 'keepMs'>,
    keepMs: number | undefined,
    signal: AbortSignal | undefined,
  ): Promise<Kept> {
    signal?.throwIfAborted();
    const link = this.#delivery.linkOf(item);
    if (link !== undefined) throw notAcross(link, item.to);
    const until = keepMs === undefined ? latestDate : this.#parts.store.clock.wallNow() + keepMs;
    const key = await untilAborted(this.#kept.add({ ...item, until, keepMs: keepMs ?? maxKeepMs }), signal);
    const {
      applied: { promise },
    } = (this.#open.get(key) ?? this.#ended.get(key)) as Sending;
    const applied: Kept['applied'] = async (options) =>
      untilAborted(promise, checkCall('applied', signalArguments, options).signal);
    return { key, applied: neverUnhandled(applied) };
  }

  /** Queues a message for its receiver. */
  #enqueue(message: StoredMessage<Item>, isOver: boolean): void {
    const { key, number, item } = message;
    const receiver = `${item.kind === 'cast' ? 'agent' : 'queue'}${this.#owner === undefined ? '' : ` of ${this.#owner}`} ${item.to}`;
    if (isOver && (this.#owner !== undefined || !this.#notes.isOpen(receiver, number))) return;
    if (this.#notes.hasEnded(receiver, number)) {
      this.#remove(receiver, key);
      return;
    }
    this.#notes.expect(receiver, number);
    const applied = Promise.withResolvers<void>();
    ignorePromise(applied.promise);
    this.#onZoneReply();
    const since = this.#parts.store.clock.now();
    const { epoch } = this.#parts.store;
    // Another node may be sending the messages that an earlier process stored.
    const sureAt = this.#owner === undefined && number[0] === epoch ? this.#heardAt : never;
    const reached = this.#notes.reached(receiver, number);
    const sending: Sending = {
      message,
      receiver,
      applied,
      since,
      sureAt,
      reached,
      state: 'kept',
      error: undefined,
    };
    this.#open.set(key, sending);
    const queued = this.#sendQueues.get(receiver);
    if (queued !== undefined) queued.push(sending);
    else {
      const started = [sending];
      this.#sendQueues.set(receiver, started);
      const sender = this.#sendAll(receiver, started).finally(() => this.#senders.delete(sender));
      this.#senders.add(sender);
    }
  }

  async #sendAll(receiver: string, queued: Sending[]): Promise<void> {
    const unlessLost = reportUnless(
      this.#parts.store.onError,
      'reading an undelivered message',
      'GRANT_LOST',
      'NOT_FOUND',
      'STOPPED',
    );
    for (let next = queued[0]; next !== undefined; next = queued[0]) {
      const sent = during(this.#parts.store.telemetry, delivery, () => this.#send(next));
      const outcome = await sent.catch(async (error: unknown) => ({
        error,
        // The application gets the value back, unless the zone has lost it.
        value: isTakenOver(error) ? undefined : await this.#delivery.load(next).catch(unlessLost),
      }));
      // Pending messages are sent after the next start.
      if (outcome === 'kept' || this.#stopping.signal.aborted) return;
      queued.shift();
      if (queued.length === 0) this.#sendQueues.delete(receiver);
      this.#end(next, outcome === 'applied' ? undefined : outcome);
      // The receiver does not recognize a message that another node repeats, so at most one may be in doubt.
      if (this.#owner !== undefined) await this.#kept.removed();
    }
  }

  #end(sending: Sending, failure: { readonly error: unknown; readonly value: Value } | undefined): void {
    const { message, receiver, applied } = sending;
    const { key, number, item } = message;
    Object.assign(sending, { loaded: undefined, command: undefined });
    this.#open.delete(key);
    keepNewest(this.#ended, key, sending, maxEnded);
    if (failure === undefined) {
      sending.state = 'applied';
      applied.resolve();
    } else {
      const thrown = describeThrown(failure.error);
      const error = withCauses(thrown.message, thrown);
      Object.assign(sending, { state: 'failed', error });
      applied.reject(
        new QuorateError('HANDLER_FAILED', thrown.message, { key, to: item.to }, { cause: failure.error }),
      );
      if (!isTakenOver(failure.error)) {
        this.#parts.onUndelivered({ key, to: item.to, error, failure: thrown, value: failure.value });
      }
    }
    this.#notes.ended(receiver, number);
    this.#remove(receiver, key);
  }

  /** Removes an ended message from the zone. The receiver's note is needed until its last message is removed. */
  #remove(receiver: string, key: string): void {
    this.#lastEnded.set(receiver, key);
    this.#kept.remove(key, () => {
      if (this.#lastEnded.get(receiver) !== key) return;
      this.#lastEnded.delete(receiver);
      if (!this.#sendQueues.has(receiver)) this.#notes.forget(receiver);
    });
  }

  /** Resolves when the message has been applied, or is left to another node. Rejects if it is refused or expires. */
  async #send(sending: Sending): Promise<'applied' | 'kept'> {
    const { clock, rng } = this.#parts.store;
    const { to, until, keepMs } = sending.message.item;
    const triedUntil = sending.since + Math.min(keepMs, leastMs);
    const backoff = new Backoff(rng, firstPauseMs, longestPauseMs);
    const isLate = (): boolean => clock.wallNow() >= until && clock.now() >= triedUntil;
    while (!this.#isFinishing) {
      if ((await this.#isOurs(sending)) && !isLate() && (await this.#delivery.attempt(sending))) return 'applied';
      if (isLate()) throw expired(to, sending.reached.length > 0);
      await pause(clock, backoff.next(), this.#stopping.signal);
    }
    return 'kept';
  }

  /**
   * Returns whether this node may send the message now. That is false while the zone is unreachable or another node
   * holds the outbox. Throws `GRANT_LOST` if the message was cancelled, or another node has sent it.
   */
  async #isOurs(sending: Sending): Promise<boolean> {
    const { message, sureAt } = sending;
    const now = this.#now();
    if (gapOf(sureAt, now) < sureMs) return true;
    try {
      if (await this.#isSentByOther()) return false;
      const isStored = await this.#kept.isStored(message.key);
      this.#onZoneReply();
      if (!isStored) throw sending.since < this.#backAt ? takenOver(message.item.to) : cancelled(message.item.to);
      sending.sureAt = now;
      return true;
    } catch (error) {
      if (isRetryable(error)) return false;
      throw error;
    }
  }

  /** Returns whether another node holds the lock of this outbox (`orphaned-outboxes.ts`). Rejects like any read. */
  async #isSentByOther(): Promise<boolean> {
    if (this.#owner !== undefined) return false;
    const { coordination, store } = this.#parts;
    const lock = await coordination.inspect(outboxOf(store.self), { scope: 'zone', signal: this.#stopping.signal });
    return lock !== undefined && lock.holders.length > 0;
  }

  /** Records that the zone has just replied. */
  #onZoneReply(): void {
    const now = this.#now();
    if (gapOf(this.#heardAt, now) >= awayMs) this.#backAt = now[0];
    this.#heardAt = now;
  }

  #now(): readonly [number, number] {
    const { clock } = this.#parts.store;
    return [clock.now(), clock.wallNow()];
  }
}

/** Describes the span of one delivery. Without it, all messages would share the trace of the first in the queue. */
const delivery = (): Work => ({ name: 'deliver from outbox', kind: 'internal', details: {} });

const never = [Number.NEGATIVE_INFINITY, Number.NEGATIVE_INFINITY] as const;
const gapOf = (from: readonly [number, number], to: readonly [number, number]): number =>
  Math.max(Math.abs(to[0] - from[0]), Math.abs(to[1] - from[1]));

/** Returns the error for a message that another node sent. That node reports any failed delivery. */
const takenOver = (to: string): QuorateError =>
  new QuorateError('GRANT_LOST', `Another node of the zone sent this entry to '${to}' while this node was offline.`, {
    to,
    reason: 'taken-over',
  });
const isTakenOver = (error: unknown): boolean =>
  isQuorateError(error, 'GRANT_LOST') && error.data['reason'] === 'taken-over';

const notAcross = (link: string, to: string): QuorateError =>
  new QuorateError(
    'NOT_PERMITTED',
    `'${to}' is across a link, and the outbox does not cross one. Use send in an action, which also waits for the link.`,
    { reason: 'across-link', link, to },
  );

const expired = (to: string, mayHaveArrived: boolean): QuorateError =>
  new QuorateError(
    'TIMED_OUT',
    `'${to}' could not be reached in time, so the outbox entry was dropped.${mayHaveArrived ? ' It may have arrived: check before you send it again.' : ''}`,
    { to },
  );

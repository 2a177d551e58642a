/**
 * The outbox of a node. The zone stores its messages (`kept-messages.ts`). This node sends them whenever the receiver
 * is reachable, in order and one at a time per receiver.
 *
 * A message is retried until it is answered. The receiver detects duplicates by message number (`shared-receipts.ts`),
 * so deduplication does not depend on clocks.
 */

import * as v from 'valibot';
import { type Expected, reportUnless } from '../../base/catching.ts';
import { checkCall, numberFrom, wholeFrom } from '../../base/checks/arguments.ts';
import { encodeLarge } from '../../base/encoding/codec.ts';
import { encodeMessage } from '../../base/encoding/payload.ts';
import { isQuorateError, QuorateError, stopped } from '../../base/errors.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { during, type Work } from '../../base/reporting/telemetry.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import { pause } from '../../base/runtime/clock.ts';
import { ignorePromise, neverUnhandled } from '../../base/runtime/emitter.ts';
import { untilAborted, within } from '../../base/runtime/waiting.ts';
import { describeThrown, withCauses } from '../../base/thrown.ts';
import type { Value } from '../../base/value.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import { givenName, signalArguments } from '../../protocols/coordination/client/arguments.ts';
import { isRetryable } from '../../protocols/coordination/client/client.ts';
import type { Sent } from '../../protocols/coordination/client/ordering.ts';
import type { CoordinationTools } from '../../protocols/coordination/client/tools.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import { maxValueBytes } from '../../protocols/coordination/machine/limits.ts';
import { keptTaskCommand, newTaskCommand } from '../../protocols/coordination/primitives/tasks/new-task.ts';
import { accepted } from '../../protocols/coordination/primitives/tasks/refusals.ts';
import { errorMessages } from '../../protocols/coordination/primitives/tasks/replies.ts';
import type { NewTask, Task } from '../../protocols/coordination/primitives/tasks/tasks.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import { invitesRetry, unknownOutcome } from '../../protocols/messaging/outcome.ts';
import { maxFormer, ticketText } from '../../protocols/messaging/receipts.ts';
import type { Registry } from '../../protocols/registry/registry.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { DeliveryNotes } from './delivery-notes.ts';
import { type KeptMessage, KeptMessages, outboxOf, ownerOfOutbox } from './kept-messages.ts';
import type { Kept, Outbox, OutboxEntry, OutboxOptions, Undelivered } from './outbox.ts';

export interface OutboxParts {
  /** The node whose messages this outbox sends. Default: this node. */
  readonly owner?: NodeId;
  readonly coordination: Coordination;
  /** The tools for the validators of the whole mesh, not of the zone. */
  readonly tools: CoordinationTools;
  readonly registry: Pick<Registry, 'find' | 'lookup'>;
  readonly messaging: Pick<LocalMessaging, 'call' | 'callAt' | 'wake'>;
  /** The largest message that a call can carry, in bytes. */
  readonly maxMessageBytes: number;
  readonly entries: SharedEntries;
  readonly former: readonly FormerFeed[];
  /** Resolves when this node's writes to `entries` are on disk. */
  readonly settled: () => Promise<void>;
  readonly onUndelivered: (lost: Undelivered) => void;
}

const day = 86_400_000;
/**
 * A message expires only after this process has tried it for this long, or for its `keepMs` if that is shorter. A
 * device's clock may be years behind until it has a link. Milliseconds.
 */
const leastMs = 3_600_000;
/**
 * After this long, this node checks with the zone before it sends, because another node may soon take over
 * (`left-outboxes.ts`). Milliseconds.
 */
const sureMs = 300_000;
/** How long a node may be absent before another node takes over its outbox, in milliseconds. A guess. */
export const awayMs = 600_000;
/**
 * After a partition, the former host of an agent may become reachable this much later than the new one; a guess.
 * Milliseconds.
 */
const rejoinMs = 2_000;
const firstPauseMs = 50;
const longestPauseMs = 1_000;
/** Maximum number of ended messages that `list` returns. */
const maxEnded = 1_000;
/** Longest time that removing ended messages may delay shutdown, in milliseconds. */
const removeMs = 1_000;
/** Room for the names and the ticket in a call, in bytes. */
const headerBytes = 8 * 1024;

type Kind = 'cast' | 'task' | 'result';
interface Item {
  readonly kind: Kind;
  /** Agent or queue. */
  readonly to: string;
  /** Message, task or result. */
  readonly value: Value;
  readonly method?: string | undefined;
  /** The task that a result belongs to. */
  readonly task?: Pick<Task, 'key' | 'token'> | undefined;
  /** Wall clock, milliseconds since 1970. */
  readonly until: number;
  readonly keepMs: number;
}

interface Sending {
  readonly message: KeptMessage<Item>;
  readonly receiver: string;
  readonly applied: PromiseWithResolvers<void>;
  /** Monotonic time at which this process queued the message. */
  readonly since: number;
  /**
   * When this node last confirmed that it is responsible for the message. It includes the wall clock, which keeps
   * running while the machine sleeps.
   */
  sureAt: readonly [now: number, wallNow: number];
  /** The nodes that the message may have reached. */
  reached: readonly NodeId[];
  state: OutboxEntry['state'];
  error: string | undefined;
  /** What the attempts share, so that a large value is loaded and encoded once. Dropped when the message ends. */
  loaded?: Item | undefined;
  command?: Sent | undefined;
}

const keeping = {
  keepMs: v.optional(numberFrom(1, 30 * day), 7 * day),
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
const itemSchema = v.object({
  kind: v.picklist(['cast', 'task', 'result']),
  // Otherwise the owner could make this node add a task to its own outbox, and send that in its own name.
  to: v.pipe(
    givenName,
    v.check((to) => ownerOfOutbox(to) === undefined),
  ),
  method: v.optional(givenName),
  // Strict, because these fields are copied into a command.
  task: v.optional(v.strictObject({ key: v.unknown(), token: v.unknown() })),
  until: v.number(),
  keepMs: numberFrom(1, 30 * day),
});

export class MeshOutbox implements Outbox {
  readonly #parts: OutboxParts;
  /** The node on whose behalf this outbox sends, or undefined for this node's own outbox. */
  readonly #owner: NodeId | undefined;
  readonly #kept: KeptMessages<Item>;
  readonly #notes: DeliveryNotes;
  readonly #stopping = new AbortController();
  /** Returns the outboxes that this node has taken over from absent nodes. */
  others: () => Iterable<MeshOutbox> = () => [];
  /** Pending messages by key, in the order of their numbers. */
  readonly #open = new Map<string, Sending>();
  /** Ended messages by key, newest last. */
  readonly #ended = new Map<string, Sending>();
  /** The key of each receiver's last ended message, until the zone has removed it. */
  readonly #lastEnded = new Map<string, string>();
  /** Pending messages by receiver, in sending order. */
  readonly #lines = new Map<string, Sending[]>();
  /** One sending loop per receiver with pending messages. */
  readonly #senders = new Set<Promise<void>>();
  #isFinishing = false;
  /** The time of the zone's last reply. */
  #heardAt: readonly [number, number];
  /** Monotonic time of the first reply after a gap so long that another node may have taken over the outbox. */
  #backAt = Number.NEGATIVE_INFINITY;

  constructor(parts: OutboxParts) {
    const { coordination, tools, owner = tools.self, entries, former, settled } = parts;
    this.#parts = parts;
    this.#owner = owner === tools.self ? undefined : owner;
    this.#heardAt = this.#now();
    this.#notes = new DeliveryNotes(entries, former, settled);
    this.#kept = new KeptMessages<Item>({
      tasks: coordination.tasks<Item>(outboxOf(owner), { scope: 'zone' }),
      owner,
      isItem: (input) => this.#owner === undefined || v.is(itemSchema, input),
      outline: (item) => ({ ...item, value: undefined }),
      mayBeOpen: (number) => this.#notes.mayBeOpen(number),
      tools,
      onKept: (message, isOver) => this.#enqueue(message, isOver),
      settled,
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
    const { key } = newTaskCommand(this.#parts.tools, task);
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
        node: this.#owner ?? this.#parts.tools.self,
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
    await within(this.#parts.tools.clock, graceMs, Promise.all(this.#senders));
  }

  async stop(): Promise<void> {
    this.#stopping.abort(stopped());
    for (const { applied } of this.#open.values()) applied.reject(stopped());
    await this.#kept.stop(removeMs);
  }

  async #keep(item: Omit<Item, 'until' | 'keepMs'>, keepMs: number, signal: AbortSignal | undefined): Promise<Kept> {
    signal?.throwIfAborted();
    const until = this.#parts.tools.clock.wallNow() + keepMs;
    const key = await untilAborted(this.#kept.add({ ...item, until, keepMs }), signal);
    const {
      applied: { promise },
    } = (this.#open.get(key) ?? this.#ended.get(key)) as Sending;
    const applied: Kept['applied'] = async (options) =>
      untilAborted(promise, checkCall('applied', signalArguments, options).signal);
    return { key, applied: neverUnhandled(applied) };
  }

  /** Queues a message for its receiver. */
  #enqueue(message: KeptMessage<Item>, isOver: boolean): void {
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
    const since = this.#parts.tools.clock.now();
    const { epoch } = this.#parts.tools;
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
    const line = this.#lines.get(receiver);
    if (line !== undefined) line.push(sending);
    else {
      const started = [sending];
      this.#lines.set(receiver, started);
      const sender = this.#sendAll(receiver, started).finally(() => this.#senders.delete(sender));
      this.#senders.add(sender);
    }
  }

  async #sendAll(receiver: string, line: Sending[]): Promise<void> {
    for (let next = line[0]; next !== undefined; next = line[0]) {
      const sent = during(this.#parts.tools.telemetry, delivery, () => this.#send(next));
      const outcome = await sent.catch(async (error: unknown) => ({
        error,
        // The application gets the value back, unless the zone has lost it.
        value: isTakenOver(error)
          ? undefined
          : await this.#valueOf(next).catch(this.#unless('GRANT_LOST', 'NOT_FOUND', 'STOPPED')),
      }));
      // Pending messages are sent after the next start.
      if (outcome === 'kept' || this.#stopping.signal.aborted) return;
      line.shift();
      if (line.length === 0) this.#lines.delete(receiver);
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
    this.#ended.set(key, sending);
    if (this.#ended.size > maxEnded) this.#ended.delete(this.#ended.keys().next().value as string);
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
      if (!this.#lines.has(receiver)) this.#notes.forget(receiver);
    });
  }

  /** Resolves when the message has been applied, or is left to another node. Rejects if it is refused or expires. */
  async #send(sending: Sending): Promise<'applied' | 'kept'> {
    const { clock, rng } = this.#parts.tools;
    const { to, until, keepMs } = sending.message.item;
    const triedUntil = sending.since + Math.min(keepMs, leastMs);
    const backoff = new Backoff(rng, firstPauseMs, longestPauseMs);
    const isLate = (): boolean => clock.wallNow() >= until && clock.now() >= triedUntil;
    while (!this.#isFinishing) {
      if ((await this.#isOurs(sending)) && !isLate() && (await this.#apply(sending))) return 'applied';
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
      const isKept = await this.#kept.isKept(message.key);
      this.#onZoneReply();
      if (!isKept) throw sending.since < this.#backAt ? takenOver(message.item.to) : cancelled(message.item.to);
      sending.sureAt = now;
      return true;
    } catch (error) {
      if (isRetryable(error)) return false;
      throw error;
    }
  }

  /** Returns whether another node holds the lock of this outbox (`left-outboxes.ts`). Rejects like any read. */
  async #isSentByOther(): Promise<boolean> {
    if (this.#owner !== undefined) return false;
    const { coordination, tools } = this.#parts;
    const lock = await coordination.inspect(outboxOf(tools.self), { scope: 'zone', signal: this.#stopping.signal });
    return lock !== undefined && lock.holders.length > 0;
  }

  /** Records that the zone has just replied. */
  #onZoneReply(): void {
    const now = this.#now();
    if (gapOf(this.#heardAt, now) >= awayMs) this.#backAt = now[0];
    this.#heardAt = now;
  }

  #unless(...expected: readonly Expected[]): (error: unknown) => undefined {
    return reportUnless(this.#parts.tools.onError, 'sending from the outbox', ...expected);
  }

  #now(): readonly [number, number] {
    const { clock } = this.#parts.tools;
    return [clock.now(), clock.wallNow()];
  }

  /** Makes one delivery attempt. Returns false if the receiver is unreachable, and throws if it refuses. */
  async #apply(sending: Sending): Promise<boolean> {
    const { tools } = this.#parts;
    const { key, number, item } = sending.message;
    const { kind, to: queue, task: done } = item;
    if (kind === 'cast') return this.#deliver(sending);
    const value = await this.#valueOf(sending);
    try {
      const origin = `${this.#owner ?? tools.self} ${key}`;
      sending.command ??=
        kind === 'task'
          ? {
              kind: 'tasks.add',
              tasks: [keptTaskCommand(tools, value as unknown as NewTask, origin)],
            }
          : { kind: 'tasks.finish', ...done, result: encodeLarge('A result', value) };
      const command = { ...sending.command, queue, ...(this.#owner === undefined && { sent: number }) };
      const options = { need: kind === 'task' ? 'new' : 'open', signal: this.#stopping.signal } as const;
      accepted(await tools.client.submit(command, options), errorMessages);
      return true;
    } catch (error) {
      if (isRetryable(error)) return false;
      throw error;
    }
  }

  /** Returns the value of a message. A large one is loaded from the zone, however long that is unreachable. */
  async #valueOf(sending: Sending): Promise<Value> {
    const { key, item, isLarge } = sending.message;
    if (!isLarge) return item.value;
    const patiently = { signal: this.#stopping.signal, retryUnsent: true, withinMs: Number.POSITIVE_INFINITY };
    sending.loaded ??= await this.#parts.tools.client.retry(() => this.#kept.load(key), patiently);
    if (sending.loaded === undefined) throw cancelled(item.to);
    return sending.loaded.value;
  }

  async #deliver(sending: Sending): Promise<boolean> {
    const { registry, messaging, entries, tools } = this.#parts;
    const { message, receiver } = sending;
    const { number, item } = message;
    const { to, method } = item;
    const awake = messaging.wake(to, { signal: this.#stopping.signal });
    // Whatever keeps a call from reaching the agent may pass before the message expires.
    const node = (await awake.then(() => registry.find(to)).catch(this.#unless(isQuorateError)))?.node;
    if (node === undefined) return false;
    const value = await this.#valueOf(sending);
    // The ticket may name `node` too: the call follows an agent that moves away from there.
    const former = sending.reached;
    if (former.length > maxFormer) throw unknownOutcome(to, 'moved');
    try {
      await this.#notes.sending(receiver, number, node);
    } catch (error) {
      // The health check reports a full disk or feed.
      this.#unless('DATA_DIR_UNUSABLE', 'LIMIT_EXCEEDED', 'STOPPED')(error);
      return false;
    }
    const others = former.filter((other) => other !== node);
    if (others.some((other) => entries.standing(other) === 'silent'))
      await pause(tools.clock, rejoinMs, this.#stopping.signal);
    if (registry.lookup(to)?.node !== node) return false;
    const idempotencyKey = ticketText({ number, owner: this.#owner, former });
    // Only this outbox retries, because it must look up the agent's host before each attempt.
    const options = { idempotencyKey, retries: 0, ...(method !== undefined && { method }) };
    // Only a former host knows whether the handler still runs there, and its receipt may not have reached `node` yet.
    const asked = others.findLast((other) => entries.standing(other) === 'live') ?? node;
    try {
      await (former.length === 0 ? messaging.call(to, value, options) : messaging.callAt(asked, to, value, options));
      return true;
    } catch (error) {
      const isUnknown = isQuorateError(error, 'UNKNOWN_OUTCOME') && error.data['reason'] !== 'moved';
      if (isUnknown) {
        const last = String(error.data['node']);
        sending.reached = [...new Set([...former, isNodeId(last) ? last : node])];
      }
      const isNotReached = isQuorateError(error, 'NOT_DELIVERED') || isHeldBack(error);
      if (isUnknown || isNotReached || invitesRetry(error, false)) return false;
      throw error;
    }
  }
}

/** Describes the span of one delivery. Without it, all messages would share the trace of the first in the queue. */
const delivery = (): Work => ({ name: 'deliver from outbox', kind: 'internal', details: {} });

/** Returns whether a breaker or a rate limit of this node stopped the call. The receiver has refused nothing then. */
const isHeldBack = (error: unknown): boolean =>
  isQuorateError(error, 'REJECTED') && ['circuit-open', 'rate-limited'].includes(String(error.data['reason']));

const never = [Number.NEGATIVE_INFINITY, Number.NEGATIVE_INFINITY] as const;
const gapOf = (from: readonly [number, number], to: readonly [number, number]): number =>
  Math.max(Math.abs(to[0] - from[0]), Math.abs(to[1] - from[1]));

const cancelled = (to: string): QuorateError =>
  new QuorateError(
    'GRANT_LOST',
    `The outbox entry for '${to}' was cancelled, or another node of the zone sent it while this node was offline. Check whether it arrived before you send it again.`,
    { to, reason: 'cancelled' },
  );
/** Returns the error for a message that another node sent. That node reports any failed delivery. */
const takenOver = (to: string): QuorateError =>
  new QuorateError('GRANT_LOST', `Another node of the zone sent this entry to '${to}' while this node was offline.`, {
    to,
    reason: 'taken-over',
  });
const isTakenOver = (error: unknown): boolean =>
  isQuorateError(error, 'GRANT_LOST') && error.data['reason'] === 'taken-over';

const expired = (to: string, mayHaveArrived: boolean): QuorateError =>
  new QuorateError(
    'TIMED_OUT',
    `'${to}' could not be reached in time, so the outbox entry was dropped.${mayHaveArrived ? ' It may have arrived: check before you send it again.' : ''}`,
    { to },
  );

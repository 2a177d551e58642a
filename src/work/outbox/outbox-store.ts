/**
 * Persists the messages of an outbox in its zone, as tasks that no worker takes. This node adds them in the order of
 * their numbers, and removes them when they have ended. It reads the queue only once, at startup.
 */

import { reportUnless } from '../../base/catching.ts';
import { encodeLarge } from '../../base/encoding/codec.ts';
import { isQuorateError, QuorateError, stopped } from '../../base/errors.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import { delay } from '../../base/runtime/clock.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { Tasks } from '../../protocols/coordination/primitives/tasks/tasks.ts';
import { compareNumbers, type MessageNumber } from '../../protocols/messaging/receipts.ts';
import { maxValueBytes } from '../../protocols/store/declare.ts';
import { decodeStored, isExpected, isRetryable, newId, type Store } from '../../protocols/store/store.ts';

/** Returns the name of the zone's queue that stores a node's messages. */
export const outboxOf = (node: NodeId): string => `outbox/${node}`;

/** Returns the node that owns an outbox queue, or undefined for other queues. `queue` may have a zone prefix. */
export function ownerOfOutbox(queue: string): NodeId | undefined {
  const node = /(?:^|\/)outbox\/(\w+)$/.exec(queue)?.[1];
  return node !== undefined && isNodeId(node) ? node : undefined;
}

export interface StoredMessage<Item> {
  /** The message number followed by a random suffix, so that no other node can claim the key first. */
  readonly key: string;
  readonly number: MessageNumber;
  readonly item: Item;
  /** If true, `item` is only its `outline`, so that a backlog of large messages takes no memory. `load` has the rest. */
  readonly isLarge: boolean;
  /** Milliseconds since 1970. */
  readonly keptAt: number;
}

export interface OutboxStoreParts<Item> {
  readonly tasks: Tasks<Item>;
  readonly owner: NodeId;
  /** Validates a stored item. The owner may be malicious, and may have stored anything. */
  readonly isItem: (input: unknown) => boolean;
  /** Returns an item without the part that can be large. */
  readonly outline: (item: Item) => Item;
  /** Returns false if nobody would send this message, in case the zone has removed it. It is then not loaded. */
  readonly mayBeOpen: (number: MessageNumber) => boolean;
  readonly store: Pick<Store, 'self' | 'epoch' | 'clock' | 'rng' | 'timeoutMs' | 'onError'>;
  /**
   * Called for each stored message, in order. `isOver` means that the zone has removed the message, although an earlier
   * process may not have sent it.
   */
  readonly onStored: (message: StoredMessage<Item>, isOver: boolean) => void;
  /** Resolves when the record of ended messages is on disk. */
  readonly settled: () => Promise<void>;
}

interface Addition<Item> extends PromiseWithResolvers<void> {
  readonly message: StoredMessage<Item>;
  readonly input: Item;
  readonly bytes: number;
  /** Monotonic time of the call to `add`. */
  readonly since: number;
  /** The message was submitted with an unknown outcome, so it may be stored. */
  isSent: boolean;
}

/**
 * Maximum number and total size of the messages that are stored together. With their keys they must fit into one
 * command (`firstPart`). Otherwise an error would not tell which of them are stored.
 */
const maxTogether = 64;
const maxBytesTogether = 24 * 1024;
const firstPauseMs = 50;
const longestPauseMs = 1_000;
const hasEnded: ReadonlySet<string> = new Set(['done', 'failed', 'cancelled']);

export class OutboxStore<Item> {
  readonly #parts: OutboxStoreParts<Item>;
  readonly #stopping = new AbortController();
  #count = 0;
  #isRead = false;
  /** Messages waiting to be stored, in the order of their numbers. */
  #additions: Addition<Item>[] = [];
  /** Ended messages by key, in the order of their removal, each with the function to call afterwards. */
  readonly #ended = new Map<string, (() => void) | undefined>();
  #reading: Promise<void> | undefined;
  #adding: Promise<void> | undefined;
  #removing: Promise<void> | undefined;

  constructor(parts: OutboxStoreParts<Item>) {
    this.#parts = parts;
  }

  /** Stores a message and resolves with its key. Rejects like any command to the zone. */
  async add(given: Item): Promise<string> {
    const { store, outline } = this.#parts;
    this.#stopping.signal.throwIfAborted();
    const encoded = encodeLarge('An outbox entry', given);
    const number = [store.epoch, ++this.#count] as const;
    const key = `${number.join('.')}.${newId(store)}`;
    // Copy the item, so that later changes by the caller have no effect.
    const input = decodeStored<Item>(encoded);
    const isLarge = encoded.length > maxValueBytes;
    const message = { key, number, item: isLarge ? outline(input) : input, isLarge, keptAt: store.clock.wallNow() };
    const addition = { message, input, bytes: encoded.length, since: store.clock.now(), isSent: false };
    const { promise, ...settle } = Promise.withResolvers<void>();
    this.#additions.push({ ...addition, promise, ...settle });
    this.start();
    await promise;
    return key;
  }

  /** Resolves when all stored messages are loaded. Rejects like any read of the zone; a background loop retries. */
  read(): Promise<void> {
    this.#reading ??= this.#read().catch((error: unknown) => {
      this.#reading = undefined;
      throw error;
    });
    return this.#reading;
  }

  /** Asks the zone whether the message is still stored. Rejects like any read. */
  async isStored(key: string): Promise<boolean> {
    const task = await this.#parts.tasks.get(key, { signal: this.#stopping.signal });
    return task !== undefined && !hasEnded.has(task.state);
  }

  /** Returns the whole item of a message, or undefined if the zone has forgotten it. Rejects like any read. */
  async load(key: string): Promise<Item | undefined> {
    return (await this.#parts.tasks.get(key, { signal: this.#stopping.signal }))?.input;
  }

  /** Loads the stored messages, then stores the pending ones. Idempotent. */
  start(): void {
    this.#adding ??= this.#work().finally(() => {
      this.#adding = undefined;
      // A message may have been added after the loop ended.
      if (this.#additions.length > 0) this.start();
    });
  }

  /** Removes an ended message from the zone, in the background, and then calls `onRemoved`. */
  remove(key: string, onRemoved?: () => void): void {
    this.#ended.set(key, onRemoved);
    this.#startRemoving();
  }

  #startRemoving(): void {
    this.#removing ??= this.#remove().finally(() => {
      this.#removing = undefined;
      if (this.#ended.size > 0 && !this.#stopping.signal.aborted) this.#startRemoving();
    });
  }

  /** Resolves when the zone has removed all ended messages, or after `stop`. */
  async removed(): Promise<void> {
    await this.#removing;
  }

  /** Stops, after waiting up to `graceMs` for the removal of ended messages. */
  async stop(graceMs: number): Promise<void> {
    await within(this.#parts.store.clock, graceMs, this.removed());
    this.#stopping.abort(stopped());
    for (const { reject } of this.#additions.splice(0)) reject(stopped());
  }

  async #work(): Promise<void> {
    const { clock, onError } = this.#parts.store;
    const { signal } = this.#stopping;
    const backoff = this.#newBackoff();
    while (!signal.aborted && !(this.#isRead && this.#additions.length === 0)) {
      const isAdding = this.#isRead;
      try {
        await (isAdding ? this.#add() : this.read());
        backoff.reset();
      } catch (error) {
        // The callers of `add` get its errors. Nobody may be waiting for a read.
        if (!isAdding && !isExpected(error)) onError(error, 'reading the outbox');
        this.#refuseLate(error);
        await delay(clock, backoff.next(), signal);
      }
    }
  }

  async #read(): Promise<void> {
    const { tasks, owner, isItem, outline, mayBeOpen, onStored } = this.#parts;
    const found: (StoredMessage<Item> & { readonly isOver: boolean })[] = [];
    const listed = tasks.list({ largeValues: false, signal: this.#stopping.signal });
    for await (const { key, input, state, addedBy, addedAt } of listed) {
      const [, epoch, count] = /^(\d{1,16})\.(\d{1,16})\./.exec(key) ?? [];
      // An unsafe integer could be rounded up to 17 digits, and the receiver would not recognize its ticket.
      const number = [Number(epoch), Number(count)] as const;
      const isOver = hasEnded.has(state);
      // Any member can add to this queue. Its messages must not be sent in the owner's name.
      const isOwn = addedBy === owner && number.every(Number.isSafeInteger);
      const isLarge = input === undefined;
      const item = isOwn && isLarge && (!isOver || mayBeOpen(number)) ? await this.load(key) : input;
      if (isOwn && item !== undefined && isItem(item)) {
        found.push({ key, number, item: isLarge ? outline(item) : item, isLarge, keptAt: addedAt, isOver });
      } else if (!isOver) this.remove(key);
    }
    this.#isRead = true;
    for (const message of found.sort((a, b) => compareNumbers(a.number, b.number))) onStored(message, message.isOver);
  }

  async #add(): Promise<void> {
    const { tasks, onStored } = this.#parts;
    let bytes = 0;
    const isOver = (one: Addition<Item>, at: number): boolean => {
      bytes += one.bytes;
      return at > 0 && (at === maxTogether || bytes > maxBytesTogether);
    };
    const over = this.#additions.findIndex(isOver);
    const part = this.#additions.slice(0, over < 0 ? undefined : over);
    const added = part.map(({ message: { key }, input }) => ({ key, input }));
    try {
      await tasks.add(added, { signal: this.#stopping.signal });
    } catch (error) {
      if (isQuorateError(error, 'UNKNOWN_OUTCOME')) for (const one of part) one.isSent = true;
      if (!isRetryable(error) || isSplitBrain(error))
        for (const { reject } of this.#additions.splice(0, part.length)) reject(error);
      throw error;
    }
    for (const { message, resolve } of this.#additions.splice(0, part.length)) {
      onStored(message, false);
      resolve();
    }
  }

  /**
   * Rejects the callers that have waited too long. A message that may be stored is still retried until the outcome is
   * known. Otherwise a later message could overtake it.
   */
  #refuseLate(error: unknown): void {
    const { clock, timeoutMs } = this.#parts.store;
    const late = clock.now() - timeoutMs / 2;
    for (const { since, isSent, reject } of this.#additions) {
      if (since <= late) reject(isSent || !isQuorateError(error, 'UNKNOWN_OUTCOME') ? error : notTried(error));
    }
    this.#additions = this.#additions.filter(({ since, isSent }) => since > late || isSent);
  }

  async #remove(): Promise<void> {
    const { tasks, store, owner, settled } = this.#parts;
    const { signal } = this.#stopping;
    const backoff = this.#newBackoff();
    while (this.#ended.size > 0 && !signal.aborted) {
      const some = [...this.#ended.entries().take(maxTogether)];
      try {
        // The health check reports a full disk.
        await settled().catch(reportUnless(store.onError, 'saving the outbox', 'DATA_DIR_UNUSABLE', 'STOPPED'));
        await Promise.all(some.map(([key]) => tasks.cancel(key, { signal })));
        for (const [key, onRemoved] of some) {
          this.#ended.delete(key);
          onRemoved?.();
        }
        // A cancelled task keeps the message for a day. Only an owner that was away needs that.
        if (owner === store.self) {
          const report = reportUnless(store.onError, 'erasing messages of the outbox', QuorateError);
          for (const [key] of some) tasks.delete(key, { signal }).catch(report);
        }
        backoff.reset();
      } catch (error) {
        if (!isExpected(error)) store.onError(error, 'removing messages from the outbox');
        await delay(store.clock, backoff.next(), signal);
      }
    }
  }

  #newBackoff(): Backoff {
    return new Backoff(this.#parts.store.rng, firstPauseMs, longestPauseMs);
  }
}

/** Returns whether the zone has two rival validator groups. Retrying is useless until they are merged. */
const isSplitBrain = (error: unknown): boolean =>
  isQuorateError(error, 'REJECTED') && error.data['reason'] === 'two-groups';

const notTried = (cause: QuorateError): QuorateError =>
  new QuorateError(
    'NO_QUORUM',
    'The outbox entry was not stored, because the validators of the zone are not responding. Try again later.',
    {},
    { cause },
  );

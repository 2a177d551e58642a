/**
 * Feeds all the readers of one node. Events bring them what is new. Queries, each for many streams, bring the history
 * and what lost events held.
 *
 * A node with few streams subscribes to each. One with many subscribes to all streams instead: validators limit the
 * subscriptions of a node, and that topic has one event for each command.
 */
import * as v from 'valibot';
import { stopped } from '../../base/errors.ts';
import { every, pause } from '../../base/runtime/clock.ts';
import type { Value } from '../../base/value.ts';
import { isRetryable, parseReply, type Store } from '../../protocols/store/store.ts';
import { accepted, allStreamsTopic, maxStreamParts, type Page, pages, topicOf, updates } from './commands.ts';
import type { Cursor } from './cursor.ts';

/**
 * Streams that a node follows individually. If it reads more at once, it receives the items of all streams in the mesh,
 * until it is down to a quarter of this number.
 * @limit Streams
 */
export const maxSubscribed = 256;
/** A lost event shows at the next one. So only silent streams are polled, less often the longer they are silent. */
const firstPollMs = 2_000;
const longestPollMs = 32_000;
const maxQueries = 2;
const maxRequestBytes = 60_000;
const retryMs = 250;

export interface Reader {
  readonly cursor: Cursor;
  /** A reader that is not live gets no events, and does not wait for validators that are down. */
  readonly isLive: boolean;
  /** The cursor may have changed. */
  wake(): void;
  /** The reader cannot go on behind what its cursor holds. */
  fail(error: unknown): void;
}

interface Followed {
  readonly readers: Set<Reader>;
  unsubscribe: (() => void) | undefined;
  /** The rounds of polling since its last event. */
  silence: number;
}

export class Feed {
  readonly #store: Store;
  readonly #readers = new Set<Reader>();
  readonly #followed = new Map<string, Followed>();
  readonly #wanting = new Set<Reader>();
  readonly #asking = new Set<Reader>();
  #queries = 0;
  #isDue = false;
  #unsubscribeAll: (() => void) | undefined;
  #stopPolling: (() => void) | undefined;
  #hasStopped = false;

  constructor(store: Store) {
    this.#store = store;
  }

  add(reader: Reader): void {
    if (this.#hasStopped) throw stopped();
    this.#readers.add(reader);
    if (!reader.isLive) return;
    const { name } = reader.cursor;
    const followed = this.#followed.get(name) ?? { readers: new Set(), unsubscribe: undefined, silence: 0 };
    followed.readers.add(reader);
    this.#followed.set(name, followed);
    this.#stopPolling ??= every(this.#store.clock, firstPollMs, () => this.#poll());
    if (this.#unsubscribeAll !== undefined) return;
    if (this.#followed.size > maxSubscribed) this.#subscribeToAll();
    else followed.unsubscribe ??= this.#subscribe(name);
  }

  delete(reader: Reader): void {
    this.#readers.delete(reader);
    this.#wanting.delete(reader);
    const { name } = reader.cursor;
    const followed = this.#followed.get(name);
    if (followed?.readers.delete(reader) !== true || followed.readers.size > 0) return;
    followed.unsubscribe?.();
    this.#followed.delete(name);
    if (this.#unsubscribeAll !== undefined && this.#followed.size <= maxSubscribed / 4) this.#subscribeToEach();
    if (this.#followed.size > 0) return;
    this.#stopPolling?.();
    this.#stopPolling = undefined;
  }

  /** Gets a page for the reader, if it needs one. */
  serve(reader: Reader): void {
    if (!reader.cursor.isWanting || this.#asking.has(reader) || !this.#readers.has(reader)) return;
    this.#wanting.add(reader);
    if (this.#isDue) return;
    this.#isDue = true;
    queueMicrotask(() => {
      this.#isDue = false;
      while (this.#queries < maxQueries && this.#wanting.size > 0) void this.#askWhileWanted();
    });
  }

  stop(): void {
    this.#hasStopped = true;
    for (const reader of this.#readers) this.#fail(reader, stopped());
  }

  #fail(reader: Reader, error: unknown): void {
    this.delete(reader);
    reader.fail(error);
  }

  #subscribe(name: string): () => void {
    const onGap = (): void => this.#doubt(this.#followed.get(name));
    return this.#store.client.subscribe(topicOf(name), { onEvent: this.#onEvent, onGap });
  }

  #subscribeToAll(): void {
    const onGap = (): void => {
      for (const followed of this.#followed.values()) this.#doubt(followed);
    };
    this.#unsubscribeAll = this.#store.client.subscribe(allStreamsTopic, { onEvent: this.#onEvent, onGap });
    for (const followed of this.#followed.values()) {
      followed.unsubscribe?.();
      followed.unsubscribe = undefined;
    }
    onGap();
  }

  #subscribeToEach(): void {
    this.#unsubscribeAll?.();
    this.#unsubscribeAll = undefined;
    for (const [name, followed] of this.#followed) {
      followed.unsubscribe = this.#subscribe(name);
      this.#doubt(followed);
    }
  }

  readonly #onEvent = (payload: Value): void => {
    // Most of an event for all streams may be for other nodes, so only the rest is checked.
    const own = Array.isArray(payload) ? payload.filter((update) => this.#followed.has(update?.[0])) : [];
    for (const update of v.is(updates, own) ? own : []) {
      const followed = this.#followed.get(update[0]) as Followed;
      followed.silence = 0;
      for (const reader of followed.readers) {
        reader.cursor.onUpdate(update);
        reader.wake();
      }
    }
  };

  #doubt(followed: Followed | undefined): void {
    for (const reader of followed?.readers ?? []) {
      reader.cursor.doubt();
      this.serve(reader);
    }
  }

  #poll(): void {
    for (const followed of this.#followed.values()) {
      const rounds = followed.silence++;
      const isPowerOfTwo = (rounds & (rounds - 1)) === 0;
      if (rounds > 0 && (isPowerOfTwo || rounds % (longestPollMs / firstPollMs) === 0)) this.#doubt(followed);
    }
  }

  async #askWhileWanted(): Promise<void> {
    this.#queries += 1;
    while (this.#wanting.size > 0) {
      const readers = this.#nextReaders();
      const found = await this.#ask(readers);
      for (const [index, reader] of readers.entries()) {
        this.#asking.delete(reader);
        try {
          if (index < found.length) reader.cursor.onPage(found[index]);
          else reader.cursor.doubt();
          reader.wake();
          this.serve(reader);
        } catch (error) {
          this.#fail(reader, error);
        }
      }
    }
    this.#queries -= 1;
  }

  #nextReaders(): Reader[] {
    const readers: Reader[] = [];
    let bytes = 0;
    for (const reader of this.#wanting) {
      bytes += Buffer.byteLength(reader.cursor.name) + 16;
      if (bytes > maxRequestBytes || readers.length === maxStreamParts) break;
      this.#wanting.delete(reader);
      this.#asking.add(reader);
      readers.push(reader);
    }
    return readers;
  }

  /** Returns pages for the first few readers, or for none. */
  async #ask(readers: readonly Reader[]): Promise<(Page | undefined)[]> {
    const { client, clock } = this.#store;
    try {
      const wants = readers.map(({ cursor }) => cursor.ask());
      return parseReply(pages, accepted(await client.query({ kind: 'streams.read', wants })));
    } catch (error) {
      for (const reader of readers) if (!reader.isLive || !isRetryable(error)) this.#fail(reader, error);
      if (isRetryable(error)) await pause(clock, retryMs);
      return [];
    }
  }
}

/** One loop over a stream: turns what its cursor fetches into entries, and decides when the loop ends. */

import type { Viewer } from '../../base/access/access.ts';
import { referenceIn } from '../../base/encoding/value-reference.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { Condition } from '../../base/runtime/condition.ts';
import { decodeStored, isReleased, type Store } from '../../protocols/store/store.ts';
import type { Mark } from './commands.ts';
import { Cursor, type Fetched } from './cursor.ts';
import { failure, gone, removed, silent } from './errors.ts';
import type { Feed, Reader } from './feed.ts';
import { formatOffset, type Offset, parseOffset } from './offsets.ts';
import type { ReadStreamOptions, StreamEntry } from './streams.ts';

export interface ReadingParts {
  readonly store: Store;
  readonly feed: Feed;
  readonly name: string;
}

const isEnd = (entry: Fetched['entry']): boolean =>
  !(entry instanceof Uint8Array) && entry[0] !== 'restart' && entry[0] !== 'interrupted';

export class Reading<T> implements Reader {
  readonly cursor: Cursor;
  readonly isLive: boolean;
  /** That of the last entry that `next` returned, or passed over. */
  offset: Offset = { id: '', position: 0 };
  readonly #parts: ReadingParts;
  readonly #signal: AbortSignal;
  readonly #timeoutMs: number | undefined;
  readonly #timeout: Alarm;
  readonly #shows: Viewer['shows'];
  readonly #changed = new Condition();
  #failure: { readonly error: unknown } | undefined;

  /** All waits reject with the reason of `signal`. */
  constructor(parts: ReadingParts, options: ReadStreamOptions, signal: AbortSignal) {
    const { after, from = 'start', live = true, timeoutMs } = options;
    this.#parts = parts;
    this.#signal = signal;
    this.#timeoutMs = timeoutMs;
    this.#shows = options.shows;
    this.#timeout = new Alarm(parts.store.clock, () => this.fail(silent(parts.name, timeoutMs ?? 0)));
    this.cursor = new Cursor(parts.name, after === undefined ? from : parseOffset(after));
    this.isLive = live;
    parts.feed.add(this);
    signal.addEventListener('abort', this.wake);
  }

  readonly wake = this.#changed.notify;

  fail(error: unknown): void {
    this.#failure ??= { error };
    this.wake();
  }

  [Symbol.dispose](): void {
    this.#signal.removeEventListener('abort', this.wake);
    this.#timeout.cancel();
    this.#parts.feed.delete(this);
  }

  /** Returns where the loop begins, or undefined if it is not live and the stream does not exist. */
  async begin(): Promise<Offset | undefined> {
    const { cursor } = this;
    const found = await this.#until(() => cursor.found ?? (cursor.wasMissing && !this.isLive ? false : undefined));
    if (found === false) return undefined;
    this.offset = { id: found.id, position: found.after, stamp: found.stamp };
    return this.offset;
  }

  /** Returns undefined at the end. Call `begin` first. */
  async next(): Promise<StreamEntry<T> | undefined> {
    const { cursor } = this;
    const { id, last } = cursor.found as NonNullable<Cursor['found']>;
    while (this.isLive || this.offset.position < last) {
      this.#signal.throwIfAborted();
      const { position, stamp, at, entry, caller } = cursor.take() ?? (await this.#until<Fetched>(() => cursor.take()));
      this.offset = { id, position, stamp };
      const offset = formatOffset(this.offset);
      if (caller !== undefined && this.#shows?.(this.#parts.name, caller) === false) {
        if (isEnd(entry) && position === (this.isLive ? cursor.last : last)) throw gone(this.#parts.name);
        continue;
      }
      if (entry instanceof Uint8Array) {
        const value = referenceIn(entry) === undefined ? decodeStored<T>(entry) : await this.#load(entry);
        return { type: 'item', offset, at, value };
      }
      const [type] = entry;
      if (type === 'restart' || type === 'interrupted') return { type, offset, at };
      // Otherwise a writer has opened the stream again since it ended.
      if (position === (this.isLive ? cursor.last : last)) return this.#end(entry);
    }
    return undefined;
  }

  #end(mark: Mark): undefined {
    if (mark[0] !== 'end') throw failure(this.#parts.name, mark);
  }

  async #until<Found>(look: () => Found | undefined): Promise<Found> {
    const { store, feed } = this.#parts;
    if (this.#timeoutMs !== undefined) this.#timeout.set(store.clock.now() + this.#timeoutMs);
    for (;;) {
      this.#signal.throwIfAborted();
      const found = look();
      if (found !== undefined) {
        this.#timeout.set(Number.POSITIVE_INFINITY);
        return found;
      }
      if (this.#failure !== undefined) throw this.#failure.error;
      feed.serve(this);
      await this.#changed.wait();
    }
  }

  async #load(reference: Uint8Array): Promise<T> {
    const { store, name } = this.#parts;
    const { client } = store;
    const withinMs = this.#timeoutMs ?? (this.isLive ? Number.POSITIVE_INFINITY : undefined);
    try {
      const options = { signal: this.#signal, withinMs, retryUnsent: this.isLive };
      return await client.retry((attempt) => client.loadValue<T>(reference, attempt), options);
    } catch (error) {
      throw isReleased(error) ? removed(name, undefined) : error;
    }
  }
}

/**
 * Joins the two ways of an answer to its reader: the stored stream, and the tail that comes straight from the host.
 * Pages import it.
 *
 * Invariants:
 * - The stream alone has the whole answer. So a tail may fail, skip or be refused, which only delays the text.
 * - Only the stream tells which attempt counts. Its first chunk names the tail, and its `restart` ends that.
 * - Both count positions alike, however they merge deltas. Each position is passed on once, and in order.
 */
import type { UIMessageChunk } from 'ai';
import { ignorePromise } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { Condition } from '../../../base/runtime/condition.ts';
import type { StreamEntry } from '../../../index.ts';
import { deltaOf, withDelta } from './deltas.ts';

/** Chunks that follow a position of their attempt. */
export type Piece = [at: number, chunks: UIMessageChunk[]];

export const lengthOf = (chunk: UIMessageChunk): number => deltaOf(chunk).length || 1;

/** Opens the tail with this id. */
export type OpenTail = (id: string, signal: AbortSignal) => AsyncIterable<unknown>;

/** Yields the chunks that are new, whichever way brings them first. */
export async function* joined(
  entries: AsyncIterable<StreamEntry<string>>,
  open: OpenTail,
): AsyncGenerator<UIMessageChunk[] | 'restart', void> {
  const news = new Condition();
  const stored = new Lookahead(entries, news.notify);
  let attempt = new Attempt(open, news.notify);
  try {
    for (;;) {
      const next = stored.take();
      if (next?.done) return;
      if (next?.value.type === 'restart') {
        attempt.closeTail();
        attempt = new Attempt(open, news.notify);
        yield 'restart';
      } else if (next?.value.type === 'item') yield attempt.onStored(JSON.parse(next.value.value));
      else if (next === undefined) {
        const early = attempt.takeEarly();
        if (early !== undefined) yield early;
        else await news.wait();
      }
    }
  } finally {
    attempt.closeTail();
    stored.close();
  }
}

class Attempt {
  readonly #open: OpenTail;
  readonly #wake: () => void;
  /** Positions: behind what the stream has brought, and behind what the reader has. */
  #stored = 0;
  #shown = 0;
  /** Undefined if there is no tail to open. */
  #id: string | undefined;
  #tail: { readonly pieces: Lookahead<unknown>; readonly left: AbortController } | undefined;
  /** It waits for the stream to bring what precedes it. */
  #held: Piece | undefined;
  /** A failed tail is opened again after a number of stored items, which grows with each failure in a row. */
  #pause = 0;
  #failures = 0;

  constructor(open: OpenTail, wake: () => void) {
    this.#open = open;
    this.#wake = wake;
  }

  onStored(chunks: UIMessageChunk[]): UIMessageChunk[] {
    const unseen = this.#unseen([this.#stored, chunks]);
    for (const chunk of chunks) {
      this.#stored += lengthOf(chunk);
      if (chunk.type === 'start') this.#id = (chunk as { readonly tail?: string }).tail;
      if (chunk.type === 'finish' || chunk.type === 'error') this.#id = undefined;
    }
    if (this.#id !== undefined && this.#tail === undefined && --this.#pause <= 0) {
      const left = new AbortController();
      this.#tail = { pieces: new Lookahead(this.#open(this.#id, left.signal), this.#wake), left };
    }
    return unseen;
  }

  /** Returns undefined if the tail has nothing that can be shown yet. */
  takeEarly(): UIMessageChunk[] | undefined {
    this.#held ??= this.#nextPiece();
    const piece = this.#held;
    if (piece === undefined || piece[0] > this.#shown) return undefined;
    this.#held = undefined;
    return this.#unseen(piece);
  }

  closeTail(): void {
    this.#tail?.pieces.close();
    this.#tail?.left.abort();
    this.#tail = undefined;
  }

  #nextPiece(): Piece | undefined {
    try {
      const next = this.#tail?.pieces.take();
      if (next === undefined) return undefined;
      this.#failures = 0;
      if (typeof next.value === 'string') return JSON.parse(next.value);
      // The attempt is over.
      this.#id = undefined;
    } catch (error) {
      if (!isQuorateError(error)) throw error;
      this.#pause = 4 ** this.#failures++;
    }
    this.closeTail();
    return undefined;
  }

  #unseen([at, chunks]: Piece): UIMessageChunk[] {
    const unseen: UIMessageChunk[] = [];
    for (const chunk of chunks) {
      const seen = this.#shown - at;
      at += lengthOf(chunk);
      if (at <= this.#shown) continue;
      unseen.push(seen > 0 ? withDelta(chunk, deltaOf(chunk).slice(seen)) : chunk);
      this.#shown = at;
    }
    return unseen;
  }
}

/** Lets one loop wait for several iterators. `Promise.race` would keep a reaction for each item on the silent one. */
class Lookahead<T> {
  readonly #items: AsyncIterator<T, void>;
  readonly #wake: () => void;
  #next: IteratorResult<T, void> | { readonly error: unknown } | 'asked' | undefined;

  constructor(items: AsyncIterable<T>, wake: () => void) {
    this.#items = items[Symbol.asyncIterator]();
    this.#wake = wake;
  }

  /** Returns or throws what has come. Otherwise it returns undefined, and calls `wake` later. */
  take(): IteratorResult<T, void> | undefined {
    const next = this.#next;
    if (next === undefined) {
      this.#next = 'asked';
      this.#items.next().then(this.#onNext, (error: unknown) => this.#onNext({ error }));
    }
    if (typeof next !== 'object') return undefined;
    this.#next = undefined;
    if ('error' in next) throw next.error;
    return next;
  }

  /** Does not wait, because a generator closes only after its pending item. */
  close(): void {
    ignorePromise(Promise.resolve(this.#items.return?.()));
  }

  readonly #onNext = (next: IteratorResult<T, void> | { readonly error: unknown }): void => {
    this.#next = next;
    this.#wake();
  };
}

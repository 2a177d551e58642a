/** The writer of one attempt. Whatever becomes of it, the validators learn that it has gone. */
import { ignorePromise, whenSettled } from '../../base/catching.ts';
import { encodePayload } from '../../base/encoding/codec.ts';
import { isQuorateError } from '../../base/errors.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { describeThrown } from '../../base/thrown.ts';
import { isRetryable } from '../../protocols/store/store.ts';
import { maxStreamErrorBytes, type Part } from './commands.ts';
import { closed, refusal } from './errors.ts';
import { ItemQueue, type QueueParts } from './item-queue.ts';
import type { StreamWriter } from './streams.ts';

/** `pipeFrom` waits while this much is not stored. */
const pipedBytes = 512 * 1024;

/** How long a writer may stay unused after the work that opened it is over. Milliseconds. */
const unusedMs = 30_000;

export interface WriterParts extends Pick<QueueParts<'write'>, 'sender' | 'backlog' | 'part'> {
  /** Interrupts the stream. */
  readonly signal: AbortSignal | undefined;
}

type Ending = Pick<Part<'close'>, 'how' | 'error'>;

const stored = (error: unknown): Uint8Array =>
  encodePayload(describeThrown(error, maxStreamErrorBytes), maxStreamErrorBytes);

export class Writer<T> implements StreamWriter<T> {
  /** Resolves when the stream is no longer open for this writer. Never rejects. */
  readonly left: Promise<void>;
  readonly #onLeft: () => void;
  readonly #parts: WriterParts;
  readonly #queue: ItemQueue<'write'>;
  readonly #failed = new AbortController();
  #closing: { readonly how: Ending['how']; readonly done: Promise<void> } | undefined;
  /** One promise serves all the items of a batch. */
  #written: { readonly batch: object; readonly done: Promise<void> } | undefined;
  #unused: Timer | undefined;
  /** Its source decides when it ends. */
  #isPiped = false;

  constructor(parts: WriterParts) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.left = promise;
    this.#onLeft = resolve;
    this.#parts = parts;
    this.#queue = new ItemQueue({
      ...parts,
      verb: 'write',
      onEmpty: (failure) => failure && this.abort(failure.error),
    });
  }

  get signal(): AbortSignal {
    return this.#failed.signal;
  }

  async open(config: Omit<Part<'open'>, 'name' | 'writer'>): Promise<void> {
    const { sender, part, signal } = this.#parts;
    try {
      const outcome = await sender.send(
        'open',
        { ...part, ...config },
        Buffer.byteLength(JSON.stringify([config.work, config.caller])),
      );
      if (typeof outcome === 'string') throw refusal(part.name, outcome);
    } catch (error) {
      if (isQuorateError(error, 'UNKNOWN_OUTCOME')) this.abort(error);
      else this.#onLeft();
      throw error;
    }
    if (signal?.aborted) this.abort(signal.reason);
    else if (signal !== undefined) {
      const onAbort = (): void => this.abort(signal.reason);
      signal.addEventListener('abort', onAbort, { once: true });
      void this.left.then(() => signal.removeEventListener('abort', onAbort));
    }
    this.signal.throwIfAborted();
  }

  write(value: T): Promise<void> {
    this.signal.throwIfAborted();
    if (this.#closing !== undefined) throw closed(this.#parts.part.name);
    this.#unused?.cancel();
    const batch = this.#queue.push(value);
    if (this.#written?.batch !== batch.promise) {
      this.#written = { batch: batch.promise, done: batch.promise.then(() => undefined) };
      ignorePromise(this.#written.done);
    }
    return this.#written.done;
  }

  end(): Promise<void> {
    return this.#close({ how: 'end' });
  }

  fail(error: unknown): Promise<void> {
    return this.#close({ how: 'fail', error: stored(error) });
  }

  /** Takes no more items, and interrupts the stream behind those that it has taken. */
  abort(error: unknown, how: Ending['how'] = 'interrupted'): void {
    if (this.#closing === undefined) ignorePromise(this.#close({ how, error: stored(error) }));
    this.#failed.abort(error);
  }

  /** Call it when the code that opened it is over. A later write shows that other code has taken the writer over. */
  closeUnlessUsed(clock: Clock, error: unknown, how?: Ending['how'], withinMs = unusedMs): void {
    if (this.#isPiped || this.#closing !== undefined) return;
    this.#unused?.cancel();
    this.#unused = clock.after(withinMs, () => this.abort(error, how));
    void this.left.then(() => this.#unused?.cancel());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#closing === undefined) ignorePromise(this.#close({ how: 'interrupted' }));
    // An error here would hide the one that ended the block. The stream shows that it is incomplete.
    if (this.#closing !== undefined) await whenSettled(this.#closing.done);
  }

  /** Writes all of `source`, and ends the stream. An error after which the work `isRetried` only interrupts it. */
  async pipe(source: AsyncIterable<T> | Iterable<T>, isRetried: (error: unknown) => boolean): Promise<void> {
    this.#isPiped = true;
    this.#unused?.cancel();
    const copy = async (): Promise<void> => {
      for await (const value of source) {
        const written = this.write(value);
        if (this.#queue.bytes > pipedBytes) await written;
      }
    };
    try {
      // The source may be silent. It is closed at its next item.
      await untilAborted(copy(), this.signal);
    } catch (error) {
      if (isRetried(error) || this.signal.aborted) this.abort(error);
      else ignorePromise(this.fail(error));
      await this[Symbol.asyncDispose]();
      throw error;
    }
    await this.end();
  }

  async #close(ending: Ending): Promise<void> {
    if (this.#closing === undefined) this.#closing = { how: ending.how, done: this.#finish(ending) };
    else if (this.#closing.how !== ending.how) {
      this.signal.throwIfAborted();
      throw closed(this.#parts.part.name);
    }
    await this.#closing.done;
  }

  async #finish(ending: Ending): Promise<void> {
    const { sender, part } = this.#parts;
    try {
      await this.#queue.stored;
      const follows = ending.how === 'end' ? this.#queue.follows : undefined;
      const outcome = await sender.send('close', { ...part, ...ending, ...follows }, ending.error?.length);
      if (typeof outcome === 'string') throw refusal(part.name, outcome);
      this.#onLeft();
    } catch (error) {
      this.#failed.abort(error);
      if (isQuorateError(error, 'GRANT_LOST')) this.#onLeft();
      else void this.#interrupt(stored(error));
      throw error;
    }
  }

  /** The lease of this process covers the stream, so its readers would wait for ever if this gave up. */
  async #interrupt(error: Uint8Array): Promise<void> {
    const { sender, part } = this.#parts;
    const send = (): Promise<unknown> => sender.send('close', { ...part, how: 'interrupted', error }, error.length);
    for (let isDue = true; isDue;) isDue = await send().then(() => false, isRetryable);
    this.#onLeft();
  }
}

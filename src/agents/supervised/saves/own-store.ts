/**
 * The states and inputs of agents that this node keeps on its own disk. Specs name them by reference.
 *
 * A value that fits into a command is one chunk, named by its hash, so its reference is known at once. A longer one is
 * cut as for the validators, and has the same reference there.
 */
import { whenSettled } from '../../../base/catching.ts';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, stopped } from '../../../base/errors.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { maxValueBytes } from '../../../protocols/store/declare.ts';
import { type FetchChunks, ValueStore } from '../../../protocols/store/store.ts';
import { type ChunkStore, type Hash, hashOf, isDamage } from '../../../storage/chunk-store.ts';

/** The file in the data directory. */
export const statesName = 'states.db';

/** Opens the store. With `isDamaged`, it first discards what is there. */
export type OpenStates = (isDamaged: boolean) => Promise<ChunkStore>;

interface Opened {
  readonly chunks: ChunkStore;
  readonly values: ValueStore;
}

/** How long a value stays that no spec names: a spec that names it may be on its way. Milliseconds. */
const graceMs = 15_000;
const shortPrefix = 's';
const notePrefix = 'x';
const pageSize = 1_000;

export const isShort = ({ bytes }: ValueReference): boolean => bytes <= maxValueBytes;
export const shortReference = (bytes: Uint8Array): ValueReference => ({ hash: hashOf(bytes), bytes: bytes.length });

export class OwnStore {
  readonly #clock: Clock;
  readonly #open: OpenStates;
  /** Each value here, and when it was last needed (`clock.now`). */
  readonly #held = new Map<Hash, { readonly isShort: boolean; neededAt: number }>();
  /** Short values that may not be on disk yet. They outlast a failure of the disk. */
  readonly #unwritten = new Map<Hash, Uint8Array>();
  readonly #inUse = new Set<{ readonly hash: Hash }>();
  #opening: Promise<Opened> | undefined;
  #opened: Opened | undefined;
  #closing: Promise<void> = Promise.resolve();
  #isDamaged = false;
  #wasOpened = false;
  #isClosed = false;

  constructor(clock: Clock, open: OpenStates) {
    this.#clock = clock;
    this.#open = open;
  }

  get bytes(): number {
    return this.#opened?.chunks.bytes ?? 0;
  }

  /** False until the store was opened, since an earlier process may have left values. */
  get isEmpty(): boolean {
    return this.#wasOpened && this.#held.size === 0;
  }

  /** Resolves when `has` and `chunk` know what is on disk. */
  ready(): Promise<void> {
    return this.#use(async () => undefined);
  }

  /** Whether this store holds the value. Of a long one, it may hold only some chunks. */
  has({ hash }: ValueReference): boolean {
    return this.#held.has(hash);
  }

  /** Keeps a short value. It is on disk after the next `flush`. */
  putShort(bytes: Uint8Array): ValueReference {
    const reference = shortReference(bytes);
    this.#unwritten.set(reference.hash, bytes);
    this.#need(reference);
    return reference;
  }

  /** Resolves when the value is on disk. Rejects with `DATA_DIR_UNUSABLE`, as all methods do. */
  async put(bytes: Uint8Array): Promise<ValueReference> {
    if (bytes.length <= maxValueBytes) {
      const reference = this.putShort(bytes);
      await this.flush();
      return reference;
    }
    for (;;) {
      const [reference, isHeld] = await this.#use(async ({ values }) => {
        const put = await values.put(bytes);
        this.#need(put);
        return [put, values.holdOf(put.hash)?.isWhole === true] as const;
      });
      // An equal value from before may have been swept meanwhile.
      if (isHeld) return reference;
    }
  }

  /** Keeps a value until the result is disposed of, although no spec names it. */
  pin({ hash }: ValueReference): Disposable {
    const pin = { hash };
    this.#inUse.add(pin);
    return { [Symbol.dispose]: () => void this.#inUse.delete(pin) };
  }

  /** Returns a value, or undefined if neither this store nor `fetch` has all of it. What is fetched is not kept. */
  read(reference: ValueReference, fetch?: FetchChunks): Promise<Uint8Array | undefined> {
    return this.#use(async ({ values }) => {
      if (!isShort(reference)) return values.read(reference, fetch);
      let bytes = this.#short(reference.hash);
      if (bytes !== undefined) return bytes;
      await fetch?.([reference.hash], (_, chunk) => {
        bytes = chunk;
      });
      return bytes;
    });
  }

  /** Fetches what is lacking of a value. Returns whether all of it is on disk. */
  async fill(reference: ValueReference, fetch: FetchChunks): Promise<boolean> {
    if (isShort(reference)) {
      const bytes = await this.read(reference, fetch);
      return bytes?.length === reference.bytes && (await this.put(bytes)).hash === reference.hash;
    }
    using _ = this.pin(reference);
    return await this.#use(async ({ values }) => {
      values.hold(reference);
      this.#need(reference);
      return (await values.fill(reference, fetch)) === 'whole';
    });
  }

  /** Returns a chunk for a peer. */
  chunk(hash: Hash): Uint8Array | undefined {
    return this.#short(hash) ?? this.#opened?.values.chunk(hash);
  }

  /** Resolves when all short values are on disk. */
  async flush(): Promise<void> {
    if (this.#unwritten.size === 0) return;
    const written = [...this.#unwritten];
    await this.#use(({ chunks }) => {
      for (const [hash, bytes] of written) chunks.put(shortPrefix + hash, bytes);
      return chunks.flush();
    });
    for (const [hash, bytes] of written) if (this.#unwritten.get(hash) === bytes) this.#unwritten.delete(hash);
  }

  /** Reads a named record, which no spec refers to and no sweep removes. */
  note(name: string): Promise<Uint8Array | undefined> {
    return this.#use(async ({ chunks }) => chunks.get(notePrefix + name));
  }

  setNote(name: string, bytes: Uint8Array): Promise<void> {
    return this.#use(({ chunks }) => {
      chunks.put(notePrefix + name, bytes);
      return chunks.flush();
    });
  }

  /** Deletes the values that have not been named or used for a while. */
  sweep(named: Iterable<ValueReference>): Promise<void> {
    const now = this.#clock.now();
    for (const { hash } of [...named, ...this.#inUse]) {
      const held = this.#held.get(hash);
      if (held !== undefined) held.neededAt = now;
    }
    return this.#use(async ({ chunks, values }) => {
      for (const [hash, { isShort, neededAt }] of this.#held) {
        if (now - neededAt < graceMs) continue;
        this.#held.delete(hash);
        this.#unwritten.delete(hash);
        if (isShort) chunks.delete(shortPrefix + hash);
        else values.release(hash);
      }
      await values.collect();
    });
  }

  async close(): Promise<void> {
    try {
      await this.flush();
    } finally {
      this.#isClosed = true;
      await Promise.all([whenSettled(this.#opening), this.#closing]);
      await this.#opened?.chunks.close();
    }
  }

  #need(reference: ValueReference): void {
    this.#held.set(reference.hash, { isShort: isShort(reference), neededAt: this.#clock.now() });
  }

  #short(hash: Hash): Uint8Array | undefined {
    const bytes = this.#unwritten.get(hash) ?? this.#opened?.chunks.get(shortPrefix + hash);
    if (bytes === undefined || hashOf(bytes) === hash) return bytes;
    this.#held.delete(hash); // The value is damaged, and will be fetched again.
    return undefined;
  }

  /** A store that has failed stays so. The next use opens it again, since the disk may have room by then. */
  async #use<T>(work: (opened: Opened) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw stopped();
    this.#opening ??= this.#reopen();
    const opening = this.#opening;
    try {
      return await work(await opening);
    } catch (error) {
      if (isQuorateError(error, 'DATA_DIR_UNUSABLE') && this.#opening === opening) {
        this.#isDamaged = isDamage(error);
        // biome-ignore lint/plugin/no-swallowed-errors: the store has failed, and that error is thrown here.
        this.#closing = this.#opened?.chunks.close().catch(() => undefined) ?? this.#closing;
        this.#opening = this.#opened = undefined;
      }
      throw error;
    }
  }

  async #reopen(): Promise<Opened> {
    this.#wasOpened = true;
    await this.#closing;
    const chunks = await this.#open(this.#isDamaged);
    const values = new ValueStore(chunks, this.#clock);
    this.#isDamaged = false;
    this.#opened = { chunks, values };
    for (const hash of this.#held.keys()) if (!this.#unwritten.has(hash)) this.#held.delete(hash);
    for (let page = values.held(undefined, pageSize); page.length > 0; page = values.held(page.at(-1), pageSize)) {
      for (const hold of page) this.#need(hold);
    }
    const shortOnes = (after: string): string[] =>
      chunks.names(after, pageSize).filter((name) => name.startsWith(shortPrefix));
    for (let page = shortOnes(shortPrefix); page.length > 0; page = shortOnes(page.at(-1) as string)) {
      for (const name of page) this.#need({ hash: name.slice(shortPrefix.length), bytes: 0 });
    }
    return this.#opened;
  }
}

/**
 * Large values in a `ChunkStore`. Values share the chunks that they have in common. A value stays as long as it is
 * held, and its owner decides how long that is: a validator, a local mesh, or a node for its saved states.
 *
 * It uses the names that start with a hexadecimal digit, `h` or `q`. A hold is the record `h<hash><holder>`.
 */
import { Reader, Writer } from '../../../base/encoding/byte-fields.ts';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { Pacer } from '../../../base/runtime/pacer.ts';
import type { Sliced } from '../../../base/runtime/sliced.ts';
import type { ChunkStore, Hash } from '../../../storage/chunk-store.ts';
import { cut, type Part } from './chunk-tree.ts';
import { CountedChunks } from './counted-chunks.ts';
import { assemble, dataPartsOf, type FetchChunks, type Flaw, localFirst } from './tree-walk.ts';

/** Chunks are fetched this many at a time (about 3 MB), and more only while the disk keeps up. */
const batchChunks = 512;
const maxQueuedBytes = 8 << 20;

export interface Hold extends ValueReference {
  readonly holder: string;
  /** True once all chunks were stored. One may have been damaged since. */
  readonly isWhole: boolean;
}

const nameOf = (hash: Hash, holder: string): string => `h${hash}${holder}`;

export class ValueStore {
  readonly #store: ChunkStore;
  readonly #chunks: CountedChunks;
  readonly #pacer: Pacer;

  /** `onDamage` is called when a read finds a damaged chunk. `repair` or `fill` replaces it. */
  constructor(store: ChunkStore, clock: Pick<Clock, 'now'>, onDamage: () => void = () => {}) {
    this.#store = store;
    this.#chunks = new CountedChunks(store, onDamage);
    this.#pacer = new Pacer(clock);
  }

  /** The number of chunks that are known to be damaged. */
  get damaged(): number {
    return this.#chunks.damaged.size;
  }

  /** Holds and stores a value. Resolves when it is on disk. Do not modify `value` until then. */
  async put(value: Uint8Array, holder = ''): Promise<ValueReference> {
    const { reference, chunk } = await this.#pacer.run(cut(value));
    this.hold(reference, holder);
    await this.fill(reference, localFirst(this.#pacer, chunk));
    return reference;
  }

  /** Keeps a value, or what there is of it, until `release`. Idempotent. `holder` is ASCII, of up to 60 characters. */
  hold({ hash, bytes }: ValueReference, holder = ''): void {
    if (this.#store.has(nameOf(hash, holder))) return;
    this.#chunks.refer(hash);
    this.#store.put(nameOf(hash, holder), new Writer().uint(bytes).finish().slice());
  }

  /** Idempotent. The space returns with `collect`. */
  release(hash: Hash, holder = ''): void {
    if (!this.#store.has(nameOf(hash, holder))) return;
    this.#store.delete(nameOf(hash, holder));
    this.#chunks.unrefer(hash);
  }

  holdOf(hash: Hash, holder = ''): Hold | undefined {
    const record = this.#store.get(nameOf(hash, holder));
    if (record === undefined) return undefined;
    return { hash, holder, bytes: new Reader(record).uint(), isWhole: this.#chunks.describe(hash)?.isWhole === true };
  }

  /** Lists holds, in order of hash and holder. */
  held(after: Pick<Hold, 'hash' | 'holder'> | undefined, limit: number): Hold[] {
    return this.#store
      .names(after === undefined ? 'h' : nameOf(after.hash, after.holder), limit)
      .flatMap((name) => (name.startsWith('h') && this.holdOf(name.slice(1, 65), name.slice(65))) || []);
  }

  /** Returns a chunk if it is here and matches its hash. */
  chunk(hash: Hash): Uint8Array | undefined {
    return this.#chunks.get(hash);
  }

  /** Returns undefined if the value cannot be put together. What `fetch` supplies is not stored. */
  async read(reference: ValueReference, fetch?: FetchChunks): Promise<Uint8Array | undefined> {
    const value = await assemble(reference, this.#localFirst(fetch));
    return typeof value === 'string' ? undefined : value;
  }

  /** Fetches the chunks that a held value lacks. `whole` means that all of it is on disk. */
  async fill(reference: ValueReference, fetch: FetchChunks, signal?: AbortSignal): Promise<'whole' | Flaw> {
    const top = this.#chunks.describe(reference.hash);
    const isWhole = top?.isWhole === true && top.bytes === reference.bytes && this.damaged === 0;
    const outcome = isWhole ? 'whole' : await this.#fill(reference, fetch, signal);
    if (outcome === 'whole') await this.#store.flush();
    return outcome;
  }

  async #fill(reference: ValueReference, fetch: FetchChunks, signal?: AbortSignal): Promise<'whole' | Flaw> {
    let isMalformed = false;
    const keep: FetchChunks = (hashes, onChunk) =>
      this.#inBatches(hashes, fetch, signal, (hash, chunk) => {
        const outcome = this.#chunks.put(hash, chunk);
        if (outcome === 'stored') onChunk(hash, chunk);
        else if (outcome === 'malformed') isMalformed = true;
      });
    // Nothing below the top list is deleted before it.
    using top = this.#chunks.watch(reference.hash);
    const parts = await dataPartsOf(reference, this.#localFirst(keep, signal));
    let lacking = typeof parts === 'string' ? parts : await this.#pacer.run(this.#lacking(parts), signal);
    if (typeof lacking !== 'string') {
      await keep([...new Set(lacking.map(({ hash }) => hash))], () => {});
      lacking = await this.#pacer.run(this.#lacking(lacking), signal);
    }
    if (isMalformed || lacking === 'malformed') return 'malformed';
    if (lacking === 'incomplete' || lacking.length > 0 || top.wasDeleted) return 'incomplete';
    this.#chunks.markWhole(reference.hash);
    return 'whole';
  }

  /** Fetches the chunks that were found damaged. */
  repair(fetch: FetchChunks, signal?: AbortSignal): Promise<void> {
    return this.#inBatches([...this.#chunks.damaged], fetch, signal, (hash, chunk) => this.#chunks.put(hash, chunk));
  }

  /** Deletes the chunks of released values. */
  collect(signal?: AbortSignal): Promise<void> {
    return this.#pacer.run(this.#collect(), signal);
  }

  *#collect(): Sliced<void> {
    while (this.#chunks.collectOne()) yield;
  }

  *#lacking(parts: readonly Part[]): Sliced<Part[] | 'malformed'> {
    const lacking: Part[] = [];
    for (const [index, part] of parts.entries()) {
      const stored = this.#chunks.describe(part.hash);
      if (stored === undefined) lacking.push(part);
      else if (stored.level !== 0 || stored.bytes !== part.bytes) return 'malformed';
      if (index % 32 === 31) yield;
    }
    return lacking;
  }

  #localFirst(fetch: FetchChunks | undefined, signal?: AbortSignal): FetchChunks {
    return localFirst(this.#pacer, (hash) => this.chunk(hash), fetch, signal);
  }

  async #inBatches(
    hashes: readonly Hash[],
    fetch: FetchChunks,
    signal: AbortSignal | undefined,
    onChunk: Parameters<FetchChunks>[1],
  ): Promise<void> {
    for (let at = 0; at < hashes.length; at += batchChunks) {
      if (this.#store.queuedBytes > maxQueuedBytes) await this.#store.flush();
      signal?.throwIfAborted();
      await fetch(hashes.slice(at, at + batchChunks), onChunk);
    }
  }
}

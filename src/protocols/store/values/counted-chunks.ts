/**
 * Chunks in a store, each with the number of its referrers: the holds on it, and the stored lists that name it.
 *
 * Intuition: counting goes from the top down. Storing a list counts its parts at once, before they arrive, and only a
 * chunk that is counted is stored. So a value that stays incomplete leaves no orphans. Every method leaves the store
 * consistent, and the store keeps the writes of one synchronous run together, so a crash needs no repair.
 *
 * Records: `<hash>` is a chunk, and `<hash>n` its `Tally`. `q<number>` is a list that lost its last referrer, and `q`
 * has the bounds of those numbers. `q!` says that records were lost.
 */
import { Reader, Writer } from '../../../base/encoding/byte-fields.ts';
import { QuorateError } from '../../../base/errors.ts';
import { type ChunkStore, type Hash, hashOf } from '../../../storage/chunk-store.ts';
import { type Shape, shapeOf } from './chunk-tree.ts';

interface Tally {
  readonly referrers: number;
  /** Undefined until the chunk is stored. */
  readonly stored: Stored | undefined;
}

interface Stored extends Pick<Shape, 'level' | 'bytes'> {
  /** True for the top list of a value, once everything below it was stored. */
  readonly isWhole: boolean;
}

export interface Watch extends Disposable {
  readonly hash: Hash;
  wasDeleted: boolean;
}

/** More are not repaired one by one: the store counts as damaged. */
const maxDamaged = 10_000;
/** Storing a chunk reads its tally four times. This many are remembered: those of the largest value, as a rule. */
const maxRemembered = 16_384;

/** The record which says that the counts cannot be trusted. */
export const brokenMark = 'q!';

/** Throws what `isDamage` recognizes if the counts in this store were found wrong. Only its chunks are of use then. */
export function requireCounts(store: Pick<ChunkStore, 'has'>): void {
  if (!store.has(brokenMark)) return;
  const message = 'The store of large values is damaged: records are missing or changed. Check the disk.';
  throw new QuorateError('DATA_DIR_UNUSABLE', message, { reason: 'damaged' });
}

export class CountedChunks {
  readonly #store: ChunkStore;
  readonly #onDamage: () => void;
  readonly #damaged = new Set<Hash>();
  readonly #tallies = new Map<Hash, Tally>();
  readonly #watches = new Set<Watch>();

  constructor(store: ChunkStore, onDamage: () => void) {
    this.#store = store;
    this.#onDamage = onDamage;
  }

  /** The chunks that were stored, but could not be read back. `put` repairs one. */
  get damaged(): ReadonlySet<Hash> {
    return this.#damaged;
  }

  /** Returns a chunk if it is there and matches its hash. */
  get(hash: Hash): Uint8Array | undefined {
    const chunk = this.#store.get(hash);
    if (chunk !== undefined && hashOf(chunk) === hash) return chunk;
    if (!this.#damaged.has(hash) && this.#tally(hash).stored !== undefined) {
      if (this.#damaged.size === maxDamaged) this.#giveUp();
      this.#damaged.add(hash);
      this.#onDamage();
    }
    return undefined;
  }

  /** Reads a chunk that should be stored, and the counts of its parts. Returns the bytes read. */
  check(hash: Hash): number {
    const chunk = this.#readTally(hash).stored && this.get(hash);
    if (chunk !== undefined && chunk[0] !== 0)
      for (const part of shapeOf(chunk)?.parts ?? []) this.checkCounted(part.hash);
    return chunk?.length ?? 0;
  }

  /** Throws what `isDamage` recognizes if a chunk that has a referrer is not counted. */
  checkCounted(hash: Hash): void {
    if (this.#readTally(hash).referrers === 0) this.#giveUp();
  }

  /** Returns false for a chunk that was rescued from a damaged file, until a value has it. */
  isCounted(hash: Hash): boolean {
    return this.#store.has(`${hash}n`);
  }

  #giveUp(): void {
    this.#store.put(brokenMark, new Uint8Array());
    requireCounts(this.#store);
  }

  /** Describes a stored chunk without reading it. */
  describe(hash: Hash): Stored | undefined {
    return this.#damaged.has(hash) ? undefined : this.#tally(hash).stored;
  }

  /** Stores a chunk that matches its hash, if something refers to it. */
  put(hash: Hash, chunk: Uint8Array): 'stored' | 'unwanted' | 'malformed' {
    const shape = shapeOf(chunk);
    if (shape === undefined) return 'malformed';
    const { referrers, stored } = this.#tally(hash);
    if (stored !== undefined) {
      if (this.#damaged.delete(hash)) this.#store.put(hash, chunk);
    } else if (referrers > 0) {
      this.#store.put(hash, chunk);
      this.#setTally(hash, { referrers, stored: { level: shape.level, bytes: shape.bytes, isWhole: false } });
      for (const part of shape.parts) this.refer(part.hash);
    } else return 'unwanted';
    return 'stored';
  }

  /** Deletes a chunk that is still damaged. Its count stays, so it can be stored again. */
  dropDamaged(hash: Hash): void {
    if (!this.#damaged.delete(hash)) return;
    this.#store.delete(hash);
    this.#setTally(hash, { referrers: this.#tally(hash).referrers, stored: undefined });
  }

  markWhole(hash: Hash): void {
    const { referrers, stored } = this.#tally(hash);
    if (stored?.isWhole === false) this.#setTally(hash, { referrers, stored: { ...stored, isWhole: true } });
  }

  /** Notes whether a list is deleted before the result is disposed. */
  watch(hash: Hash): Readonly<Watch> {
    const watch: Watch = { hash, wasDeleted: false, [Symbol.dispose]: () => void this.#watches.delete(watch) };
    this.#watches.add(watch);
    return watch;
  }

  refer(hash: Hash): void {
    const { referrers, stored } = this.#tally(hash);
    this.#setTally(hash, { referrers: referrers + 1, stored });
  }

  /** Deletes data that loses its last referrer. A list waits for `collectOne`, so that the work here is bounded. */
  unrefer(hash: Hash): void {
    const { referrers, stored } = this.#tally(hash);
    if (referrers > 1) this.#setTally(hash, { referrers: referrers - 1, stored });
    else if (stored === undefined || stored.level === 0) this.#delete(hash);
    else {
      this.#setTally(hash, { referrers: 0, stored });
      const [first, end] = this.#queue();
      this.#store.put(`q${end}`, new Writer().digest(hash).finish().slice());
      this.#setQueue(first, end + 1);
    }
  }

  /** Deletes one list that nothing refers to, with its data. Returns false if there was none. */
  collectOne(): boolean {
    const [first, end] = this.#queue();
    if (first === end) return false;
    const hash = new Reader(this.#store.get(`q${first}`) ?? new Uint8Array()).digest();
    this.#store.delete(`q${first}`);
    this.#setQueue(first + 1, end);
    const { referrers, stored } = this.#tally(hash);
    if (referrers > 0 || stored === undefined) return true; // It was needed again, or was queued twice.
    // The parts of a damaged list are unknown, and stay. That wastes space, but cannot lose a value.
    const list = this.get(hash);
    this.#delete(hash);
    for (const watch of this.#watches) watch.wasDeleted ||= watch.hash === hash;
    for (const part of (list && shapeOf(list))?.parts ?? []) this.unrefer(part.hash);
    return true;
  }

  #delete(hash: Hash): void {
    this.#store.delete(hash);
    this.#store.delete(`${hash}n`);
    this.#tallies.delete(hash);
    this.#damaged.delete(hash);
  }

  #tally(hash: Hash): Tally {
    return this.#tallies.get(hash) ?? this.#remember(hash, this.#readTally(hash));
  }

  #remember(hash: Hash, tally: Tally): Tally {
    if (this.#tallies.size === maxRemembered) this.#tallies.clear();
    this.#tallies.set(hash, tally);
    return tally;
  }

  #readTally(hash: Hash): Tally {
    const record = this.#store.get(`${hash}n`);
    if (record === undefined) return { referrers: 0, stored: undefined };
    const reader = new Reader(record);
    const referrers = reader.uint();
    if (reader.complete) return { referrers, stored: undefined };
    return { referrers, stored: { level: reader.uint(), bytes: reader.uint(), isWhole: reader.bool() } };
  }

  #setTally(hash: Hash, { referrers, stored }: Tally): void {
    const writer = new Writer().uint(referrers);
    if (stored !== undefined)
      writer
        .uint(stored.level)
        .uint(stored.bytes)
        .uint(stored.isWhole ? 1 : 0);
    this.#store.put(`${hash}n`, writer.finish().slice());
    this.#remember(hash, { referrers, stored });
  }

  #queue(): [first: number, end: number] {
    const record = this.#store.get('q');
    if (record === undefined) return [0, 0];
    const reader = new Reader(record);
    return [reader.uint(), reader.uint()];
  }

  #setQueue(first: number, end: number): void {
    if (first === end) this.#store.delete('q');
    else this.#store.put('q', new Writer().uint(first).uint(end).finish().slice());
  }
}

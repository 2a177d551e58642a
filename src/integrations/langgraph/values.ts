/**
 * The serialized values of a thread. Each is a row that never changes, and holds its difference from an earlier value.
 *
 * Values that build on each other form a chain, whose keys sort from the newest to the oldest, so one ranged read
 * fetches a value. A new chain begins when that read would cost several times the value's size. So both the bytes
 * stored and the bytes read are in proportion to the content. Rows name their base, so forks need no care.
 *
 * A chain belongs to one generation of its thread. Only values of the present generation are built on or named anew,
 * so pruning can remove the unused ones of earlier generations (prune.ts).
 */
import { randomBytes } from 'node:crypto';
import { LRUCache } from 'lru-cache';
import { QuorateError } from '../../base/errors.ts';
import type { StrongMap } from '../../index.ts';
import { scan } from '../rows.ts';
import { Assembly, difference, type Piece, weightOf } from './delta.ts';

export interface ValueRow {
  readonly base: string | undefined;
  readonly pieces: readonly Piece[];
}

/** A value that has an id. It has a row, unless an earlier value is the same. */
export interface Draft {
  readonly id: string;
  readonly row: ValueRow | undefined;
  readonly store: () => Promise<void>;
}

/** What a row costs a reader beside its pieces. */
const rowBytes = 128;
const maxReadFactor = 4;
/** How many kinds of values of a thread are tried as bases. */
const maxRecent = 12;
const costLimit = 36 ** 7 - 1;

/** A value's id is `chain/place/random`. The place falls as the cost of reading the value rises. */
const idOf = (chain: string, cost: number): string => `${chain}/${(costLimit - cost).toString(36)}/${random()}`;
const chainOf = (id: string): string => id.slice(0, id.indexOf('/'));
/** A chain is `generation.random`, or only the latter until the thread is pruned. */
const generationOf = (id: string): number => (id.includes('.') ? Number.parseInt(id, 10) : 0);
const costOf = (id: string): number => costLimit - Number.parseInt(id.split('/')[1] as string, 36);
const random = (): string => randomBytes(9).toString('base64url');

/** Shared by the threads of a checkpointer. What a key stands for never changes, so nothing here is ever stale. */
export class ValueCache {
  readonly rows = new LRUCache<string, ValueRow>({
    maxSize: 16 << 20,
    sizeCalculation: ({ pieces }) => 4 * rowBytes + weightOf(pieces),
  });
  readonly bytes = new LRUCache<string, Uint8Array>({
    max: 1000,
    maxSize: 64 << 20,
    sizeCalculation: ({ length }) => length || 1,
  });
}

export class Values {
  readonly #map: StrongMap<ValueRow>;
  readonly #prefix: string;
  readonly #cache: ValueCache;
  readonly #generation: number;
  /** The latest value of each kind. A subgraph's input, for example, is much like the messages of its parent. */
  readonly #recent = new LRUCache<string, string>({ max: maxRecent });

  constructor(map: StrongMap<ValueRow>, prefix: string, cache: ValueCache, generation: number) {
    this.#map = map;
    this.#prefix = prefix;
    this.#cache = cache;
    this.#generation = generation;
  }

  isCurrent(id: string): boolean {
    return generationOf(id) === this.#generation;
  }

  /** Gives the bytes an id. `previous` is the value that they replace. */
  async draft(kind: string, bytes: Uint8Array, previous?: string): Promise<Draft> {
    const row = await this.#smallestRow(bytes, [previous, this.#recent.peek(kind), ...this.#recent.values()]);
    const { base, pieces } = row;
    if (base !== undefined && pieces.length === 1 && Buffer.compare(await this.#bytes(base), bytes) === 0) {
      return { id: base, row: undefined, store: async () => void this.#recent.set(kind, base) };
    }
    const cost = rowBytes + weightOf(pieces);
    const chain = this.#generation === 0 ? random() : `${this.#generation}.${random()}`;
    const id = base === undefined ? idOf(chain, cost) : idOf(chainOf(base), costOf(base) + cost);
    const store = async (): Promise<void> => {
      await this.#map.set(this.#prefix + id, row);
      this.#cache.rows.set(this.#prefix + id, row);
      if (previous !== undefined) this.#cache.bytes.delete(this.#prefix + previous);
      this.#cache.bytes.set(this.#prefix + id, bytes);
      this.#recent.set(kind, id);
    };
    return { id, row, store };
  }

  /** Yields the values that are neither in `used` nor below one that is. */
  async *unused(used: Iterable<string>): AsyncGenerator<{ key: string; generation: number }, void> {
    const needed = new Set(used);
    /** A large row is fetched for its base only if its chain goes on. */
    let large: string | undefined;
    for await (const { key, value, omittedBytes } of this.#map.entries({ prefix: this.#prefix, largeValues: false })) {
      const id = key.slice(this.#prefix.length);
      if (large !== undefined && chainOf(large) === chainOf(id)) {
        const base = (await this.#map.get(this.#prefix + large))?.value.base;
        if (base !== undefined) needed.add(base);
      }
      large = undefined;
      if (!needed.has(id)) yield { key, generation: generationOf(id) };
      else if (omittedBytes !== undefined) large = id;
      else if (value.base !== undefined) needed.add(value.base);
    }
  }

  async load(kind: string, id: string): Promise<Uint8Array> {
    const bytes = await this.#bytes(id);
    this.#recent.set(kind, id);
    // A serializer may hand these very bytes to the application.
    return bytes.slice();
  }

  async #smallestRow(bytes: Uint8Array, bases: readonly (string | undefined)[]): Promise<ValueRow> {
    let best: ValueRow = { base: undefined, pieces: [bytes] };
    for (const base of new Set(bases)) {
      const room = base === undefined ? 0 : maxReadFactor * bytes.length - costOf(base) - rowBytes;
      if (base === undefined || room <= 0 || !this.isCurrent(base)) continue;
      const pieces = difference(await this.#bytes(base), bytes);
      const weight = weightOf(pieces);
      // A base that saves little is not worth reading.
      if (weight < Math.min(room, 0.9 * weightOf(best.pieces))) best = { base, pieces };
      if (weightOf(best.pieces) < bytes.length / 2) break;
    }
    return best;
  }

  async #bytes(id: string): Promise<Uint8Array> {
    const known = this.#cache.bytes.get(this.#prefix + id);
    if (known !== undefined) return known;
    const read = this.#reader(chainOf(id));
    let row = await read(id);
    const assembly = new Assembly(row.pieces);
    while (!assembly.isWhole) {
      const base = row.base as string;
      const whole = this.#cache.bytes.get(this.#prefix + base);
      row = whole === undefined ? await read(base) : { base: undefined, pieces: [whole] };
      assembly.add(row.pieces);
    }
    this.#cache.bytes.set(this.#prefix + id, assembly.bytes);
    return assembly.bytes;
  }

  /** Returns a function that reads ever older rows of a chain. */
  #reader(chain: string): (id: string) => Promise<ValueRow> {
    let rows: ReturnType<typeof scan<ValueRow>> | undefined;
    return async (id) => {
      const key = this.#prefix + id;
      const known = this.#cache.rows.get(key);
      if (known !== undefined) return known;
      rows ??= scan(this.#map, `${this.#prefix}${chain}/`, key.slice(0, -1));
      for (let next = await rows.next(); !next.done; next = await rows.next()) {
        if (next.value.key !== key) continue;
        this.#cache.rows.set(key, next.value.value);
        return next.value.value;
      }
      throw new QuorateError(
        'NOT_FOUND',
        `A checkpoint needs the entry '${key}' of the map '${this.#map.name}', which was deleted. Delete the thread with deleteThread, and leave that map to MeshSaver.`,
        { key },
      );
    };
  }
}

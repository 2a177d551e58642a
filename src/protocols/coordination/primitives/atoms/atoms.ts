/**
 * Numbers and maps that have one value in the whole mesh: sequences of unique numbers, counters, and maps with
 * conditional writes.
 *
 * Every change is one ordered command. If the call resolves, the change took place. After `UNKNOWN_OUTCOME`, the change
 * may have taken place, or may still.
 */
import type { MirrorAge } from '../../../../base/links/mirror-age.ts';
import type { Value } from '../../../../base/value.ts';
import type { ForSubject, InScope, OrderingOptions, ReadOptions } from '../../../store/options.ts';

export interface Atoms {
  /** Returns the sequence with this name, which starts at 1. Names have 1 to 256 characters. */
  sequence(name: string, options?: InScope): Sequence;
  /** Returns the counter with this name, which starts at 0. */
  counter(name: string, options?: InScope): Counter;
  /** Returns the map with this name, which starts empty. */
  map<V = Value>(name: string, options?: InScope): StrongMap<V>;
}

export interface Sequence {
  readonly name: string;
  /**
   * Reserves `count` numbers (default 1, at most 2^32) and resolves with the first. No number is ever issued twice.
   * Only a call that was aborted or ended with `UNKNOWN_OUTCOME` leaves a gap. Rejects with `LIMIT_EXCEEDED` beyond
   * 2^53 − 1, and with the errors of any command.
   *
   * @example
   * const invoice = await mesh.coordination.sequence('invoices').next();
   */
  next(options?: OrderingOptions & { readonly count?: number | undefined }): Promise<number>;
}

export interface Counter {
  readonly name: string;
  /**
   * Adds an integer, which may be negative, and resolves with the sum. If the sum would exceed ±(2^53 − 1), rejects
   * with `LIMIT_EXCEEDED` and changes nothing. The counter never wraps and never loses precision.
   *
   * @example
   * const left = await mesh.coordination.counter('seats').add(-1);
   */
  add(amount: number, options?: OrderingOptions & ForSubject): Promise<number>;
  /** Reads the sum. */
  get(options?: ReadOptions): Promise<number>;
  /** Deletes the counter and frees its storage, so it starts at 0 again. Resolves with false if it did not exist. */
  delete(options?: OrderingOptions): Promise<boolean>;
}

/** A value and the version of the change that wrote it. Versions increase with every change, and are never 0. */
export interface Versioned<V> {
  readonly value: V;
  readonly version: number;
}

export interface MapEntry<V> extends Versioned<V> {
  readonly key: string;
  /** Set only by `entries({ largeValues: false })`: the encoded size of the value that it left out. */
  readonly omittedBytes?: number;
}

export type Swap<V> =
  | { readonly ok: true; readonly version: number }
  /** Another writer came first. This is the current entry, or version 0 and no value if there is none. */
  | { readonly ok: false; readonly version: number; readonly value: V | undefined };

export type MapChange<V> = {
  readonly key: string;
  readonly version: number;
  /**
   * True if earlier changes may have been skipped, because a connection was lost, the reader was slow, or a large value
   * was replaced before it was loaded. This is then the latest state of the key.
   */
  readonly skipped: boolean;
} & ({ readonly deleted: false; readonly value: V } | { readonly deleted: true; readonly value: undefined });

/** With `ifVersion`, a write succeeds only if the entry has that version. 0 means that there must be no entry. */
export interface WriteOptions extends OrderingOptions {
  readonly ifVersion?: number | undefined;
}

export interface WatchOptions {
  /** Watches only this entry. */
  readonly key?: string | undefined;
  /** Watches only entries whose key starts with this prefix. */
  readonly prefix?: string | undefined;
  /** Continues an earlier watch: the version of each entry that it has left. Only what differs is yielded first. */
  readonly seen?: ReadonlyMap<string, number> | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface StrongMap<V = Value> {
  readonly name: string;
  /** Set at a linked site for a map of the hub. The site reads a copy on its disk, with versions of its own. */
  readonly mirror?: MirrorAge | undefined;
  get(key: string, options?: ReadOptions): Promise<Versioned<V> | undefined>;
  /**
   * Writes an entry and resolves with its new version. Rejects with `CONFLICT` if `ifVersion` does not match,
   * `LIMIT_EXCEEDED` if the storage is full, and `PAYLOAD_TOO_LARGE` above 64 MiB. Writes of one key are sent in the
   * order of the calls. The timeout of a large value counts from the last progress of its upload.
   */
  set(key: string, value: V, options?: WriteOptions & ForSubject): Promise<{ readonly version: number }>;
  /**
   * Writes an entry only if it still has the expected version. Otherwise the result holds the current entry, so that
   * you can recompute the value and retry.
   *
   * @example
   * let seen = await config.get('limit');
   * for (;;) {
   *   const swap = await config.compareAndSet('limit', seen?.version ?? 0, (seen?.value ?? 0) + 1);
   *   if (swap.ok) break;
   *   seen = swap.version === 0 ? undefined : { value: swap.value!, version: swap.version };
   * }
   */
  compareAndSet(
    key: string,
    expectedVersion: number,
    value: V,
    options?: OrderingOptions & ForSubject,
  ): Promise<Swap<V>>;
  /** Deletes an entry, and resolves with true if it existed. Rejects with `CONFLICT` if `ifVersion` does not match. */
  delete(key: string, options?: WriteOptions): Promise<boolean>;
  /**
   * Reads all entries, or those whose key starts with `prefix`, sorted by key (by UTF-16 code units). It reads page by
   * page, so an entry that changes meanwhile may appear in its old or its new state. `timeoutMs` applies to each page.
   *
   * @example
   * for await (const { key, value } of jobs.entries({ prefix: 'report/' })) console.log(key, value);
   */
  entries(
    options?: ReadOptions & {
      readonly prefix?: string | undefined;
      /** Begins after this key, which need not exist. */
      readonly after?: string | undefined;
      /** Ends after this many entries, and asks the validators for no more than that at a time. */
      readonly limit?: number | undefined;
      /** With `false`, a value above 32 KiB is not fetched, and is undefined. Default true. */
      readonly largeValues?: boolean | undefined;
    },
  ): AsyncIterable<MapEntry<V>>;
  /**
   * Watches all entries, those whose key starts with `prefix`, or the entry `key`. Yields the existing entries first,
   * then every change in order. After missing changes, it yields the latest state of each changed entry, marked
   * `skipped`. The watch survives the loss of a quorum. It ends when `signal` aborts or the mesh stops.
   *
   * @example
   * for await (const { key, value, deleted } of flags.watch({ prefix: 'beta/', signal })) {
   *   console.log(key, deleted ? 'off' : value);
   * }
   */
  watch(options?: WatchOptions): AsyncIterable<MapChange<V>>;
}

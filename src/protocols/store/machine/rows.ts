/** Tables of rows: the state of the reducers that may outgrow memory. */
import type { NodeId } from '../../../base/identity/node-id.ts';

/** Keys sort part by part: numbers by value, and text like `<`. Numbers must be safe integers. */
export type Key = readonly (string | number)[];

/** The first parts of a key, or none. */
export type Prefix<K extends Key> = K extends readonly [...infer Start extends Key, unknown] ? K | Prefix<Start> : K;

export interface Table<K extends Key, V> {
  /** Part of every stored key, so it must never change. By convention, the reducer's name, a dot and a word. */
  readonly name: string;
  /** Never set: it only carries the types. */
  readonly types?: readonly [K, V];
}

/**
 * Declares a table. `V` must be a `Value`; it is not checked when read. An index has the value `true`.
 * Lists of whole numbers, texts, booleans and bytes are cheapest (`HeldRow` in `tables.ts`).
 */
export const table = <K extends Key, V = true>(name: string): Table<K, V> => ({ name });

/**
 * What a subject's rows belong to. These words are stored.
 * - `openRun`, `openTask`: one row that lasts for as long as the work is open.
 * - `output`: the head of a stream that the subject's work has opened last.
 * - `answers`: what is kept for the repeats of its requests.
 */
export const sorts = [
  ...['run', 'openRun', 'signal', 'task', 'openTask', 'output', 'answers', 'upload'],
  ...['agent', 'stream', 'document', 'entry', 'counter'],
] as const;
/**
 * - `message`: it is on its way to an agent, or kept after its delivery. It needs the rule `messages`.
 * - `seat`: a person's place in a round.
 */
export type Sort = (typeof sorts)[number] | 'message' | 'seat';

/** What one subject has in one thing. `key` is that of a task or an entry, and otherwise empty. */
export type Share = readonly [subject: string, sort: Sort, name: string, key: string];

/** The sum of a subject's shares. `answerBytes` are part of `bytes`. */
export type Use = readonly [bytes: number, openWork: number, answerBytes: number];

/** What the rows of subjects do not say yet (`recent-shares.ts`). */
export interface RecentReader {
  /** Sorted by subject. */
  readonly uses: readonly (readonly [subject: string, use: Use])[];
  useOf(subject: string): Use | undefined;
  /** Returns a subject's shares of one sort that no index lists yet, in any order. */
  unstored(subject: string, sort: Sort): Share[];
}

/** Whom a row is charged to. */
export interface Payer {
  readonly node: NodeId;
  /** The queue, workflow or map. Users see the space by this name. */
  readonly name: string;
  /** Set if a subject has caused the row. Formats before 8 ignore it. */
  readonly share?: Share | undefined;
}

/**
 * For a small index row that goes with a charged row, so that the index does not change how much data fits into a
 * quota. It must refer to no large value.
 */
export const uncharged: Payer = { node: '' as NodeId, name: '' };

export interface RangeOptions<K extends Key> {
  /** Starts at the first key that begins with these parts, or that comes after them in the direction of the range. */
  readonly from?: Prefix<K> | undefined;
  /** Starts behind all keys that begin with these parts. */
  readonly after?: Prefix<K> | undefined;
  readonly reverse?: boolean | undefined;
}

export interface RowReader {
  /** Only for `shares.ts`. */
  readonly recent: RecentReader;
  /** Returns a fresh copy: a change counts only when it is `put`. Bytes may be shared, and must never be modified. */
  get<K extends Key, V>(table: Table<K, V>, key: NoInfer<K>): V | undefined;
  has<K extends Key>(table: Table<K, unknown>, key: NoInfer<K>): boolean;
  /** Yields the rows whose keys begin with `prefix`, in order. It reads one at a time, so rows may change meanwhile. */
  range<K extends Key, V>(
    table: Table<K, V>,
    prefix: NoInfer<Prefix<K>>,
    options?: NoInfer<RangeOptions<K>>,
  ): IteratorObject<readonly [key: K, value: V], undefined>;
  /** Returns the first row of `range`. */
  first<K extends Key, V>(
    table: Table<K, V>,
    prefix: NoInfer<Prefix<K>>,
    options?: NoInfer<RangeOptions<K>>,
  ): readonly [key: K, value: V] | undefined;
}

/** The rows as a query gets them. */
export interface ChargedRows extends RowReader {
  /** Returns the subject that a row is charged to. */
  subjectOf<K extends Key>(table: Table<K, unknown>, key: NoInfer<K>): string | undefined;
}

/**
 * The store counts the bytes of each row, and the references to large values anywhere in it. A large value lives as long
 * as a row refers to it. A command that writes a reference to an unknown value is refused.
 */
export interface Rows extends ChargedRows {
  /** Returns the node that pays for a row, unless that is a subject's share. */
  payerOf<K extends Key>(table: Table<K, unknown>, key: NoInfer<K>): NodeId | undefined;
  put<K extends Key, V>(table: Table<K, V>, key: NoInfer<K>, value: NoInfer<V>, payer: Payer): void;
  /** Returns false if there was no such row. */
  delete<K extends Key>(table: Table<K, unknown>, key: NoInfer<K>): boolean;
}

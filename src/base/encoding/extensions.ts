/**
 * What a user's value may hold beyond the base encoding: errors, text with half a surrogate pair, a field named
 * `__proto__`, and very many numbers. Protocol data never has extensions, so all releases accept the same commands, rows
 * and feeds. A value that has one begins with `extendedMark`, and every other value is written as it always was.
 */
import type { Value } from '../value.ts';

/** No CBOR item starts with this byte. So a reader without extensions refuses such a value, and does not misread it. */
export const extendedMark = 0xfe;
export const isExtended = (encoded: Uint8Array): boolean => encoded[0] === extendedMark;

/** `text` is on a byte string of UTF-16LE, and `error` on a `Thrown`. */
export const tags = { text: 51_000, error: 51_001 } as const;

/** The field in which the getters of an instance travel. It needs no mark: other readers see one more field. */
export const gettersField = 'quorate.getters';

/** An error as it is encoded. */
export class EncodedError {
  readonly thrown: Value;

  constructor(thrown: Value) {
    this.thrown = thrown;
  }
}

export type Fields = Record<string, Value>;

/** Returns the form in which an instance of a class is written. `depth` is its level of nesting. */
export type Lower = (instance: object, depth: number) => EncodedError | object;

/** Turns what `Lower` made into what the receiver gets. */
export interface Raise {
  error(thrown: Value): Value;
  /** Gets a record that has `gettersField`. */
  instance(record: Fields): Value;
  /** Gets a record that has `noteField`. Returns undefined if that is no note. */
  noted?(record: Fields): Value;
}

/** An error takes as much time and memory as this many other items. */
const itemsPerError = 20;

/** Returns the items that are charged for an error, with its causes and members, besides those of its encoding. */
export function weightOfError(thrown: Value): number {
  const { cause, errors } = Object(thrown) as Fields;
  let weight = itemsPerError + (cause === undefined ? 0 : weightOfError(cause));
  if (Array.isArray(errors)) for (const member of errors) weight += weightOfError(member);
  return weight;
}

/** In a message, eight numbers in lists count as one item: they take no more memory than one empty Map. */
export const rebateFor = (numbers: number): number => Math.floor((numbers * 7) / 8);

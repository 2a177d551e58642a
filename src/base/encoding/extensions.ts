/**
 * What a user's value may hold beyond the base encoding: errors, text with half a surrogate pair, a field named
 * `__proto__`, and very many numbers. Protocol data never has extensions, so all releases accept the same commands, rows
 * and feeds. A value that has one begins with `extendedMark`, and every other value is written as it always was.
 * The getters of an instance and the notes of other languages travel as reserved fields, and need no mark.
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

/**
 * A *note* says what a value is in a language with more types: that a list is a set, which of its numbers are floats, or
 * the zone of a date. JavaScript sees the plain value, and the note stays on it while it is copied, sent and stored.
 *
 * It is encoded as ordinary data, which validators need not know: one more field of a record, or a record around
 * anything else.
 */
export const noteField = 'quorate.note';
export const notedField = 'quorate.value';

const noteKey = Symbol();

/** Returns the note on a value. Anybody may have written it, so its fields must be checked. */
export const noteOf = (value: object): Fields | undefined => (value as { [noteKey]?: Fields })[noteKey];

export const setNote = <T>(value: T, note: Value): T =>
  Object.defineProperty(value, noteKey, { value: note, configurable: true });

export const withNote = <T>(value: T, note: Value): T => (note ? setNote(value, note) : value);

export const needsWrapper = (value: unknown): boolean =>
  Array.isArray(value) || value instanceof Date || value instanceof Map;

const isListOf = (type: string, list: unknown): boolean =>
  Array.isArray(list) && list.length > 0 && list.every((item) => typeof item === type);

/** Reports whether `note` says something, and only what a note can say about `value`. */
function fits(note: unknown, value: unknown): boolean {
  if (typeof note !== 'object' || note === null || Object.getPrototypeOf(note) !== Object.prototype) return false;
  const isKnown = ([name, said]: [string, unknown]): boolean => {
    if (value instanceof Date) return name === 'time' && typeof said === 'string';
    if (name === 'type') return Array.isArray(value) && (said === 'set' || said === 'frozenset' || said === 'tuple');
    return name === 'floats' && isListOf(needsWrapper(value) ? 'number' : 'string', said);
  };
  const parts = Object.entries(note);
  return parts.length > 0 && parts.every(isKnown);
}

/** Returns the value that a record's `noteField` is about. Undefined if that field is the application's own data. */
export function subjectOf(fields: Fields): Value {
  const { [noteField]: note, [notedField]: inner } = fields;
  if (needsWrapper(inner) && Object.keys(fields).length === 2 && fits(note, inner)) return inner;
  return fits(note, fields) ? fields : undefined;
}

/** Returns the value that a record with a note stands for. Undefined if it has no note. */
export function noted(fields: Fields): Value {
  const subject = subjectOf(fields);
  const note = fields[noteField];
  if (subject === undefined) return undefined;
  delete fields[noteField];
  return withNote(subject, note);
}

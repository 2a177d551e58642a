/**
 * A *note* says what a value is in a language with more types: that a list is a set, which of its numbers are floats, or
 * the zone of a date. JavaScript sees the plain value, and the note stays on it while it is copied, sent and stored.
 *
 * It is encoded as ordinary data, which validators need not know: one more field of a record, or a record around
 * anything else.
 */
import type { Value } from '../value.ts';
import type { Fields } from './extensions.ts';

export const noteField = 'quorate.note';
export const notedField = 'quorate.value';

const key = Symbol();

/** Anybody may have written it. */
export const noteOf = (value: object): Fields | undefined => (value as { [key]?: Fields })[key];

export const withNote = <T>(value: T, note: Value): T =>
  note ? Object.defineProperty(value, key, { value: note, configurable: true }) : value;

export const needsWrapper = (value: unknown): boolean =>
  Array.isArray(value) || value instanceof Date || value instanceof Map;

/** Returns the value that a record with `noteField` stands for. */
export function noted(fields: Fields): Value {
  const note = fields[noteField];
  delete fields[noteField];
  return withNote(needsWrapper(fields[notedField]) ? fields[notedField] : fields, note);
}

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

/** Returns the note on a value. Anybody may have written it, so its fields must be checked. */
export const noteOf = (value: object): Fields | undefined => (value as { [key]?: Fields })[key];

export const withNote = <T>(value: T, note: Value): T =>
  note ? Object.defineProperty(value, key, { value: note, configurable: true }) : value;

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
  const [subject, note] = [subjectOf(fields), fields[noteField]];
  if (subject === undefined) return undefined;
  delete fields[noteField];
  return withNote(subject, note);
}

import { needsWrapper, noteOf, withNote } from '../base/encoding/extensions.ts';
import { QuorateError } from '../base/errors.ts';

export const hintField = 'quorate.hint';
const prefix = `${hintField} `;
const maxListHint = 256;

const placesIn = (value: object) => (noteOf(value)?.['floats'] ?? []) as readonly (string | number)[];

export function withHint(value: unknown, hint: string): object {
  const isRecord = value instanceof Object && Object.getPrototypeOf(value) === Object.prototype;
  const isList = (Array.isArray(value) || value instanceof Map) && hint.length <= maxListHint;
  if (hint === '' || !(isRecord || isList) || hintOf(value) !== undefined) {
    const message = `"${hintField}" must be a text about an object, or one of up to ${maxListHint} characters about a list or "$map". To send these fields as data, wrap them in "$object".`;
    throw new QuorateError('INVALID_ARGUMENT', message);
  }
  const places = isRecord ? [prefix + hint] : hint.split('').map((letter) => -1 - letter.charCodeAt(0));
  return withNote(value, { ...noteOf(value), floats: [...placesIn(value), ...places] });
}

export function hintOf(value: object): string | undefined {
  const places = placesIn(value);
  if (!needsWrapper(value)) {
    const last = String(places.at(-1));
    return last.startsWith(prefix) ? last.slice(prefix.length) : undefined;
  }
  const codes = places.slice(-maxListHint).map((place) => -1 - Number(place));
  return String.fromCharCode(...codes.filter((code) => code >= 0)) || undefined;
}

/**
 * The one JSON form of values: HTTP, MCP, the dashboard and the command line write and read it.
 */

import * as v from 'valibot';
import { parseIsoTime } from '../base/encoding/canonical-forms.ts';
import { noted, notedField, noteField, noteOf, subjectOf } from '../base/encoding/extensions.ts';
import { changeFields, type Fields, type Tag, tagOf } from '../base/encoding/json-tags.ts';
import { collide } from '../base/encoding/map-keys.ts';
import { QuorateError } from '../base/errors.ts';
import { describeThrown, reviveThrown, thrownIn } from '../base/thrown.ts';
import { maxDepth, type Value } from '../base/value.ts';
import { layoutOf, pack, unpack } from './json-arrays.ts';
import { hintField, hintOf, withHint } from './json-hints.ts';
import { measureJson, tooDeep } from './json-size.ts';

type Inner = (json: unknown) => unknown;
type Reserve = (bytes: number) => void;

export const isFields = (json: unknown): json is Fields =>
  typeof json === 'object' && json !== null && Object.getPrototypeOf(json) === Object.prototype;

const { rawJSON } = JSON as JSON & { rawJSON(text: string): unknown };

const matches = (json: unknown, pattern: RegExp): json is string => typeof json === 'string' && pattern.test(json);
const isPair = (json: unknown): json is [unknown, unknown] => Array.isArray(json) && json.length === 2;

/** Each tag's `read` returns undefined for invalid content, and its `holds` then tells the sender what is valid. */
const tags: Readonly<Record<Tag, { readonly holds: string; read(json: unknown, inner: Inner): unknown }>> = {
  $bytes: { holds: 'base64', read: bytesIn },
  $date: { holds: 'a time that exists, with its zone, such as "2026-01-31T12:00:00Z"', read: dateIn },
  $bigint: {
    holds: 'a string of at most 10,000 digits',
    read: (json) => (matches(json, /^-?\d{1,10000}$/) ? BigInt(json) : undefined),
  },
  $number: {
    holds: '"NaN", "Infinity" or "-Infinity"',
    read: (json) => (matches(json, /^(NaN|-?Infinity)$/) ? Number(json) : undefined),
  },
  $map: { holds: 'a list of [key, value] pairs, with each key once', read: mapIn },
  $error: {
    holds: 'an object with a name and a message, and other fields of the error below "fields"',
    read(json, inner) {
      const described = inner(json);
      return v.is(thrown, described) ? reviveThrown(thrownIn(described)) : undefined;
    },
  },
  $object: { holds: 'an object', read: (json, inner) => (isFields(json) ? changeFields(json, inner) : undefined) },
};

/** Takes both alphabets, with or without padding. `Buffer` alone would skip what it cannot read. */
function bytesIn(json: unknown): Uint8Array | undefined {
  if (!matches(json, /^[\w+/-]*={0,2}$/)) return undefined;
  const padding = json.indexOf('=');
  const isWhole = padding < 0 ? json.length % 4 !== 1 : json.length % 4 === 0;
  return isWhole ? new Uint8Array(Buffer.from(json, 'base64')) : undefined;
}

function dateIn(json: unknown): Date | undefined {
  if (json === null) return new Date(Number.NaN);
  const time = typeof json === 'string' ? parseIsoTime(json) : undefined;
  return time === undefined ? undefined : new Date(time);
}

function mapIn(json: unknown, inner: Inner): Map<unknown, unknown> | undefined {
  if (!Array.isArray(json) || !json.every(isPair)) return undefined;
  const keys = json.map(([key]) => inner(key));
  if (collide(keys)) {
    throw new QuorateError(
      'UNSUPPORTED_VALUE',
      'Too many keys of this "$map" have the same hash. Use strings as keys.',
    );
  }
  const map = new Map<unknown, unknown>();
  for (const [at, [, value]] of json.entries()) {
    // JSON writes an undefined key as null, so a Map with both has null twice.
    map.set(keys[at] === null && map.has(null) ? undefined : keys[at], inner(value));
  }
  return map.size === json.length ? map : undefined;
}

const maybeText = v.optional(v.string());
const maybeFields = v.optional(v.custom(isFields));
/** The schema of a `Thrown`. Other languages send a stack too, which no error keeps when it travels. */
const thrown: v.GenericSchema = v.strictObject({
  message: v.string(),
  ...v.entriesFromList(['name', 'code', 'base', 'stack'], maybeText),
  data: maybeFields,
  fields: maybeFields,
  cause: v.optional(v.union([v.string(), v.lazy(() => thrown)])),
  errors: v.optional(v.array(v.lazy(() => thrown))),
});

const isHinted = (fields: Fields): fields is { [hintField]: string; [notedField]: unknown } =>
  typeof fields[hintField] === 'string' && notedField in fields && Object.keys(fields).length === 2;

/** Clients take every object with both fields of a note for the value in it. */
const needsEscape = (fields: Fields): boolean =>
  tagOf(fields) !== undefined ||
  isHinted(fields) ||
  (noteField in fields && notedField in fields && subjectOf(fields as Record<string, Value>) === undefined);

/**
 * Returns what `JSON.stringify` can write without loss. Fields that are undefined are left out by it. Parts that need
 * no tag are not copied, because a value may fill much of the heap.
 */
export const tagged: Inner = (value) => taggedWith(value, tagged);
const taggedWithHints: Inner = (value) => taggedWith(value, taggedWithHints);

function taggedWith(value: unknown, inner: Inner): unknown {
  if (typeof value === 'bigint') return { $bigint: String(value) };
  if (typeof value === 'number' && !Number.isFinite(value)) return { $number: String(value) };
  if (Object.is(value, -0)) return rawJSON('-0');
  if (typeof value !== 'object' || value === null) return value;
  const note = noteOf(value);
  if (note === undefined) return taggedObject(value, inner);
  const hint = hintOf(value);
  const layout = layoutOf(hint);
  const shown = () => withNoteShown(value, note, layout?.dtype.startsWith('float') ? asFloats : inner);
  if (hint === undefined || inner !== taggedWithHints) return shown();
  return { [hintField]: hint, [notedField]: tagged(layout && pack(value, layout)) ?? shown() };
}

function asFloats(part: unknown): unknown {
  if (Array.isArray(part)) return part.map(asFloats);
  const json = tagged(part);
  return Number.isSafeInteger(json) ? rawJSON(`${json}.0`) : json;
}

/** Says in plain JSON what that can say: `1.0` for a float, and a time with all its digits and its offset. */
function withNoteShown(value: object, { type, time, floats }: Fields, inner: Inner): unknown {
  const json = taggedObject(value, inner);
  if (value instanceof Date) {
    return dateIn(time)?.getTime() === value.getTime()
      ? { $date: time }
      : { [notedField]: json, [noteField]: tagged({ time }) };
  }
  const places = new Set(Array.isArray(floats) && !collide(floats) ? floats : []);
  const shown = (part: unknown, place: unknown): unknown =>
    Number.isSafeInteger(part) && places.has(place) ? rawJSON(`${part}.0`) : part;
  if (Array.isArray(json)) {
    return typeof type === 'string' ? { [notedField]: json.map(shown), [noteField]: { type } } : json.map(shown);
  }
  const { $map, $object } = json as { $map: unknown[][]; $object: Fields };
  if (value instanceof Map)
    return { $map: $map.map((pair, at) => pair.map((part, side) => shown(part, 2 * at + side))) };
  const all = (fields: Fields): Fields =>
    Object.fromEntries(Object.entries(fields).map(([name, part]) => [name, shown(part, name)]));
  return needsEscape(value as Fields) ? { $object: all($object) } : all(json as Fields);
}

function taggedObject(value: object, inner: Inner): unknown {
  if (Array.isArray(value)) {
    const items = value.map(inner);
    return items.every((item, at) => item === value[at]) ? value : items;
  }
  if (value instanceof Uint8Array) {
    return { $bytes: value.toBase64() };
  }
  if (value instanceof Date) return { $date: value.toJSON() };
  if (value instanceof Map) return { $map: [...value].map(inner) };
  if (value instanceof Error) return { $error: tagged(describeThrown(value)) };
  let fields = isFields(value) ? value : ({ ...value } as Fields);
  for (const [name, field] of Object.entries(value)) {
    const written = inner(field);
    if (written === field) continue;
    if (fields === value) fields = { ...value };
    fields[name] = written;
  }
  return needsEscape(value as Fields) ? { $object: fields } : fields;
}

export const writeValue = (value: unknown, indent?: number): string =>
  JSON.stringify(tagged(value ?? null), undefined, indent);

/** Writes a value for a client that has asked for hints. */
export const writeWithHints = (value: unknown): string => JSON.stringify(taggedWithHints(value ?? null));

/**
 * Parses JSON with tags. Throws a `SyntaxError` if it is not JSON, `INVALID_ARGUMENT` for a broken tag, and the errors
 * of `measureJson`. `reserve` is told how much heap the values will take, and may throw before any is built. Hints
 * are read only with it, because an array takes many times the room of its text.
 */
export function readValue(text: string, reserve?: Reserve): Value {
  const { memoryBytes, longIntegers } = measureJson(text);
  reserve?.(memoryBytes);
  return untaggedAt(JSON.parse(withAllDigits(text, longIntegers)), 0, reserve) as Value;
}

/** Other languages have integers of 64 bits and more. One that a number would change becomes a bigint. */
function withAllDigits(text: string, offsets: readonly number[]): string {
  const integer = /-?\d+/y;
  let [changed, from] = ['', 0];
  for (const at of offsets) {
    integer.lastIndex = at;
    const [digits = ''] = integer.exec(text) ?? [];
    if (String(Number(digits)) === digits) continue;
    changed += `${text.slice(from, at)}{"$bigint":"${digits}"}`;
    from = at + digits.length;
  }
  return changed + text.slice(from);
}

/** Reads the tags in what `JSON.parse` has returned, and changes that in place. Throws like `readValue`. */
export const untagged = (json: unknown): Value => untaggedAt(json, 0) as Value;

function untaggedAt(json: unknown, depth: number, reserve?: Reserve): unknown {
  if (typeof json !== 'object' || json === null) return json;
  const inner: Inner = (part) => untaggedAt(part, depth + 1, reserve);
  const tag = isFields(json) ? tagOf(json) : undefined;
  if (depth > maxDepth && (tag === undefined || typeof (json as Fields)[tag] === 'object')) throw tooDeep();
  if (Array.isArray(json)) {
    for (let at = 0; at < json.length; at++) if (typeof json[at] === 'object') json[at] = inner(json[at]);
    return json;
  }
  if (reserve && hintField in json && isHinted(json)) {
    const [hint, value] = [json[hintField], untaggedAt(json[notedField], depth, reserve)];
    reserve(8 * hint.length);
    return withHint(value instanceof Uint8Array ? unpack(value, hint, reserve) : value, hint);
  }
  if (tag === undefined) {
    const fields = changeFields(json as Fields, inner);
    return (noteField in fields && noted(fields as Record<string, Value>)) || fields;
  }
  const value = tags[tag].read((json as Fields)[tag], inner);
  if (value !== undefined) return value;
  const message = `"${tag}" must hold ${tags[tag].holds}. To send an object with only that field, wrap it: {"$object": {"${tag}": …}}.`;
  throw new QuorateError('INVALID_ARGUMENT', message);
}

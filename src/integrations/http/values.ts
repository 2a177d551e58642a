/**
 * Values as JSON. What JSON lacks travels as an object with one field, whose name is a tag: `{"$bytes": "aGk="}`. An
 * object of the application that looks like that is wrapped in `$object`, so every value comes back as it was.
 */
import { messageOf, QuorateError } from '../../base/errors.ts';
import { describeThrown, reviveThrown, thrownIn } from '../../base/thrown.ts';
import { maxDepth } from '../../base/value.ts';

type Fields = Readonly<Record<string, unknown>>;
type Inner = (json: unknown) => unknown;

export const isFields = (json: unknown): json is Fields =>
  typeof json === 'object' && json !== null && !Array.isArray(json);

const mapFields = (fields: object, change: Inner): Fields =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, change(value)]));

const matches = (json: unknown, pattern: RegExp): json is string => typeof json === 'string' && pattern.test(json);
const isPair = (json: unknown): json is [unknown, unknown] => Array.isArray(json) && json.length === 2;

/** For each tag: what it holds, and how to read that. `read` returns undefined for anything else. */
const tags: Readonly<Record<string, { readonly holds: string; read(json: unknown, inner: Inner): unknown }>> = {
  $bytes: {
    holds: 'base64',
    read: (json) => (matches(json, /^[\w+/-]*={0,2}$/) ? new Uint8Array(Buffer.from(json, 'base64')) : undefined),
  },
  $date: {
    holds: 'a time with its zone, such as "2026-01-31T12:00:00Z"',
    read(json) {
      if (json === null) return new Date(Number.NaN);
      const isTime = matches(json, /^[+-]?\d+-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/) && !Number.isNaN(Date.parse(json));
      return isTime ? new Date(json) : undefined;
    },
  },
  $bigint: {
    holds: 'a string of at most 10,000 digits',
    read: (json) => (matches(json, /^-?\d{1,10000}$/) ? BigInt(json) : undefined),
  },
  $number: {
    holds: '"NaN", "Infinity" or "-Infinity"',
    read: (json) => (matches(json, /^(NaN|-?Infinity)$/) ? Number(json) : undefined),
  },
  $map: {
    holds: 'a list of [key, value] pairs',
    read: (json, inner) =>
      Array.isArray(json) && json.every(isPair)
        ? new Map(json.map(([key, value]) => [inner(key), inner(value)]))
        : undefined,
  },
  $error: {
    holds: 'an object with a name and a message',
    read: (json, inner) => (isFields(json) ? reviveThrown(thrownIn(inner(json))) : undefined),
  },
  $object: { holds: 'an object', read: (json, inner) => (isFields(json) ? mapFields(json, inner) : undefined) },
};

function tagOf(fields: Fields): string | undefined {
  const [first, second] = Object.keys(fields).filter((name) => fields[name] !== undefined);
  return first !== undefined && second === undefined && Object.hasOwn(tags, first) ? first : undefined;
}

/** Returns what `JSON.stringify` can write without loss. Fields that are undefined are left out by it. */
export function tagged(value: unknown): unknown {
  if (typeof value === 'bigint') return { $bigint: String(value) };
  if (typeof value === 'number' && !Number.isFinite(value)) return { $number: String(value) };
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(tagged);
  if (value instanceof Uint8Array) {
    return { $bytes: Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64') };
  }
  if (value instanceof Date) return { $date: value.toJSON() };
  if (value instanceof Map) return { $map: [...value].map(tagged) };
  if (value instanceof Error) return { $error: tagged(describeThrown(value)) };
  const fields = mapFields(value, tagged);
  return tagOf(fields) === undefined ? fields : { $object: fields };
}

export const writeValue = (value: unknown): string => JSON.stringify(tagged(value ?? null));

/** Parses JSON with tags. Throws `INVALID_ARGUMENT`. */
export function readValue(text: string): unknown {
  let json: unknown;
  try {
    // A reviver is slow, so it is used only if a number may be too long for a double.
    json = /(?:^|[\s,:[-])\d{16}/.test(text) ? JSON.parse(text, keepDigits) : JSON.parse(text);
  } catch (cause) {
    throw new QuorateError('INVALID_ARGUMENT', `The request is not valid JSON: ${messageOf(cause)}.`);
  }
  return untagged(json, 0);
}

/** Other languages have integers of 64 bits and more. One that a number would change becomes a bigint. */
function keepDigits(_name: string, value: unknown, context?: { readonly source?: string }): unknown {
  const source = context?.source;
  if (typeof value !== 'number' || Number.isSafeInteger(value) || String(value) === source) return value;
  return matches(source, /^-?\d+$/) ? { $bigint: source } : value;
}

function untagged(json: unknown, depth: number): unknown {
  if (typeof json !== 'object' || json === null) return json;
  if (depth > maxDepth) throw new QuorateError('UNSUPPORTED_VALUE', `A value may nest at most ${maxDepth} levels.`);
  const inner: Inner = (part) => untagged(part, depth + 1);
  if (!isFields(json)) return (json as unknown[]).map(inner);
  const tag = tagOf(json);
  if (tag === undefined) return mapFields(json, inner);
  const value = tags[tag]?.read(json[tag], inner);
  if (value !== undefined) return value;
  const message = `"${tag}" must hold ${tags[tag]?.holds}. To send an object with only that field, wrap it: {"$object": {"${tag}": …}}.`;
  throw new QuorateError('INVALID_ARGUMENT', message);
}

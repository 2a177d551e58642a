/** The JSON form of control/json-form.ts with web APIs only. It trusts what it reads, since that comes from its server. */

import { notedField, noteField } from '../base/encoding/extensions.ts';
import { changeFields, type Fields, isTag, type Tag, tagOf } from '../base/encoding/json-tags.ts';
import { explained, refuseBuiltIn, Unsupported, within } from '../base/encoding/unsupported.ts';
import { type ErrorCode, isQuorateError, QuorateError } from '../base/errors.ts';
import type { Thrown } from '../base/thrown.ts';
import { maxDepth } from '../base/value.ts';

const readers: Readonly<Record<Tag, (json: never) => unknown>> = {
  $bytes: (base64: string) => Uint8Array.fromBase64(base64),
  $date: (time: string | null) => new Date(time ?? Number.NaN),
  $bigint: BigInt,
  $number: Number,
  $map: (pairs: unknown) => new Map(untagged(pairs) as []),
  $error: (thrown: unknown) => revived(untagged(thrown) as Thrown),
  $object: (fields: Fields) => changeFields(fields, untagged),
};

export function read(text: string): unknown {
  const json: unknown = JSON.parse(text);
  return text.includes('"$') || text.includes(noteField) ? untagged(json) : json;
}

function untagged(json: unknown): unknown {
  if (typeof json !== 'object' || json === null) return json;
  if (Array.isArray(json)) return json.map(untagged);
  if (noteField in json && notedField in json) return untagged(json[notedField]);
  const tag = tagOf(json as Fields);
  return tag ? readers[tag]((json as Fields)[tag] as never) : changeFields(json as Fields, untagged);
}

const classes = [EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError];

export function revived({ name, base = name, message, code, data, fields, cause, errors }: Thrown): Error {
  const options = cause && { cause: revived(cause) };
  if (base === 'QuorateError') return new QuorateError(code as ErrorCode, message, data, options);
  const error = errors
    ? new AggregateError(errors.map(revived), message, options)
    : new (classes.find((known) => known.name === base) ?? Error)(message, options);
  return Object.assign(error, fields, name !== error.name && { name }, code !== undefined && { code });
}

/** Returns the JSON form of a value. Throws `UNSUPPORTED_VALUE`. */
export function write(value: unknown): string {
  try {
    return written(value, 0);
  } catch (error) {
    throw explained(error);
  }
}

function written(value: unknown, depth: number): string {
  const type = typeof value;
  if (type === 'function' || type === 'symbol') throw new Unsupported(`a ${type}`);
  if (type === 'bigint') return `{"$bigint":"${value}"}`;
  if (type === 'number' && !Number.isFinite(value)) return `{"$number":"${value}"}`;
  if (typeof value !== 'object' || value === null) return Object.is(value, -0) ? '-0' : JSON.stringify(value ?? null);
  if (value instanceof Uint8Array) return `{"$bytes":"${value.toBase64()}"}`;
  if (value instanceof Date) return `{"$date":${JSON.stringify(value)}}`;
  if (depth > maxDepth) throw new Unsupported();
  const inner = (part: unknown, place: string | number): string => {
    try {
      return written(part, depth + 1);
    } catch (error) {
      throw within(error, place);
    }
  };
  if (Array.isArray(value)) return `[${Array.from(value, inner)}]`;
  if (value instanceof Map) return `{"$map":[${Array.from(value, (pair) => written(pair, depth))}]}`;
  if (value instanceof Error) return `{"$error":${written(described(value, 8), depth)}}`;
  if (Object.getPrototypeOf(value) !== Object.prototype) refuseBuiltIn(value);
  let [text, isLikeTag] = ['', false];
  for (const name of Object.keys(value)) {
    const field = (value as Fields)[name];
    if (field === undefined) continue;
    isLikeTag = text === '' && isTag(name);
    text += `${text && ','}${JSON.stringify(name)}:${inner(field, name)}`;
  }
  return isLikeTag ? `{"$object":{${text}}}` : `{${text}}`;
}

/** Returns the standard fields of an error. Its other fields stay behind, because they may hold credentials. */
function described(error: Error & { readonly code?: unknown }, causes: number): Fields {
  const { name, message, code, cause } = error;
  return {
    name,
    message,
    code: typeof code === 'string' ? code : undefined,
    data: isQuorateError(error) ? error.data : undefined,
    cause: cause instanceof Error && causes > 0 ? described(cause, causes - 1) : undefined,
  };
}

/**
 * The terms under which the validators index an agent: one for its zone, and one for each plain value of its metadata.
 * Pure. The terms are part of the agreed state.
 *
 * Intuition: a term is a path, a type and a value, in text that sorts like the values. So a condition of a search is a
 * few *spans* of terms. Long paths and values are cut. A term therefore only selects candidates, and the criteria decide.
 */

import { decodeValue, encodeValue } from '../../../base/encoding/codec.ts';
import type { Path } from '../../../base/selection/criteria.ts';
import type { Value } from '../../../base/value.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';

/**
 * Encoded bytes that `metadata` returns for an agent. A save with more is refused with `INVALID_METADATA`.
 * @limit Agents
 */
export const maxMetadataBytes = 4_096;
/**
 * Distinct values that `metadata` returns for an agent, counting the items of lists. A save with more is refused with
 * `INVALID_METADATA`.
 * @limit Agents
 */
export const maxTerms = 64;
/** The code points that a term keeps of its path, and of a string. */
const keptLength = 64;
/** A term has two cut texts, of at most two units for each code point, and two marks. */
export const maxTermLength = 4 * keptLength + 3;

/** The zone of a node that names none. It has no term, so that a mesh without zones stores nothing for it. */
export const defaultZone = 'default';

export type Metadata = Readonly<Record<string, Value>>;
/** All terms from `first` to `last`, both included. */
export type Span = readonly [first: string, last: string];
/** Whether a value is a field itself, or an item of a field that is a list. */
export type Place = 'field' | 'item';

/** Metadata travels as base64, because bytes in a full command may be replaced by a reference. None is ''. */
export const encodeMetadata = (metadata: Metadata): string =>
  Object.keys(metadata).length === 0 ? '' : encodeValue(metadata).toBase64();

/** Returns undefined unless the text holds an object. */
export function decodeMetadata(text: string): Metadata | undefined {
  if (text === '') return {};
  const decoded = decodeValue(new Uint8Array(Buffer.from(text, 'base64')));
  return decoded.ok && isPlainObject(decoded.value) ? (decoded.value as Metadata) : undefined;
}

export function termsOf(zone: string, metadata: Metadata): Set<string> {
  const terms = new Set<string>();
  const add = (path: Path, place: Place, value: unknown): void => {
    const term = termOf(path, place, value as Value);
    if (term !== undefined) terms.add(term);
  };
  const visit = (path: Path, value: unknown): void => {
    if (Array.isArray(value)) for (const item of value) add(path, 'item', item);
    else if (isPlainObject(value)) for (const [name, field] of Object.entries(value)) visit([...path, name], field);
    else add(path, 'field', value);
  };
  if (zone !== defaultZone) add(['zone'], 'field', zone);
  visit(['custom'], metadata);
  return terms;
}

/** Returns undefined for a value that has no term: null, bytes, a list, an object or a Map. */
export function termOf(path: Path, place: Place, value: Value): string | undefined {
  const text = textOf(value);
  return text && `${startOf(path, place)}${text}`;
}

/** Returns the span of all fields at `path` that have the type of `value`, if terms keep the order of that type. */
export function spanOfType(path: Path, value: Value): Span | undefined {
  const type = typeof value === 'bigint' ? undefined : textOf(value)?.charCodeAt(0);
  if (type === undefined) return undefined;
  const start = startOf(path, 'field');
  return [start + String.fromCharCode(type), start + String.fromCharCode(type + 1)];
}

const cut = (text: string): string => (text.length <= keptLength ? text : [...text].slice(0, keptLength).join(''));

const startOf = (path: Path, place: Place): string =>
  `${cut(path.join('.').toWellFormed())}${place === 'field' ? '=' : '+'}`;

/** The letters of the types are not neighbours in the alphabet, so the letter after one ends its span. */
function textOf(value: Value): string | undefined {
  if (typeof value === 'string') return value.isWellFormed() ? `s${cut(value)}` : undefined;
  if (typeof value === 'number') return `n${sortable(value)}`;
  if (typeof value === 'boolean') return `b${Number(value)}`;
  if (typeof value === 'bigint') return `i${cut(value.toString(16))}`;
  return value instanceof Date ? `d${sortable(value.getTime())}` : undefined;
}

const bits = new DataView(new ArrayBuffer(8));
const signBit = 1n << 63n;

/** Returns the bits of a double, flipped so that they sort like the numbers. Equal numbers have one text. */
function sortable(number: number): string {
  if (Number.isNaN(number)) return 'nan';
  bits.setFloat64(0, number === 0 ? 0 : number);
  const raw = bits.getBigUint64(0);
  return (number < 0 ? BigInt.asUintN(64, ~raw) : raw | signBit).toString(16).padStart(16, '0');
}

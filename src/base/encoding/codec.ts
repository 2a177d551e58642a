/**
 * The canonical encoding, for values that are stored, signed or compared: equal values have equal bytes. Messages use
 * the faster encoding of `payload.ts`. Each of the two decodes the output of the other.
 */

import type { Value } from '../value.ts';
import { MalformedFrame, maxStored, PayloadReader } from './payload-reader.ts';
import { PayloadWriter } from './payload-writer.ts';
import { maxLargeValueBytes } from './value-reference.ts';

const reader = new PayloadReader();
const writer = new PayloadWriter();
let writing = false;

/**
 * Encodes a value canonically. A class instance is encoded as a plain object with its own fields.
 *
 * Throws `UNSUPPORTED_VALUE` for values that would not round-trip: functions, symbols, cycles, deep nesting and text
 * with a lone surrogate. Throws `PAYLOAD_TOO_LARGE` if the result exceeds `limit` bytes.
 */
export function encodeValue(value: unknown, limit: number = Number.POSITIVE_INFINITY): Uint8Array {
  return encoded(value, limit, true);
}

/** Encodes a value, sorting its keys only if `sorted` is true. Shared with `payload.ts`. */
export function encoded(value: unknown, limit: number, sorted: boolean, trusted = false, subject?: string): Uint8Array {
  // A getter in the application's object may call this function again while that object is being written.
  const out = writing ? new PayloadWriter() : writer;
  const outermost = !writing;
  writing = true;
  try {
    out.begin(limit, sorted, trusted, subject);
    out.value(value);
    return out.finish();
  } finally {
    if (outermost) writing = false;
  }
}

export type Decoded = { readonly ok: true; readonly value: Value } | { readonly ok: false; readonly reason: string };

/**
 * Decodes `bytes`, or returns the reason why they are invalid. Never throws for invalid input. Only the length of the
 * input limits the number of items.
 */
export function decodeValue(bytes: Uint8Array): Decoded {
  return decoded(bytes, Number.POSITIVE_INFINITY);
}

/** Decodes like `decodeValue`, and also estimates how much memory the value occupies. */
export function decodeMeasured(
  bytes: Uint8Array,
): { readonly ok: true; readonly value: Value; readonly memoryBytes: number } | Exclude<Decoded, { ok: true }> {
  const found = decodeValue(bytes);
  return found.ok ? { ...found, memoryBytes: reader.memoryBytes } : found;
}

/** Decodes a value of at most `maxItems` items. Shared with `payload.ts`. */
export function decoded(bytes: Uint8Array, maxItems: number, trusted = false, maxObjects = maxItems): Decoded {
  reader.begin(bytes, maxItems, trusted, maxObjects);
  try {
    return { ok: true, value: reader.value() };
  } catch (error) {
    if (error instanceof MalformedFrame) return { ok: false, reason: error.message };
    throw error;
  }
}

/**
 * Encodes a user's value that may be large: canonically, or with its keys in insertion order. Throws
 * `PAYLOAD_TOO_LARGE`, with a message that starts with `subject`, as soon as it is known to exceed the limit.
 */
export const encodeLarge = (subject: string, value: unknown, keys: 'sorted' | 'as-given' = 'sorted'): Uint8Array =>
  encoded(value, maxLargeValueBytes, keys === 'sorted', false, subject);

/** Decodes whatever `encodeLarge` accepts. */
export const decodeLarge = (bytes: Uint8Array): Decoded => decoded(bytes, maxStored.items, false, maxStored.objects);

/**
 * Encodes application state, with keys in insertion order. State must always be storable, so Maps with colliding keys
 * are allowed: they are already in memory. Never use `decodeState` on untrusted bytes.
 */
export const encodeState = (value: unknown): Uint8Array => encoded(value, Number.POSITIVE_INFINITY, false, true);
export const decodeState = (bytes: Uint8Array): Decoded => decoded(bytes, Number.POSITIVE_INFINITY, true);

/**
 * The encodings of values. Stored protocol data is canonical: equal values have equal bytes. Users' values keep the order
 * of their keys, and may have extensions (`extensions.ts`); `same-value.ts` compares them.
 */

import { maxStored, type Value } from '../value.ts';
import { EncodedError, gettersField, type Raise } from './extensions.ts';
import { copyPayload, lower, metered, raise } from './payload-copy.ts';
import { MalformedFrame, PayloadReader, type Reading } from './payload-reader.ts';
import { type Form, PayloadWriter } from './payload-writer.ts';
import { maxLargeValueBytes } from './value-reference.ts';

const reader = new PayloadReader();
const writer = new PayloadWriter();
let writing = false;

const canonical: Form = { sorted: true };
const inOrder: Form = { subject: 'A value' };
const unlimited: Reading = { items: Number.POSITIVE_INFINITY };
const stored: Reading = { ...maxStored, raise };

/**
 * Encodes a value canonically. A class instance is encoded as a plain object with its own fields.
 *
 * Throws `UNSUPPORTED_VALUE` for values that would not round-trip: functions, symbols, cycles, deep nesting, and what
 * needs an extension. Throws `PAYLOAD_TOO_LARGE` if the result exceeds `limit` bytes.
 */
export function encodeValue(value: unknown, limit: number = Number.POSITIVE_INFINITY): Uint8Array {
  return encoded(value, limit, canonical);
}

/** Like `encodeValue`, but keys keep their order. The result has its own memory. */
export const encodeInOrder = (value: unknown): Uint8Array => encoded(value, Number.POSITIVE_INFINITY, inOrder, true);

/** Encodes a value in any form. Unless it `isLongLived`, the result may be a slice of a pool. */
export function encoded(value: unknown, limit: number, form?: Form, isLongLived = form?.sorted): Uint8Array {
  // A getter in the application's object may call this function again while that object is being written.
  const out = writing ? new PayloadWriter() : writer;
  const outermost = !writing;
  writing = true;
  try {
    out.begin(limit, form);
    out.value(value);
    return out.finish(isLongLived);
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
  return decoded(bytes, unlimited);
}

/** Decodes like `decodeValue`, and also estimates how much memory the value occupies. */
export function decodeMeasured(
  bytes: Uint8Array,
): { readonly ok: true; readonly value: Value; readonly memoryBytes: number } | Exclude<Decoded, { ok: true }> {
  const found = decodeValue(bytes);
  return found.ok ? { ...found, memoryBytes: reader.memoryBytes } : found;
}

/** Decodes a value, by default with the limits of a message. */
export function decoded(bytes: Uint8Array, reading?: Reading): Decoded {
  reader.begin(bytes, reading);
  try {
    return { ok: true, value: reader.value() };
  } catch (error) {
    if (error instanceof MalformedFrame) return { ok: false, reason: error.message };
    throw error;
  }
}

/**
 * Encodes a user's value that may be large. Throws `UNSUPPORTED_VALUE`, or `PAYLOAD_TOO_LARGE`, with a message that
 * starts with `subject`, as soon as it is known to exceed the limit.
 */
export const encodeLarge = (subject: string, value: unknown, limit: number = maxLargeValueBytes): Uint8Array =>
  encoded(value, limit, { subject, lower }, true);

/** Copies a value that will be stored. If it is far too large, this throws as `encodeLarge` does, and copies little. */
export const copyToStore = <T>(subject: string, value: T): T =>
  metered(
    () => copyPayload(value) as T,
    () => encodeLarge(subject, value),
  );

/** Decodes whatever `encodeLarge` accepts. */
export const decodeLarge = (bytes: Uint8Array): Decoded => decoded(bytes, stored);

/** Errors stay data. Getters are derived from the fields, and are compared only if there are none. */
const inert: Raise = {
  error: (thrown) => new EncodedError(thrown) as unknown as Value,
  instance(record) {
    if (Object.keys(record).length > 1) Reflect.deleteProperty(record, gettersField);
    return record;
  },
};

const storedInert: Reading = { ...maxStored, raise: inert };

/** Accepts what `decodeLarge` accepts, but only to check or compare it. It does the same on every machine. */
export const decodeInert = (bytes: Uint8Array): Decoded => decoded(bytes, storedInert);

/** Encodes a user's value that this node holds already, so only its size is limited. Read it with `decodeHeld`. */
export const encodeHeld = (value: unknown, limit: number = Number.POSITIVE_INFINITY): Uint8Array =>
  encoded(value, limit, { trusted: true, lower }, true);
export const decodeHeld = (bytes: Uint8Array): Decoded => decoded(bytes, { ...unlimited, trusted: true, raise });

/**
 * Encodes application state, with keys in insertion order. State must always be storable, so Maps with colliding keys
 * are allowed: they are already in memory. Never use `decodeState` on untrusted bytes.
 */
export const encodeState = (value: unknown): Uint8Array => encoded(value, Number.POSITIVE_INFINITY, { trusted: true });
export const decodeState = (bytes: Uint8Array): Decoded => decoded(bytes, { ...unlimited, trusted: true });

/**
 * Encodes a message, a command or a result. Keys are not sorted, which is fast, so use it only where no code re-encodes
 * a value in order to sign or compare it. Throws like `encodeValue`.
 */
export const encodePayload = (value: unknown, limit: number): Uint8Array => encoded(value, limit);

/** Like `encodePayload`, for a user's value: as it is encoded in a call. */
export const encodeMessage = (value: unknown, limit: number): Uint8Array => encoded(value, limit, { lower });

/** Decodes `bytes`, or returns the reason why they are invalid. Never throws for invalid input. */
export const decodePayload = (bytes: Uint8Array): Decoded => decoded(bytes);

/** Like `decodePayload`, in every form of CBOR. Only for a peer's frame whose bytes go no further than this node. */
export const decodeAnyForm = (frame: Uint8Array): Decoded => decoded(frame, { anyForm: true });

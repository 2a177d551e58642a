/** Schemas that several reducers share. Every replica must accept the same input, so a change is a protocol change. */

import * as v from 'valibot';
import { decodeAnyForm, decodeInert, decodePayload } from '../../../base/encoding/codec.ts';
import { referenceIn } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import { maxNameLength, maxValueBytes } from './limits.ts';

// Nearly every command uses these schemas. One check is several times faster than a pipe, and its message is unused.
export const name = v.custom<string>(
  (input) => typeof input === 'string' && input.length > 0 && input.length <= maxNameLength,
);

export const whole = (least = 0, most = Number.MAX_SAFE_INTEGER) =>
  v.custom<number>((input) => Number.isSafeInteger(input) && (input as number) >= least && (input as number) <= most);

export const integer = whole(Number.MIN_SAFE_INTEGER);

export const bytes = (most = Number.POSITIVE_INFINITY) =>
  v.custom<Uint8Array>(
    (input) => input instanceof Uint8Array && input.length <= most,
    `must have at most ${most} bytes`,
  );

/** A user's encoded value, or the reference to a large one. */
export const storedValue = v.custom<Uint8Array>(
  (input) => input instanceof Uint8Array && input.length <= maxValueBytes && isStoredValue(input),
);

export const isStoredValue = (input: Uint8Array): boolean => referenceIn(input) !== undefined || decodeInert(input).ok;

/** Returns a schema for exactly `length` bytes. */
export const bytesOf = (length: number) =>
  v.custom<Uint8Array>((input) => input instanceof Uint8Array && input.length === length, `must have ${length} bytes`);

/** The W3C `traceparent` of a command, so that other nodes can continue its trace. */
export const trace = v.pipe(v.string(), v.regex(/^[\da-f]{2}-[\da-f]{32}-[\da-f]{16}-[\da-f]{2}$/));

/** A node id in a command. Only its length is checked: an invalid id matches no node. */
export const node = v.custom<NodeId>((input) => typeof input === 'string' && input.length > 0 && input.length <= 64);

/** The id of an authenticated client, in a snapshot or an agreed answer. */
export const knownNode = v.custom<NodeId>((input) => typeof input === 'string');

/** Writes and reads a record that is stored as a list of its fields. */
export interface Row<Stored> {
  readonly schema: v.GenericSchema<readonly unknown[], Stored>;
  readonly pack: (stored: Stored) => readonly Value[];
}

/** Returns a codec that stores a record's fields in this order, so that snapshots need not contain their names. */
export function row<const Entries extends v.ObjectEntries>(
  entries: Entries,
): Row<v.InferOutput<v.StrictObjectSchema<Entries, undefined>>> {
  const record = v.strictObject(entries);
  type Stored = v.InferOutput<typeof record>;
  const names = Object.keys(entries) as (keyof Stored)[];
  const list = v.custom<readonly unknown[]>((input) => Array.isArray(input) && input.length === names.length);
  const named = v.transform((items: readonly unknown[]) =>
    Object.fromEntries(names.map((name, at) => [name, items[at]])),
  );
  return {
    schema: v.pipe(list, named, record) as v.GenericSchema<readonly unknown[], Stored>,
    pack: (stored: Stored): readonly Value[] => names.map((name) => stored[name] as Value),
  };
}

/** Decodes untrusted bytes. Returns undefined if there are more than `most`, or if they do not match the schema. */
export function decodedAs<S extends v.GenericSchema>(
  schema: S,
  encoded: Uint8Array,
  most: number,
  decode = decodePayload,
): v.InferOutput<S> | undefined {
  const decoded = encoded.length <= most ? decode(encoded) : undefined;
  const parsed = v.safeParse(schema, decoded?.ok ? decoded.value : undefined, { abortEarly: true });
  return parsed.success ? parsed.output : undefined;
}

/** Like `decodedAs`, for a peer's frame. Not for reducers: it also reads forms of CBOR that all validators must refuse. */
export const frameAs: typeof decodedAs = (schema, frame, most) => decodedAs(schema, frame, most, decodeAnyForm);

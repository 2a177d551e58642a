/**
 * Copies a user's value for a receiver in the same process. The copy equals what the network would deliver, and neither
 * side can modify the other's value. Copying costs about as much as building the object.
 *
 * A copy can be far larger than its original, because it fills the holes of lists and repeats shared parts. So a
 * *metered* copy that has grown large pauses until the value is known to be within the limits of storage.
 */

import { isError } from '../errors.ts';
import { describeThrown, reviveThrown, type Thrown } from '../thrown.ts';
import { maxDepth, maxStored, type Value } from '../value.ts';
import {
  EncodedError,
  type Fields,
  gettersField,
  type Lower,
  noted,
  noteOf,
  type Raise,
  withNote,
} from './extensions.ts';
import { copyNamed, copyFields as copyOwnFields } from './field-names.ts';
import { getterNames, readGetters, withGetters } from './getters.ts';
import { explained, refuseBuiltIn, refuseColliding, TooSparse, Unsupported, within } from './unsupported.ts';

/** The estimated bytes of heap that a copy may take before its value is measured. */
const unmeasuredBytes = 16 * 2 ** 20;

/** The estimated bytes of heap for each part. Byte arrays lie outside the heap, and so count less. */
export const heapBytes = { item: 8, entry: 32, object: 64, byte: 1 / 8 } as const;

interface Meter {
  leftBytes: number;
  readonly measure: () => unknown;
  /** The copy of a getter catches errors, so a refusal is kept. */
  refusal?: unknown;
}

let meter: Meter | undefined;

/** Runs `copy`. If that grows large, `measure` is called once, and may throw. It must not copy the value. */
export function metered<T>(copy: () => T, measure: () => unknown): T {
  const outer = meter;
  meter = { leftBytes: unmeasuredBytes, measure };
  try {
    return copy();
  } finally {
    meter = outer;
  }
}

/** Call it before a copy allocates. */
export function charge(bytes: number): void {
  const running = meter;
  if (running === undefined || bytes <= 0) return;
  running.leftBytes -= bytes;
  if (running.leftBytes >= 0) return;
  if (running.refusal !== undefined) throw running.refusal;
  running.leftBytes = Number.POSITIVE_INFINITY;
  try {
    running.measure();
  } catch (error) {
    running.leftBytes = 0;
    running.refusal = error;
    throw error;
  }
}

/** One assignment can make a list whose gaps would fill the memory once they are copied or encoded. */
export function refuseSparse(list: readonly unknown[]): void {
  if (list.length > maxStored.items && list.includes(undefined)) throw new TooSparse(list.length);
}

/** Returns a deep copy of the value. Throws `UNSUPPORTED_VALUE`, and `PAYLOAD_TOO_LARGE` for a huge sparse list. */
export function copyPayload(value: unknown): unknown {
  try {
    return copyAt(value, 1);
  } catch (error) {
    throw explained(error);
  }
}

/** Copies a part at this level of nesting. Throws `Unsupported`. */
export function copyAt(value: unknown, depth: number): unknown {
  if (typeof value === 'object') return value === null ? null : withNote(copyObject(value, depth), noteOf(value));
  if (typeof value === 'function' || typeof value === 'symbol') throw new Unsupported(`a ${typeof value}`);
  // A bigint is encoded in a tag, which counts as a level.
  if (typeof value === 'bigint' && depth > maxDepth) throw new Unsupported();
  return value;
}

/** Returns false for the commonest values, which need no copy. */
const needsCopy = (value: unknown): boolean =>
  typeof value !== 'string' && typeof value !== 'number' && typeof value !== 'boolean';

function copyObject(value: object, depth: number): unknown {
  if (depth > maxDepth) throw new Unsupported();
  charge(heapBytes.object);
  if (Array.isArray(value)) return copyList(value, depth);
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype ? copyFields(copyOwnFields(value), depth) : copyInstance(value, depth);
}

/** Fills the holes of the list with undefined. */
function copyList(given: unknown[], depth: number): unknown[] {
  refuseSparse(given);
  charge(given.length * heapBytes.item);
  const list = given.constructor === Array ? given.slice() : Array.from(given);
  let index = 0;
  try {
    for (; index < list.length; index++) {
      const item = list[index];
      if (needsCopy(item)) list[index] = copyAt(item, depth + 1);
    }
  } catch (error) {
    throw within(error, index);
  }
  return list;
}

function copyFields(fields: Record<string, unknown>, depth: number): unknown {
  let hasGetters = false;
  for (const name in fields) {
    charge(heapBytes.entry);
    const field = fields[name];
    if (!needsCopy(field)) continue;
    try {
      fields[name] = copyAt(field, depth + 1);
    } catch (error) {
      throw within(error, name);
    }
    if (name === gettersField) hasGetters = true;
  }
  return hasGetters ? withGetters(fields as Fields) : fields;
}

function copyInstance(value: object, depth: number): unknown {
  if (value instanceof Uint8Array) {
    charge(value.length * heapBytes.byte);
    return new Uint8Array(value);
  }
  if (value instanceof Date) return new Date(value);
  if (value instanceof Map) return copyMap(value, depth);
  if (isError(value)) {
    const thrown = describeThrown(value);
    copyAt(thrown, depth + 1); // The error may nest too deeply.
    return reviveThrown(thrown);
  }
  const names = checkedGetters(value);
  const fields = copyFields(copyNamed(value), depth) as Fields;
  if (names.length === 0) return fields;
  fields[gettersField] = gettersOf(value, names, depth);
  return withGetters(fields);
}

function copyMap(value: ReadonlyMap<unknown, unknown>, depth: number): unknown {
  charge(value.size * heapBytes.entry);
  refuseColliding(value);
  const map = new Map<unknown, unknown>();
  for (const [key, entry] of value) {
    try {
      map.set(copyAt(key, depth + 1), copyAt(entry, depth + 1));
    } catch (error) {
      throw within(error, { key });
    }
  }
  return map;
}

/** Returns the names of an instance's getters. Throws if its data would not arrive. */
function checkedGetters(instance: object): readonly string[] {
  refuseBuiltIn(instance);
  const names = getterNames(instance);
  if (names.length === 0 && 'toJSON' in instance && Object.keys(instance).length === 0) {
    throw new Unsupported('an object whose data is private', 'Send the result of its toJSON()');
  }
  return names;
}

function gettersOf(instance: object, names: readonly string[], depth: number): Fields {
  if (depth >= maxDepth) throw new Unsupported();
  return readGetters(instance, names, (value) => copyAt(value, depth + 2));
}

/** How the writer treats the instances in a user's value. It uses the copy to find out which getters can be sent. */
export const lower: Lower = (instance, depth) => {
  if (isError(instance)) return new EncodedError(describeThrown(instance));
  const names = checkedGetters(instance);
  if (names.length === 0) return instance;
  // No getter is called unless the fields can be sent.
  const get = (): Fields => gettersOf(instance, names, depth);
  return Object.defineProperty(copyNamed(instance), gettersField, { get, enumerable: true });
};

export const raise: Raise = {
  error: (thrown) => reviveThrown(thrown as Thrown) as unknown as Value,
  instance: withGetters,
  noted,
};

/**
 * Copies an argument that is read after its method has returned, such as metadata or criteria. Functions, schemas and
 * instances are kept. Unlike `copyPayload` it refuses nothing, so that the usual validation can say what is wrong.
 */
export function defensiveCopy<T>(value: T): T {
  return typeof value === 'object' ? (copyPlain(value, 0, new Map()) as T) : value;
}

function copyPlain(value: unknown, depth: number, copies: Map<object, object>): unknown {
  if (typeof value !== 'object' || value === null || depth > maxDepth) return value;
  if (value instanceof Uint8Array) return Uint8Array.prototype.slice.call(value);
  const isList = Array.isArray(value);
  if (!isList && (Object.getPrototypeOf(value) !== Object.prototype || '~standard' in value)) return value;
  const known = copies.get(value);
  if (known !== undefined) return known;
  const made = (isList ? value.slice() : { ...value }) as Record<string, unknown>;
  copies.set(value, made);
  for (const name of Object.keys(made)) made[name] = copyPlain(made[name], depth + 1, copies);
  return made;
}

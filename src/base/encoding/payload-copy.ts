/**
 * Copies a user's value for a receiver in the same process. The copy equals what the network would deliver, and neither
 * side can modify the other's value. Copying costs about as much as building the object.
 */

import { isError } from '../errors.ts';
import { describeThrown, reviveThrown, type Thrown } from '../thrown.ts';
import { maxDepth, type Value } from '../value.ts';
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
import { explained, refuseBuiltIn, refuseColliding, Unsupported, within } from './unsupported.ts';

/** Returns a deep copy of the value. Throws `UNSUPPORTED_VALUE`. */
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
  if (Array.isArray(value)) return copyItems(value.constructor === Array ? value.slice() : Array.from(value), depth);
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype ? copyFields(copyOwnFields(value), depth) : copyInstance(value, depth);
}

/** Copies the items of a list, and fills its holes with undefined. */
function copyItems(list: unknown[], depth: number): unknown[] {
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
  if (value instanceof Uint8Array) return new Uint8Array(value);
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

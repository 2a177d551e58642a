/**
 * Deep-freezes a state, checks that it can be stored, and computes its size. Objects that were sealed before are
 * skipped, so the cost depends only on what is new. The contents of byte arrays and dates cannot be frozen.
 */

import { freezeMap } from '../../../../base/collections/frozen.ts';
import { isCrowded } from '../../../../base/encoding/map-keys.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { maxDepth } from '../../../../base/value.ts';

interface Seal {
  /** An upper bound on the size in bytes, including everything nested. */
  readonly size: number;
  /** Levels of nesting. */
  readonly height: number;
}

/** A seal depends only on its frozen object, so all machines of the process can share this cache. */
const seals = new WeakMap<object, Seal>();

/** Seals a value and returns a deterministic size bound in bytes. Throws `UNSUPPORTED_VALUE` if it cannot be stored. */
export function seal(value: unknown): number {
  return sealed(value, 0).size;
}

const small: Seal = { size: 9, height: 0 };

/** `above` is the number of enclosing containers. */
function sealed(value: unknown, above: number): Seal {
  switch (typeof value) {
    case 'string':
      return { size: sizeOfText(value), height: 0 };
    case 'number':
    case 'boolean':
    case 'undefined':
      return small;
    case 'bigint':
      return { size: 8 + value.toString(16).length, height: 0 };
    case 'object':
      return value === null ? small : sealedObject(value, above);
    default:
      throw unsupported(`a ${typeof value}`);
  }
}

function sizeOfText(text: string): number {
  if (!text.isWellFormed()) throw unsupported('a string with half a surrogate pair');
  return 5 + Buffer.byteLength(text);
}

function sealedObject(value: object, above: number): Seal {
  // Check the depth of a cached object too, as a replica without the cache entry would.
  const found = above < maxDepth ? (seals.get(value) ?? fresh(value, above)) : tooDeep();
  if (above + found.height > maxDepth) tooDeep();
  seals.set(value, found);
  return found;
}

function fresh(value: object, above: number): Seal {
  let size = 5;
  let height = 0;
  const add = (part: unknown): void => {
    const seal = sealed(part, above + 1);
    size += seal.size;
    if (seal.height > height) height = seal.height;
  };
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Object.prototype) {
    const record = value as Readonly<Record<string, unknown>>;
    for (const key of Object.keys(record)) {
      if (key === '__proto__') throw unsupported('a field named __proto__');
      size += sizeOfText(key);
      add(record[key]);
    }
    Object.freeze(value);
  } else if (Array.isArray(value) && prototype === Array.prototype) {
    for (let index = 0; index < value.length; index++) add(value[index]);
    Object.freeze(value);
  } else if (value instanceof Map && prototype === Map.prototype) {
    // Colliding keys would make every copy of the Map far slower than its size suggests.
    if (value.size > 1_000 && isCrowded(value.keys())) throw unsupported('a Map whose keys are made to collide');
    for (const [key, entry] of value) {
      // An object key has a new identity after a restore, so lookups with the old key would fail.
      if (typeof key === 'object' && key !== null) throw unsupported('a Map with objects as keys');
      add(key);
      add(entry);
    }
    freezeMap(value);
  } else if (value instanceof Uint8Array && prototype === Uint8Array.prototype) size += value.length;
  else if (value instanceof Date && prototype === Date.prototype) size += 10;
  else throw unsupported('an object of another class, which would be read back as a plain one');
  return { size, height: height + 1 };
}

function tooDeep(): never {
  throw unsupported(`something that nests deeper than ${maxDepth} levels, or contains itself`);
}

const unsupported = (what: string): QuorateError =>
  new QuorateError(
    'UNSUPPORTED_VALUE',
    `A state cannot hold ${what}. Use plain objects, arrays, strings, numbers, booleans, null, undefined, bigint, Date, Map and Uint8Array.`,
  );

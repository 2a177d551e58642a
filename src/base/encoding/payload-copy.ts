/**
 * Copies a message for a receiver in the same process. The copy equals what the network would deliver, and neither side
 * can modify the other's value.
 *
 * Copying costs about as much as building the object. It allows two things that the network codec rejects, because
 * detecting them would cost more than the copy: lone surrogates in text, and fields named `__proto__`.
 */

import { maxDepth } from '../value.ts';
import { copyFields as copyOwnFields } from './numbered-fields.ts';
import { fieldsOf, refuseColliding, tooDeep, unsupported } from './payload-writer.ts';

/** Returns a deep copy of the value. Throws `UNSUPPORTED_VALUE`. */
export function copyPayload(value: unknown): unknown {
  return copy(value, 1);
}

function copy(value: unknown, depth: number): unknown {
  if (typeof value === 'object') return value === null ? null : copyObject(value, depth);
  if (typeof value === 'function' || typeof value === 'symbol') throw unsupported(`a ${typeof value}`);
  return value;
}

function copyObject(value: object, depth: number): object {
  if (depth > maxDepth) throw tooDeep();
  if (Array.isArray(value)) {
    const list: unknown[] = value.slice();
    for (let index = 0; index < list.length; index++) {
      const item = list[index];
      if (typeof item === 'object' || typeof item === 'function' || typeof item === 'symbol') {
        list[index] = copy(item, depth + 1);
      }
    }
    return list;
  }
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype ? copyFields(value, depth) : copyInstance(value, depth);
}

function copyFields(value: object, depth: number): object {
  const fields = copyOwnFields(value);
  for (const name in fields) {
    const field = fields[name];
    if (typeof field === 'object' || typeof field === 'function' || typeof field === 'symbol') {
      fields[name] = copy(field, depth + 1);
    }
  }
  return fields;
}

function copyInstance(value: object, depth: number): object {
  if (value instanceof Uint8Array) return new Uint8Array(value);
  if (value instanceof Date) return new Date(value);
  if (!(value instanceof Map)) return copyFields(fieldsOf(value), depth);
  refuseColliding(value);
  const map = new Map<unknown, unknown>();
  for (const [key, entry] of value) map.set(copy(key, depth + 1), copy(entry, depth + 1));
  return map;
}

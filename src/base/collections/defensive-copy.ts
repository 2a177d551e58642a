/** Copies arguments that are read after the method that takes them has returned, such as metadata and criteria. */
import { maxDepth } from '../value.ts';

/**
 * Copies arrays, plain objects and bytes, and keeps everything else, such as functions and schemas. Unlike
 * `copyPayload` it refuses nothing, so that the usual validation can say what is wrong.
 */
export function defensiveCopy<T>(value: T): T {
  return typeof value === 'object' ? (copy(value, 0, new Map()) as T) : value;
}

function copy(value: unknown, depth: number, copies: Map<object, object>): unknown {
  if (typeof value !== 'object' || value === null || depth > maxDepth) return value;
  if (value instanceof Uint8Array) return Uint8Array.prototype.slice.call(value);
  const isList = Array.isArray(value);
  if (!isList && (Object.getPrototypeOf(value) !== Object.prototype || '~standard' in value)) return value;
  const known = copies.get(value);
  if (known !== undefined) return known;
  const made = (isList ? value.slice() : { ...value }) as Record<string, unknown>;
  copies.set(value, made);
  for (const name of Object.keys(made)) made[name] = copy(made[name], depth + 1, copies);
  return made;
}

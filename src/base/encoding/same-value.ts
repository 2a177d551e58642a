/**
 * Recognises equal values in users' encoded data, whose keys are in the order that the user gave. It runs no code that
 * could differ between machines, because validators use it.
 */
import { hash } from 'node:crypto';
import { isQuorateError } from '../errors.ts';
import { sameBytes } from './byte-fields.ts';
import { decodeInert, encoded } from './codec.ts';
import { digestIn, referenceIn } from './value-reference.ts';

/** Returns the value with sorted keys. What has no such form is returned as it is. */
export function canonical(bytes: Uint8Array): Uint8Array {
  const read = decodeInert(bytes);
  if (!read.ok) return bytes;
  try {
    return encoded(read.value, Number.POSITIVE_INFINITY, { sorted: true, lower: (instance) => instance });
  } catch (error) {
    // The keys of a Map are objects of equal content.
    if (isQuorateError(error, 'UNSUPPORTED_VALUE')) return bytes;
    throw error;
  }
}

/** Returns the SHA-256 of the canonical form of a stored value, or else of its reference. */
export const digestOfStored = (stored: Uint8Array): Uint8Array =>
  digestIn(stored) ?? hash('sha256', referenceIn(stored) === undefined ? canonical(stored) : stored, 'buffer');

/** Reports whether two stored values, or the values that they refer to, differ at most in the order of keys. */
export function isSameStored(a: Uint8Array, b: Uint8Array): boolean {
  const [first, second] = [referenceIn(a), referenceIn(b)];
  if (sameBytes(a, b) || (first !== undefined && first.hash === second?.hash)) return true;
  return sameBytes(digestOfStored(a), digestOfStored(b));
}

/** Like `isSameStored` for values without getters, and quick for most that differ: reordering keeps the sum of the bytes. */
export const isReordered = (a: Uint8Array, b: Uint8Array): boolean =>
  a.length === b.length && (sameBytes(a, b) || (sumOf(a) === sumOf(b) && sameBytes(canonical(a), canonical(b))));

function sumOf(bytes: Uint8Array): number {
  let sum = 0;
  for (let at = 0; at < bytes.length; at++) sum += bytes[at] as number;
  return sum;
}

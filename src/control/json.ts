/**
 * Formats values as JSON, for `--json` and for display. Types that JSON lacks are converted without loss: bytes to
 * base64, big integers to strings, dates to ISO strings, errors to their description, and maps to lists of pairs.
 */
import { describeThrown } from '../base/thrown.ts';
import type { Value } from '../base/value.ts';
import { isMeantAsJson } from './json-faults.ts';

export function toJson(value: unknown, indent?: number): string {
  const text = JSON.stringify(plain(value), undefined, indent) ?? 'null';
  // JSON escapes only some terminal control characters. Escaping the others does not change the value.
  return text.replace(/[\u007f-\u009f\u2028\u2029\p{Cf}]/gu, escaped);
}

/** Escapes each UTF-16 code unit of a character. Characters above U+FFFF have two. */
function escaped(character: string): string {
  const units = Array.from({ length: character.length }, (_, at) => character.charCodeAt(at));
  return units.map((unit) => `\\u${unit.toString(16).padStart(4, '0')}`).join('');
}

function plain(value: unknown): unknown {
  if (typeof value === 'bigint') return { $bigint: String(value) };
  if (value instanceof Uint8Array) return { $bytes: Buffer.from(value).toString('base64') };
  if (value instanceof Map) return { $map: [...value].map(([key, item]) => [plain(key), plain(item)]) };
  if (value instanceof Date) return value; // `JSON.stringify` writes null for an invalid date.
  if (value instanceof Error) return { $error: plain(describeThrown(value)) };
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, plain(item)]));
}

/**
 * Parses a message as JSON, or else returns it as plain text. Returns undefined for text that is meant as JSON but is
 * not valid, so that a missing quote is reported instead of sent.
 */
export function parseMessage(typed: string): { readonly value: Value } | undefined {
  try {
    return { value: JSON.parse(typed) as Value };
  } catch {
    return isMeantAsJson(typed) ? undefined : { value: typed };
  }
}

/** Formats a value for scripts: strings are returned unchanged, and other values as JSON. */
export function plainValue(value: unknown): string {
  return typeof value === 'string' ? value : toJson(value ?? null);
}

/** Formats a value like `plainValue`, and cuts it after `most` characters. */
export function preview(value: unknown, most: number): string {
  const text = plainValue(value);
  return text.length <= most ? text : `${text.slice(0, most - 1).toWellFormed()}…`;
}

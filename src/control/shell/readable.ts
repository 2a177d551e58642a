/** Makes data from other nodes safe to print, by escaping the characters that could control a terminal. */

import { printable, printableLines } from '../../base/reporting/printable.ts';
import { describeThrown } from '../../base/thrown.ts';

/** Returns a copy of the value in which every string, including field names, is a single printable line. */
export function readable<T>(value: T): T {
  return cleaned(value) as T;
}

function cleaned(value: unknown): unknown {
  if (typeof value === 'string') return printable(value);
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array || value instanceof Date) return value;
  if (value instanceof Error) return cleaned(describeThrown(value));
  if (Array.isArray(value)) return value.map(cleaned);
  if (value instanceof Map) return new Map([...value].map(([key, item]) => [cleaned(key), cleaned(item)]));
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [printable(key), cleaned(item)]));
}

/** Works like `readable`, but keeps the line breaks of a reply that is a single string. */
export function readableReply<T>(answer: T): T {
  return typeof answer === 'string' ? (printableLines(answer) as T & string) : readable(answer);
}

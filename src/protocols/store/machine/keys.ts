/** Turns the key of a row into text that sorts like the key, and back. The text is part of the agreed state. */
import type { Key } from './rows.ts';

/** Sorts after every part, so `text + afterAll` follows all keys that begin with `text`. */
export const afterAll = '~';

// A number starts with a letter that gives its sign and length: 'a' for one digit, 'Z' for one digit below zero.
const positive = 0x60;
const negative = 0x5b;
const quote = 0x27;
// biome-ignore lint/suspicious/noControlCharactersInRegex: these two end and escape a text
const special = /[\0\x01]/;

const complement = (digits: string): string => digits.replace(/\d/g, (digit) => String(9 - Number(digit)));

export function encodeKey(table: string, key: Key): string {
  let text = `${table} `;
  for (const part of key) text += typeof part === 'string' ? `'${escaped(part)}\0` : encodeNumber(part);
  return text;
}

const escaped = (part: string): string =>
  special.test(part) ? part.replaceAll('\x01', '\x01\x02').replaceAll('\0', '\x01\x01') : part;
const unescaped = (part: string): string =>
  special.test(part) ? part.replaceAll('\x01\x01', '\0').replaceAll('\x01\x02', '\x01') : part;

function encodeNumber(part: number): string {
  if (!Number.isSafeInteger(part)) throw new RangeError(`A number in a key must be a safe integer, not ${part}.`);
  const digits = String(Math.abs(part));
  if (part >= 0) return String.fromCharCode(positive + digits.length) + digits;
  return String.fromCharCode(negative - digits.length) + complement(digits);
}

export function decodeKey(table: string, text: string): Key {
  const key: (string | number)[] = [];
  for (let at = table.length + 1; at < text.length; ) {
    const first = text.charCodeAt(at++);
    if (first === quote) {
      const end = text.indexOf('\0', at);
      key.push(unescaped(text.slice(at, end)));
      at = end + 1;
    } else {
      const digits = text.slice(at, at + (first > positive ? first - positive : negative - first));
      key.push(first > positive ? Number(digits) : -Number(complement(digits)));
      at += digits.length;
    }
  }
  return key;
}

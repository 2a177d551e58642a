/**
 * Measures a text of JSON before it is parsed. Three bytes can become an object of 64, so a limit on bytes alone does
 * not bound the memory, and a full heap ends the process. The text need not be valid: the parser says so later.
 */

import { QuorateError } from '../base/errors.ts';
import { maxDepth, maxStored } from '../base/value.ts';

export interface JsonSize {
  /** An estimate of the heap that the parsed values take, without the characters of their strings. */
  readonly memoryBytes: number;
  /** The offsets of the integers that may have too many digits for a double. */
  readonly longIntegers: readonly number[];
}

/** Bytes of heap, measured with V8. */
const sizeOf = { value: 24, object: 48, knownName: 8, newName: 260, tag: 200, error: 1_000 } as const;
/** Room for the fields of a request around its value. */
const envelope = 1_024;
/** A Map takes three levels of JSON. The exact depth is checked on the value. */
const maxLevels = 4 * maxDepth;
/** V8 needs minutes to build an object with twice as many. */
const maxFields = 2 ** 22;
/** V8 hashes longer names only by their length, so it compares each with all others. */
const longNames = { from: 16_384, most: 100 } as const;
/** V8 shares hidden classes only among so many objects, and only among small ones. */
const shared = { shapes: 1_000, fields: 100 } as const;

const [quote, backslash, colon, comma] = [34, 92, 58, 44];
const isOpening = (code: number): boolean => code === 91 || code === 123;
const isClosing = (code: number): boolean => code === 93 || code === 125;
/** Reports whether the character can be part of a number, `true`, `false` or `null`. */
const isOfWord = (code: number): boolean =>
  code > 32 && code !== comma && code !== quote && code !== colon && !isOpening(code) && !isClosing(code);

export const tooDeep = (): QuorateError =>
  new QuorateError('UNSUPPORTED_VALUE', `A value may nest at most ${maxDepth} levels.`);

function tooMany(limit: number, what: string): QuorateError {
  const message = `This JSON has more than the ${limit} ${what} that a value can hold. Split it into several values.`;
  return new QuorateError('PAYLOAD_TOO_LARGE', message, { limit });
}

/** Throws `PAYLOAD_TOO_LARGE` or `UNSUPPORTED_VALUE` if no value can be so large or so deep. */
export function measureJson(text: string): JsonSize {
  let [values, objects, nameBytes, stringStart, stringEnd] = [0, 0, 0, 0, 0];
  const names = new Names();
  const longIntegers: number[] = [];
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === quote) {
      values += 1;
      stringStart = at + 1;
      stringEnd = endOfString(text, at);
      at = stringEnd;
    } else if (code === colon && stringEnd > 0) {
      values -= 1;
      nameBytes += names.add(text.slice(stringStart, stringEnd));
      stringEnd = 0;
    } else if (isOpening(code)) {
      values += 1;
      if (++objects > maxStored.objects + envelope) throw tooMany(maxStored.objects, 'arrays and objects');
      names.enter();
    } else if (isClosing(code)) {
      names.leave();
    } else if (isOfWord(code)) {
      values += 1;
      const start = at;
      while (isOfWord(text.charCodeAt(at + 1))) at += 1;
      if (at - start >= 15 && /^-?[1-9]\d*$/.test(text.slice(start, at + 1))) longIntegers.push(start);
    }
  }
  if (values > maxStored.items + envelope) throw tooMany(maxStored.items, 'numbers, texts and other values');
  const memoryBytes = values * sizeOf.value + objects * sizeOf.object + nameBytes + longIntegers.length * sizeOf.tag;
  return { memoryBytes, longIntegers };
}

/** The names that have followed a sequence of names. */
type Shape = Map<string, Shape>;

/** Follows the names of the open objects. Objects with the same names share a hidden class, and others need their own. */
class Names {
  readonly #empty: Shape = new Map();
  readonly #open: { fields: number; shape: Shape | undefined }[] = [];
  #shapes = 0;
  #long = 0;

  enter(): void {
    if (this.#open.push({ fields: 0, shape: this.#empty }) > maxLevels) throw tooDeep();
  }

  leave(): void {
    this.#open.pop();
  }

  /** Returns the bytes that a field with this name takes. */
  add(name: string): number {
    const object = this.#open.at(-1);
    if (object === undefined) return 0;
    if (++object.fields > maxFields) throw tooMany(maxFields, 'fields in one object');
    if (name.length >= longNames.from && ++this.#long > longNames.most)
      throw tooMany(longNames.most, `names of over ${longNames.from} characters`);
    // A name that is a number is stored apart, and an escape may hide that or a tag.
    if (/^\d|\\u00[2-7]/.test(name)) return name.includes('\\') ? sizeOf.error : sizeOf.newName;
    const { shape } = object;
    const known = object.fields <= shared.fields ? shape?.get(name) : undefined;
    object.shape = known;
    if (known === undefined && shape !== undefined && this.#shapes++ < shared.shapes) {
      object.shape = new Map();
      shape.set(name, object.shape);
    }
    if (name === '$error' || name === 'cause') return sizeOf.error;
    return known === undefined ? sizeOf.newName : name.startsWith('$') ? sizeOf.tag : sizeOf.knownName;
  }
}

/** Returns the offset of the closing quote, or the end of the text. */
function endOfString(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let before = at - 1;
    while (text.charCodeAt(before) === backslash) before -= 1;
    if ((at - before) % 2 === 1) return at;
  }
  return text.length;
}

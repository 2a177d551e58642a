/**
 * Bounds the time and memory that V8 spends on the names of fields, whichever names a sender chooses.
 *
 * V8 stores numbered fields like array elements, and allocates 1,500 slots for `{ 1023: null }`: seven bytes from a peer
 * would occupy twelve thousand. Once an object has had a very large index, its elements are stored sparsely.
 */
const lastArrayIndex = 2 ** 32 - 2;

export function isNumbered(name: string): boolean {
  const code = name.charCodeAt(0);
  return code >= 0x30 && code <= 0x39;
}

/** Switches an object that has no numeric keys yet to sparse storage for them. */
export function makeSparse(record: Record<string, unknown>): Record<string, unknown> {
  record[lastArrayIndex] = null;
  Reflect.deleteProperty(record, lastArrayIndex);
  return record;
}

/**
 * Creates an empty object in V8's dictionary mode. Ordinary objects share a hidden class with all objects that have the
 * same keys in the same order. With many distinct keys, that is two to three times slower and takes more memory than
 * the objects themselves.
 */
export function emptyDictionary<T>(): Record<string, T> {
  const record = { first: null, second: null };
  // Deleting a field other than the last one switches an object to dictionary mode.
  Reflect.deleteProperty(record, 'first');
  Reflect.deleteProperty(record, 'second');
  return record as unknown as Record<string, T>;
}

/** Copies the own fields of an object. */
export function copyFields(value: object): Record<string, unknown> {
  // Numeric keys are always enumerated first, so checking the first key is enough.
  for (const name in value) return isNumbered(name) ? copyNamed(value) : { ...value };
  return {};
}

/** Copies the own fields of an object, except those whose keys are symbols. */
export const copyNamed = (value: object): Record<string, unknown> => recordOf(Object.entries(value));

/** Makes an object of fields that are in the order of `Object.entries`. */
export function recordOf(fields: readonly (readonly [string, unknown])[]): Record<string, unknown> {
  const copy = isNumbered(fields[0]?.[0] ?? '') ? makeSparse({}) : {};
  for (const [name, field] of fields) {
    if (name === '__proto__') defineField(copy, name, field);
    else copy[name] = field;
  }
  return copy;
}

/** An assignment to `__proto__` would make the field's value the prototype of the record. */
export function defineField(record: object, name: string, value: unknown): void {
  Object.defineProperty(record, name, { value, enumerable: true, writable: true, configurable: true });
}

/** Long enough for a node's id. */
export const shortText = 64;

/** A list for the characters of each length. */
const codes = Array.from({ length: shortText + 1 }, (_, length) => Array.from({ length }, () => 0));

/**
 * Returns the text of at most `shortText` bytes at that position, or undefined if it is not ASCII. A call into the
 * runtime would cost more than such a text does.
 */
export function asciiText(bytes: Uint8Array, at: number, length: number): string | undefined {
  const units = codes[length] as number[];
  for (let index = 0; index < length; index++) {
    const byte = bytes[at + index] as number;
    if (byte > 0x7f) return undefined;
    units[index] = byte;
  }
  return String.fromCharCode.apply(undefined, units);
}

const keyCacheSize = 1024;
/** After this many new field names in one message, its objects are created in dictionary mode (`emptyDictionary`). */
const manyNames = 1_000;

/**
 * A small direct-mapped cache of field names, agent ids and methods, which repeat across messages. It avoids creating
 * and interning the same string again. It holds at most 1,024 strings of up to 32 bytes.
 */
export class KeyCache {
  readonly #keys = new Array<string>(keyCacheSize).fill('');
  /** The names in the current message that missed the cache, up to `manyNames`. */
  readonly #fresh = new Set<string>();

  /** Resets the per-message state. */
  begin(): void {
    if (this.#fresh.size > 0) this.#fresh.clear();
  }

  get areMany(): boolean {
    return this.#fresh.size >= manyNames;
  }

  count(name: string): void {
    if (!this.areMany && !isNumbered(name)) this.#fresh.add(name);
  }

  /** Returns the string at that position, or undefined if it is not ASCII. */
  read(bytes: Uint8Array, at: number, length: number): string | undefined {
    let hash = length;
    for (let index = 0; index < length; index++) {
      const byte = bytes[at + index] as number;
      if (byte > 0x7f) return undefined;
      hash = (Math.imul(hash, 31) + byte) | 0;
    }
    const slot = (hash ^ (hash >>> 10)) & (keyCacheSize - 1);
    const known = this.#keys[slot] as string;
    if (known.length === length) {
      let index = 0;
      while (index < length && known.charCodeAt(index) === bytes[at + index]) index++;
      if (index === length) return known;
    }
    const key = asciiText(bytes, at, length) as string;
    this.#keys[slot] = key;
    this.count(key);
    return key;
  }
}

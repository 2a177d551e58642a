/** Reads short ASCII texts without a call into the runtime, which costs more than they do. */
import { isNumbered } from './numbered-fields.ts';

/** Long enough for a node's id. */
export const shortText = 64;

/** A list for the characters of each length. */
const codes = Array.from({ length: shortText + 1 }, (_, length) => Array.from({ length }, () => 0));

/** Returns the text of at most `shortText` bytes at that position, or undefined if it is not ASCII. */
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

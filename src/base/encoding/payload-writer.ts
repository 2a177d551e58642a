/**
 * Encodes values as CBOR (RFC 8949), preceded by the fixed-width fields of a frame, into a reusable buffer.
 *
 * Every value has one encoding, except for the order of keys. Keys are either in insertion order, which is faster, or
 * sorted (section 4.2.1), so that equal values give equal bytes. Date is tag 1, bigint tags 2 and 3, Map tag 259.
 * Values that `PayloadReader` would not restore exactly are rejected.
 */
import { QuorateError } from '../errors.ts';
import { maxDepth, maxStored } from '../value.ts';
import { copyBytes } from './byte-fields.ts';
import { halfOf, sortedKeys } from './canonical-forms.ts';
import {
  EncodedError,
  extendedMark,
  type Lower,
  needsWrapper,
  notedField,
  noteField,
  noteOf,
  rebateFor,
  tags,
  weightOfError,
} from './extensions.ts';
import { maxItems, shortBytes } from './payload-reader.ts';
import { explained, refuseBuiltIn, refuseColliding, TooSparse, Unsupported, within } from './unsupported.ts';

/** A buffer that grew beyond this size for one large message is released afterwards. */
const keptBytes = 256 * 1024;
/** Up to this length, a loop over the characters is faster than a call into the runtime. */
const shortString = 64;

const halfPair = 'a text with half a surrogate pair';
const wellFormed = 'Repair it with toWellFormed()';

const objectPrototype = Object.prototype;

export interface Form {
  /** Equal values give equal bytes. */
  readonly sorted?: boolean;
  /** Maps may have colliding keys. The reader must also be in trusted mode. */
  readonly trusted?: boolean;
  /** The frame is a stored value, which errors name, and has the limits of `maxStored`. */
  readonly subject?: string;
  /** The value is a user's, and may have extensions. */
  readonly lower?: Lower;
}

export class PayloadWriter {
  #bytes: Buffer = Buffer.allocUnsafeSlow(16 * 1024);
  #at = 0;
  #limit = 0;
  #items = 0;
  #objects = 0;
  #subject: string | undefined;
  #sorted = false;
  #trusted = false;
  #lower: Lower | undefined;
  /** The numbers in lists. */
  #numbers = 0;
  #isExtended = false;

  /** Starts a new frame of at most `limit` bytes, and discards any unfinished one. */
  begin(limit: number, { sorted = false, trusted = false, subject, lower }: Form = {}): void {
    this.#subject = subject;
    this.#lower = lower;
    this.#numbers = 0;
    this.#isExtended = false;
    this.#objects = 0;
    this.#trusted = trusted;
    this.#at = 0;
    this.#limit = limit;
    this.#items = 0;
    this.#sorted = sorted;
  }

  get length(): number {
    return this.#at;
  }

  /** Returns a copy of the frame. */
  finish(isLongLived = this.#sorted): Uint8Array {
    // A long-lived frame gets its own memory instead of a slice that retains a pool.
    const frame = isLongLived ? new Uint8Array(this.#at) : Buffer.allocUnsafe(this.#at);
    this.copyTo(frame, 0);
    return frame;
  }

  /** Like `finish`, but copies the frame into `target`. */
  copyTo(target: Uint8Array, at: number): void {
    copyBytes(this.#bytes, 0, this.#at, target, at);
    if (this.#bytes.length > keptBytes) this.#bytes = Buffer.allocUnsafeSlow(16 * 1024);
  }

  /** Makes room for up to `bytes`, of which `least` will certainly be written. */
  #room(bytes: number, least = 0): void {
    const needed = this.#at + bytes;
    if (needed <= this.#bytes.length) return;
    if (this.#subject !== undefined && this.#at + least > this.#limit) this.#tooLarge(this.#at + least);
    // A string reserves three bytes per character, hence the factor. The exact length is checked at the end.
    if (needed > this.#limit * 3 + 1024) this.#tooLarge(needed);
    const grown = Buffer.allocUnsafeSlow(Math.max(needed, this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.#at));
    this.#bytes = grown;
  }

  #tooLarge(bytes: number): never {
    const limit = this.#limit;
    const message =
      this.#subject === undefined
        ? `The message takes more than the ${limit} bytes allowed; stream it in pieces, or raise calls.maxMessageBytes on every node.`
        : `${this.#subject} can have at most ${limit / 2 ** 20} MiB (${limit} bytes), encoded; this has at least ${bytes}. Split it into several values.`;
    throw new QuorateError('PAYLOAD_TOO_LARGE', message, { bytes, limit });
  }

  u8(value: number): void {
    this.#room(1);
    this.#bytes[this.#at++] = value;
  }

  u32(value: number): void {
    this.#room(4);
    const bytes = this.#bytes;
    bytes[this.#at++] = value >>> 24;
    bytes[this.#at++] = value >>> 16;
    bytes[this.#at++] = value >>> 8;
    bytes[this.#at++] = value;
  }

  /** Writes an integer up to 2^53 as 8 bytes. */
  u64(value: number): void {
    this.u32(Math.floor(value / 0x1_0000_0000));
    this.u32(value >>> 0);
  }

  /** Writes UTF-8 text with a two-byte length prefix. */
  text(value: string): void {
    const start = this.#at;
    this.#room(2 + value.length * 3);
    this.#at = start + 2;
    const length = this.#utf8(value);
    if (length < 0) throw new Unsupported(halfPair, wellFormed).toError();
    if (length > 0xffff) this.#tooLarge(length);
    this.#bytes[start] = length >>> 8;
    this.#bytes[start + 1] = length;
  }

  /** Writes one CBOR item. Throws `UNSUPPORTED_VALUE` or `PAYLOAD_TOO_LARGE`, after which the frame is unusable. */
  value(value: unknown): void {
    const start = this.#at;
    try {
      this.#item(value, 0);
    } catch (error) {
      throw explained(error);
    }
    if (this.#at > this.#limit) this.#tooLarge(this.#at);
    if (this.#subject !== undefined) this.#checkStored(this.#subject);
    else if (!this.#sorted && !this.#trusted && this.#items > maxItems) {
      if (this.#lower === undefined || this.#items - rebateFor(this.#numbers) >= maxItems) this.#tooMany();
      this.#isExtended = true;
    }
    if (this.#isExtended) this.#mark(start);
  }

  #mark(start: number): void {
    this.u8(0);
    this.#bytes.copyWithin(start + 1, start, this.#at - 1);
    this.#bytes[start] = extendedMark;
    if (this.#at > this.#limit) this.#tooLarge(this.#at);
  }

  #extend(what: string, advice: string): void {
    if (this.#lower === undefined) throw new Unsupported(what, advice);
    this.#isExtended = true;
  }

  /** `coming` items are certain to follow. */
  #checkStored(subject: string, coming = 0): void {
    if (this.#objects <= maxStored.objects && this.#items + coming <= maxStored.items) return;
    const [items, limit, what] =
      this.#objects > maxStored.objects
        ? [this.#objects, maxStored.objects, 'arrays and objects']
        : [this.#items + coming, maxStored.items, 'numbers, texts and other values'];
    throw new QuorateError(
      'PAYLOAD_TOO_LARGE',
      `${subject} can hold at most ${limit} ${what}; this has at least ${items}. Split it into several values, or pack numbers into a Uint8Array.`,
      { items, limit },
    );
  }

  #tooMany(): never {
    throw new QuorateError(
      'PAYLOAD_TOO_LARGE',
      `The message has more than the ${maxItems} values allowed, counting each text, object and list in it, and eight numbers in a list as one; stream it in pieces.`,
      { items: this.#items, limit: maxItems },
    );
  }

  /** Writes the text at the cursor and returns the number of bytes, or −1 if UTF-8 cannot hold it. Reserve the space first. */
  #utf8(value: string): number {
    const bytes = this.#bytes;
    const start = this.#at;
    const length = value.length;
    if (length <= shortString) {
      let index = 0;
      for (; index < length; index++) {
        const code = value.charCodeAt(index);
        if (code > 0x7f) break;
        bytes[start + index] = code;
      }
      if (index === length) {
        this.#at = start + length;
        return length;
      }
    }
    if (!value.isWellFormed()) return -1;
    const written = bytes.write(value, start, 'utf8');
    this.#at = start + written;
    return written;
  }

  #head(major: number, argument: number): void {
    const bytes = this.#bytes;
    if (argument < 24) bytes[this.#at++] = major | argument;
    else if (argument < 0x100) {
      bytes[this.#at++] = major | 24;
      bytes[this.#at++] = argument;
    } else if (argument < 0x1_0000) {
      bytes[this.#at++] = major | 25;
      bytes[this.#at++] = argument >>> 8;
      bytes[this.#at++] = argument;
    } else if (argument < 0x1_0000_0000) {
      bytes[this.#at++] = major | 26;
      this.u32(argument);
    } else {
      bytes[this.#at++] = major | 27;
      this.u64(argument);
    }
  }

  #string(value: string): void {
    const length = value.length;
    this.#room(9 + length * 3, length);
    // Size the head for one byte per character. If the real head is longer, write the text again.
    const start = this.#at;
    const width = length < 24 ? 1 : length < 0x100 ? 2 : length < 0x1_0000 ? 3 : 5;
    this.#at = start + width;
    const written = this.#utf8(value);
    const end = this.#at;
    this.#at = start;
    if (written < 0) {
      this.#utf16(value);
      return;
    }
    this.#head(0x60, written);
    if (this.#at === start + width) this.#at = end;
    else this.#utf8(value);
  }

  #utf16(value: string): void {
    this.#extend(halfPair, wellFormed);
    this.#head(0xc0, tags.text);
    this.#head(0x40, value.length * 2);
    this.#at += this.#bytes.write(value, this.#at, 'utf16le');
  }

  #number(value: number): void {
    this.#room(9);
    if (Number.isSafeInteger(value) && !Object.is(value, -0)) {
      if (value >= 0) this.#head(0x00, value);
      else this.#head(0x20, -1 - value);
      return;
    }
    const bytes = this.#bytes;
    if (Math.fround(value) !== value && !Number.isNaN(value)) {
      bytes[this.#at++] = 0xfb;
      this.#at = bytes.writeDoubleBE(value, this.#at);
      return;
    }
    const half = halfOf(value);
    if (half >= 0) {
      bytes[this.#at++] = 0xf9;
      this.#at = bytes.writeUInt16BE(half, this.#at);
    } else {
      bytes[this.#at++] = 0xfa;
      this.#at = bytes.writeFloatBE(value, this.#at);
    }
  }

  #item(value: unknown, depth: number): void {
    this.#items++;
    switch (typeof value) {
      case 'string':
        this.#string(value);
        return;
      case 'number':
        this.#number(value);
        return;
      case 'boolean':
        this.u8(value ? 0xf5 : 0xf4);
        return;
      case 'undefined':
        this.u8(0xf7);
        return;
      case 'bigint':
        if (depth >= maxDepth) throw new Unsupported(); // A bigint's tag is a level.
        this.#bigint(value);
        return;
      case 'object':
        if (value === null) this.u8(0xf6);
        else if (this.#lower && noteOf(value)) this.#noted(value, depth + 1);
        else this.#object(value, depth + 1);
        return;
      default:
        throw new Unsupported(`a ${typeof value}`);
    }
  }

  #noted(value: object, depth: number): void {
    if (needsWrapper(value)) {
      this.#items++;
      this.#objects++;
      this.u8(0xa2);
      this.#string(notedField);
      this.#object(value, depth + 1);
      this.#string(noteField);
      this.#item(noteOf(value), depth);
    } else {
      // The application's own field of that name matters more than the note.
      this.#object(noteField in value ? value : { ...value, [noteField]: noteOf(value) }, depth);
    }
  }

  #object(value: object, depth: number): void {
    if (depth > maxDepth) throw new Unsupported();
    this.#objects++;
    if (Array.isArray(value)) {
      this.#list(value, depth);
      return;
    }
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype === objectPrototype || prototype === null) this.#record(value as Record<string, unknown>, depth);
    else this.#instance(value, depth);
  }

  #list(value: readonly unknown[], depth: number): void {
    if (value.length > maxStored.items && value.includes(undefined)) throw new TooSparse(value.length);
    if (this.#subject !== undefined) this.#checkStored(this.#subject, value.length);
    this.#room(9);
    this.#head(0x80, value.length);
    let index = 0;
    try {
      for (; index < value.length; index++) {
        const item = value[index];
        if (typeof item === 'number') this.#numbers++;
        this.#item(item, depth);
      }
    } catch (error) {
      throw within(error, index);
    }
  }

  #record(value: Record<string, unknown>, depth: number): void {
    const keys = this.#sorted ? sortedKeys(value) : Object.keys(value);
    this.#room(9);
    this.#head(0xa0, keys.length);
    let index = 0;
    try {
      for (; index < keys.length; index++) {
        const key = keys[index] as string;
        if (key === '__proto__') this.#extend('a field of a reserved name', 'Rename it');
        this.#string(key);
        this.#item(value[key], depth);
      }
    } catch (error) {
      throw within(error, keys[index] as string);
    }
  }

  #instance(value: object, depth: number): void {
    if (value instanceof Uint8Array) {
      if (value.length < shortBytes.below) this.#items += shortBytes.items - 1;
      this.#room(9 + value.length, value.length);
      this.#head(0x40, value.length);
      this.#bytes.set(value, this.#at);
      this.#at += value.length;
    } else if (value instanceof Date) {
      this.u8(0xc1);
      this.#item(value.getTime() / 1000, depth);
    } else if (value instanceof Map) {
      if (!this.#trusted) refuseColliding(value);
      this.#room(12);
      this.#head(0xc0, 259);
      this.#head(0xa0, value.size);
      if (this.#sorted) this.#sortedEntries(value, depth);
      else {
        for (const [key, entry] of value) {
          try {
            this.#item(key, depth);
            this.#item(entry, depth);
          } catch (error) {
            throw within(error, { key });
          }
        }
      }
    } else {
      if (this.#lower === undefined) refuseBuiltIn(value);
      const lowered = this.#lower?.(value, depth) ?? value;
      if (lowered instanceof EncodedError) this.#error(lowered, depth);
      else this.#record(lowered as Record<string, unknown>, depth);
    }
  }

  #error({ thrown }: EncodedError, depth: number): void {
    this.#isExtended = true;
    const weight = weightOfError(thrown);
    this.#items += weight;
    this.#objects += weight;
    this.#room(3);
    this.#head(0xc0, tags.error);
    this.#item(thrown, depth);
  }

  /** Writes the entries sorted by the encoded bytes of their keys, which works for keys of any type. */
  #sortedEntries(map: ReadonlyMap<unknown, unknown>, depth: number): void {
    const entries = [...map].map(([key, entry]) => {
      const start = this.#at;
      this.#item(key, depth);
      const written = Buffer.from(this.#bytes.subarray(start, this.#at));
      this.#at = start;
      return { written, entry };
    });
    entries.sort((a, b) => Buffer.compare(a.written, b.written));
    for (const [index, { written, entry }] of entries.entries()) {
      if (index > 0 && written.equals((entries[index - 1] as { written: Buffer }).written)) {
        throw new Unsupported('a Map with two keys that are different objects of equal content');
      }
      this.#room(written.length);
      this.#bytes.set(written, this.#at);
      this.#at += written.length;
      this.#item(entry, depth);
    }
  }

  #bigint(value: bigint): void {
    this.#objects++;
    const negative = value < 0n;
    const magnitude = negative ? -1n - value : value;
    let hex = magnitude.toString(16);
    if (magnitude === 0n) hex = '';
    else if (hex.length % 2 === 1) hex = `0${hex}`;
    const length = hex.length / 2;
    this.#room(10 + length);
    this.#bytes[this.#at++] = negative ? 0xc3 : 0xc2;
    this.#head(0x40, length);
    this.#at += this.#bytes.write(hex, this.#at, 'hex');
  }
}

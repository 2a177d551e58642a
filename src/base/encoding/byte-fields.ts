/**
 * A minimal binary encoding: unsigned varints, length-prefixed bytes and ASCII text. Each value has exactly one
 * encoding, because varints must be minimal and trailing bytes are not allowed. Signed bytes and digests are therefore
 * canonical, and the cost of decoding is proportional to the fields read.
 *
 * A `Reader` never throws. The first invalid field sets `failed`, and all later reads return empty values. The caller
 * checks `complete` at the end, and discards everything if it is false.
 */

export class Writer {
  #buffer: Buffer = Buffer.allocUnsafe(256);
  #length = 0;

  #reserve(extra: number): void {
    if (this.#length + extra <= this.#buffer.length) return;
    const larger = Buffer.allocUnsafe(Math.max(this.#buffer.length * 2, this.#length + extra));
    this.#buffer.copy(larger, 0, 0, this.#length);
    this.#buffer = larger;
  }

  /** Writes an integer from 0 to 2^53 − 1. */
  uint(value: number): this {
    this.#reserve(8);
    let rest = value;
    while (rest >= 0x80) {
      this.#buffer[this.#length++] = (rest & 0x7f) | 0x80;
      rest = Math.floor(rest / 0x80);
    }
    this.#buffer[this.#length++] = rest;
    return this;
  }

  /** Writes bytes without a length prefix. The reader must know the length. */
  fixed(bytes: Uint8Array): this {
    this.#reserve(bytes.length);
    this.#buffer.set(bytes, this.#length);
    this.#length += bytes.length;
    return this;
  }

  bytes(bytes: Uint8Array): this {
    return this.uint(bytes.length).fixed(bytes);
  }

  /** Writes text, which must be ASCII (as node ids are). */
  text(text: string): this {
    this.uint(text.length);
    this.#reserve(text.length);
    this.#length += this.#buffer.write(text, this.#length, text.length, 'latin1');
    return this;
  }

  /** Writes a SHA-256 digest, given in hexadecimal, as 32 bytes. */
  digest(hex: string): this {
    this.#reserve(32);
    this.#length += this.#buffer.write(hex, this.#length, 32, 'hex');
    return this;
  }

  list<T>(items: readonly T[], write: (writer: Writer, item: T) => void): this {
    this.uint(items.length);
    for (const item of items) write(this, item);
    return this;
  }

  finish(): Uint8Array {
    return new Uint8Array(this.#buffer.buffer, this.#buffer.byteOffset, this.#length);
  }
}

const empty = new Uint8Array(0);

export class Reader {
  readonly #buffer: Buffer;
  #at = 0;
  failed = false;

  constructor(bytes: Uint8Array) {
    this.#buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  /** True if all input was read and all of it was valid. */
  get complete(): boolean {
    return !this.failed && this.#at === this.#buffer.length;
  }

  /** The offset of the next read. Pass it to `since` later to get the raw bytes read in between. */
  get at(): number {
    return this.#at;
  }

  since(start: number): Uint8Array {
    return this.#view(start, this.#at);
  }

  #view(start: number, end: number): Uint8Array {
    return new Uint8Array(this.#buffer.buffer, this.#buffer.byteOffset + start, end - start);
  }

  #take(length: number): number {
    const start = this.#at;
    if (this.failed || length > this.#buffer.length - start) {
      this.failed = true;
      return -1;
    }
    this.#at = start + length;
    return start;
  }

  uint(): number {
    let value = 0;
    let scale = 1;
    for (let index = 0; index < 8; index++) {
      const at = this.#take(1);
      if (at < 0) return 0;
      const byte = this.#buffer[at] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        // A last byte of zero would be a second encoding of the same number.
        if (!Number.isSafeInteger(value) || (byte === 0 && index > 0)) break;
        return value;
      }
      scale *= 0x80;
    }
    this.failed = true;
    return 0;
  }

  byte(): number {
    const at = this.#take(1);
    return at < 0 ? 0 : (this.#buffer[at] as number);
  }

  bool(): boolean {
    const value = this.uint();
    if (value > 1) this.failed = true;
    return value === 1;
  }

  fixed(length: number): Uint8Array {
    const start = this.#take(length);
    return start < 0 ? empty : this.#view(start, start + length);
  }

  bytes(maxLength: number): Uint8Array {
    const length = this.uint();
    if (length > maxLength) this.failed = true;
    return this.failed ? empty : this.fixed(length);
  }

  text(maxLength: number): string {
    const length = this.uint();
    if (length > maxLength) this.failed = true;
    const start = this.failed ? -1 : this.#take(length);
    if (start < 0) return '';
    for (let at = start; at < start + length; at++) {
      if ((this.#buffer[at] as number) >= 0x80) {
        this.failed = true;
        return '';
      }
    }
    return this.#buffer.toString('latin1', start, start + length);
  }

  digest(): string {
    const start = this.#take(32);
    return start < 0 ? '' : this.#buffer.toString('hex', start, start + 32);
  }

  /** Reads a list of at most `maxItems` items. Stops at the first invalid one. */
  list<T>(maxItems: number, read: (reader: Reader) => T): T[] {
    const count = this.uint();
    const items: T[] = [];
    if (count > maxItems) this.failed = true;
    while (!this.failed && items.length < count) items.push(read(this));
    return this.failed ? [] : items;
  }
}

/** Reports whether two byte strings are equal. */
export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0;
}

/** Up to this length, V8 keeps a byte array on its heap, and a loop is faster than making a view. */
const shortBytes = 64;

/** Copies `source` from `from` up to `to` into `target` at `at`. */
export function copyBytes(source: Uint8Array, from: number, to: number, target: Uint8Array, at: number): void {
  if (to - from > shortBytes) target.set(new Uint8Array(source.buffer, source.byteOffset + from, to - from), at);
  else for (let i = from; i < to; i++) target[at + i - from] = source[i] as number;
}

/** The encoder and decoder of one type. */
export interface Field<T> {
  readonly write: (writer: Writer, value: T) => void;
  readonly read: (reader: Reader) => T;
}

/** The type that a field or a record decodes to. */
export type ValueOf<F> = F extends Field<infer T> ? Readonly<T> : never;

export const uint: Field<number> = { write: (w, value) => w.uint(value), read: (r) => r.uint() };
export const bool: Field<boolean> = { write: (w, value) => w.uint(value ? 1 : 0), read: (r) => r.bool() };
/** A SHA-256 digest: hexadecimal in memory, 32 bytes on the wire. */
export const digest: Field<string> = { write: (w, value) => w.digest(value), read: (r) => r.digest() };

export function blob(maxLength: number): Field<Uint8Array> {
  return { write: (w, value) => w.bytes(value), read: (r) => r.bytes(maxLength) };
}

/** Returns a field for ASCII text. */
export function text<T extends string>(maxLength: number): Field<T> {
  return { write: (w, value) => w.text(value), read: (r) => r.text(maxLength) as T };
}

export function list<T>(maxItems: number, item: Field<T>): Field<readonly T[]> {
  return { write: (w, value) => w.list(value, item.write), read: (r) => r.list(maxItems, item.read) };
}

/** Declares each field once, in wire order, so that the encoder and the decoder cannot diverge. */
export function record<T extends object>(fields: { readonly [Name in keyof T]-?: Field<T[Name]> }): Field<T> {
  const named = Object.entries(fields) as [keyof T, Field<unknown>][];
  return {
    write(writer, value) {
      for (const [name, field] of named) field.write(writer, value[name]);
    },
    read(reader) {
      const value: Partial<Record<keyof T, unknown>> = {};
      for (const [name, field] of named) value[name] = field.read(reader);
      return value as T;
    },
  };
}

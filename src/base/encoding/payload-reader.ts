/**
 * Decodes CBOR that was received from peers that may be malicious. Any input either yields a value or
 * throws `MalformedFrame`, which the boundary catches.
 *
 * Time and memory are linear in the length of the frame. Declared lengths are checked before allocating, nesting is
 * limited, and maps with colliding keys are rejected (`map-keys.ts`).
 *
 * Invalid UTF-8 and duplicate keys are rejected rather than repaired, so that all readers decode the same bytes to the
 * same value.
 */
import { isUtf8 } from 'node:buffer';
import { maxDepth, type Value } from '../value.ts';
import { copyBytes } from './byte-fields.ts';
import { dateOfSeconds, dateOfText, halfFloat, hintTags } from './canonical-forms.ts';
import { extendedMark, gettersField, noteField, type Raise, rebateFor, tags, weightOfError } from './extensions.ts';
import { asciiText, defineField, emptyDictionary, isNumbered, KeyCache, makeSparse, shortText } from './field-names.ts';
import { collide } from './map-keys.ts';

/** The bytes violate the protocol. The channel on which they arrived must be aborted. */
export class MalformedFrame extends Error {
  override readonly name = 'MalformedFrame';
}

/**
 * Strings, objects and other values in one message between nodes. Eight numbers in a list count as one, and 4 MiB of
 * ordinary records have fewer. More are refused with `PAYLOAD_TOO_LARGE`.
 * @limit Values
 */
export const maxItems = 500_000;
/** A byte string shorter than `below` counts as `items` items, because allocating it is much slower than a number. */
export const shortBytes = { below: 16, items: 4 } as const;

/** Memory overhead per value in bytes, measured with V8. */
const sizeOf = { item: 24, record: 40, map: 170, bytes: 210 } as const;

export interface Reading {
  /** The most items. Default: those of a message. */
  readonly items?: number;
  /** The most lists, records, maps, dates and byte strings among them. */
  readonly objects?: number;
  /** Maps may have colliding keys. */
  readonly trusted?: boolean;
  /** The value is a user's, and may have extensions. */
  readonly raise?: Raise;
  /**
   * Also reads the forms that no node writes, such as indefinite lengths. Validators must refuse them, so this is only
   * for bytes that are neither agreed on, stored nor passed on.
   */
  readonly anyForm?: boolean;
}

/** No byte counts as more items. */
const itemsPerByte = 32;
const shortKey = 32;
/** This value in an item's head stands for an indefinite length. `stop` then ends the content. */
const indefinite = 31;
const stop = 0xff;
/** The replacement character. Decoding produces it for invalid UTF-8, but valid text may also contain it. */
const replacement = '\ufffd';

const names = new KeyCache();

export class PayloadReader {
  #bytes: Uint8Array = new Uint8Array(0);
  #view: Buffer | undefined;
  #at = 0;
  #end = 0;
  #items = 0;
  #mostItems = 0;
  #objects = 0;
  #heavyBytes = 0;
  #trusted = false;
  #anyForm = false;
  #raise: Raise | undefined;
  #isExtended = false;
  #isMessage = false;
  /** The numbers in lists, and the items that were given back for them. */
  #numbers = 0;
  #rebate = 0;

  /** Starts reading a frame. A reader handles one frame at a time. */
  begin(frame: Uint8Array, reading: Reading = {}): void {
    const { items = maxItems, objects = items, trusted = false, raise, anyForm = false } = reading;
    this.#anyForm = anyForm;
    this.#raise = raise;
    this.#isMessage = items === maxItems;
    this.#numbers = 0;
    this.#rebate = 0;
    this.#objects = objects;
    this.#trusted = trusted;
    names.begin();
    this.#bytes = frame;
    this.#view = undefined;
    this.#at = 0;
    this.#end = frame.length;
    this.#items = Math.min(items, itemsPerByte * frame.length);
    this.#mostItems = this.#items;
    this.#heavyBytes = 0;
  }

  get remaining(): number {
    return this.#end - this.#at;
  }

  /** The estimated memory of the decoded frame. One input byte can produce a byte string of about 200 bytes. */
  get memoryBytes(): number {
    return this.#end + (this.#mostItems + this.#rebate - this.#items) * sizeOf.item + this.#heavyBytes;
  }

  /** Most frames need none, and making it takes longer than reading them. */
  get #buffer(): Buffer {
    this.#view ??= Buffer.from(this.#bytes.buffer, this.#bytes.byteOffset, this.#end);
    return this.#view;
  }

  #need(length: number): void {
    if (length > this.#end - this.#at) throw new MalformedFrame('The frame ends before its content does.');
  }

  u8(): number {
    this.#need(1);
    return this.#bytes[this.#at++] as number;
  }

  u16(): number {
    this.#need(2);
    const bytes = this.#bytes;
    return ((bytes[this.#at++] as number) << 8) | (bytes[this.#at++] as number);
  }

  u32(): number {
    this.#need(4);
    const bytes = this.#bytes;
    return (
      (((bytes[this.#at++] as number) << 24) |
        ((bytes[this.#at++] as number) << 16) |
        ((bytes[this.#at++] as number) << 8) |
        (bytes[this.#at++] as number)) >>>
      0
    );
  }

  u64(): number {
    const high = this.u32();
    const low = this.u32();
    if (high > 0x1f_ffff) throw new MalformedFrame('A number is above 2^53.');
    return high * 0x1_0000_0000 + low;
  }

  /** Reads UTF-8 text of at most `limit` bytes, with a two-byte length prefix. */
  text(limit: number): string {
    const length = this.u16();
    if (length > limit) throw new MalformedFrame(`A name has ${length} bytes; ${limit} are allowed.`);
    return this.#name(length);
  }

  /** Reads text that is likely to repeat across messages. */
  #name(length: number): string {
    this.#need(length);
    const known = length <= shortKey ? names.read(this.#bytes, this.#at, length) : undefined;
    if (known === undefined) {
      const name = this.#utf8(length);
      names.count(name);
      return name;
    }
    this.#at += length;
    return known;
  }

  #utf8(length: number): string {
    const at = this.#at;
    this.#at = at + length;
    const text = this.#buffer.toString('utf8', at, at + length);
    if (text.includes(replacement) && !isUtf8(this.#bytes.subarray(at, at + length))) {
      throw new MalformedFrame('A text is not UTF-8.');
    }
    return text;
  }

  /** Reads one CBOR item, which must fill the rest of the frame. */
  value(): Value {
    this.#isExtended = this.#raise !== undefined && this.#bytes[this.#at] === extendedMark;
    if (this.#isExtended) this.#at++;
    const value = this.#item(0);
    if (this.#at !== this.#end) throw new MalformedFrame('There are bytes after the payload.');
    if (this.#items < 0) throw tooMany();
    return value;
  }

  #argument(minor: number): number {
    if (minor < 24) return minor;
    if (minor === 24) return this.u8();
    if (minor === 25) return this.u16();
    if (minor === 26) return this.u32();
    if (minor === 27) return this.u64();
    throw new MalformedFrame('Indefinite lengths and reserved values are not used.');
  }

  /** Reads the number of entries of a list or map, each of at least `bytes`. Infinity stands for an indefinite one. */
  #count(minor: number, bytes: number): number {
    if (minor === indefinite && this.#anyForm) return Number.POSITIVE_INFINITY;
    const count = this.#argument(minor);
    this.#need(count * bytes);
    return count;
  }

  /** Whether there is another entry after `read` of them. */
  #hasMore(read: number, count: number): boolean {
    if (count !== Number.POSITIVE_INFINITY) return read < count;
    if (this.#bytes[this.#at] !== stop) return true;
    this.#at++;
    return false;
  }

  #item(depth: number): Value {
    if (--this.#items < 0) throw tooMany();
    const initial = this.u8();
    const minor = initial & 31;
    switch (initial >> 5) {
      case 0:
        return this.#isBig(minor) ? this.#big(depth + 1) : this.#argument(minor);
      case 1:
        return this.#isBig(minor) ? -1n - this.#big(depth + 1) : -1 - this.#argument(minor);
      case 2: {
        if (--this.#objects < 0) throw tooMany();
        const bytes = this.#byteString(minor);
        this.#heavyBytes += sizeOf.bytes;
        if (bytes.length < shortBytes.below) {
          this.#items -= shortBytes.items - 1;
          // The extra items count toward the item limit, but not toward the memory estimate.
          this.#heavyBytes -= sizeOf.item * (shortBytes.items - 1);
        }
        return bytes;
      }
      case 3:
        return this.#string(minor);
      case 4:
        return this.#array(minor, depth + 1);
      case 5:
        return this.#record(minor, depth + 1);
      case 6:
        return this.#tagged(minor, depth + 1);
      default:
        return this.#simple(minor);
    }
  }

  /** Whether the integer that follows is too large for a number. */
  #isBig(minor: number): boolean {
    return minor === 27 && this.#anyForm && this.remaining >= 8 && this.#buffer.readUInt32BE(this.#at) > 0x1f_ffff;
  }

  #big(depth: number): bigint {
    this.#enter(depth); // A bigint is written with a tag, which is a level.
    this.#at += 8;
    return this.#buffer.readBigUInt64BE(this.#at - 8);
  }

  /** Joins the pieces of a byte string or text of indefinite length. Each counts as an item. */
  #joined(major: 2 | 3): Buffer {
    const bounds: number[] = [];
    let total = 0;
    while (this.#hasMore(0, Number.POSITIVE_INFINITY)) {
      if (--this.#items < 0) throw tooMany();
      const initial = this.u8();
      if (initial >> 5 !== major) throw new MalformedFrame('A piece of a string is of another type.');
      const length = this.#argument(initial & 31);
      this.#need(length);
      if (major === 3 && length > 0 && (this.#bytes[this.#at] as number) >> 6 === 2) {
        throw new MalformedFrame('A piece of a text begins within a character.');
      }
      bounds.push(this.#at, this.#at + length);
      this.#at += length;
      total += length;
    }
    const joined = Buffer.allocUnsafe(total);
    for (let index = 0, at = 0; index < bounds.length; index += 2) {
      at += this.#buffer.copy(joined, at, bounds[index], bounds[index + 1]);
    }
    if (major === 3 && !isUtf8(joined)) throw new MalformedFrame('A text is not UTF-8.');
    return joined;
  }

  #byteString(minor: number): Uint8Array {
    if (minor === indefinite && this.#anyForm) return new Uint8Array(this.#joined(2));
    const length = this.#argument(minor);
    this.#need(length);
    const at = this.#at;
    this.#at = at + length;
    // Copy the bytes, so that the field does not retain the whole frame or change when the buffer is reused.
    const copy = new Uint8Array(length);
    copyBytes(this.#bytes, at, at + length, copy, 0);
    return copy;
  }

  #string(minor: number): string {
    if (minor === indefinite && this.#anyForm) return this.#joined(3).toString('utf8');
    const length = this.#argument(minor);
    this.#need(length);
    const text = length <= shortText ? asciiText(this.#bytes, this.#at, length) : undefined;
    if (text === undefined) return this.#utf8(length);
    this.#at += length;
    return text;
  }

  #array(minor: number, depth: number): Value[] {
    const count = this.#count(minor, 1);
    this.#enter(depth);
    const list: Value[] = [];
    if (this.#isExtended && this.#isMessage)
      while (this.#hasMore(list.length, count)) list.push(this.#counted(this.#item(depth)));
    else while (this.#hasMore(list.length, count)) list.push(this.#item(depth));
    return list;
  }

  #counted(item: Value): Value {
    if (typeof item !== 'number') return item;
    const rebate = rebateFor(++this.#numbers);
    this.#items += rebate - this.#rebate;
    this.#rebate = rebate;
    return item;
  }

  #record(minor: number, depth: number): Value {
    const count = this.#count(minor, 2);
    this.#enter(depth);
    this.#heavyBytes += sizeOf.record;
    let record: Record<string, Value> = {};
    let numbered = false;
    let index = 0;
    for (; this.#hasMore(index, count); index++) {
      const initial = this.u8();
      const isPlain = initial >> 5 === 3 && !(this.#anyForm && (initial & 31) === indefinite);
      const key = isPlain ? this.#name(this.#argument(initial & 31)) : this.#oddKey(initial, depth);
      if (typeof key !== 'string') {
        // The record has turned out to be a Map, whose keys count as items.
        if (Object.keys(record).length !== index) throw new MalformedFrame('A field comes twice.');
        this.#items -= index;
        return this.#map(count, depth, [...Object.keys(record), key], [...Object.values(record), this.#item(depth)]);
      }
      if (key === '__proto__') {
        const isAllowed = this.#isExtended || (this.#anyForm && this.#raise !== undefined);
        if (!isAllowed) throw new MalformedFrame('A field is named __proto__.');
        defineField(record, key, this.#item(depth));
        continue;
      }
      if (isNumbered(key)) {
        // The first numeric key may follow non-numeric keys.
        if (!numbered) makeSparse(record);
        numbered = true;
      } else if (index === 0 && names.areMany) record = emptyDictionary();
      record[key] = this.#item(depth);
    }
    const keys = Object.keys(record);
    if (keys.length !== index) throw new MalformedFrame('A field comes twice.');
    const noted = this.#raise?.noted && keys.includes(noteField) && this.#raise.noted(record);
    if (noted) return noted;
    return this.#raise !== undefined && keys.includes(gettersField) ? this.#raise.instance(record) : record;
  }

  #oddKey(initial: number, depth: number): Value {
    if (this.#anyForm) {
      this.#at--;
      const key = this.#item(depth);
      if (typeof key !== 'string') return key;
      this.#items++; // The name of a field is no item.
      names.count(key);
      return key;
    }
    const isText = this.#isExtended && initial >> 5 === 6 && this.#argument(initial & 31) === tags.text;
    if (!isText) throw new MalformedFrame('A field name is not a string.');
    const name = this.#utf16();
    names.count(name);
    return name;
  }

  #utf16(): string {
    const initial = this.u8();
    const length = this.#argument(initial & 31);
    this.#need(length);
    this.#at += length;
    const text = this.#buffer.toString('utf16le', this.#at - length, this.#at);
    if (initial >> 5 === 2 && length % 2 === 0 && !text.isWellFormed()) return text;
    throw new MalformedFrame('A tagged text is not UTF-16 with half a surrogate pair.');
  }

  #error(raise: Raise, depth: number): Value {
    // An error's description holds no errors and no getters, so that weighing it is safe.
    this.#raise = undefined;
    const thrown = this.#item(depth);
    this.#raise = raise;
    const weight = weightOfError(thrown);
    this.#items -= weight;
    this.#objects -= weight;
    if (this.#objects < 0 || this.#items < 0) throw tooMany();
    return raise.error(thrown);
  }

  #tagged(minor: number, depth: number): Value {
    const tag = this.#argument(minor);
    if (tag === tags.text && this.#isExtended) return this.#utf16();
    this.#enter(depth);
    if (tag === tags.error && this.#isExtended && this.#raise !== undefined) return this.#error(this.#raise, depth);
    if (tag === 259) {
      const initial = this.u8();
      if (initial >> 5 !== 5) throw new MalformedFrame('Tag 259 is not on a map.');
      return this.#map(this.#count(initial & 31, 2), depth, [], []);
    }
    if (this.#anyForm && hintTags.has(tag)) return this.#item(depth);
    if (this.#anyForm && tag === 0) {
      const date = dateOfText(this.#item(depth));
      if (date === undefined) throw new MalformedFrame('A date is not a text of RFC 3339.');
      return date;
    }
    if (tag === 1) {
      const seconds = this.#item(depth);
      if (typeof seconds !== 'number') throw new MalformedFrame('A date is not a number.');
      return dateOfSeconds(seconds);
    }
    if (tag !== 2 && tag !== 3) throw new MalformedFrame(`Tag ${tag} is not used.`);
    const initial = this.u8();
    if (initial >> 5 !== 2) throw new MalformedFrame('A big number is not a byte string.');
    const hex = this.#byteString(initial & 31).toHex();
    const magnitude = hex === '' ? 0n : BigInt(`0x${hex}`);
    return tag === 2 ? magnitude : -1n - magnitude;
  }

  /** Reads the rest of a Map, after the entries in `keys` and `values`. */
  #map(count: number, depth: number, keys: Value[], values: Value[]): Map<Value, Value> {
    this.#heavyBytes += sizeOf.map;
    while (this.#hasMore(keys.length, count)) {
      keys.push(this.#item(depth));
      values.push(this.#item(depth));
    }
    if (!this.#trusted && collide(keys)) throw new MalformedFrame('The keys of a map are made to collide.');
    const map = new Map<Value, Value>();
    for (const [index, key] of keys.entries()) map.set(key, values[index]);
    if (map.size !== keys.length) throw new MalformedFrame('A key comes twice.');
    return map;
  }

  #simple(minor: number): Value {
    switch (minor) {
      case 20:
        return false;
      case 21:
        return true;
      case 22:
        return null;
      case 23:
        return undefined;
      case 25:
        return halfFloat(this.u16());
      case 26:
        this.#need(4);
        this.#at += 4;
        return this.#buffer.readFloatBE(this.#at - 4);
      case 27:
        this.#need(8);
        this.#at += 8;
        return this.#buffer.readDoubleBE(this.#at - 8);
      default:
        throw new MalformedFrame('An unknown simple value.');
    }
  }

  #enter(depth: number): void {
    if (--this.#objects < 0) throw tooMany();
    if (depth > maxDepth) throw new MalformedFrame(`A message nests deeper than ${maxDepth} levels.`);
  }
}

const tooMany = (): MalformedFrame => new MalformedFrame(`A message has more than ${maxItems} items.`);

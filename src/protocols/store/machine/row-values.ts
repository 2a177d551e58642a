/**
 * A stored row is the list `[mark, value]` in CBOR. Most rows are lists of numbers, texts and bytes, and many are read,
 * replaced or deleted soon after they were written. So such a row is only measured and copied, and is encoded when its
 * page is written.
 *
 * Invariant: a `HeldRow` has the length of its encoding, and gives the value that decoding it would give. So nothing
 * depends on whether its page has been written.
 */
import { decodeValue } from '../../../base/encoding/codec.ts';
import { PayloadWriter } from '../../../base/encoding/payload-writer.ts';
import { referenceIn } from '../../../base/encoding/value-reference.ts';
import type { DeferredValue, RowValue } from '../../../storage/tree/page.ts';
import { FatalApplicationError } from '../../pbft/application.ts';

const writer = new PayloadWriter();
const sorted = { sorted: true };

function write(mark: number, value: unknown): PayloadWriter {
  writer.begin(Number.POSITIVE_INFINITY, sorted);
  writer.value([mark, value]);
  return writer;
}

class HeldRow implements DeferredValue {
  readonly mark: number;
  readonly value: unknown;
  readonly length: number;

  constructor(mark: number, value: unknown, length: number) {
    this.mark = mark;
    this.value = value;
    this.length = length;
  }

  writeTo(target: Uint8Array, at: number): void {
    const written = write(this.mark, this.value);
    if (written.length !== this.length) {
      throw new FatalApplicationError(`A row was measured at ${this.length} bytes, but has ${written.length}.`);
    }
    written.copyTo(target, at);
  }
}

const maxHeldDepth = 4;
const notAscii = /[\u0080-\uffff]/;

const headBytes = (n: number): number => (n < 24 ? 1 : n < 0x100 ? 2 : n < 0x1_0000 ? 3 : n < 0x1_0000_0000 ? 5 : 9);
const stringBytes = (length: number): number => headBytes(length) + length;

/** Returns the length of the encoding, or NaN unless the value is of the few kinds that are held. */
function lengthOf(value: unknown, depth: number): number {
  if (typeof value === 'number') {
    return Number.isSafeInteger(value) && !Object.is(value, -0) ? headBytes(value < 0 ? -1 - value : value) : NaN;
  }
  if (typeof value === 'string') {
    if (!notAscii.test(value)) return stringBytes(value.length);
    return value.isWellFormed() ? stringBytes(Buffer.byteLength(value)) : NaN;
  }
  if (value === undefined || value === null || typeof value === 'boolean') return 1;
  if (Array.isArray(value) && depth < maxHeldDepth) {
    let length = headBytes(value.length);
    for (let i = 0; i < value.length; i++) length += lengthOf(value[i], depth + 1);
    return length;
  }
  // A Buffer would be read back as a plain array.
  const isBytes = value instanceof Uint8Array && value.constructor === Uint8Array;
  return isBytes && referenceIn(value) === undefined ? stringBytes(value.length) : NaN;
}

/** Copies the lists, and fills their holes. Bytes are shared. */
function copyOf(value: unknown): unknown {
  if (!Array.isArray(value)) return value;
  const copy = [...value];
  for (let i = 0; i < copy.length; i++) if (typeof copy[i] === 'object') copy[i] = copyOf(copy[i]);
  return copy;
}

/** Returns undefined if the row must be encoded at once, as is each that holds a reference to a large value. */
export function heldRow(mark: number, value: unknown): RowValue | undefined {
  const length = 1 + headBytes(mark) + lengthOf(value, 0);
  return Number.isNaN(length) ? undefined : new HeldRow(mark, copyOf(value), length);
}

export const encodedRow = (mark: number, value: unknown): RowValue => write(mark, value).finish();

export function valueIn<V>(row: RowValue): V {
  if (row instanceof HeldRow) return copyOf(row.value) as V;
  const decoded = decodeValue(row as Uint8Array);
  if (!decoded.ok) throw new FatalApplicationError(`A row of the agreed state cannot be read: ${decoded.reason}`);
  return (decoded.value as readonly unknown[])[1] as V;
}

/** Reads the mark, a CBOR unsigned integer, without decoding the value. */
export function markIn(row: RowValue): number {
  if (row instanceof HeldRow) return row.mark;
  const bytes = row as Uint8Array;
  const head = bytes[1] as number;
  if (head < 24) return head;
  let mark = 0;
  for (let at = 2; at < 2 + (1 << (head - 24)); at++) mark = mark * 256 + (bytes[at] as number);
  return mark;
}

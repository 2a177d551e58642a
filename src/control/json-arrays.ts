/** An array with the hint `array DTYPE SHAPE…` is little-endian bytes on a client's line, and nested lists in the mesh. */

import { QuorateError } from '../base/errors.ts';
import { maxStored } from '../base/value.ts';

const views = {
  bool: Uint8Array,
  int8: Int8Array,
  int16: Int16Array,
  int32: Int32Array,
  int64: BigInt64Array,
  uint8: Uint8Array,
  uint16: Uint16Array,
  uint32: Uint32Array,
  uint64: BigUint64Array,
  float16: Float32Array, // Clients send these as 32-bit floats.
  float32: Float32Array,
  float64: Float64Array,
} as const;

export interface Layout {
  readonly dtype: keyof typeof views;
  readonly shape: readonly number[];
  readonly items: number;
  readonly lists: number;
}

/** No length is 0 and there are at most eight, so the number of bytes bounds the number of lists. */
export function layoutOf(hint = ''): Layout | undefined {
  const [, dtype = '', lengths = ''] = /^array (\w+)((?: [1-9]\d{0,8}){1,8})$/.exec(hint) ?? [];
  if (!Object.hasOwn(views, dtype)) return undefined;
  const shape = lengths.trim().split(' ').map(Number);
  let [items, lists] = [1, 0];
  for (const length of shape) [items, lists] = [items * length, lists + items];
  return { dtype: dtype as Layout['dtype'], shape, items, lists };
}

const isWide = ({ dtype }: Layout): boolean => dtype.endsWith('int64');
const narrowed = (item: number | bigint): unknown => (Number.isSafeInteger(Number(item)) ? Number(item) : item);

/** `bytes` must own its buffer. `reserve` is told how much heap the lists will take, and may throw. */
export function unpack(bytes: Uint8Array, hint: string, reserve: (bytes: number) => void): unknown[] {
  const layout = layoutOf(hint);
  if (layout === undefined || layout.items * views[layout.dtype].BYTES_PER_ELEMENT !== bytes.length) {
    const message = `These ${bytes.length} bytes do not fit their hint. Name their dtype and shape, as in "array float32 2 3".`;
    throw new QuorateError('INVALID_ARGUMENT', message);
  }
  const { dtype, shape, items, lists } = layout;
  if (items > maxStored.items || lists > maxStored.objects) {
    const message = `An array can have ${maxStored.items} numbers in ${maxStored.objects} rows, and this has ${items} in ${lists}. Split it, or send its bytes.`;
    throw new QuorateError('PAYLOAD_TOO_LARGE', message);
  }
  reserve(items * 24 + lists * 48);
  const flat = new views[dtype](bytes.buffer as ArrayBuffer);
  const natural = dtype === 'bool' ? Boolean : isWide(layout) ? narrowed : undefined;
  let next = 0;
  const listAt = (axis: number): unknown[] => {
    const list = new Array<unknown>(shape[axis] as number);
    for (let at = 0; at < list.length; at++) {
      if (axis + 1 < shape.length) list[at] = listAt(axis + 1);
      else list[at] = natural ? natural(flat[next++] as number) : flat[next++];
    }
    return list;
  };
  return listAt(0);
}

const hasShape = (part: unknown, shape: readonly number[], axis = 0): part is unknown[] =>
  Array.isArray(part) &&
  part.length === shape[axis] &&
  (axis + 1 === shape.length || part.findIndex((row) => !hasShape(row, shape, axis + 1)) < 0);

/** Returns undefined if a program has changed the lists, so that the layout no longer holds them exactly. */
export function pack(value: unknown, layout: Layout): Uint8Array | undefined {
  const { dtype, shape, items } = layout;
  if (!hasShape(value, shape)) return undefined;
  const flat = new views[dtype](items);
  const type = dtype === 'bool' ? 'boolean' : isWide(layout) ? 'bigint' : 'number';
  let next = 0;
  for (const row of [value].flat(shape.length - 1) as unknown[][]) {
    for (const given of row) {
      const item = type === 'bigint' && Number.isSafeInteger(given) ? BigInt(given as number) : given;
      if (typeof item !== type) return undefined;
      flat[next] = item as number;
      if (!Object.is(flat[next++], item) && type !== 'boolean') return undefined;
    }
  }
  return new Uint8Array(flat.buffer);
}

/**
 * A snapshot is a frozen copy of a user's value. It shares all that has not changed with the snapshot before it, so
 * comparing the two skips those parts (`patch.ts`). Pure.
 */

import { freezeAll, freezeOne, isFrozenDate, partsOf } from '../collections/frozen.ts';
import type { Value } from '../value.ts';
import { sameBytes } from './byte-fields.ts';
import { encodeHeld } from './codec.ts';
import { type Fields, noteOf, withNote } from './extensions.ts';
import { defineField, isNumbered, makeSparse, recordOf } from './field-names.ts';
import { charge, copyAt, copyPayload, heapBytes, refuseSparse } from './payload-copy.ts';
import { explained, refuseColliding, within } from './unsupported.ts';

export type Shape = 'list' | 'record' | 'map';
export type Entries = Map<Value, Value>;

/**
 * Returns `before` itself if the value is the same. Dates stay open, unless `withDates` is set. Throws
 * `UNSUPPORTED_VALUE`.
 */
export function snapshotOf(value: unknown, before?: Value, withDates = false): Value {
  try {
    return snapshot(value as Value, before, 1, withDates);
  } catch (error) {
    throw explained(error);
  }
}

/** The arguments of `readOnly` in which it has found nothing to copy. */
const immutable = new WeakSet<object>();

/**
 * Returns a snapshot that is safe to hand out. Bytes and open dates can be changed in place, which would hide a
 * later change from the comparison, so a snapshot that contains them is copied.
 */
export function readOnly(value: Value): Value {
  if (!isObject(value) || immutable.has(value)) return value;
  if (hasOpenPart(value)) return freezeAll(copyPayload(value) as Value, true);
  immutable.add(value);
  return value;
}

function hasOpenPart(value: Value): boolean {
  if (!isObject(value)) return false;
  if (value instanceof Date) return !isFrozenDate(value);
  const shape = shapeOf(value);
  if (shape === 'record') return Object.values(value).some(hasOpenPart);
  return shape === undefined || (value as Value[] | Entries).values().some(hasOpenPart);
}

/** Returns a copy of a snapshot that may be changed. Adds its objects, lists and Maps to `parts`. */
export function thawed(value: Value, parts: object[]): Value {
  const shape = shapeOf(value);
  if (shape !== 'list' && shape !== 'record') {
    const copy = copyPayload(value) as Value;
    partsOf(copy, parts);
    return copy;
  }
  const copy = shape === 'list' ? thawedList(value as Value[], parts) : thawedRecord(value as Fields, parts);
  parts.push(copy);
  return withNote(copy, noteOf(value as object));
}

function thawedList(list: Value[], parts: object[]): Value[] {
  const copy = [...list];
  for (let index = 0; index < copy.length; index++) if (isObject(copy[index])) copy[index] = thawed(copy[index], parts);
  return copy;
}

/** V8 spreads a frozen object at half the speed of this loop. */
function thawedRecord(record: Fields, parts: object[]): Fields {
  const copy: Fields = {};
  let isFirst = true;
  for (const name in record) {
    if (isFirst && isNumbered(name)) makeSparse(copy);
    isFirst = false;
    const given = record[name];
    const field = isObject(given) ? thawed(given, parts) : given;
    if (name === '__proto__') defineField(copy, name, field);
    else copy[name] = field;
  }
  return copy;
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

/** Returns how the parts of a value are addressed. Undefined if it is only ever replaced as a whole. */
function shapeOf(value: unknown): Shape | undefined {
  if (!isObject(value)) return undefined;
  if (Array.isArray(value)) return 'list';
  if (Object.getPrototypeOf(value) === Object.prototype) return 'record';
  return value instanceof Map && !value.keys().some(isObject) ? 'map' : undefined;
}

export function commonShape(a: Value, b: Value): Shape | undefined {
  const shape = shapeOf(a);
  return shape !== undefined && shape === shapeOf(b) ? shape : undefined;
}

function snapshot(value: Value, before: Value, depth: number, withDates: boolean): Value {
  if (Object.is(value, before)) return before;
  const shape = commonShape(value, before);
  if (shape === undefined) {
    const copy = copyAt(value, depth) as Value;
    return isSame(copy, before) ? before : freezeAll(copy, withDates);
  }
  const note = noteOf(value as object);
  const hasNewNote = !isSame(note, noteOf(before as object));
  const compare = shape === 'record' ? changedRecord : shape === 'list' ? changedList : changedMap;
  const changed = compare(value as never, before as never, depth + 1, withDates, hasNewNote);
  return changed === undefined ? before : (freezeOne(withNote(changed, note)) as Value);
}

/** Returns a container with the snapshots of the parts, or undefined if neither they nor their order differ. */
type Changed<Container> = (
  now: Container,
  before: Container,
  depth: number,
  withDates: boolean,
  hasNewNote: boolean,
) => object | undefined;

const changedList: Changed<Value[]> = (list, before, depth, withDates, hasNewNote) => {
  refuseSparse(list);
  charge((list.length - before.length) * heapBytes.item);
  let copy: Value[] | undefined = hasNewNote || list.length !== before.length ? [] : undefined;
  let index = 0;
  try {
    for (; index < list.length; index++) {
      const item = snapshot(list[index], before[index], depth, withDates);
      if (copy === undefined && !Object.is(item, before[index])) copy = [...before];
      if (copy !== undefined) copy[index] = item;
    }
  } catch (error) {
    throw within(error, index);
  }
  return copy;
};

const changedRecord: Changed<Fields> = (record, before, depth, withDates, hasNewNote) => {
  const names = Object.keys(before);
  let fields: [string, Value][] | undefined;
  let index = 0;
  for (const name in record) {
    if (index >= names.length) charge(heapBytes.entry);
    const isInPlace = name === names[index];
    const earlier = isInPlace || Object.hasOwn(before, name) ? before[name] : undefined;
    let field = record[name];
    try {
      if (field !== earlier) field = snapshot(field, earlier, depth, withDates);
    } catch (error) {
      throw within(error, name);
    }
    if (!isInPlace || !Object.is(field, earlier)) fields ??= Object.entries(before).slice(0, index);
    fields?.push([name, field]);
    index++;
  }
  if (hasNewNote || index < names.length) fields ??= Object.entries(before).slice(0, index);
  return fields && recordOf(fields);
};

const changedMap: Changed<Entries> = (map, before, depth, withDates, hasNewNote) => {
  charge((map.size - before.size) * heapBytes.entry);
  const hasSameKeys = isSameList([...map.keys()], [...before.keys()]);
  if (!hasSameKeys) refuseColliding(map);
  let copy: Entries | undefined = hasSameKeys && !hasNewNote ? undefined : new Map();
  for (const [key, given] of map) {
    const earlier = before.get(key);
    try {
      const entry = snapshot(given, earlier, depth, withDates);
      if (copy === undefined && !Object.is(entry, earlier)) copy = new Map(before);
      copy?.set(copyAt(key, depth) as Value, entry);
    } catch (error) {
      throw within(error, { key });
    }
  }
  return copy;
};

/** Reports whether two snapshots have the same encoding. So the order of keys counts. */
export function isSame(a: Value, b: Value): boolean {
  if (Object.is(a, b)) return true;
  if (!isObject(a) || !isObject(b) || !isSame(noteOf(a), noteOf(b))) return false;
  const shape = shapeOf(a);
  if (shape !== shapeOf(b)) return false;
  if (shape === 'list') return isSameList(a as Value[], b as Value[]);
  if (shape === 'map') return isSameList([...(a as Entries)], [...(b as Entries)]);
  if (shape === 'record') {
    const names = Object.keys(a);
    return isSameList(names, Object.keys(b)) && names.every((name) => isSame((a as Fields)[name], (b as Fields)[name]));
  }
  if (a instanceof Date && b instanceof Date) return Object.is(a.getTime(), b.getTime());
  if (a instanceof Uint8Array && b instanceof Uint8Array) return sameBytes(a, b);
  return sameBytes(encodeHeld(a), encodeHeld(b));
}

function isSameList(a: readonly Value[], b: readonly Value[]): boolean {
  if (a.length !== b.length) return false;
  for (let index = 0; index < a.length; index++) if (!isSame(a[index], b[index])) return false;
  return true;
}

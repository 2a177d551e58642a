/**
 * A patch turns one value into another exactly, with the order of its keys. Pure.
 *
 * It is one flat list with three items for each edit: its kind, a path and an argument. So it nests no deeper than the
 * value does. A path has the names, indexes and keys that lead to the place, as the edits before have left them.
 */
import { attempt } from '../catching.ts';
import { isQuorateError, QuorateError } from '../errors.ts';
import type { Value } from '../value.ts';
import { decodeLarge, encodeHeld, encodeLarge } from './codec.ts';
import { type Fields, gettersField, noteField, noteOf, setNote } from './extensions.ts';
import { defineField, isNumbered } from './field-names.ts';
import { commonShape, type Entries, isSame, type Shape } from './snapshot.ts';

const edit = {
  /** Replaces an item, field or entry. A new field or entry goes last. */
  set: 0,
  delete: 1,
  /** Moves a field or entry behind the others. */
  moveLast: 2,
  /** Replaces a range of a list, a text or bytes. The path ends with the start and the length of that range. */
  splice: 3,
  /** Replaces the note of a list, record or Map (`extensions.ts`). */
  note: 4,
} as const;

/** Shorter texts and byte arrays are replaced as a whole. */
const minSplicedLength = 128;

type Path = readonly Value[];
type Text = string | Uint8Array;

/** Returns the patch between two snapshots. Undefined if `after` replaces all, or the patch would exceed `limit` bytes. */
export function patchBetween(before: Value, after: Value, limit?: number): Uint8Array | undefined {
  if (!isEditable(before, after)) return undefined;
  const edits: Value[] = [];
  compare(before, after, [], edits);
  const encode = (): Uint8Array => {
    const patch = encodeLarge('A patch', edits, limit);
    for (let at = 0; at < edits.length; at += 3) assertShallow(edits[at], edits[at + 1] as Path, edits[at + 2]);
    return patch;
  };
  // After an error the caller encodes the whole value, whose error names the right place.
  return attempt(encode, isQuorateError);
}

/** Throws if an edit would leave a value that nests too deeply to be stored as a whole. */
function assertShallow(kind: Value, path: Path, argument: Value): void {
  if (typeof argument !== 'object' && typeof argument !== 'bigint') return;
  encodeHeld(path.slice(kind === edit.splice ? 2 : 0).reduce((inner) => [inner], argument));
}

const isLongText = (value: Value): value is Text =>
  (typeof value === 'string' || value instanceof Uint8Array) && value.length >= minSplicedLength;

const areLongTexts = (a: Value, b: Value): boolean => typeof a === typeof b && isLongText(a) && isLongText(b);
const isEditable = (a: Value, b: Value): boolean => editedShape(a, b) !== undefined || areLongTexts(a, b);

/** A record with a reserved field may be decoded as something else, so no path may lead into it. */
const isReserved = (record: Value): boolean => noteField in (record as Fields) || gettersField in (record as Fields);

function editedShape(a: Value, b: Value): Shape | undefined {
  const shape = commonShape(a, b);
  return shape === 'record' && (isReserved(a) || isReserved(b)) ? undefined : shape;
}

function compare(before: Value, after: Value, path: Path, edits: Value[]): void {
  const shape = editedShape(before, after);
  if (shape === undefined) {
    if (isSame(before, after)) return;
    if (areLongTexts(before, after)) compareTexts(before as Text, after as Text, path, edits);
    else edits.push(edit.set, path, after);
    return;
  }
  const note = noteOf(after as object);
  if (!isSame(noteOf(before as object), note)) edits.push(edit.note, path, note);
  if (shape === 'list') compareLists(before as Value[], after as Value[], path, edits);
  else compareKeyed(before as Keyed, after as Keyed, path, edits);
}

function compareTexts(before: Text, after: Text, path: Path, edits: Value[]): void {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  while (head < shorter && before[head] === after[head]) head++;
  let tail = 0;
  while (head + tail < shorter && before[before.length - 1 - tail] === after[after.length - 1 - tail]) tail++;
  edits.push(edit.splice, [...path, head, before.length - head - tail], after.slice(head, after.length - tail));
}

function compareLists(before: Value[], after: Value[], path: Path, edits: Value[]): void {
  let [from, to, fromEnd, toEnd] = [0, 0, before.length, after.length];
  while (fromEnd > 0 && toEnd > 0 && isSame(before[fromEnd - 1], after[toEnd - 1])) {
    fromEnd--;
    toEnd--;
  }
  const meetAfter = (removed: number, added: number): boolean =>
    from + removed < fromEnd && to + added < toEnd && isSame(before[from + removed], after[to + added]);
  // Only runs of changed, removed or added items are tried. A shortest patch would take quadratic time.
  const nextGap = (): [removed: number, added: number] => {
    for (let length = 1; from + length < fromEnd || to + length < toEnd; length++) {
      if (meetAfter(length, length)) return [length, length];
      if (meetAfter(length, 0)) return [length, 0];
      if (meetAfter(0, length)) return [0, length];
    }
    return [fromEnd - from, toEnd - to];
  };
  while (from < fromEnd || to < toEnd) {
    for (; meetAfter(0, 0); from++) to++;
    const [removed, added] = nextGap();
    let paired = 0;
    for (; paired < Math.min(removed, added) && isEditable(before[from + paired], after[to + paired]); paired++)
      compare(before[from + paired], after[to + paired], [...path, to + paired], edits);
    if (paired < Math.max(removed, added))
      edits.push(edit.splice, [...path, to + paired, removed - paired], after.slice(to + paired, to + added));
    from += removed;
    to += added;
  }
}

type Keyed = Fields | Entries;

const keysOf = (keyed: Keyed): Value[] => (keyed instanceof Map ? [...keyed.keys()] : Object.keys(keyed));
const has = (keyed: Keyed, key: Value): boolean =>
  keyed instanceof Map ? keyed.has(key) : Object.hasOwn(keyed, key as string);
const get = (keyed: Keyed, key: Value): Value => (keyed instanceof Map ? keyed.get(key) : keyed[key as string]);

/** JavaScript puts such fields first, in ascending order, whenever they were added. */
const isIndex = (name: string): boolean =>
  isNumbered(name) && String(Number(name) >>> 0) === name && Number(name) < 2 ** 32 - 1;

function compareKeyed(before: Keyed, after: Keyed, path: Path, edits: Value[]): void {
  const earlier = keysOf(before);
  for (const key of earlier) if (!has(after, key)) edits.push(edit.delete, [...path, key], undefined);
  // The keys stay in place for as long as they follow the earlier order.
  let place = 0;
  for (const key of keysOf(after)) {
    const isOrdered = after instanceof Map || !isIndex(key as string);
    while (isOrdered && place < earlier.length && !Object.is(earlier[place], key)) place++;
    if (!has(before, key)) {
      edits.push(edit.set, [...path, key], get(after, key));
      continue;
    }
    if (isOrdered && place === earlier.length) edits.push(edit.moveLast, [...path, key], undefined);
    if (!Object.is(get(before, key), get(after, key)))
      compare(get(before, key), get(after, key), [...path, key], edits);
  }
}

/** Applies patches to a decoded value, which it changes in place. Throws `WRONG_VERSION` if one does not fit. */
export function withPatches(value: Value, patches: readonly Uint8Array[]): Value {
  const root: Fields = { value };
  for (const patch of patches) {
    const decoded = decodeLarge(patch);
    const edits = decoded.ok ? decoded.value : undefined;
    assertFits(Array.isArray(edits) && edits.length % 3 === 0);
    for (let at = 0; at < edits.length; at += 3) {
      const [kind, path, argument] = edits.slice(at, at + 3);
      assertFits(Array.isArray(path));
      apply(root, kind, ['value', ...path], argument);
    }
  }
  return root['value'];
}

function assertFits(condition: boolean): asserts condition {
  if (condition) return;
  const text =
    'A stored patch does not fit the state that it changes. Run the newest version on this node. If that does not help, restore a backup.';
  throw new QuorateError('WRONG_VERSION', text, { reason: 'bad-patch' });
}

const isCount = (value: Value, most: number): value is number =>
  Number.isInteger(value) && (value as number) >= 0 && (value as number) <= most;

/** Checks that `key` can name a part of `parent`. So no path leads to a prototype, or to the length of a list. */
function holderOf(parent: Value, key: Value): Keyed {
  if (Array.isArray(parent)) assertFits(isCount(key, parent.length - 1));
  else if (!(parent instanceof Map))
    assertFits(typeof key === 'string' && Boolean(parent) && Object.getPrototypeOf(parent) === Object.prototype);
  return parent as Keyed;
}

function partOf(parent: Value, key: Value): Value {
  const holder = holderOf(parent, key);
  assertFits(has(holder, key));
  return get(holder, key);
}

function put(holder: Keyed, key: Value, value: Value): void {
  if (holder instanceof Map) holder.set(key, value);
  else defineField(holder, key as string, value);
}

function apply(root: Fields, kind: Value, path: Value[], argument: Value): void {
  const [start, length] = kind === edit.splice ? path.splice(-2) : [];
  const key = path.pop();
  const holder = holderOf(path.reduce(partOf, root), key);
  const found = kind === edit.set ? undefined : partOf(holder, key);
  if (kind === edit.set) put(holder, key, argument);
  else if (kind === edit.splice) put(holder, key, spliced(found, start, length, argument));
  else if (kind === edit.note) {
    assertFits(typeof found === 'object' && found !== null);
    setNote(found, argument);
  } else {
    assertFits((kind === edit.delete || kind === edit.moveLast) && !Array.isArray(holder));
    if (holder instanceof Map) holder.delete(key);
    else delete holder[key as string];
    if (kind === edit.moveLast) put(holder, key, found);
  }
}

/** The most items that are passed as arguments at once, which the stack limits. */
const maxSpread = 8_192;

function spliced(found: Value, start: Value, length: Value, added: Value): Value {
  assertFits(Array.isArray(found) || typeof found === 'string' || found instanceof Uint8Array);
  assertFits(isCount(start, found.length) && isCount(length, found.length - start));
  if (typeof found === 'string') {
    assertFits(typeof added === 'string');
    return found.slice(0, start) + added + found.slice(start + length);
  }
  if (found instanceof Uint8Array) {
    assertFits(added instanceof Uint8Array);
    const bytes = added.length === length ? found : new Uint8Array(found.length - length + added.length);
    if (bytes !== found) {
      bytes.set(found.subarray(0, start));
      bytes.set(found.subarray(start + length), start + added.length);
    }
    bytes.set(added, start);
    return bytes;
  }
  assertFits(Array.isArray(added));
  found.splice(start, length, ...added.slice(0, maxSpread));
  for (let at = maxSpread; at < added.length; at += maxSpread)
    found.splice(start + at, 0, ...added.slice(at, at + maxSpread));
  return found;
}

/** Decides whether a host stores a state as a patch. Pure. */
import { attempt } from '../../../base/catching.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { type Fields, noteOf } from '../../../base/encoding/extensions.ts';
import { patchBetween } from '../../../base/encoding/patch.ts';
import { commonShape, type Entries } from '../../../base/encoding/snapshot.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { stampToMs } from '../../../base/runtime/hlc.ts';
import type { Value } from '../../../base/value.ts';
import { maxValueBytes } from '../../../protocols/store/declare.ts';
import { foldAfterMs, maxChainWeight, minPatchedBytes, weightOf } from './patch-rows.ts';

/**
 * A larger state is always stored whole. Only encoding it shows whether it has too many objects (`maxStored`), and its
 * fold would pause a validator for too long.
 */
export const maxPatchedBytes = 4_000_000;

/** A save that the validators have, and from which a patch can be made. */
export interface KnownSave {
  readonly snapshot: Value;
  readonly savedAt: number;
  /** The size of the whole state. */
  readonly size: number;
  /** The weight of its patches, and what they have cut from the base. Storing the whole state frees that. */
  readonly overhead: number;
}

/** How a snapshot is stored. */
export interface Encoded extends Omit<KnownSave, 'savedAt'> {
  readonly bytes: Uint8Array;
  /** Set if `bytes` is a patch: the save that it applies to. */
  readonly after?: number;
}

/** Returns undefined if the whole state is the better choice. `date` is in milliseconds since 1970. */
export function asPatch(known: KnownSave, snapshot: Value, date: number): Encoded | undefined {
  // A state that is rarely saved would need a fold for each patch. That pays only if it spares the caller an upload.
  if (known.size <= maxValueBytes && date - stampToMs(known.savedAt) > foldAfterMs) return undefined;
  const bytes = patchBetween(known.snapshot, snapshot, Math.min(known.size >> 1, maxValueBytes));
  const growth = bytes && attempt(() => growthBetween(known.snapshot, snapshot), isQuorateError);
  if (bytes === undefined || growth === undefined) return undefined;
  const size = known.size + growth;
  const overhead = known.overhead + weightOf(bytes) + Math.max(0, -growth);
  if (size < minPatchedBytes || size > maxPatchedBytes || overhead > Math.min(size, maxChainWeight)) return undefined;
  return { snapshot, bytes, size, overhead, after: known.savedAt };
}

/** Returns by how many bytes the encoding of a snapshot grows. It encodes only the parts that are not shared. */
export function growthBetween(before: Value, after: Value): number {
  const removed: Value[] = [];
  const added: Value[] = [];
  collectChanges(before, after, removed, added);
  return sizeOfAll(added) - sizeOfAll(removed);
}

/** In CBOR, the head of a container has as many bytes as its length has as a number. */
const sizeOfAll = (parts: Value[]): number =>
  encodeLarge('A change', parts).length - encodeLarge('A length', parts.length).length;

function collectChanges(before: Value, after: Value, removed: Value[], added: Value[]): void {
  if (Object.is(before, after)) return;
  const shape = commonShape(before, after);
  if (shape === undefined || noteOf(before as object) !== undefined || noteOf(after as object) !== undefined) {
    removed.push(before);
    added.push(after);
  } else if (shape === 'list') {
    const [earlier, later] = [before as Value[], after as Value[]];
    removed.push(earlier.length);
    added.push(later.length);
    for (let at = 0; at < Math.max(earlier.length, later.length); at++) {
      if (at >= later.length) removed.push(earlier[at]);
      else if (at >= earlier.length) added.push(later[at]);
      else collectChanges(earlier[at], later[at], removed, added);
    }
  } else {
    const [earlier, later] = [entriesOf(before), entriesOf(after)];
    removed.push(earlier.size);
    added.push(later.size);
    for (const [key, part] of earlier) if (!later.has(key)) removed.push(key, part);
    for (const [key, part] of later) {
      if (earlier.has(key)) collectChanges(earlier.get(key), part, removed, added);
      else added.push(key, part);
    }
  }
}

const entriesOf = (keyed: Value): Entries => (keyed instanceof Map ? keyed : new Map(Object.entries(keyed as Fields)));

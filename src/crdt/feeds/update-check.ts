/**
 * Parses a Yjs update (V1 encoding) strictly by docs/protocol/feeds.md, so that all nodes agree on what is valid.
 * The header of document.ts lists the rules. Yjs cannot do this check: it accepts about a third of all updates with
 * flipped bits, retains items that it cannot place, and can use over 100 bytes of memory per input byte.
 *
 * Nothing here allocates from a declared count. Each list grows only as items are read.
 */
import { isUtf8 } from 'node:buffer';
import { Reader } from '../../base/encoding/byte-fields.ts';
import { decodeValue } from '../../base/encoding/codec.ts';
import { atOnce, type Sliced } from '../../base/runtime/slices.ts';

/** The one client id in every feed. A feed's document has one writer, so one id is enough. */
export const clientId = 1;
/** The one root type in every feed. */
export const rootName = 'e';

/** One entry written. `origin` is the clock of the entry's former item, absent for a new key. */
export interface WrittenItem {
  readonly origin: number | undefined;
  /** Present exactly when `origin` is absent. */
  readonly key: string | undefined;
  readonly keyBytes: number;
  /** Not decoded yet, because that may take 200 times as much memory. */
  readonly valueBytes: Uint8Array;
}

/** A well-formed update. `FeedDocument` checks whether it continues a given document. */
export interface CheckedUpdate {
  /** Clock of the first item; each item takes one tick. */
  readonly clock: number;
  readonly items: readonly WrittenItem[];
  /** Clocks that are deleted, as rising, disjoint [from, to) ranges. */
  readonly deletions: readonly (readonly [number, number])[];
}

/** How an item of a new key starts: its parent and key follow, and binary content. */
const newKeyItem = 0x23;
/** How an item of a known key starts: its left origin follows, and binary content. */
const overwriteItem = 0xa3;

/** A failure inside the reader; never leaves this file. */
class Malformed extends Error {}

/** The items parsed per slice. They take about a millisecond. */
export const itemsPerSlice = 500;

export function checkUpdate(update: Uint8Array): CheckedUpdate | string {
  return atOnce(checkUpdateInSlices(update));
}

export function* checkUpdateInSlices(update: Uint8Array): Sliced<CheckedUpdate | string> {
  const reader = new Reader(update);
  try {
    const { clock, items } = yield* readItems(reader);
    const deletions = readDeletions(reader);
    if (!reader.complete) throw new Malformed('bytes after the end');
    return { clock, items, deletions };
  } catch (error) {
    if (error instanceof Malformed) return reader.failed ? 'cut short' : error.message;
    throw error;
  }
}

/** Returns whether an update is malformed regardless of the updates before it. */
export function isMalformedAlone(update: Uint8Array): boolean {
  const checked = checkUpdate(update);
  return typeof checked === 'string' || checked.items.some(({ valueBytes }) => !decodeValue(valueBytes).ok);
}

function* readItems(reader: Reader): Sliced<{ clock: number; items: WrittenItem[] }> {
  const clients = reader.uint();
  if (clients === 0) return { clock: 0, items: [] };
  if (clients !== 1) throw new Malformed('more than one client');
  const count = reader.uint();
  if (reader.uint() !== clientId) throw new Malformed('foreign client');
  const clock = reader.uint();
  const items: WrittenItem[] = [];
  for (let i = 0; i < count; i++) {
    items.push(readItem(reader, clock + i));
    if (items.length % itemsPerSlice === 0) yield;
  }
  if (items.length === 0) throw new Malformed('no items');
  return { clock, items };
}

function readItem(reader: Reader, clock: number): WrittenItem {
  const info = reader.byte();
  let origin: number | undefined;
  let key: string | undefined;
  let keyBytes = 0;
  if (info === overwriteItem) {
    if (reader.uint() !== clientId) throw new Malformed('foreign origin');
    origin = reader.uint();
    if (origin >= clock) throw new Malformed('origin in the future');
  } else if (info === newKeyItem) {
    if (reader.uint() !== 1) throw new Malformed('nested type');
    if (readText(reader).text !== rootName) throw new Malformed('foreign root');
    ({ text: key, bytes: keyBytes } = readText(reader));
  } else throw new Malformed('item kind');
  return { origin, key, keyBytes, valueBytes: reader.bytes(Infinity) };
}

function readText(reader: Reader): { text: string; bytes: number } {
  const bytes = reader.bytes(Infinity);
  if (!isUtf8(bytes)) throw new Malformed('text');
  return { text: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString(), bytes: bytes.length };
}

function readDeletions(reader: Reader): [number, number][] {
  const clients = reader.uint();
  if (clients === 0) return [];
  if (clients !== 1) throw new Malformed('deletions of more than one client');
  if (reader.uint() !== clientId) throw new Malformed('deletions of a foreign client');
  const count = reader.uint();
  const ranges: [number, number][] = [];
  let end = 0;
  for (let i = 0; i < count; i++) {
    const from = reader.uint();
    const to = from + reader.uint();
    if (to <= from || from < end || !Number.isSafeInteger(to)) throw new Malformed('deletion ranges');
    ranges.push([from, to]);
    end = to;
  }
  return ranges;
}

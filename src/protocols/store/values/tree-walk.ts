/**
 * Walks the tree of a value from its top, a level at a time, so that a fetch takes one round trip for each level.
 *
 * The tree may be hostile. Each chunk must have the level and the size that its parent gives it, and a level may not
 * have more parts than `cut` can make. So the work is bounded by the declared size, whatever the tree repeats.
 */
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import { inSlices, type Sliced, type WorkClock } from '../../../base/runtime/slices.ts';
import type { ChunkStore, Hash } from '../../../storage/chunk-store.ts';
import { dataBytes, listEntries, type Part, type Shape, shapeOf } from './chunk-tree.ts';

/** Gets what it can of these chunks, each checked against its hash, and calls `onChunk` once for each. */
export type FetchChunks = (
  hashes: readonly Hash[],
  onChunk: (hash: Hash, chunk: Uint8Array) => void,
) => Promise<unknown>;

/** One attempt to get chunks from other nodes. */
export interface Supply {
  readonly fetch: FetchChunks;
  /** Returns true if enough validators said that they lack a chunk, as opposed to not answering. */
  isExhausted(): boolean;
}

/** `incomplete`: a chunk was not to be had. `malformed`: the reference names no value, and never will. */
export type Flaw = 'incomplete' | 'malformed';

/** Returns a `FetchChunks` that asks `local` first, in slices, and `remote` for the rest. */
export function localFirst(
  clock: WorkClock,
  local: (hash: Hash) => Uint8Array | undefined,
  remote?: FetchChunks,
  signal?: AbortSignal,
  stepChunks = 1,
): FetchChunks {
  function* take(...[hashes, onChunk]: Parameters<FetchChunks>): Sliced<Hash[]> {
    const absent: Hash[] = [];
    for (const [index, hash] of hashes.entries()) {
      if (index > 0 && index % stepChunks === 0) yield;
      const chunk = local(hash);
      if (chunk === undefined) absent.push(hash);
      else onChunk(hash, chunk);
    }
    return absent;
  }
  return async (hashes, onChunk) => {
    const absent = await inSlices(clock, take(hashes, onChunk), signal);
    if (absent.length > 0) await remote?.(absent, onChunk);
  };
}

/** Returns the chunks of data of a value, in order. A chunk may occur several times. */
export async function dataPartsOf(reference: ValueReference, fetch: FetchChunks): Promise<readonly Part[] | Flaw> {
  let parts: readonly Part[] = [reference];
  let level: number | undefined;
  while (level !== 0) {
    const shapes = new Map<Hash, Shape | undefined>();
    const hashes = [...new Set(parts.map(({ hash }) => hash))];
    await fetch(hashes, (hash, chunk) => shapes.set(hash, shapeOf(chunk)));
    const below: Part[] = [];
    for (const { hash, bytes } of parts) {
      if (!shapes.has(hash)) return 'incomplete';
      const shape = shapes.get(hash);
      level ??= shape?.level;
      if (shape === undefined || shape.level === 0 || shape.level !== level || shape.bytes !== bytes)
        return 'malformed';
      if (below.push(...shape.parts) > mostParts(reference.bytes, shape.level - 1)) return 'malformed';
    }
    if (below.length === 0) return below;
    parts = below;
    level = (level as number) - 1;
  }
  return parts;
}

const mostParts = (bytes: number, level: number): number =>
  Math.ceil(bytes / (dataBytes.least * listEntries.least ** level));

/** Fetches chunks from a store that is at hand. */
export const fetchFrom =
  (store: Pick<ChunkStore, 'get'>): FetchChunks =>
  async (hashes, onChunk) => {
    for (const hash of hashes) {
      const chunk = store.get(hash);
      if (chunk !== undefined) onChunk(hash, chunk);
    }
  };

/** Puts a value together. */
export async function assemble(reference: ValueReference, fetch: FetchChunks): Promise<Uint8Array | Flaw> {
  const parts = await dataPartsOf(reference, fetch);
  if (typeof parts === 'string') return parts;
  const ranges = new Map<Hash, { readonly at: number; readonly bytes: number }[]>();
  let at = 0;
  for (const { hash, bytes } of parts) {
    ranges.getOrInsertComputed(hash, () => []).push({ at, bytes });
    at += bytes;
  }
  const value = new Uint8Array(reference.bytes);
  let isMalformed = false;
  await fetch([...ranges.keys()], (hash, chunk) => {
    for (const range of ranges.get(hash) ?? []) {
      if (chunk[0] === 0 && chunk.length === 1 + range.bytes) value.set(chunk.subarray(1), range.at);
      else isMalformed = true;
    }
    ranges.delete(hash);
  });
  if (isMalformed) return 'malformed';
  return ranges.size > 0 ? 'incomplete' : value;
}

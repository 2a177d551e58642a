/**
 * A *pack* is one block with everything below a list of level 2. A request costs more than its bytes, so a value that
 * shares nothing with earlier ones is written as a pack. It has a name of its own: two writers may choose differently
 * for one value, and must never write different chunks under one key.
 */
import { keepNewest } from '../../../base/collections/maps.ts';
import { type Hash, hashOf } from '../../../storage/chunk-store.ts';
import { shapeOf } from '../values/chunk-tree.ts';
import { dataPartsOf, type FetchChunks } from '../values/tree-walk.ts';

export const maxPackBytes = 2 << 20;
/** The lists of about 10 GB. */
const maxRemembered = 65_536;

export const packName = (list: Hash): Hash => hashOf(Buffer.from(`pack ${list}`));

/** Returns the lists that may be in the pack of this node. */
export function listsInPack(node: Uint8Array | undefined): Hash[] {
  const shape = node?.[0] === 2 ? shapeOf(node) : undefined;
  return shape !== undefined && shape.bytes <= maxPackBytes ? shape.parts.map(({ hash }) => hash) : [];
}

/** Returns the chunks of a list's pack, or undefined if one is not to be had. */
export async function packFrom(fetch: FetchChunks, list: Hash): Promise<Map<Hash, Uint8Array> | undefined> {
  const chunks = new Map<Hash, Uint8Array>();
  const keep = (hash: Hash, chunk: Uint8Array): unknown => chunks.set(hash, chunk);
  await fetch([list], keep);
  const node = chunks.get(list);
  const lists = listsInPack(node);
  if (node === undefined || lists.length === 0) return undefined;
  await fetch([...new Set(lists)], keep);
  const parts = await dataPartsOf({ hash: list, bytes: shapeOf(node)?.bytes ?? 0 }, fetchFrom(chunks));
  if (typeof parts === 'string') return undefined;
  await fetch([...new Set(parts.map(({ hash }) => hash))], keep);
  return parts.every(({ hash }) => chunks.has(hash)) ? chunks : undefined;
}

export const fetchFrom =
  (chunks: ReadonlyMap<Hash, Uint8Array>): FetchChunks =>
  async (hashes, onChunk) => {
    for (const hash of hashes) if (chunks.has(hash)) onChunk(hash, chunks.get(hash) as Uint8Array);
  };

/** Tells an edit from a new value, since the log does not say what a pack holds. A mistake costs only bytes or requests. */
export class SeenLists {
  /** The first value that had each list. */
  readonly #values = new Map<number, number>();

  /** Notes the lists of a value, and returns true if no other had any of them. */
  claim(value: Hash, lists: readonly Hash[]): boolean {
    const [own, keys] = [shortened(value), lists.map(shortened)];
    for (const key of keys) keepNewest(this.#values, key, this.#values.get(key) ?? own, maxRemembered);
    return keys.every((key) => this.#values.get(key) === own);
  }
}

const shortened = (hash: Hash): number => Number.parseInt(hash.slice(0, 12), 16);

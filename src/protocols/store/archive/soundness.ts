/** Tells from its content whether a block is what its name says. The log does not say which kind of tree it is from. */
import type { Hash } from '../../../storage/chunk-store.ts';
import { ofChunk, ofPage } from './blocks.ts';
import { fetchFrom, packFrom, packName } from './packs.ts';

/** `chunks` are those that were read under the name `hash`, each by its own hash. */
export async function isSoundBlock(hash: Hash, chunks: ReadonlyMap<Hash, Uint8Array>): Promise<boolean> {
  const node = chunks.get(hash);
  if (node === undefined) {
    const list = chunks.keys().find((name) => packName(name) === hash);
    return list !== undefined && (await packFrom(fetchFrom(chunks), list)) !== undefined;
  }
  const readings = node[0] === 1 ? [ofPage(node), ofChunk(node)].filter(({ length }) => length > 0) : [];
  return readings.length === 0 || readings.some((leaves) => leaves.every((leaf) => chunks.has(leaf)));
}

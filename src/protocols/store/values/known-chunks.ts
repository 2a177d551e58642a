/** Guesses which chunks the validators have: those that this node has uploaded or loaded. A mistake only costs time. */
import type { Hash } from '../../../storage/chunk-store.ts';
import type { CutValue } from './chunk-tree.ts';

/** One megabyte, for the chunks of 1.7 GB. A new chunk takes the slot of another, so values fade gradually. */
const slots = 1 << 18;
/** An edit with more unknown chunks may have faded. The validators then ask for what they lack. */
const maxEditChunks = 8;

const slotOf = (hash: Hash): number => Number.parseInt(hash.slice(0, 8), 16) % slots;
const markOf = (hash: Hash): number => Number.parseInt(hash.slice(8, 16), 16);

export class KnownChunks {
  #marks: Uint32Array | undefined;

  add(hashes: Iterable<Hash>): void {
    this.#marks ??= new Uint32Array(slots);
    for (const hash of hashes) this.#marks[slotOf(hash)] = markOf(hash);
  }

  /** Returns the chunks that are worth pushing, from the top down, and notes all. */
  take({ lists, data }: CutValue): Hash[] {
    const isNew = (hash: Hash): boolean => this.#marks?.[slotOf(hash)] !== markOf(hash);
    const [newLists, newData] = [[...lists.keys()].filter(isNew).reverse(), [...data.keys()].filter(isNew)];
    const all = [...newLists, ...newData];
    this.add(all);
    return newData.length === data.size || newData.length <= maxEditChunks ? all : newLists;
  }
}

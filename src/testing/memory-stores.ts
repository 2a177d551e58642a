/** The stores of a simulated validator. They outlive its processes. */
import type { GroupDefinition } from '../protocols/coordination/group/definition.ts';
import type { StoreFiles, StoreName } from '../protocols/coordination/group/state/stores.ts';
import { type ChunkStore, MemoryChunkStore } from '../storage/chunk-store.ts';

export class MemoryStores implements StoreFiles {
  readonly #stores = new Map<StoreName, ChunkStore>();

  async openStore(_: GroupDefinition, name: StoreName): Promise<ChunkStore> {
    const store = this.#stores.get(name) ?? new MemoryChunkStore();
    this.#stores.set(name, store);
    return store;
  }

  async removeStore(_: GroupDefinition, name: StoreName): Promise<void> {
    this.#stores.delete(name);
  }

  /** Returns an independent copy. */
  copy(): MemoryStores {
    const copy = new MemoryStores();
    for (const [name, store] of this.#stores) {
      const twin = new MemoryChunkStore();
      for (const chunk of store.names('', Number.POSITIVE_INFINITY)) twin.put(chunk, store.get(chunk) as Uint8Array);
      copy.#stores.set(name, twin);
    }
    return copy;
  }
}

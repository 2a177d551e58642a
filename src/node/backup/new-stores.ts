/** The stores that a restore or a recovery writes. Unless they are kept, they are removed again. */
import { openChunkFile, removeChunkFile } from '../../storage/chunk-file.ts';
import type { ChunkStore } from '../../storage/chunk-store.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import type { NodeData } from './node-data.ts';

const maxQueuedBytes = 4 << 20;

export class NewStores implements AsyncDisposable {
  readonly #stores = new Map<string, { readonly path: string; readonly store: ChunkStore }>();

  /** Copies each store that `paths` names to its path, and reads past the others. */
  async fill(
    { batches }: Pick<NodeData, 'batches'>,
    paths: ReadonlyMap<string, string>,
    cipher?: Cipher,
  ): Promise<void> {
    for (const [name, path] of paths) {
      // An attempt that was killed may have left one.
      await removeChunkFile(path);
      this.#stores.set(name, { path, store: await openChunkFile(path, cipher) });
    }
    for await (const batch of batches) {
      const store = this.#stores.get(batch.store)?.store;
      if (store === undefined) continue;
      for (const [name, bytes] of batch.records) store.put(name, bytes);
      if (store.queuedBytes > maxQueuedBytes) await store.flush();
    }
  }

  get(name: string): ChunkStore {
    const found = this.#stores.get(name);
    if (found === undefined) throw new Error(`The store ${name} was not filled.`);
    return found.store;
  }

  /** Resolves when all are on disk, and closed. */
  async keep(): Promise<void> {
    for (const { store } of this.#stores.values()) await store.flush();
    for (const { store } of this.#stores.values()) await store.close();
    this.#stores.clear();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // biome-ignore lint/plugin/no-swallowed-errors: what has failed is already on its way to the caller.
    await Promise.allSettled([...this.#stores.values()].map(({ store }) => store.close()));
    for (const { path } of this.#stores.values()) await removeChunkFile(path);
  }
}

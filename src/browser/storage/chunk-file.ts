/** A chunk file in the browser. IndexedDB cannot be read synchronously, so the page holds a copy of all chunks. */
import { type ChunkStore, MemoryChunkStore } from '../../storage/chunk-store.ts';
import { WriteBehindStore } from '../../storage/write-behind.ts';
import { done, transact } from '../indexed-db.ts';

/** A chunk's key is its file and its name. An array sorts after every string. */
const chunksOf = (file: string): IDBKeyRange => IDBKeyRange.bound([file, ''], [file, []]);

export async function openChunkFile(file: string): Promise<ChunkStore> {
  const copy = new MemoryChunkStore();
  await transact(file, 'readonly', async ({ pieces }) => {
    const all = chunksOf(file);
    const [keys, chunks] = await Promise.all([done(pieces.getAllKeys(all)), done<Uint8Array[]>(pieces.getAll(all))]);
    for (const [index, chunk] of chunks.entries()) copy.put((keys[index] as [string, string])[1], chunk);
  });
  return new WriteBehindStore(
    Object.assign(copy, {
      async write(changes: ReadonlyMap<string, Uint8Array | undefined>) {
        await transact(file, 'readwrite', async ({ pieces }) => {
          for (const [name, bytes] of changes) {
            if (bytes === undefined) {
              copy.delete(name);
              pieces.delete([file, name]);
              continue;
            }
            // Copy the bytes, because IndexedDB would store the view's whole underlying buffer.
            const own = new Uint8Array(bytes);
            copy.put(name, own);
            pieces.put(own, [file, name]);
          }
        });
      },
    }),
  );
}

export const removeChunkFile = (file: string): Promise<void> =>
  transact(file, 'readwrite', async ({ pieces }) => void pieces.delete(chunksOf(file)));

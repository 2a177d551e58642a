/** The file in which a node keeps the large values that have partly arrived over its links. */
import { join } from 'node:path';
import { openChunkFile, removeChunkFile } from '../../storage/chunk-file.ts';
import type { ChunkStore } from '../../storage/chunk-store.ts';
import { lookAtDisk } from '../../storage/disk-room.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';

export const partialsName = 'partials.db';

export interface PartialsFile {
  /** With `discard`, it first deletes what is there. */
  open(discard: boolean): Promise<ChunkStore>;
  /** Returns the free space of its disk. Never rejects. */
  freeBytes(): Promise<number>;
}

/** The caller must hold the lock of the directory. */
export function partialsIn(dataDir: string, cipher?: Cipher): PartialsFile {
  const path = join(dataDir, partialsName);
  return {
    async open(discard) {
      if (discard) await removeChunkFile(path);
      return openChunkFile(path, cipher);
    },
    freeBytes: async () => (await lookAtDisk(dataDir)).freeBytes,
  };
}

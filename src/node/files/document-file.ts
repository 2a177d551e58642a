/** The file in which a node keeps its shared documents. */
import { join } from 'node:path';
import type { Logger } from '../../base/reporting/log.ts';
import { openChunkFile } from '../../storage/chunk-file.ts';
import { salvageChunkFile } from '../../storage/chunk-salvage.ts';
import { documentsName, type OpenDocuments } from '../../storage/document-records.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';

/** The caller must hold the lock of the directory. */
export function documentsIn(
  dataDir: string | undefined,
  logger: Pick<Logger, 'error'>,
  cipher?: Cipher,
): OpenDocuments | undefined {
  if (dataDir === undefined) return undefined;
  const path = join(dataDir, documentsName);
  const aside = join(dataDir, 'documents.damaged');
  return async (isDamaged) => {
    if (isDamaged) {
      await salvageChunkFile(path, aside, cipher);
      const text = `${path} was damaged, and is kept as ${aside}. This node continues with what could be read, and gets the rest of a document from other nodes that have it open. Check the disk.`;
      logger.error(text, { path });
    }
    return openChunkFile(path, cipher);
  };
}

/** Counts the kept documents of a data directory that no hub is known to have. It changes nothing. */
import { join } from 'node:path';
import { readKept, readNotes } from '../../../protocols/documents/copies/notes.ts';
import { viewChunkFile } from '../../../storage/chunk-file.ts';
import { documentsName, listDocuments } from '../../../storage/document-records.ts';
import type { Cipher } from '../../../storage/encryption/cipher.ts';

export async function countUnsent(dataDir: string, cipher: Cipher | undefined): Promise<number> {
  const view = await viewChunkFile(join(dataDir, documentsName), cipher);
  try {
    const { prefixes } = readKept(view);
    const kept = listDocuments(view).filter((key) => prefixes.some((prefix) => key.startsWith(prefix)));
    return kept.filter((key) => readNotes(view, key).position === undefined).length;
  } finally {
    await view.close();
  }
}

/** Counts the kept documents of a data directory that are meant for a hub, which may lack them. It changes nothing. */
import { join } from 'node:path';
import { readCrewNotes, readKept, readNotes } from '../../../protocols/documents/copies/notes.ts';
import { nameIn } from '../../../protocols/documents/keys.ts';
import { viewChunkFile } from '../../../storage/chunk-file.ts';
import { documentsName, listDocuments } from '../../../storage/document-records.ts';
import type { Cipher } from '../../../storage/encryption/cipher.ts';
import { isOfCrewAlone } from './crew/scope.ts';

export async function countUnsent(dataDir: string, cipher: Cipher | undefined): Promise<number> {
  const view = await viewChunkFile(join(dataDir, documentsName), cipher);
  try {
    const { prefixes } = readKept(view);
    const kept = listDocuments(view).filter((key) => prefixes.some((prefix) => key.startsWith(prefix)));
    const grants = readCrewNotes(view);
    const ofHub = kept.filter((key) => grants === undefined || !isOfCrewAlone(grants, nameIn(key)));
    return ofHub.filter((key) => readNotes(view, key).position === undefined).length;
  } finally {
    await view.close();
  }
}

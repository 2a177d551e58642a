/** Loads the code of the archive, and the client of its store, only for a node that has one. */

import type { Logger } from '../../base/reporting/log.ts';
import type { MakeArchive } from '../../protocols/coordination/archive/archive.ts';
import type { JournalMirror } from '../../protocols/replication/feed-journal.ts';
import { readEncryptionKeys } from '../../storage/encryption/keys.ts';

interface ArchiveOptions {
  readonly archive?: { readonly url: string; readonly keepMs: number; readonly coldAfterMs: number } | undefined;
  readonly encryptionKey?: string | readonly string[] | undefined;
  readonly logger: Logger;
}

export interface OpenArchive {
  readonly make: MakeArchive;
  close(): void;
}

export async function openArchive(
  { archive, encryptionKey, logger }: ArchiveOptions,
  journal: JournalMirror | undefined,
): Promise<OpenArchive | undefined> {
  if (archive === undefined) return undefined;
  const { Archiver } = await import('../../protocols/coordination/archive/archiver.ts');
  const { openArchiveStores } = await import('../../storage/objects/open.ts');
  const stores = await openArchiveStores(archive.url, readEncryptionKeys(encryptionKey));
  return {
    make: (source) =>
      new Archiver(source, { ...archive, stores, journal, report: (level, message) => logger[level](message) }),
    close: () => stores.root.close(),
  };
}

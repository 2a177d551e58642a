/** Loads the code of the archive, and the client of its store, only for a node that has one. */

import type { Logger } from '../../base/reporting/log.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { JournalSource } from '../../protocols/replication/feed-journal.ts';
import type { ArchiveOwner, ArchiveSource, ValidatorArchive } from '../../protocols/store/archive/archive.ts';
import { readEncryptionKeys } from '../../storage/encryption/keys.ts';
import type { ResolvedOptions } from '../resolved-options.ts';
import { readClaims } from './claims-file.ts';

interface ArchiveOptions {
  readonly archive?: ResolvedOptions['archive'];
  readonly encryptionKey?: string | readonly string[] | undefined;
  readonly mesh: string;
  readonly dataDir?: string | undefined;
  readonly logger: Logger;
  /** As in `ArchiverParts`. */
  readonly keepsFeeds?: boolean;
}

export interface OpenArchive {
  make(source: ArchiveSource, owner: ArchiveOwner): ValidatorArchive;
  close(): void;
}

export async function openArchive(
  { archive, encryptionKey, dataDir, logger, keepsFeeds = true }: ArchiveOptions,
  journal: JournalSource | undefined,
): Promise<OpenArchive | undefined> {
  if (archive === undefined) return undefined;
  const { LeasedArchive } = await import('../../protocols/store/archive/leased-archive.ts');
  const { openArchiveStores } = await import('../../storage/objects/open.ts');
  const stores = await openArchiveStores(archive.url, readEncryptionKeys(encryptionKey));
  const claims = dataDir === undefined ? {} : await readClaims(dataDir);
  return {
    make: (source, owner) =>
      new LeasedArchive(source, {
        ...archive,
        stores,
        journal,
        keepsFeeds,
        owner,
        claim: claims[source.group],
        report: (level, message) => logger[level](message),
      }),
    close: () => stores.root.close(),
  };
}

/** Reports whether the archive has data of the group with this name. Throws `ARCHIVE_UNAVAILABLE`. */
export async function isArchived({ url }: { url: string }, name: string, signal?: AbortSignal): Promise<boolean> {
  const { HeadObject } = await import('../../protocols/store/archive/head.ts');
  const { openArchiveStores } = await import('../../storage/objects/open.ts');
  using stores = await openArchiveStores(url, undefined);
  const { head, object } = await new HeadObject(stores.root, name).read(signal);
  // A damaged head may have named any data.
  return head?.terms.some(({ isStored }) => isStored) ?? object !== undefined;
}

/** Resolves when no node has held the lease of the mesh for a while. Rejects with the reason of the signal. */
export async function untilAbandoned(
  { archive, mesh }: ArchiveOptions,
  self: string,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const { HeadObject } = await import('../../protocols/store/archive/head.ts');
  const { watchSuccessor } = await import('../../protocols/store/archive/succession.ts');
  const { openArchiveStores } = await import('../../storage/objects/open.ts');
  const { root } = await openArchiveStores(archive?.url ?? '', undefined, { readOnly: true });
  await watchSuccessor(new HeadObject(root, mesh), self, clock, signal).finally(() => root.close());
}

/** Reads pages from a store, and checks each against its hash. */
import { QuorateError } from '../../base/errors.ts';
import { type ChunkStore, type Hash, hashOf } from '../chunk-store.ts';
import { decodePage, type Page } from './page.ts';

/** Returns undefined if the bytes are missing, or are not the page with this hash. */
export const checkedPage = (hash: Hash, bytes: Uint8Array | undefined): Page | undefined =>
  bytes !== undefined && hashOf(bytes) === hash ? decodePage(bytes) : undefined;

export function unusablePage(hash: Hash, missing: boolean): QuorateError {
  return new QuorateError(
    'DATA_DIR_UNUSABLE',
    `Page ${hash.slice(0, 16)} of the agreed state is ${missing ? 'missing' : 'damaged'}. Check the disk. ` +
      'A validator can copy the state again from the others; a single one needs a backup.',
    { details: { page: hash } },
  );
}

/** Throws `DATA_DIR_UNUSABLE` if the page is missing or damaged. */
export function readPage(store: Pick<ChunkStore, 'get'>, hash: Hash): Page {
  const bytes = store.get(hash);
  const page = checkedPage(hash, bytes);
  if (page === undefined) throw unusablePage(hash, bytes === undefined);
  return page;
}

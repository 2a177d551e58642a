/** Reads pages from a store, and checks each against its hash. */
import { QuorateError } from '../../base/errors.ts';
import { type ChunkStore, type Hash, hashOf } from '../chunk-store.ts';
import { type Child, childIndex, decodePage, isLeaf, type Page } from './page.ts';

export type PageSource = Pick<ChunkStore, 'get'>;

/** Returns undefined if the bytes are missing, or are not the page with this hash. */
export const checkedPage = (hash: Hash, bytes: Uint8Array | undefined): Page | undefined =>
  bytes !== undefined && hashOf(bytes) === hash ? decodePage(bytes) : undefined;

function unusablePage(hash: Hash, bytes: Uint8Array | undefined): QuorateError {
  const message = `Page ${hash.slice(0, 16)} of the agreed state is ${bytes === undefined ? 'missing' : 'damaged'}. Check the disk. A validator can copy the state again from the others; a single one needs a backup.`;
  return new QuorateError('DATA_DIR_UNUSABLE', message, { reason: 'damaged', page: hash });
}

/** Throws `DATA_DIR_UNUSABLE` if the page is missing or damaged. */
export function readPage(store: PageSource, hash: Hash): Page {
  const bytes = store.get(hash);
  const page = checkedPage(hash, bytes);
  if (page === undefined) throw unusablePage(hash, bytes);
  return page;
}

/** Like `readPage`, but does not decode it. */
export function readPageBytes(store: PageSource, hash: Hash): Uint8Array {
  const bytes = store.get(hash);
  if (bytes === undefined || hashOf(bytes) !== hash) throw unusablePage(hash, bytes);
  return bytes;
}

/** Yields all pages of a root, parents first. Throws `DATA_DIR_UNUSABLE` at one that is missing or damaged. */
export function* pagesOf(store: PageSource, root: Hash | undefined): Generator<[Hash, Uint8Array], void> {
  const open = root === undefined ? [] : [root];
  for (let hash = open.pop(); hash !== undefined; hash = open.pop()) {
    const bytes = readPageBytes(store, hash);
    // The first byte is the level, and a leaf has no children.
    if (bytes[0] !== 0) {
      const children = decodePage(bytes)?.children;
      if (children === undefined) throw unusablePage(hash, bytes);
      open.push(...(children as Hash[]).toReversed());
    }
    yield [hash, bytes];
  }
}

/** Where a page stands in any tree that has it. */
export interface PagePosition {
  readonly hash: Hash;
  readonly level: number;
  /** Any key that leads to the page. Its own keys do. */
  readonly key: string;
}

export const positionOf = (hash: Hash, page: Page): PagePosition => ({
  hash,
  level: page.level,
  key: page.keys[0] as string,
});

/** Reports whether the tree under `root` has this page. A branch that `read` does not find holds nothing. */
export function holds(
  root: Child | undefined,
  position: PagePosition,
  read: (hash: Hash) => Page | undefined,
): boolean {
  let child = root;
  while (child !== undefined && child !== position.hash) {
    const page = typeof child === 'string' ? read(child) : child;
    if (page === undefined || isLeaf(page) || page.level <= position.level) return false;
    child = page.children[childIndex(page, position.key)];
    if (page.level === position.level + 1) break;
  }
  return child === position.hash;
}

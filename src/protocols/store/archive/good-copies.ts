/** Finds the content of a lost block on the disks of the mesh. */
import { ignoring } from '../../../base/catching.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import { readPageBytes } from '../../../storage/tree/stored-pages.ts';
import type { JournalSource, NamedValue } from '../../replication/feed-journal.ts';
import { localFirst } from '../values/tree-walk.ts';
import type { ArchiveSource } from './archive.ts';
import { blocksFrom, ofChunk, ofPage } from './blocks.ts';
import type { LogView } from './log-view.ts';
import { blocksOfNamed } from './named-values.ts';
import { packFrom, packName } from './packs.ts';

export interface CopyParts {
  readonly source: ArchiveSource;
  readonly journal: JournalSource | undefined;
  readonly signal: AbortSignal;
}

export type FindCopy = (hash: Hash) => Promise<ReadonlyMap<Hash, Uint8Array> | undefined>;

export function goodCopies({ source, journal, signal }: CopyParts, log: LogView): FindCopy {
  const pages = localFirst(source.clock, (name) => readPageBytes(source.pages, name), undefined, signal);
  // A pack is the only child of its list.
  const parents = new Map<Hash | undefined, Hash>();
  for (const [hash, children] of log.blocks) if (children.length === 1) parents.set(children[0], hash);
  const named = new Map<Hash, NamedValue>();
  for (const one of journal?.namedValues() ?? [])
    for (const { hash } of log.below([one.value.hash])) named.set(hash, one);
  return async (hash) => {
    const { fetch } = source.chunks(signal);
    const [list, state] = [parents.get(hash), named.get(hash)];
    if (list !== undefined && packName(list) === hash) return packFrom(fetch, list);
    const block =
      (await blocksFrom(pages, ofPage)(hash).catch(ignoring('DATA_DIR_UNUSABLE'))) ??
      (state && (await blocksOfNamed(state)(hash))) ??
      (await blocksFrom(fetch, ofChunk)(hash));
    return block?.chunks;
  };
}

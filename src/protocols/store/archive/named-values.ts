/**
 * A feed names a large state or input by its hash. Where no validator holds that value, as on a hybrid node without a
 * link, no batch brings it to the archive. So it is uploaded before the entry that has the feed.
 */
import type { Hash } from '../../../storage/chunk-store.ts';
import type { NamedValue } from '../../replication/feed-journal.ts';
import { maxValueBytes } from '../machine/limits.ts';
import type { MachineValues } from '../machine/row-store.ts';
import { blocksFrom, inParallel, ofChunk, type ReadBlock, type UploadRound } from './blocks.ts';

/** A value that nobody supplies must not hold up the log. The next entry asks again. */
export function uploadNamed(named: readonly NamedValue[], agreed: MachineValues, round: UploadRound): Promise<void> {
  const wanted = named.filter(({ value, isAtRisk }) => isAtRisk && agreed.stateOf(value) !== 'used');
  return inParallel(wanted, (one) => round.upload(one.value.hash, blocksOfNamed(one)));
}

export function blocksOfNamed({ value, fetch }: NamedValue): ReadBlock {
  if (value.bytes > maxValueBytes) return blocksFrom(fetch, ofChunk);
  // A short value is not a tree, so its first byte is not a level.
  return async (hash) => {
    const chunks = new Map<Hash, Uint8Array>();
    await fetch([hash], (name, chunk) => void chunks.set(name, chunk));
    return chunks.size > 0 ? { chunks, children: [] } : undefined;
  };
}

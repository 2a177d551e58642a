/** Tells when a disk can do without the feed of a process that has ended. Nobody can delete a state from that feed. Pure. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import { agentOfKey } from '../../shared/hosts/entries.ts';
import { includes } from '../../shared/states/version-vector.ts';
import { readSpec } from './entries.ts';
import { newestOf, type WrittenSpec } from './spec.ts';

/** Returns whether, for each spec in the feed, live nodes have written one that counts as much, and its state or a later one. */
export function isSuperseded(
  { author, entries }: Pick<FormerFeed, 'author' | 'entries'>,
  liveEntries: (key: string) => Iterable<readonly [NodeId, Value]>,
): boolean {
  return entries.entries().every(([key, value]) => {
    if (agentOfKey(key) === undefined) return true;
    const [old] = parsed([author, value]);
    if (old === undefined) return false;
    const live = [...liveEntries(key)].flatMap(parsed);
    const { at, term } = (newestOf([...live, old]) as WrittenSpec).spec;
    const isOutranked = live.some(({ spec }) => spec.at === at && spec.term === term);
    return isOutranked && live.some(({ spec }) => includes(spec, old.spec));
  });
}

function parsed([author, value]: readonly [NodeId, Value]): WrittenSpec[] {
  const spec = readSpec(value);
  return spec === undefined ? [] : [{ author, spec }];
}

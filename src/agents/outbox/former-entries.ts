import type { Value } from '../../base/value.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';

/** Returns the entries that the previous process of this node wrote under keys with this prefix. */
export function formerEntries(
  { self }: SharedEntries,
  former: readonly FormerFeed[],
  prefix: string,
): [string, Value][] {
  const ours = former.filter(({ author, store }) => author === self && store === 'entries');
  return ours.flatMap((feed) => [...feed.entries]).filter(([key]) => key.startsWith(prefix));
}

/** What a site keeps of the feeds that it had on its disk as a member. Pure. */
import { isSpecKey, kindKey } from '../../agents/shared/hosts/entries.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { fieldOf } from '../../base/thrown-fields.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import { formerNodesOf } from '../../protocols/membership/entries.ts';

/**
 * Returns the feeds of the site's own nodes. A member that is cut off copies the specs of the lost nodes' agents into
 * its own feed, so those of kinds that only other nodes have hosted are left out too.
 */
export function feedsOfSite(feeds: readonly FormerFeed[], site: string, self: NodeId): FormerFeed[] {
  const nodes = new Set<unknown>([self, ...formerNodesOf(feeds, site)]);
  const { own = [], others = [] } = Object.groupBy(feeds, ({ author }) => (nodes.has(author) ? 'own' : 'others'));
  const isKept = ([key, spec]: readonly [string, unknown]): boolean => {
    if (!isSpecKey(key) || nodes.has(fieldOf(spec, 'host'))) return true;
    const hostsKind = ({ entries }: FormerFeed): boolean => entries.has(kindKey(String(fieldOf(spec, 'kind'))));
    return own.some(hostsKind) || !others.some(hostsKind);
  };
  return own.map((feed) => ({ ...feed, entries: new Map(feed.entries.entries().filter(isKept)) }));
}

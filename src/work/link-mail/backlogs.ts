/** What waits for each peer, for the listing of a fleet. */
import { ignoring } from '../../base/catching.ts';
import { getOrInsert } from '../../base/collections/maps.ts';
import type { Links } from '../../base/links/links.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { isRetryable } from '../../protocols/store/store.ts';
import { survey } from '../channels/survey.ts';
import { type Homes, servedBy } from '../homes/homes.ts';
import { farGroupOf } from './far-groups.ts';

export interface LinkBacklog {
  backlog: number;
  /** The messages that the peer has refused, and that are set aside. */
  refused: number;
}

/** Adds up the channels of all homes by peer. A home that is absent is left out, unless it is this node's. */
export async function backlogsByLink(
  homes: Homes,
  links: Pick<Links, 'site' | 'has'>,
  options?: OrderingOptions,
): Promise<Map<string, LinkBacklog>> {
  const side = { site: links.site, hasRoot: homes.hasRoot };
  const surveys = homes.all().map((home) => {
    const reading = survey(home.store, options);
    return servedBy(homes).includes(home) ? reading : reading.catch(ignoring(isRetryable));
  });
  const sums = new Map<string, LinkBacklog>();
  for (const { channel, backlog, refused } of (await Promise.all(surveys)).flatMap((found) => found?.states ?? [])) {
    const peer = farGroupOf(side, channel[0], (name) => links.has(name))?.peer;
    if (peer === undefined) continue;
    const sum = getOrInsert(sums, peer, () => ({ backlog: 0, refused: 0 }));
    sum.backlog += backlog;
    sum.refused += refused?.count ?? 0;
  }
  return sums;
}

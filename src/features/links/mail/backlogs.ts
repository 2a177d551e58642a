/** Counts the messages that wait for each peer, or that it has refused, for `links.list()`. */

import { ignoring } from '../../../base/catching.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { isRetryable } from '../../../protocols/store/store.ts';
import { type Homes, servedBy } from '../../../work/homes/homes.ts';
import { survey } from '../../messages/channels/survey.ts';
import type { Links } from '../wire/links.ts';
import { farGroupOf } from './far-groups.ts';

/** Adds up the channels of all homes by peer. A home that is absent is left out, unless it is this node's. */
export async function backlogsByLink(
  homes: Homes,
  links: Pick<Links, 'site' | 'has'>,
  options?: OrderingOptions,
): Promise<Map<string, number>> {
  const side = { site: links.site, hasRoot: homes.hasRoot };
  const surveys = homes.all().map((home) => {
    const reading = survey(home.store, options);
    return servedBy(homes).includes(home) ? reading : reading.catch(ignoring(isRetryable));
  });
  const sums = new Map<string, number>();
  for (const { channel, backlog, refused } of (await Promise.all(surveys)).flatMap((found) => found?.states ?? [])) {
    const peer = farGroupOf(side, channel[0], (name) => links.has(name))?.peer;
    if (peer !== undefined) sums.set(peer, (sums.get(peer) ?? 0) + backlog + (refused?.count ?? 0));
  }
  return sums;
}

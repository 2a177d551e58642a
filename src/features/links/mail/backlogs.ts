/** Counts the messages that wait for each peer, that it has refused, or that are carried for it, for `links.list()`. */

import { ignoring } from '../../../base/catching.ts';
import type { CarriedMessages } from '../../../base/links/crew-report.ts';
import { hubName } from '../../../base/links/links.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { isRetryable } from '../../../protocols/store/store.ts';
import { type Homes, servedBy } from '../../../work/homes/homes.ts';
import { survey } from '../../messages/channels/survey.ts';
import type { Links } from '../wire/links.ts';
import { farGroupOf } from './far-groups.ts';

/** Adds up the channels of all homes by peer. A home that is absent is left out, unless it is this node's. */
export async function backlogsByLink(
  homes: Homes,
  links: Pick<Links, 'site' | 'has' | 'grantAt'>,
  options?: OrderingOptions,
): Promise<Map<string, number>> {
  const side = { site: links.site, hasRoot: homes.hasRoot };
  const surveys = homes.all().map((home) => {
    const reading = survey(home.store, options);
    return servedBy(homes).includes(home) ? reading : reading.catch(ignoring(isRetryable));
  });
  const sums = new Map<string, number>();
  const found = (await Promise.all(surveys)).filter((one) => one !== undefined);
  const unrouted = found.reduce((sum, { held }) => sum + (held?.backlog ?? 0), 0);
  // Until a site of a crew has first reached its hub, its messages are in no channel. They all wait for that link.
  if (!side.hasRoot && links.grantAt(hubName) === undefined) sums.set(hubName, unrouted);
  for (const { channel, backlog, refused } of found.flatMap(({ states }) => states)) {
    const peer = farGroupOf(side, channel[0], (name) => links.has(name))?.peer;
    if (peer !== undefined) sums.set(peer, (sums.get(peer) ?? 0) + backlog + (refused?.count ?? 0));
  }
  return sums;
}

/** Groups what this mesh carries by its receiver. Its own sealed messages are left out, as the backlog has them. */
export function carriedByLink(links: Pick<Links, 'site' | 'carried'>): Map<string, CarriedMessages[]> {
  const ofOthers = links.carried().filter(({ from }) => from !== (links.site ?? hubName));
  const byReceiver = Map.groupBy(ofOthers, ({ to }) => to);
  return new Map(Array.from(byReceiver, ([to, all]) => [to, all.map(({ to: _, ...carried }) => carried)]));
}

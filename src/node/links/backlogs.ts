import { hubName, type Links } from '../../base/links/links.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { survey } from '../../work/channels/survey.ts';
import { type Homes, servedBy } from '../../work/homes/homes.ts';

/** Counts the messages that wait to cross each link. */
export async function backlogsByLink(
  homes: Homes,
  links: Links,
  options?: OrderingOptions,
): Promise<Map<string, { readonly backlog: number }>> {
  const found = new Map<string, { readonly backlog: number }>();
  for (const { store } of servedBy(homes)) {
    for (const { channel, backlog } of (await survey(store, options)).states) {
      const peer = links.site === undefined ? channel[0] : hubName;
      found.set(peer, { backlog: backlog + (found.get(peer)?.backlog ?? 0) });
    }
  }
  return found;
}

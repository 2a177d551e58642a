/**
 * Decides whether a name is the hub's or a neighbour's. The key does not tell, because `ledger/shop-7.1` may be the
 * hub's agent for that site. The kind does, and the two grants show which kinds live where. Pure.
 *
 * A message that has entered the wrong channel would never arrive, so in doubt it waits.
 */
import type { AccessGrant } from '../../../base/access/access.ts';
import { hubName } from '../../../base/links/links.ts';
import { zoneIn } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { Links } from '../wire/links.ts';

export type Placement = 'hub' | 'neighbour' | { readonly doubt: string };

type Known = Pick<Links, 'site' | 'has' | 'isForgotten' | 'grantAt' | 'crew'>;

/** Returns each name and prefix of a grant, in a form with which the names of its agents' runs begin. */
const startsIn = (grant: AccessGrant | undefined): string[] =>
  (grant?.agents ?? []).map((one) =>
    typeof one === 'string' ? `${one}/` : 'name' in one ? `${one.name}/` : one.prefix,
  );

/** Whether the crew's grant names a kind. Its agents then live at the sites. */
export const isKindOfCrew = ({ crew }: Pick<Known, 'crew'>, kind: string): boolean =>
  startsIn(crew?.grant).some((start) => start.startsWith(`${kind}/`));

/** `isByKey` says that this site knows the kind to have `home: 'byKey'`. */
export function placeInCrew(links: Known, name: string, isByKey: boolean): Placement {
  const [kind, site] = [kindAbove(name), zoneIn(name)];
  if (kind === '' || site === links.site || site === hubName) return 'hub';
  const hubGrant = links.grantAt(hubName);
  if (hubGrant === undefined) return { doubt: 'This site learns of its crew when it first reaches its hub.' };

  const unit = `${kind}/${site}/`;
  const covers = (start: string): boolean => unit.startsWith(start) || start.startsWith(unit);
  const [ofHub, ofCrew] = [startsIn(hubGrant), startsIn(links.crew?.grant)];
  const isOfCrew = isKindOfCrew(links, kind);
  if (links.has(site) || links.isForgotten(site)) {
    if (isByKey || isOfCrew) return 'neighbour';
    if (ofHub.some(covers)) return 'hub';
    if (ofCrew.some(covers)) return 'neighbour';
    return { doubt: `Neither the site's grant nor its crew's names the kind '${kind}'. Add it to one at the hub.` };
  }
  // The hub may keep agents of such a kind in its own homes.
  const isOfHub = isOfCrew ? ofHub.some((start) => start.startsWith(unit)) : !isByKey || ofHub.some(covers);
  return isOfHub ? 'hub' : { doubt: `The crew has no site '${site}', as far as this one knows. Check the key.` };
}

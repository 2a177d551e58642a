/**
 * The names under which a mesh knows the groups across its links. Pure. Stored channels depend on these functions.
 *
 * Both sides may have a root and further homes. Calls go to a peer's *main* group: the hub's root, or the site's own home.
 * That has the peer's name here, and any other is `PEER:HOME`, which no home can be called. A site without a root calls
 * the hub's groups by their own names, so a member that takes an invitation keeps its channels. Its neighbours
 * are always `PEER:PEER`, so neither they nor the hub can name each other's.
 */
import { hubName } from '../../../base/links/links.ts';
import { rootName } from '../../../work/homes/names.ts';
import { endsOf } from '../../messages/channels/former-names.ts';

export interface FarGroup {
  readonly peer: string;
  /** The name of the group in the peer's mesh. */
  readonly home: string;
}

export interface Side {
  /** Undefined at a hub. */
  readonly site: string | undefined;
  readonly hasRoot: boolean;
}

export const mainGroupOf = (peer: string): FarGroup => ({ peer, home: peer === hubName ? rootName : peer });

export function farName({ site, hasRoot }: Side, { peer, home }: FarGroup): string {
  if (!hasRoot) return peer === hubName && home !== site ? home : `${peer}:${home}`;
  return home === mainGroupOf(peer).home ? peer : `${peer}:${home}`;
}

/** The inverse of `farName`. Returns undefined for a group of this mesh. */
export function farGroupOf(side: Side, channel: string, isSite: (name: string) => boolean): FarGroup | undefined {
  const name = endsOf(channel).home;
  const [peer = '', home] = name.split(':');
  if (home !== undefined) return { peer, home };
  if (!side.hasRoot) return name === side.site ? undefined : { peer: hubName, home: name };
  return (side.site === undefined ? isSite(name) : name === hubName) ? mainGroupOf(name) : undefined;
}

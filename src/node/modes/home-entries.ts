/** The shared entries in which the members of a home find its validators, and in which other nodes find the home. */
import { keepNewest } from '../../base/collections/maps.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Membership } from '../../protocols/membership/membership.ts';
import { type EntryKey, entryKeys } from '../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { type GroupEntries, validatorsKey } from '../../protocols/store/group/announcements.ts';
import { mayBelongTo } from '../../protocols/store/group/group-networks.ts';

export interface Announcers {
  readonly entries: SharedEntries;
  readonly membership: Pick<Membership, 'get' | 'members'>;
}

export const keyIn = (home: string, key: string): EntryKey => entryKeys.zone(`${home}/${key}`);

/** Returns the entries of a home's group. Those of nodes that do not belong to it are left out. */
export function entriesOf({ entries, membership }: Announcers, home: string): GroupEntries {
  const belongs = ([node]: readonly [NodeId, unknown]): boolean => {
    const member = membership.get(node);
    return member !== undefined && mayBelongTo(home, member);
  };
  return {
    set: (key, value) => entries.set(keyIn(home, key), value),
    delete: (key) => entries.delete(keyIn(home, key)),
    dropHistory: () => entries.dropHistory(),
    of: (key) => new Map([...entries.of(keyIn(home, key))].filter(belongs)),
    onKey: (key, listener) => entries.onKey(keyIn(home, key), () => listener(key)),
  };
}

/** Returns the homes that have a live validator, in order. One that does not name its home cannot serve outsiders. */
export function announcedHomes({ entries, membership }: Announcers): string[] {
  const homes = membership
    .members()
    .flatMap(({ id, home }) => (home && entries.of(keyIn(home, validatorsKey)).has(id) ? [home] : []));
  return [...new Set(homes)].sort();
}

/** Calls the listener when the result of `announcedHomes` may have changed. */
export function onAnnouncement(entries: SharedEntries, listener: () => void): () => void {
  return entries.onAnyKey((key) => {
    if (key.startsWith(entryKeys.zone.prefix) && key.endsWith(`/${validatorsKey}`)) listener();
  });
}

/** Pages that work offline are a home each, so the names of long ago are dropped. */
const maxRemembered = 16_384;

/** Returns a function that tells whether this process has seen a member of a home. */
export function homesOfMembers(membership: Pick<Membership, 'on'>): (home: string) => boolean {
  const seen = new Map<string, true>();
  membership.on('change', ({ member: { home } }) => {
    if (home !== undefined) keepNewest(seen, home, true, maxRemembered);
  });
  return (home) => seen.has(home);
}

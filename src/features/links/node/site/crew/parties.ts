/** The crew of a site, as couriers see it. They keep their rows beside the roster, so they begin when that is stored. */
import { hubName } from '../../../../../base/links/links.ts';
import type { Parties } from '../../../wire/parties.ts';
import type { StoredUplink } from '../stored-uplink.ts';
import type { Crew } from './crew.ts';

export function partiesOfSite(self: string, crew: Crew, stored: StoredUplink): Parties {
  const own = (): string | undefined => stored.roster && crew.roster?.crew;
  return {
    self,
    crewOf: (peer) => (peer === hubName || crew.has(peer) ? own() : undefined),
    membersOf: (name) => (name === own() ? [hubName, ...crew.names()] : []),
    keyOf(name, party) {
      const { roster, identity } = crew;
      if (name !== roster?.crew) return undefined;
      if (party === self) return identity?.id ?? null;
      if (party === hubName) {
        // A neighbour may have brought the roster with a key that this site's own link has not seen yet.
        const { hubKey = null, generation = 0 } = stored.row?.enrolment ?? {};
        const latest = roster.generation > generation ? roster.successions.at(-1)?.key : hubKey;
        return stored.isBanned ? null : latest;
      }
      if (!roster.keys.has(party)) return undefined;
      return stored.banned.includes(party) ? null : (roster.keys.get(party) ?? null);
    },
    identity: async (key) => (key === crew.identity?.id ? crew.identity : undefined),
  };
}

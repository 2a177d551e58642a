/** The crews of a hub, as couriers see them. */
import * as v from 'valibot';
import { createIdentity } from '../../../../base/identity/identity.ts';
import { hubName } from '../../../../base/links/links.ts';
import { parseReply, type Store, unwrap } from '../../../../protocols/store/store.ts';
import { keyOf } from '../../validator/rows.ts';
import type { Parties } from '../../wire/parties.ts';
import { secret } from '../../wire/shapes.ts';
import type { Directory } from './directory.ts';
import type { Rosters } from './rosters.ts';

export function partiesOfHub(directory: Directory, rosters: Rosters, { client }: Store): Parties {
  return {
    self: hubName,
    crewOf: (site) => directory.sites.get(site)?.crew,
    membersOf: (crew) => rosters.membersOf(crew),
    keyOf(crew, party) {
      if (party === hubName) return directory.hub && keyOf(directory.hub);
      const site = directory.sites.get(party);
      if (site?.crew !== crew) return undefined;
      return site.isBanned ? null : (site.device?.key ?? null);
    },
    async identity(key) {
      const { identity } = await directory.signing();
      if (key === identity.id) return identity;
      const seed = parseReply(v.optional(secret), unwrap(await client.query({ kind: 'links.formerSeed', key })));
      return seed && createIdentity(seed);
    },
  };
}

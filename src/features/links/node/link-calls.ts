/** Loads the code for calls across links once this mesh has one. */

import type { Access } from '../../../base/access/access-control.ts';
import { type FindSite, findSite } from '../../../base/links/operations.ts';
import type { LoadSites } from '../../selections/node/sites.ts';
import type { LinkContext } from '../wire/links.ts';
import type { LinkCallsParts, LinkedAccess } from './calls/connect.ts';
import { lazyCode } from './lazy-code.ts';
import type { HubSites } from './operating/at-hub.ts';
import type { OperatingParts } from './operating/parts.ts';

/** Returns `mesh.access`, which then reaches the peers too. */
export function callAcrossLinks(
  parts: LinkCallsParts & Omit<OperatingParts, 'peers'> & { readonly access: Access },
): Access {
  const { links, homes, access } = parts;
  const { gate } = access;
  let linked: LinkedAccess | undefined;
  let sites: HubSites | undefined;
  links.whenUsed(async () => {
    linked = (await lazyCode.calls()).connectCalls(parts);
    if (links.site !== undefined) await serveOperators({ ...parts, peers: linked.peers });
  });
  const loadSites: LoadSites<HubSites> = async (options) => {
    if (links.site !== undefined) return undefined;
    await homes.whenRouted(options);
    if (linked === undefined) return undefined;
    const { sitesOf } = await lazyCode.operatingAtHub();
    sites ??= sitesOf({ ...parts, peers: linked.peers });
    return sites;
  };
  const siteOf: FindSite = async (operand, options) => {
    const [name = ''] = operand.names;
    const home = operand.sort === 'home' ? homes.all().find((one) => one.name === name) : homes.known(name);
    // The further homes of this mesh must not wait for the root, which has the list of sites.
    if (home?.name && home.link === undefined) return undefined;
    return (await loadSites(options))?.siteOf(operand);
  };
  parts.selections.loadSites = loadSites;
  parts.bulk.loadSites = loadSites;
  Object.assign(parts.workflows, { [findSite]: siteOf });
  const users = (): Promise<Access | LinkedAccess> => links.ready().then(() => linked ?? access);
  return {
    ...access,
    erase: async (...given) => (await users()).erase(...given),
    ban: async (...given) => (await users()).ban(...given),
    unban: async (...given) => (await users()).unban(...given),
    async *export(...given) {
      yield* (await users()).export(...given);
    },
    gate: {
      stateLimits: (...asked) => gate.stateLimits(...asked),
      roomOf: (...asked) => gate.roomOf(...asked),
      logHidden: (error) => gate.logHidden(error),
      sharesCalls: (agent) => gate.sharesCalls(agent),
      onlyQueries: (...asked) => gate.onlyQueries(...asked),
      reachable(client, verb, ids) {
        const peer = homes.linkOf(ids[0] ?? '');
        return peer && linked ? linked.reachableAt(peer, client, ids) : gate.reachable(client, verb, ids);
      },
    },
  };
}

/** A site that nobody operates loads only the declarations of these requests. */
async function serveOperators(parts: OperatingParts): Promise<void> {
  const { links } = parts;
  const { readPage, readCount, giveTurn, giveCommand } = await lazyCode.operatorRequests();
  const admit = async (context: LinkContext) => new (await lazyCode.operatedSite()).OperatorRequest(parts, context);
  links.serve(readPage, async (asked, context) => (await admit(context)).page(asked));
  links.serve(readCount, async (asked, context) => (await admit(context)).count(asked));
  links.serve(giveTurn, async (asked, context) => (await admit(context)).change(asked));
  links.serve(giveCommand, async (asked, context) => (await admit(context)).command(asked));
}

/** Loads the code for calls across links once this mesh has one. */

import type { Access } from '../../../base/access/access-control.ts';
import type { LinkCallsParts, LinkedAccess } from './calls/connect.ts';
import { lazyCode } from './lazy-code.ts';

/** Returns `mesh.access`, which then reaches the peers too. */
export function callAcrossLinks(parts: LinkCallsParts & { readonly access: Access }): Access {
  const { links, homes, access } = parts;
  const { gate } = access;
  let linked: LinkedAccess | undefined;
  links.whenUsed(async () => {
    linked = (await lazyCode.calls()).connectCalls(parts);
  });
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
      sharesCalls: (agent) => gate.sharesCalls(agent),
      onlyQueries: (...asked) => gate.onlyQueries(...asked),
      reachable(client, verb, ids) {
        const peer = homes.linkOf(ids[0] ?? '');
        return peer && linked ? linked.reachableAt(peer, client, ids) : gate.reachable(client, verb, ids);
      },
    },
  };
}

/** A page serves no clients. */
import type { Access } from '../../../base/access/access-control.ts';
import { QuorateError } from '../../../base/errors.ts';

function trust(): never {
  throw new QuorateError('NOT_PERMITTED', "A page has no mesh.access. Use it in a server's process.");
}
const refuse = async (): Promise<never> => trust();

export const accessOver = (): Access => ({
  grant: refuse,
  verify: refuse,
  revoke: refuse,
  ban: refuse,
  unban: refuse,
  banned: refuse,
  rotateSigningKey: refuse,
  exclude: refuse,
  rotateNetworkKey: refuse,
  assignHosts: refuse,
  usage: refuse,
  export: trust,
  erase: refuse,
  gate: {
    stateLimits: refuse,
    roomOf: refuse,
    logHidden: trust,
    sharesCalls: trust,
    onlyQueries: trust,
    reachable: refuse,
  },
  trust,
});

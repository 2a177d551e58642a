/** Classifies a host by scope: reachable from this machine, from a private network, or from everywhere. */
import { isPrivateIp } from '@libp2p/utils';

export const reaches = { nowhere: 0, machine: 1, network: 2, everywhere: 3 } as const;
export type Reach = (typeof reaches)[keyof typeof reaches];

export function reachOf(host: string): Reach {
  if (host === 'localhost' || host === '::1' || host.startsWith('127.')) return reaches.machine;
  return isPrivateIp(host) === true ? reaches.network : reaches.everywhere;
}

/** Parses the addresses in the options. It is apart from the other checks, so that a local mesh loads no parser. */

import { multiaddr } from '@multiformats/multiaddr';
import { asLinkAddress } from '../base/addresses.ts';
import { wrongOptions } from '../base/checks/arguments.ts';
import { fieldOf } from '../base/thrown-fields.ts';
import type { MeshOptions } from './options.ts';
import { noMultiaddr } from './resolve-options.ts';
import type { ResolvedOptions } from './resolved-options.ts';

type AddressOptions = Pick<MeshOptions, 'listen' | 'announce' | 'bootstrap' | 'acceptLinks'>;

function isAddress(text: string): boolean {
  // biome-ignore lint/plugin/no-swallowed-errors: the parser throws errors of many classes for invalid text.
  try {
    return multiaddr(asLinkAddress(text)).getComponents().length > 0;
  } catch {
    return false;
  }
}

/** Throws `INVALID_OPTIONS` if an address is invalid. The error also names the `others` that `resolveOptions` found. */
export function checkAddresses(
  { listen, announce, bootstrap, acceptLinks }: AddressOptions,
  others: object = {},
): void {
  const lists = {
    listen,
    announce,
    bootstrap,
    acceptLinks,
    'acceptLinks.listen': fieldOf(acceptLinks, 'listen'),
    'acceptLinks.announce': fieldOf(acceptLinks, 'announce'),
  };
  const problems = Object.entries(lists)
    .flatMap(([name, list]) => {
      const addresses: string[] = Array.isArray(list) ? list : [];
      return addresses.flatMap((address, index) => (isAddress(address) ? [] : [[`${name}.${index}`, noMultiaddr]]));
    })
    .filter(([path = '']) => !(path in others));
  if (problems.length > 0) throw wrongOptions({ ...others, ...Object.fromEntries(problems) });
}

/** What only programs of this machine reach. A web page can dial a WebSocket on loopback, and a relay passes anybody on. */
const ofThisMachine =
  /^\/(ip4\/127\.[\d.]+|ip6\/::1|dns[46]?\/localhost)\/(tcp\/\d+|udp\/\d+\/quic-v1)(\/p2p\/\w+)?$|^\/(memory|unix)\//;

type Admission = 'listen' | 'announce' | 'libp2p' | 'networkKey' | 'allow' | 'admitsAnybody';

/** Throws `INVALID_OPTIONS` if a stranger could become a member, unless the options ask for that. */
export function refuseOpenMesh(options: Pick<ResolvedOptions, Admission>): void {
  const { listen, announce, libp2p, networkKey, allow, admitsAnybody } = options;
  if (admitsAnybody || (networkKey ?? allow) !== undefined) return;
  const address = [...listen, ...announce].find((one) => !ofThisMachine.test(one));
  if (address === undefined && libp2p.peerDiscovery.length === 0) return;
  const who = address === undefined ? 'whom peer discovery finds' : `who reaches ${address}`;
  throw wrongOptions({
    QUORATE_NETWORK_KEY: `must be set, or anybody ${who} can join and read all data. Make a key with 'quorate keygen --network', and give it to every node. To admit anybody, pass networkKey: false`,
  });
}

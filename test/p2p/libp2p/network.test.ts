import { createIdentity } from '../../../src/base/identity/identity.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';
import type { Network } from '../../../src/p2p/network.ts';
import { type NetworkHarness, networkContract } from '../../contract/network.ts';
import { pollUntil } from '../../mesh/poll.ts';

const numbered = (n: number) => createIdentity(seededRng(2_000 + n).bytes(32));

const harness =
  (listen: string, secret: { readonly networkKey?: string } = {}) =>
  (): NetworkHarness => {
    const networks: Libp2pNetwork[] = [];
    return {
      make: ({ identity, meshName, ...settings } = {}) => {
        const network = new Libp2pNetwork({
          identity: identity === undefined ? createIdentity() : numbered(identity),
          meshName: meshName ?? 'contract',
          version: '0.0.0',
          epoch: 1,
          listen: [listen],
          onError: () => undefined,
          ...secret,
          ...settings,
        });
        networks.push(network);
        return network;
      },
      idOf: (identity) => numbered(identity).id,
      settled: (promise) => promise,
      until: pollUntil,
      breathe: () => new Promise((resolve) => setTimeout(resolve, 10)),
      crash: (network: Network) => void (network as Libp2pNetwork).abort(),
      close: async () => {
        await Promise.all(networks.map((network) => network.stop()));
      },
    };
  };

networkContract('libp2p', harness('/ip4/127.0.0.1/tcp/0'));
networkContract('libp2p over WebSockets', harness('/ip4/127.0.0.1/tcp/0/ws'));
networkContract(
  'libp2p with a network key',
  harness('/ip4/127.0.0.1/tcp/0', { networkKey: '0123456789abcdef'.repeat(4) }),
);

import type { NodeId } from '../base/identity/node-id.ts';
import type { Network } from './network.ts';
import { notConnected, unreachable } from './network-errors.ts';

/** Returns the network of a node that neither listens nor has anybody to dial. It spares that node loading libp2p. */
export function peerlessNetwork(self: NodeId): Network {
  const nothing = (): undefined => undefined;
  const done = (): Promise<void> => Promise.resolve();
  const dial = (address: string): Promise<never> =>
    Promise.reject(unreachable(address, 'this device has only its link; give it listen or bootstrap'));
  return {
    self,
    counters: { bytesSent: 0, bytesReceived: 0 },
    addresses: () => [],
    start: done,
    stop: done,
    connect: dial,
    knock: dial,
    disconnect: done,
    hangUp: nothing,
    ban: nothing,
    exclude: nothing,
    turnAway: nothing,
    setKeys: nothing,
    isConnected: () => false,
    peers: () => [],
    carriers: () => [],
    relays: () => [],
    isRelayed: () => false,
    progress: nothing,
    open: (peer) => Promise.reject(notConnected(peer)),
    handle: nothing,
    publish: done,
    subscribe: nothing,
    on: () => nothing,
  };
}

/** Stands in for `Libp2pLinkTransport`: simulated links, from a socket of their own. */
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import { SimulatedLinkTransport } from '../../../../src/p2p/link/simulated-transport.ts';
import { linkPort } from '../layouts.ts';
import { IpNetwork } from './network.ts';
import type { Libp2pNetworkOptions } from './product.ts';

export class IpLinkTransport extends SimulatedLinkTransport {
  readonly #address: string;

  constructor({ onError }: Pick<Libp2pNetworkOptions, 'onError'>) {
    const listen: readonly string[] = [`/ip4/0.0.0.0/tcp/${linkPort}`];
    const socket = new IpNetwork({ identity: createIdentity(), onError, listen } as Libp2pNetworkOptions);
    super(socket.machine.world, socket);
    this.#address = `/ip4/${socket.machine.ip}/tcp/${linkPort}`;
  }

  override addresses(): readonly string[] {
    return super.addresses().map(() => this.#address);
  }

  override dial(address: string, signal?: AbortSignal) {
    return super.dial(address.replace(/^\/ip4\/([^/]+)\/tcp\//, '/memory/$1:'), signal);
  }
}

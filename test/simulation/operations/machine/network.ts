/** Stands in for `Libp2pNetwork`: the simulated network, with IP addresses, ports and names. */

import type { NodeId } from '../../../../src/index.ts';
import type { ConnectOptions, Libp2pNetworkOptions } from './product.ts';
import { ownAddress, SimulatedNetwork, seededRng, unanswered } from './product.ts';
import { current } from './running.ts';
import type { Machine, Socket } from './world.ts';

function parse(address: string): { name: string; port: number; peer: string } {
  const [, name, port, peer = ''] = /^\/(?:ip4|dns4?)\/([^/]+)\/tcp\/(\d+)(\/p2p\/[^/]+)?$/.exec(address) ?? [];
  if (name === undefined) throw new Error(`The simulated network has no addresses like ${address}.`);
  return { name, port: Number(port), peer };
}

export class IpNetwork extends SimulatedNetwork {
  readonly machine: Machine;
  readonly #addresses: readonly string[];
  /** As in the real dialer: an address is not dialled while the peer that last answered there is connected. */
  readonly #known = new Map<string, NodeId>();

  constructor({ identity, listen, announce = [], meshName, epoch, version, onError }: Libp2pNetworkOptions) {
    const process = current();
    const { machine } = process;
    const { world } = machine;
    const port = parse(listen[0]!).port || 32_768 + world.rng.below(28_000);
    const rng = seededRng(world.rng.below(2 ** 32));
    super(world, identity, `${machine.ip}:${port}`, { meshName, epoch, version, onError, rng });
    this.machine = machine;
    const own = announce.length > 0 ? announce : ['127.0.0.1', machine.ownIp].map((ip) => `/ip4/${ip}/tcp/${port}`);
    this.#addresses = own.map((address) => `${address}/p2p/${identity.id}`);
    process.own(this.process);
    machine.sockets.push(this);
  }

  override addresses(): readonly string[] {
    return super.addresses().length === 0 ? [] : this.#addresses;
  }

  override async connect(address: string, options: ConnectOptions): Promise<NodeId> {
    const { peer } = parse(address);
    if (this.#addresses.includes(`${address.replace(peer, '')}/p2p/${this.self}`)) throw ownAddress(address);
    const known = peer === '' ? this.#known.get(address) : (peer.slice('/p2p/'.length) as NodeId);
    if (known !== undefined && this.isConnected(known)) return known;
    const host = await this.#route(address);
    if (host === this.host) throw ownAddress(address);
    const found = await super.connect(`/memory/${host}${peer}`, options);
    this.#known.set(address, found);
    return found;
  }

  override async knock(address: string): Promise<void> {
    if (parse(address).name === '127.0.0.1') throw ownAddress(address);
    await super.knock(`/memory/${await this.#route(address)}`);
  }

  /** Returns the `IP:PORT` that a dial ends at. It tries the addresses of a name in turn, and this machine's last. */
  async #route(address: string): Promise<string> {
    const { name, port } = parse(address);
    const { world, ip, ownIp } = this.machine;
    if (address.startsWith('/dns')) await current().sleep(1);
    const isOwn = (one: string): boolean => one === '127.0.0.1' || one === ownIp;
    const hosts = world
      .resolve(name)
      .toSorted((a, b) => Number(isOwn(a)) - Number(isOwn(b)))
      .map((one) => `${isOwn(one) ? ip : one}:${port}`);
    const answers = (socket: Socket | undefined): boolean => socket !== undefined && !world.blocked(this, socket);
    const host = hosts.find((one) => answers(world.listenerAt(one))) ?? hosts.at(-1);
    if (host === undefined) throw unanswered(address, `getaddrinfo ENOTFOUND ${name}`);
    return host;
  }
}

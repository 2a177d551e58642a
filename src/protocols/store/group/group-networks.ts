/**
 * Keeps apart the channels of the groups that one node follows. Each group gets a view of the network, which adds a
 * suffix to its protocols:
 *
 * | from | to | suffix |
 * | --- | --- | --- |
 * | any node | any node, for the root | none |
 * | a member of a home | a member | `/zone` |
 * | an outsider | a member | `/home/NAME` |
 * | a member | an outsider | `/guest` |
 *
 * A node has at most one home, so the sender of `/guest` tells which group is meant. A node thus handles a fixed number
 * of protocols, all before the network starts, however many homes it follows.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { chunkProtocol } from '../../../p2p/chunks/frames.ts';
import type { Channel, Network } from '../../../p2p/network.ts';
import type { Membership } from '../../membership/membership.ts';
import { valuesProtocol, wakesProtocol } from '../values/frames.ts';
import { pushesProtocol } from '../values/push-frames.ts';
import { groupProtocol } from './frames.ts';
import { pbftProtocol } from './traffic.ts';

export type GroupNetwork = Pick<Network, 'self' | 'handle' | 'open' | 'isConnected' | 'peers' | 'on'>;

/** What a client speaks. An outsider can neither copy the state nor found a group. */
const ofClients: ReadonlySet<string> = new Set([
  pbftProtocol,
  groupProtocol,
  valuesProtocol,
  wakesProtocol,
  pushesProtocol,
  `${chunkProtocol}/values`,
]);

type OnChannel = (channel: Channel) => void;

export class GroupNetworks {
  readonly #network: Network;
  readonly #membership: Pick<Membership, 'get'>;
  /** The handlers of each outsider, by the name of its home and by protocol. */
  readonly #outsiders = new Map<string | undefined, Map<string, OnChannel>>();

  constructor(network: Network, membership: Pick<Membership, 'get'>) {
    this.#network = network;
    this.#membership = membership;
  }

  /** The root's handlers also give the limits for outsiders, which are made after the network has started. */
  ofRoot(): GroupNetwork {
    const network = this.#network;
    return this.#view({
      handle: (protocol, limits, onChannel) => {
        network.handle(protocol, limits, onChannel);
        if (ofClients.has(protocol))
          network.handle(`${protocol}/guest`, limits, (one) => this.#toOutsider(protocol, one));
      },
    });
  }

  ofMember(home: string): GroupNetwork {
    const network = this.#network;
    const peers = new PeersOfHome(home, this.#membership);
    network.on('peer:disconnected', ({ peer }) => peers.forget(peer));
    return this.#view({
      handle(protocol, limits, onChannel) {
        network.handle(`${protocol}/zone`, limits, (channel) => peers.accept(channel, false, onChannel));
        if (!ofClients.has(protocol)) return;
        network.handle(`${protocol}/home/${home}`, limits, (channel) => peers.accept(channel, true, onChannel));
      },
      async open(peer, protocol, options) {
        for (;;) {
          const isOutsider = peers.isOutsider(peer);
          const channel = await network.open(peer, protocol + (isOutsider ? '/guest' : '/zone'), options);
          if (peers.adopt(channel, isOutsider)) return channel;
        }
      },
      ...this.#only((peer) => !peers.isOutsider(peer)),
    });
  }

  ofOutsider(home: string): GroupNetwork {
    const handlers = new Map<string, OnChannel>();
    this.#outsiders.set(home, handlers);
    return this.#view({
      handle(protocol, _limits, onChannel) {
        handlers.set(protocol, onChannel);
      },
      open: (peer, protocol, options) => this.#network.open(peer, `${protocol}/home/${home}`, options),
      ...this.#only((peer) => this.#membership.get(peer)?.home === home),
    });
  }

  #toOutsider(protocol: string, channel: Channel): void {
    const onChannel = this.#outsiders.get(this.#membership.get(channel.peer)?.home)?.get(protocol);
    if (onChannel === undefined) channel.abort(new Error('This node does not follow that home.'));
    else onChannel(channel);
  }

  /** Hides the other peers, so that nobody asks them for the group. */
  #only(isShown: (peer: NodeId) => boolean): Pick<GroupNetwork, 'peers' | 'on'> {
    return {
      peers: () => this.#network.peers().filter(isShown),
      on: (type, listener) =>
        this.#network.on(type, (event) => {
          if (type !== 'peer:connected' || isShown((event as { readonly peer: NodeId }).peer)) listener(event);
        }),
    };
  }

  #view(own: Pick<GroupNetwork, 'handle'> & Partial<GroupNetwork>): GroupNetwork {
    const network = this.#network;
    return {
      self: network.self,
      isConnected: (peer) => network.isConnected(peer),
      open: (peer, protocol, options) => network.open(peer, protocol, options),
      peers: () => network.peers(),
      on: (type, listener) => network.on(type, listener),
      ...own,
    };
  }
}

interface PeerOfHome {
  /** How the peer last opened a channel. */
  spokeAsOutsider: boolean | undefined;
  /** The open channels with the peer, and whether each is one with an outsider. */
  readonly channels: Map<Channel, boolean>;
}

/**
 * Tells the members of a home from its outsiders. A node asks for its group as soon as it connects, before either side has
 * the other's entry. So a peer that was taken for a member may turn out to be an outsider, and its channels must then end.
 */
class PeersOfHome {
  readonly #home: string;
  readonly #membership: Pick<Membership, 'get'>;
  readonly #connected = new Map<NodeId, PeerOfHome>();

  constructor(home: string, membership: Pick<Membership, 'get'>) {
    this.#home = home;
    this.#membership = membership;
  }

  isOutsider(peer: NodeId): boolean {
    const member = this.#membership.get(peer);
    const spoke = member?.home === undefined ? this.#connected.get(peer)?.spokeAsOutsider : undefined;
    return spoke ?? (member !== undefined && !mayBelongTo(this.#home, member));
  }

  accept(channel: Channel, isOutsider: boolean, onChannel: OnChannel): void {
    this.#of(channel.peer).spokeAsOutsider = isOutsider;
    if (this.adopt(channel, isOutsider)) onChannel(channel);
  }

  /** Ends the peer's channels that were opened for the wrong role. Returns false if this is one. */
  adopt(channel: Channel, isOutsider: boolean): boolean {
    const { channels } = this.#of(channel.peer);
    const role = this.isOutsider(channel.peer);
    for (const [one, openedFor] of channels.set(channel, isOutsider)) {
      if (openedFor !== role) one.abort(new Error('This channel is for another group.'));
      if (one.closed) channels.delete(one);
    }
    return isOutsider === role;
  }

  forget(peer: NodeId): void {
    this.#connected.delete(peer);
  }

  #of(peer: NodeId): PeerOfHome {
    return this.#connected.getOrInsertComputed(peer, () => ({ spokeAsOutsider: undefined, channels: new Map() }));
  }
}

/** Edge devices of earlier versions announce only their zone, so a member of that zone without a home may be one. */
export const mayBelongTo = (home: string, member: { readonly home?: string; readonly zone: string }): boolean =>
  (member.home ?? member.zone) === home;

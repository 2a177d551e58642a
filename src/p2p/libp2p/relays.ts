/**
 * Connections to nodes that cannot be dialled: behind a NAT, on a laptop, or in a browser. A member that is connected
 * to both ends forwards the bytes. They form a separate connection with end-to-end encryption, so the relay cannot
 * read them and the layers above need no changes.
 *
 * Intuition. Every listening node is a relay for the members that dialled it, unless its operator disables that.
 * There are no reservations: a connection to the relay is enough. So a node whose dial has failed asks its own relays,
 * whatever the target has announced (membership/dialer.ts). It includes its addresses. If the target can dial those,
 * the relay is not needed.
 *
 * Otherwise both ends have learned that somebody cannot dial them, and each announces the relay among its addresses.
 * That spares other nodes the wait and the search. A node that dials into a wider network than the one in which it
 * listens need not try: it announces two relays there from the start, and replaces a lost one.
 */

import type { MultiaddrConnection } from '@libp2p/interface';
import { tryGetNetConfig } from '@libp2p/utils';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import * as v from 'valibot';
import { ignoring } from '../../base/catching.ts';
import { keepNewest } from '../../base/collections/maps.ts';
import { decodeAnyForm, encodeValue } from '../../base/encoding/codec.ts';
import { asError } from '../../base/errors.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { relayedAddress, relayOf } from '../../base/identity/relayed-address.ts';
import type { Clock, Rng, Timer } from '../../base/runtime/clock.ts';
import { Deadline, untilAborted } from '../../base/runtime/waiting.ts';
import { whenDrained } from '../channels/drain-waiters.ts';
import { Allowances } from '../limits/allowance.ts';
import type { Channel, ChannelReceiver, Network } from '../network.ts';
import { notConnected, unanswered } from '../network-errors.ts';
import { type Reach, reaches, reachOf } from '../reach.ts';
import { remoteHostOf } from './connection.ts';
import { ChannelConnection, maxRelayedFrameBytes, type RelayedConnections } from './relay-transport.ts';
import type { PeerSession } from './session.ts';
import type { Sessions } from './sessions.ts';

/** `relayProtocol` runs from the requesting node to the relay, and `visitProtocol` from the relay to the target. */
const relayProtocol = '/quorate/relay/1';
const visitProtocol = '/quorate/visit/1';
/**
 * Connections of a node through one relay, in each direction. Further ones are refused.
 * @limit Nodes
 */
const maxRelayed = 32;
/** Urgent, because a relayed connection may carry leases. Its two ends put those first, and bound the rest. */
const limits = { maxFrameBytes: maxRelayedFrameBytes, maxInboundPerPeer: maxRelayed, isUrgent: true };
/** How long a relay stays announced after it was needed, and for as long again while it carries a connection. */
const neededMs = 600_000;
/** The most peers of which this node remembers that they were relayed. */
const maxRemembered = 1_024;
/** A node keeps two relays, so that it stays reachable while it replaces one. */
const wantedRelays = 2;
/** The most addresses in a request that the target may dial directly. */
const maxAddresses = 2;
/** The timeout for dialling an address from a request, while the requester waits. Several global round trips. */
const returnMs = 1_500;
const passMs = 5_000;
/** The rate and burst of dials that one member can trigger here. They are limited because it chooses the targets. */
const dialsPerSecond = 1;
const dialBurst = 64;
/** A DNS name costs this many dials, because a few unanswered lookups block all lookups of the process. */
const nameCost = 8;
/** The rate limit for visits from a member that is not this node's relay. It may forward a few for browser pages. */
const visitsPerSecond = 5;
const visitBurst = 64;

const addresses = v.pipe(v.array(v.pipe(v.string(), v.maxLength(256))), v.maxLength(maxAddresses));
const headShape = v.tuple([v.custom<NodeId>(isNodeId), addresses, v.optional(addresses, [])]);
/**
 * The first frame. It has the id of the target (for the relay) or of the visitor (for the target), the requester's
 * addresses, and addresses at which the relay can dial the target.
 */
type Head = v.InferOutput<typeof headShape>;

export interface RelaysPort extends Pick<Network, 'self' | 'open' | 'handle'> {
  readonly clock: Clock;
  readonly rng: Rng;
  readonly sessions: Sessions;
  /** Whether this node forwards connections for other nodes. */
  readonly isRelay: boolean;
  /** Returns the addresses at which this node can be dialled directly. */
  ownAddresses(): readonly string[];
  /** Connects to a node directly. */
  dial(address: string, timeoutMs: number): Promise<NodeId>;
  /** Called when this node's relays have changed. */
  onChange(): void;
}

export class Relays implements RelayedConnections {
  readonly #port: RelaysPort;
  #chosen: readonly NodeId[] = [];
  /** The relays that were needed because a dial of this node's addresses had failed. */
  readonly #needed = new Map<NodeId, Timer>();
  /** The peers whose last connection was relayed. They would only wait for a dial-back to fail again. */
  readonly #relayed = new Map<NodeId, true>();
  /**
   * The channels that this node relays, keyed by requester and target. Each pair has at most one: a new request means
   * that the old channel is lost, and one requester must not use up the target's limit.
   */
  readonly #passed = new Map<string, Channel>();
  readonly #dials: Allowances;
  readonly #visits: Allowances;
  #accept: ((connection: MultiaddrConnection) => void) | undefined;

  /** Must be called before the network starts. */
  constructor(port: RelaysPort) {
    this.#port = port;
    this.#dials = new Allowances(port.clock, dialsPerSecond, dialBurst);
    this.#visits = new Allowances(port.clock, visitsPerSecond, visitBurst);
    port.handle(visitProtocol, limits, (channel) => begin(channel, (head) => this.#onVisit(channel, head)));
    if (port.isRelay)
      port.handle(relayProtocol, limits, (channel) => begin(channel, (head) => this.#pass(channel, head)));
  }

  /** The addresses at which other nodes reach this node through its relays. */
  get addresses(): readonly string[] {
    return this.#chosen.map((relay) => relayedAddress(relay, this.#port.self));
  }

  /** See `Network.relays`. A peer that this node could dial is the most likely to be dialled by others. */
  get candidates(): readonly NodeId[] {
    const willing = this.#port.sessions.all.filter(mayRelay);
    return [...new Set([...willing.filter(({ outbound }) => outbound), ...willing].map(({ peer }) => peer))];
  }

  /** Takes note of a connection that has opened or closed. */
  update(changed: PeerSession): void {
    if (changed.admitted && changed.isRelayed) keepNewest(this.#relayed, changed.peer, true, maxRemembered);
    else if (changed.admitted) this.#relayed.delete(changed.peer);
    const isMissing = this.#chosen.length < wantedRelays && mayRelay(changed);
    if (isMissing || this.#chosen.includes(changed.peer)) this.#choose();
  }

  #onNeeded(relay: NodeId): void {
    const { clock, sessions } = this.#port;
    this.#needed.get(relay)?.cancel();
    const lapse = (): void => {
      this.#needed.delete(relay);
      if (sessions.ofPeer(relay).some(isCarrier)) this.#onNeeded(relay);
      else this.#choose();
    };
    this.#needed.set(relay, clock.after(neededMs, lapse));
    this.#choose();
  }

  /** Returns the relays that this node has dialled in a wider network than the one in which it listens. */
  #beyond(): NodeId[] {
    const own = Math.max(reaches.nowhere, ...this.#port.ownAddresses().map(reachOfAddress));
    const isBeyond = (session: PeerSession): boolean => session.outbound && reachFrom(session) > own;
    return this.#port.sessions.all.filter((one) => mayRelay(one) && isBeyond(one)).map(({ peer }) => peer);
  }

  /** Keeps usable relays, and replaces lost ones. */
  #choose(): void {
    const { rng } = this.#port;
    const usable = [...new Set([...this.#beyond(), ...this.candidates.filter((peer) => this.#needed.has(peer))])];
    const chosen = this.#chosen.filter((peer) => usable.includes(peer));
    const others = usable.filter((peer) => !chosen.includes(peer));
    while (chosen.length < wantedRelays && others.length > 0)
      chosen.push(...others.splice(rng.below(others.length), 1));
    if (chosen.join() === this.#chosen.join()) return;
    this.#chosen = chosen;
    this.#port.onChange();
  }

  /** Connects to a node through a relay. Never resolves if that node dials back directly instead. */
  async connect(remoteAddr: Multiaddr, signal: AbortSignal): Promise<MultiaddrConnection> {
    const address = remoteAddr.toString();
    const [relay, node] = [relayOf(address), address.slice(address.lastIndexOf('/') + 1)];
    if (relay === undefined || !isNodeId(node)) throw new Error('it does not name a relay and a node');
    const channel = await this.#port.open(relay, relayProtocol, { signal });
    const connection = new ChannelConnection(channel, 'outbound', remoteAddr);
    const answer = Promise.withResolvers<void>();
    let isThere = false;
    channel.listen({
      onFrame(frame) {
        if (isThere) connection.onData(frame);
        isThere = true;
        answer.resolve();
      },
      onClose(error) {
        if (error !== undefined) answer.reject(error);
        connection.onTransportClosed(error);
      },
    });
    const [, place = ''] = address.split('/p2p-circuit');
    const advertised = this.#relayed.has(node) ? [] : this.#addressesToDial();
    channel.send(encodeHead([node, advertised, place.startsWith('/p2p/') ? [] : [place]]));
    try {
      await untilAborted(answer.promise, signal);
      if (advertised.length > 0 && !this.#port.sessions.isConnected(node)) this.#onNeeded(relay);
      return connection;
    } catch (cause) {
      connection.abort(asError(cause));
      throw unanswered(address, 'its relay does not reach it', cause);
    }
  }

  onArrival(accept: (connection: MultiaddrConnection) => void): void {
    this.#accept = accept;
  }

  /** Returns this node's addresses of the widest scope, or none if its relays are beyond that scope. */
  #addressesToDial(): string[] {
    if (this.#beyond().length > 0) return [];
    const own = this.#port.ownAddresses();
    const farthest = Math.max(...own.map(reachOfAddress));
    return own.filter((address) => reachOfAddress(address) === farthest).slice(0, maxAddresses);
  }

  /** Handles a request as the relay. */
  async #pass(channel: Channel, [node, addresses, places]: Head): Promise<ChannelReceiver> {
    const { sessions, clock, open } = this.#port;
    if (!sessions.isConnected(node)) await this.#dial(places, node, channel.peer);
    const session = sessions.live(node);
    // Never chain relays, because the route could form a loop.
    if (session === undefined || session.isRelayed) throw notConnected(node);
    const pair = `${channel.peer} ${node}`;
    this.#passed.get(pair)?.abort(new Error('The same node asked anew.'));
    this.#passed.set(pair, channel);
    const forget = (): void => {
      if (this.#passed.get(pair) === channel) this.#passed.delete(pair);
    };
    using deadline = new Deadline(clock, passMs);
    try {
      const onward = await open(node, visitProtocol, { signal: deadline.signal });
      onward.send(encodeHead([channel.peer, addresses, []]));
      onward.listen(passing(onward, channel));
      return passing(channel, onward, forget);
    } catch (error) {
      forget();
      throw error;
    }
  }

  /** Handles a request as the target. */
  async #onVisit(channel: Channel, [visitor, addresses]: Head): Promise<ChannelReceiver> {
    const { peer } = channel;
    if (!this.#chosen.includes(peer) && !this.#visits.of(peer).allows()) throw new Error('too many visits');
    const hosts = addresses.filter((address) => /^\/ip[46]\//.test(address));
    // Dial back only if there is no connection. One that still exists here may be unknown to the visitor.
    if (!this.#port.sessions.isConnected(visitor) && (await this.#dial(hosts, visitor, peer))) {
      void channel.close();
      return { onFrame: () => undefined, onClose: () => undefined };
    }
    // A visitor without addresses may be a page, which has not tried because it cannot dial by TCP.
    if (addresses.length > 0 && !this.#port.sessions.isConnected(visitor)) this.#onNeeded(peer);
    channel.send(new Uint8Array(0));
    const connection = new ChannelConnection(channel, 'inbound', multiaddr(relayedAddress(peer, visitor)));
    this.#accept?.(connection);
    return { onFrame: (frame) => connection.onData(frame), onClose: (error) => connection.onTransportClosed(error) };
  }

  /** Dials a node at addresses that `asker` supplied. Returns true if a connection was made. */
  async #dial(addresses: readonly string[], node: NodeId, asker: NodeId): Promise<boolean> {
    const dials = this.#dials.of(asker);
    const own = addresses.filter(
      (address) => address.endsWith(`/p2p/${node}`) && dials.allows(address.startsWith('/dns') ? nameCost : 1),
    );
    const dialled = Promise.any(own.map((address) => this.#port.dial(address, returnMs)));
    return (await dialled.catch(ignoring(AggregateError))) !== undefined;
  }
}

/** Returns whether a connection carries a relayed connection, on either side of the relay. */
export function isCarrier({ channels }: PeerSession): boolean {
  return [...channels].some(({ protocol }) => protocol === relayProtocol || protocol === visitProtocol);
}

export function reachOfAddress(address: string): Reach {
  return reachOf(tryGetNetConfig(multiaddr(address))?.host ?? '');
}

function mayRelay(session: PeerSession): boolean {
  return session.relays && session.isUsable && !session.isRelayed;
}

function reachFrom({ connection }: PeerSession): Reach {
  return reachOf(remoteHostOf(connection) ?? '127.0.0.1');
}

function encodeHead(head: Head): Uint8Array {
  return encodeValue(head);
}

/** Reads a channel's first frame, and passes the rest to the receiver that `onHead` returns. Aborts on failure. */
function begin(channel: Channel, onHead: (head: Head) => Promise<ChannelReceiver>): void {
  let receiver: ChannelReceiver | undefined;
  channel.listen({
    onFrame(frame) {
      if (receiver !== undefined) {
        receiver.onFrame(frame);
        return;
      }
      const decoded = decodeAnyForm(frame);
      const head = v.safeParse(headShape, decoded.ok ? decoded.value : undefined);
      if (!head.success) {
        channel.abort(new Error('Not a request for a connection.'));
        return;
      }
      channel.pause();
      onHead(head.output).then(
        (made) => {
          receiver = made;
          channel.resume();
        },
        (error: unknown) => channel.abort(asError(error)),
      );
    },
    onClose: (error) => receiver?.onClose(error),
  });
}

/** Returns a receiver that forwards frames from one channel to another, with backpressure. */
function passing(from: Channel, to: Channel, ended = (): void => undefined): ChannelReceiver {
  return {
    onFrame(frame) {
      if (to.send(frame) || to.closed) return;
      from.pause();
      void whenDrained(to).then((isOpen) => isOpen && from.resume());
    },
    onClose(error) {
      ended();
      if (error === undefined) void to.close();
      else to.abort(error);
    },
  };
}

/**
 * Broadcasts over gossipsub, among members only. It runs on libp2p's own components, and is guarded from outside:
 *
 * - The registrar's topologies learn of a member when it is admitted. Identify would take a round trip more.
 *   A filter hides the other peers that identify reports, and a middleware refuses their streams.
 * - Gossipsub queues everything that a peer sends. The middleware limits that (gossip-packets.ts).
 * - A gossip stream can break: through a bad packet, a full buffer, or a second connection closing. Gossipsub never
 *   opens it again, although the peer is still connected. A periodic sweep attaches the peer again. If that does not
 *   help, the sweep closes the connection so that a new one is made.
 * - Gossipsub expires message ids, backoffs and scores by the wall clock. When that clock is set back, nothing expires
 *   until it has caught up. So the sweep then replaces the service. Restarting it would keep the ids of own messages.
 *
 * test/p2p/libp2p/stock-gossipsub.test.ts shows the last three faults.
 */
import { type GossipSub, gossipsub, TopicValidatorResult } from '@libp2p/gossipsub';
import {
  type Connection,
  type Startable,
  type Stream,
  type StreamMiddleware,
  start,
  stop,
  type Topology,
  type TopologyFilter,
} from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Clock, every } from '../../base/runtime/clock.ts';
import { Allowances } from '../limits/allowance.ts';
import { misbehaviourBanMs, Reputation } from '../limits/reputation.ts';
import type { TopicValidator, Verdict } from '../network.ts';
import { stopped, topicFor } from '../network-errors.ts';
import { plainBytes } from './frames.ts';
import { gossipOptions } from './gossip-options.ts';
import { PacketStream, packetBurst, packetsPerSecond } from './gossip-packets.ts';
import type { Sessions } from './sessions.ts';

/** No topic may allow longer messages: larger state travels on channels. */
const maxMessageBytes = 262_144;
/** The interval between checks for peers without working gossip streams. */
const sweepMs = 5_000;
/** The connection is closed when this many sweeps in a row find a peer missing. The second sweep reattaches it. */
const sweepsTolerated = 3;
/** How far the wall clock may be set back before the service is replaced. Message ids are kept for 2 minutes anyway. */
const setBackToleratedMs = 30_000;

export interface GossipTopic {
  readonly maxBytes: number;
  readonly validate: TopicValidator;
}

export interface GossipPort {
  readonly clock: Clock;
  reportError(error: unknown, where: string): void;
  readonly sessions: Sessions;
  /** Reports input that no honest peer would send. */
  violated(peer: NodeId, reason: string): void;
  ban(peer: NodeId, forMs: number, reason: string): void;
  disconnect(peer: NodeId, reason: string): void;
}

/** The components that libp2p passes to the service. */
export type GossipComponents = Parameters<ReturnType<typeof gossipsub>>[0];

export class Gossip {
  readonly #port: GossipPort;
  readonly #topics = new Map<string, GossipTopic>();
  readonly #reputation: Reputation;
  readonly #packets: Allowances;
  #missing = new Map<NodeId, number>();
  #components: GossipComponents | undefined;
  #service: GossipSub | undefined;
  #replacing: Promise<void> | undefined;
  /** The most that the wall clock was ahead of the monotonic clock while this service ran. */
  #wallAheadMs = Number.NEGATIVE_INFINITY;
  #stopSweeps: (() => void) | undefined;
  #isRunning = false;

  constructor(port: GossipPort) {
    this.#port = port;
    this.#reputation = new Reputation(port.clock);
    this.#packets = new Allowances(port.clock, packetsPerSecond, packetBurst);
  }

  add(topic: string, settings: GossipTopic): void {
    if (settings.maxBytes > maxMessageBytes) {
      throw new Error(`Topic ${topic}: messages of at most ${maxMessageBytes} bytes can be broadcast.`);
    }
    this.#topics.set(topic, settings);
  }

  /** Starts gossiping with the admitted peer of this connection. */
  attach(connection: Connection): void {
    for (const topology of this.#topologies()) void topology.onConnect?.(connection.remotePeer, connection);
  }

  /** Stops gossiping with a peer that has disconnected. */
  forget(peer: NodeId): void {
    for (const topology of this.#topologies()) void topology.onDisconnect?.(peerIdFromString(peer));
  }

  /** Makes the service for libp2p's configuration. It starts and stops the gossipsub that is current. */
  create(components: GossipComponents): Startable {
    this.#components = components;
    return {
      start: () => this.#startService(),
      stop: async () => {
        await this.#replacing;
        await stop(this.#service);
      },
    };
  }

  async #startService(): Promise<void> {
    const components = this.#components as GossipComponents;
    const service = gossipsub(gossipOptions([...this.#topics.keys()]))(components);
    for (const protocol of service.protocols) components.registrar.use(protocol, [this.#guard]);
    await start(service);
    for (const [topic, settings] of this.#topics) {
      service.topicValidators.set(topic, async (from, message) => {
        const verdict = await this.#validate(topic, settings, message.data, from.toString() as NodeId);
        return results[verdict];
      });
      service.subscribe(topic);
    }
    this.#service = service;
    for (const topology of this.#topologies()) topology.filter = this.#nonMembers;
    this.#wallAheadMs = Number.NEGATIVE_INFINITY;
  }

  /** Broadcasts are lost until the new streams are open, as after any broken stream. */
  async #replace(service: GossipSub): Promise<void> {
    const { sessions } = this.#port;
    // Reset the streams of both directions: a peer announces its topics only on a new stream.
    for (const stream of sessions.all.flatMap(({ connection }) => connection.streams)) {
      if (service.protocols.includes(stream.protocol)) stream.abort(new Error('Gossip starts again.'));
    }
    await stop(service);
    await this.#startService();
    for (const peer of sessions.connected) {
      const session = sessions.live(peer);
      if (session !== undefined) this.attach(session.connection);
    }
  }

  /** Returns how far the wall clock was set back. Each packet calls it too, as a jump may end before the next sweep. */
  #watchClock(): number {
    const aheadMs = this.#port.clock.wallNow() - this.#port.clock.now();
    this.#wallAheadMs = Math.max(this.#wallAheadMs, aheadMs);
    return this.#wallAheadMs - aheadMs;
  }

  /** Gossipsub's callbacks for peers that connect and disconnect. They are the same for each version of its protocol. */
  #topologies(): Topology[] {
    const protocol = this.#service?.protocols[0];
    return protocol === undefined ? [] : (this.#components?.registrar.getTopologies(protocol) ?? []);
  }

  /** The registrar reports the arrival of peers that are not in this filter, and the departure of those that are. */
  readonly #nonMembers: TopologyFilter = {
    has: (peer) => !this.#port.sessions.isConnected(peer.toString() as NodeId),
    add: () => undefined,
    remove: () => undefined,
  };

  /** Runs for each gossip stream of either direction. Libp2p aborts the stream if this throws. */
  readonly #guard: StreamMiddleware = (stream, connection, next) => {
    const { sessions, clock } = this.#port;
    const session = sessions.of(connection);
    if (session?.admitted !== true) throw new Error('Gossip is for members only.');
    if (stream.direction === 'outbound') return next(stream, connection);
    const packets = new PacketStream(stream, {
      clock,
      allowance: this.#packets.of(session.peer),
      onPacket: () => this.#watchClock(),
      onViolation: (reason) => this.#port.violated(session.peer, `gossip: packet ${reason}`),
    });
    return next(packets, connection);
  };

  start(): void {
    this.#isRunning = true;
    if (this.#topics.size > 0) this.#stopSweeps = every(this.#port.clock, sweepMs, () => this.#sweep());
  }

  stop(): void {
    this.#isRunning = false;
    this.#stopSweeps?.();
  }

  async publish(topic: string, data: Uint8Array): Promise<void> {
    topicFor(this.#topics, topic, data);
    if (!this.#isRunning || this.#service === undefined) throw stopped();
    this.#watchClock();
    await this.#service.publish(topic, data);
  }

  /** Returns the verdict on a message. Never rejects. */
  async #validate(topic: string, settings: GossipTopic, data: Uint8Array, from: NodeId): Promise<Verdict> {
    if (!this.#port.sessions.isConnected(from)) return 'ignore';
    let verdict: Verdict = 'reject';
    try {
      if (data.length <= settings.maxBytes) verdict = await settings.validate(plainBytes(data), from);
    } catch (error) {
      this.#port.reportError(error, `validator of ${topic}`);
      return 'ignore';
    }
    if (verdict === 'reject' && this.#reputation.rejected(from)) {
      this.#port.ban(from, misbehaviourBanMs, 'too many rejected messages');
    }
    return verdict;
  }

  #sweep(): void {
    try {
      this.#repair();
    } catch (error) {
      this.#port.reportError(error, 'gossip sweep');
    }
  }

  #repair(): void {
    const service = this.#service;
    if (service === undefined || this.#replacing !== undefined) return;
    if (this.#watchClock() > setBackToleratedMs) {
      this.#replacing = this.#replace(service)
        .catch((error: unknown) => this.#port.reportError(error, 'gossip sweep'))
        .finally(() => {
          this.#replacing = undefined;
        });
      return;
    }
    const isGossip = ({ direction, protocol }: Stream): boolean =>
      direction === 'outbound' && service.protocols.includes(protocol);
    // Check all peers, not a topic's subscribers, because some nodes subscribe to no topic.
    const known = new Set(service.getPeers().map((peer) => peer.toString()));
    const missing = new Map<NodeId, number>();
    const { sessions } = this.#port;
    for (const peer of sessions.connected) {
      const isOpen = sessions.ofPeer(peer).some(({ connection }) => connection.streams.some(isGossip));
      const connection = sessions.live(peer)?.connection;
      if (connection === undefined || (known.has(peer) && isOpen)) continue;
      const sweeps = (this.#missing.get(peer) ?? 0) + 1;
      if (sweeps >= sweepsTolerated) this.#port.disconnect(peer, 'its gossip stream does not come up');
      else {
        missing.set(peer, sweeps);
        if (sweeps > 1) this.attach(connection);
      }
    }
    this.#missing = missing;
  }
}

const results: Readonly<Record<Verdict, TopicValidatorResult>> = {
  accept: TopicValidatorResult.Accept,
  ignore: TopicValidatorResult.Ignore,
  reject: TopicValidatorResult.Reject,
};

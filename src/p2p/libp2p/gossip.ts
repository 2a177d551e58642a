/**
 * Broadcasts over gossipsub, with settings for a mesh of many small nodes and these workarounds:
 *
 * - Gossipsub is notified of a peer when the peer is admitted, not when libp2p's identify has run. So nothing is
 *   exchanged with a peer that is not admitted, and no connection needs a signed peer record.
 * - Gossipsub queues everything that a peer sends, in chunks of any size. This module passes it only whole packets,
 *   at a limited rate. Backpressure holds the rest at the peer.
 * - A peer's gossip streams can break: through an oversized message, a full buffer, or a second connection closing.
 *   Gossipsub then drops the peer permanently, although it is still connected. A periodic sweep attaches it again.
 *   If that does not help, the sweep closes the connection so that a new one is made.
 * - Gossipsub's `publish` resolves with no recipients if a message is too large, so the topic's limit is checked here.
 * - Gossipsub expires message ids, backoffs and scores by the wall clock. When that clock is set back, nothing expires
 *   until it has caught up. So the sweep then replaces the service. Restarting it would keep the ids of own messages.
 */
import { type GossipSub, gossipsub, TopicValidatorResult } from '@libp2p/gossipsub';
import {
  type Connection,
  type Startable,
  type Stream,
  type StreamHandler,
  StreamMessageEvent,
  start,
  stop,
} from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { Uint8ArrayList } from 'uint8arraylist';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import { type Allowance, Allowances } from '../limits/allowance.ts';
import { misbehaviourBanMs, Reputation } from '../limits/reputation.ts';
import type { Verdict } from '../network.ts';
import { stopped, topicFor } from '../network-errors.ts';
import { FrameParser, maxHeaderBytes, plainBytes, writeHeader } from './frames.ts';
import { gossipOptions, maxPacketBytes } from './gossip-options.ts';
import { asMuxed } from './muxer.ts';
import type { Sessions } from './sessions.ts';

/** No topic may allow longer messages: larger state travels on channels. */
const maxMessageBytes = 262_144;
/**
 * The rate and burst of packets that one peer may send. A large packet counts once per `usualPacketBytes`.
 * This is a few times what a neighbour forwards in a busy mesh. Reading at this rate costs a fifth of a core.
 */
const packetsPerSecond = 4_000;
const packetBurst = 8_000;
const usualPacketBytes = 1_024;
/** The interval between checks for peers without working gossip streams. */
const sweepMs = 5_000;
/** The connection is closed when this many sweeps in a row find a peer missing. The second sweep reattaches it. */
const sweepsTolerated = 3;
/** How far the wall clock may be set back before the service is replaced. Message ids are kept for 2 minutes anyway. */
const setBackToleratedMs = 30_000;

export interface GossipTopic {
  readonly maxBytes: number;
  readonly validate: (data: Uint8Array, from: NodeId) => Verdict | Promise<Verdict>;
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
type Registrar = GossipComponents['registrar'];
type Topology = Parameters<Registrar['register']>[1];

export class Gossip {
  readonly #port: GossipPort;
  readonly #topics = new Map<string, GossipTopic>();
  readonly #reputation: Reputation;
  readonly #packets: Allowances;
  #missing = new Map<NodeId, number>();
  /** Gossipsub's callbacks for peers that connect and disconnect. */
  #topology: Topology | undefined;
  #components: GossipComponents | undefined;
  #service: GossipSub | undefined;
  #replacing: Promise<void> | undefined;
  /** The most that the wall clock was ahead of the monotonic clock while this service ran. */
  #wallAheadMs = Number.NEGATIVE_INFINITY;
  #sweep: Timer | undefined;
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
    void this.#topology?.onConnect?.(connection.remotePeer, connection);
  }

  /** Stops gossiping with a peer that has disconnected. */
  forget(peer: NodeId): void {
    void this.#topology?.onDisconnect?.(peerIdFromString(peer));
  }

  /** Makes the service for libp2p's configuration. It starts and stops the gossipsub that is current. */
  create({ privateKey, peerId, peerStore, connectionManager, logger, registrar }: GossipComponents): Startable {
    const shared = { privateKey, peerId, peerStore, connectionManager, logger };
    this.#components = { ...shared, registrar: this.#registrar(registrar) };
    return {
      start: () => this.#startService(),
      stop: async () => {
        await this.#replacing;
        await stop(this.#service);
      },
    };
  }

  async #startService(): Promise<void> {
    const service = gossipsub(gossipOptions([...this.#topics.keys()]))(this.#components as GossipComponents);
    await start(service);
    for (const [topic, settings] of this.#topics) {
      service.topicValidators.set(topic, async (from, message) => {
        const verdict = await this.#judge(topic, settings, message.data, from.toString() as NodeId);
        return results[verdict];
      });
      service.subscribe(topic);
    }
    this.#service = service;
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

  /** Returns a registrar for gossipsub. Libp2p's own would also report peers that are not admitted. */
  #registrar(registrar: Registrar): Registrar {
    const own: Partial<Registrar> = {
      handle: (protocol, handler, settings) =>
        registrar.handle(protocol, (stream, connection) => this.#onStream(handler, stream, connection), settings),
      unhandle: (protocol) => registrar.unhandle(protocol),
      register: async (protocol, topology) => {
        this.#topology = topology; // The same for each version of the protocol.
        return protocol;
      },
      unregister: () => {
        this.#topology = undefined;
      },
    };
    return own as Registrar;
  }

  #onStream(handler: StreamHandler, stream: Stream, connection: Connection): void {
    const peer = connection.remotePeer.toString() as NodeId;
    if (!this.#port.sessions.isConnected(peer)) {
      stream.abort(new Error('The connection is ending.'));
      return;
    }
    void handler(stream, connection);
    this.#readPackets(stream, peer);
  }

  #readPackets(stream: Stream, peer: NodeId): void {
    const allowance = this.#packets.of(peer);
    const parser = new FrameParser(maxPacketBytes, (packet) => {
      const header = new Uint8Array(maxHeaderBytes);
      const length = writeHeader(header, 0, packet.length);
      this.#watchClock();
      allowance.take(Math.max(1, packet.length / usualPacketBytes));
      stream.dispatchEvent(new StreamMessageEvent(new Uint8ArrayList(header.subarray(0, length), packet)));
    });
    asMuxed(stream).readDirectly((bytes) => {
      const violation = parser.push(bytes);
      if (violation !== undefined) {
        this.#port.violated(peer, `gossip: packet ${violation}`);
        stream.abort(new Error('Not a valid gossip packet.'));
      } else if (allowance.left < 0) this.#rest(stream, allowance);
    });
  }

  /** Pauses the stream until the allowance has refilled enough for a tenth of a second of packets. */
  #rest(stream: Stream, allowance: Allowance): void {
    stream.pause();
    this.#port.clock.after(allowance.waitFor(packetsPerSecond / 10), () => {
      if (stream.readStatus === 'paused') stream.resume();
    });
  }

  start(): void {
    this.#isRunning = true;
    this.#scheduleSweep();
  }

  stop(): void {
    this.#isRunning = false;
    this.#sweep?.cancel();
  }

  async publish(topic: string, data: Uint8Array): Promise<void> {
    topicFor(this.#topics, topic, data);
    if (!this.#isRunning || this.#service === undefined) throw stopped();
    this.#watchClock();
    await this.#service.publish(topic, data);
  }

  /** Returns the verdict on a message. Never rejects. */
  async #judge(topic: string, settings: GossipTopic, data: Uint8Array, from: NodeId): Promise<Verdict> {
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

  #scheduleSweep(): void {
    if (this.#topics.size === 0) return;
    this.#sweep = this.#port.clock.after(sweepMs, () => {
      try {
        this.#repair();
      } catch (error) {
        this.#port.reportError(error, 'gossip sweep');
      }
      this.#scheduleSweep();
    });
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

/** The real `Network`: libp2p over TCP, TLS, Yamux and gossipsub, behind Quorate's own handshake. */

import type { Connection, Libp2p } from '@libp2p/interface';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { type Clock, realClock, realRng } from '../../base/runtime/clock.ts';
import { Emitter } from '../../base/runtime/emitter.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { denialOf, TurnedAway } from '../handshake/denial.ts';
import { Bans } from '../limits/reputation.ts';
import type {
  Channel,
  ChannelLimits,
  ConnectOptions,
  Network,
  NetworkCounters,
  NetworkEvents,
  TopicValidator,
} from '../network.ts';
import { notConnected, ownAddress, startedBefore, stopped } from '../network-errors.ts';
import { reaches } from '../reach.ts';
import { ConnectionTracker, type GuardedConnection, progressOf, remoteHostOf } from './connection.ts';
import { Connections } from './connections.ts';
import { inboundFailure } from './dial-error.ts';
import { Dialer } from './dialer.ts';
import { Gossip } from './gossip.ts';
import { InboundGate } from './inbound-gate.ts';
import { modulesOf } from './modules.ts';
import { checkNetworkKey, protectorOf } from './network-key.ts';
import { checkMeshName, helloOf, isRelay, type Libp2pNetworkOptions } from './network-options.ts';
import { createNode, type Node } from './node.ts';
import { withGate } from './protocol-gate.ts';
import { isCarrier, Relays, reachOfAddress } from './relays.ts';
import { Sessions } from './sessions.ts';
import { knock } from './stock-transports.ts';
import { Streams } from './streams.ts';

/**
 * Connections of a node. A validator has one to every member. A further one is refused, unless a silent one can be
 * dropped.
 * @limit Nodes
 */
const maxConnections = 1_024;

export class Libp2pNetwork implements Network {
  readonly self: NodeId;
  readonly #options: Libp2pNetworkOptions;
  readonly #clock: Clock;
  readonly #events: Emitter<NetworkEvents>;
  readonly #tracker = new ConnectionTracker();
  readonly #sessions: Sessions;
  readonly #dialer: Dialer;
  readonly #bans: Bans;
  readonly #turnedAway = new TurnedAway();
  readonly #excluded = new Set<NodeId>();
  readonly #gate: InboundGate;
  readonly #gossip: Gossip;
  readonly #streams: Streams;
  readonly #relays: Relays;
  readonly #connections: Connections;
  #node: Node | undefined;
  #keys: readonly string[];
  #state: 'new' | 'started' | 'stopped' = 'new';
  #stopping: Promise<void> | undefined;

  constructor(options: Libp2pNetworkOptions) {
    if (options.networkKey !== undefined) checkNetworkKey(options.networkKey);
    checkMeshName(options.meshName);
    this.#options = options;
    this.#keys = options.networkKey === undefined ? [] : [options.networkKey];
    this.self = options.identity.id;
    const { clock = realClock } = options;
    this.#clock = clock;
    const reportError = (error: unknown, where: string): void => this.#reportError(error, where);
    this.#events = new Emitter((error, type) => reportError(error, `listener of ${type}`));
    this.#bans = new Bans(clock);
    this.#gate = new InboundGate(clock);
    this.#sessions = this.#newSessions();
    this.#dialer = new Dialer({
      clock,
      self: this.self,
      keyed: options.networkKey !== undefined,
      sessions: this.#sessions,
      events: this.#events,
      ownAddresses: () => this.#node?.addresses() ?? [],
      dial: (...dial) => this.#dial(...dial),
      denial: (peer) => this.#denial(peer),
    });
    this.#streams = new Streams({
      clock,
      reportError,
      refused: (peer, reason) => this.#events.emit('refused', { peer, reason }),
      sessions: this.#sessions,
    });
    this.#relays = new Relays({
      clock,
      rng: realRng,
      self: this.self,
      sessions: this.#sessions,
      isRelay: isRelay(options),
      ownAddresses: () => this.#node?.addresses() ?? [],
      handle: (protocol, limits, onChannel) => this.#streams.handle(protocol, limits, onChannel),
      open: (peer, protocol, settings) => this.open(peer, protocol, settings),
      dial: (address, timeoutMs) => this.#dialer.connect(address, { timeoutMs }),
      onChange: () => this.#events.emit('moved', {}),
    });
    this.#gossip = new Gossip({
      clock,
      reportError,
      sessions: this.#sessions,
      violated: (peer, reason) => this.#events.emit('refused', { peer, reason, violation: true }),
      ban: (peer, forMs, reason) => this.ban(peer, forMs, reason),
      disconnect: (peer, reason) => {
        this.#events.emit('refused', { peer, reason: `disconnected: ${reason}` });
        void this.disconnect(peer);
      },
    });
    this.#connections = new Connections({
      clock,
      reportError,
      sessions: this.#sessions,
      streams: this.#streams,
      gate: this.#gate,
      isRunning: () => this.#state === 'started',
      denial: (peer) => this.#denial(peer),
    });
  }

  get libp2p(): Libp2p | undefined {
    return this.#node?.libp2p;
  }

  /** Bytes on the sockets, including the overhead of encryption, framing and libp2p itself. */
  get counters(): Readonly<NetworkCounters> {
    return { bytesSent: this.#tracker.total('bytesWritten'), bytesReceived: this.#tracker.total('bytesRead') };
  }

  addresses(): readonly string[] {
    return [...(this.#node?.addresses() ?? []), ...this.#relays.addresses];
  }

  on<K extends keyof NetworkEvents>(type: K, listener: (event: NetworkEvents[K]) => void): () => void {
    return this.#events.on(type, listener);
  }

  // Lifecycle.

  async start(): Promise<void> {
    if (this.#state !== 'new') throw startedBefore();
    this.#state = 'started';
    const { identity, listen, announce = [], networkKey, version, libp2p = {} } = this.#options;
    const node = await createNode({
      identity,
      clock: this.#clock,
      listen,
      announce,
      gossip: this.#gossip,
      version,
      connections: this.#connections,
      ...modulesOf(libp2p, {
        onFound: (found) => this.#events.emit('peer:found', found),
        reportError: (error, where) => this.#reportError(error, where),
      }),
      transport: {
        tracker: this.#tracker,
        keyed: networkKey !== undefined,
        ownMuxer: (factory) => withGate(factory, this.#clock),
        onInbound: (remoteAddr, lose) => this.#gate.enter(remoteAddr, lose),
        onInboundFailure: (error, connection) => this.#onInboundFailure(error, connection),
      },
      relays: this.#relays,
      protector: networkKey === undefined ? undefined : protectorOf(() => this.#keys),
      isBanned: (peer) => this.#bans.has(peer.toString() as NodeId),
      meter: this.#options.meter,
    });
    this.#node = node;
    try {
      await this.#connections.attach(node.libp2p);
      await this.#streams.start(node.libp2p);
      await node.start();
      if (this.#stopping !== undefined) {
        // `stop` was called in the meantime, and libp2p ignores a stop until it has started.
        await node.libp2p.stop();
        throw stopped();
      }
      this.#gossip.start();
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    this.#state = 'stopped';
    this.#gossip.stop();
    await Promise.all(this.#sessions.all.map((session) => session.close()));
    await this.#node?.libp2p.stop();
  }

  /** Stops immediately, as if the process had died. Every connection ends without a `bye`. */
  async abort(): Promise<void> {
    this.#state = 'stopped';
    this.#gossip.stop();
    this.#tracker.destroyAll();
    this.#stopping ??= this.#node?.libp2p.stop() ?? Promise.resolve();
    await this.#stopping;
  }

  // Peers.

  async connect(address: string, options: ConnectOptions): Promise<NodeId> {
    if (this.#state !== 'started') throw stopped();
    return this.#dialer.connect(address, options);
  }

  async #dial(address: Multiaddr, signal: AbortSignal): Promise<Connection> {
    if (this.#node === undefined || this.#state !== 'started') throw stopped();
    const connection = await this.#node.dial(address, signal);
    const session = this.#sessions.of(connection);
    if (session !== undefined) session.isForMesh = true;
    return connection;
  }

  async knock(address: string, timeoutMs: number): Promise<void> {
    if (reachOfAddress(address) === reaches.machine) throw ownAddress(address);
    await knock(multiaddr(address), timeoutMs);
  }

  async disconnect(peer: NodeId): Promise<void> {
    await Promise.all(this.#sessions.ofPeer(peer).map((session) => session.close()));
  }

  hangUp(peer: NodeId): void {
    for (const session of this.#sessions.ofPeer(peer)) session.abort('it does not answer');
  }

  ban(peer: NodeId, forMs: number, reason: string): void {
    this.#bans.add(peer, forMs);
    this.#events.emit('refused', { peer, reason: `banned: ${reason}` });
    // Abort without `bye`. During a graceful close, the peer could continue what it was banned for.
    for (const session of this.#sessions.ofPeer(peer)) session.abort(`banned: ${reason}`);
  }

  turnAway(peer: NodeId, epoch: number, detail: string): void {
    this.#turnedAway.add(peer, epoch, detail);
    for (const session of this.#sessions.ofPeer(peer)) session.abort(detail);
  }

  exclude(peer: NodeId): void {
    this.#excluded.add(peer);
    for (const session of this.#sessions.ofPeer(peer)) session.abort('it is excluded');
  }

  setKeys(keys: readonly string[], holders?: ReadonlySet<NodeId>): void {
    this.#keys = keys;
    for (const session of this.#sessions.all)
      if (holders?.has(session.peer) === false) session.abort('the network key has changed');
  }

  isConnected(peer: NodeId): boolean {
    return this.#sessions.isConnected(peer);
  }

  peers(): readonly NodeId[] {
    return this.#sessions.connected;
  }

  carriers(): readonly NodeId[] {
    return this.#sessions.all
      .filter((session) => session.admitted && (isCarrier(session) || this.#connections.isUsed(session)))
      .map(({ peer }) => peer);
  }

  relays(): readonly NodeId[] {
    return this.#relays.candidates;
  }

  isRelayed(peer: NodeId): boolean {
    return this.#sessions.isRelayed(peer);
  }

  progress(peer: NodeId): number | undefined {
    if (!this.isConnected(peer)) return undefined;
    return this.#sessions.ofPeer(peer).reduce((sum, { connection }) => sum + progressOf(connection), 0);
  }

  /** Returns why a peer may not be connected; undefined when it may. */
  #denial(peer: NodeId, epoch?: number): string | undefined {
    if (this.#state !== 'started') return 'this node is stopping';
    if (!isNodeId(peer)) return 'its identity is not an Ed25519 key';
    return denialOf(peer, this.#excluded, this.#bans, this.#options.allow) ?? this.#turnedAway.detailFor(peer, epoch);
  }

  // Channels.

  handle(protocol: string, limits: ChannelLimits, onChannel: (channel: Channel) => void): void {
    if (this.#state !== 'new') throw new Error('Handlers are set before start.');
    this.#streams.handle(protocol, limits, onChannel);
  }

  async open(peer: NodeId, protocol: string, options: { signal?: AbortSignal } = {}): Promise<Channel> {
    const { signal } = options;
    signal?.throwIfAborted();
    for (;;) {
      const session = this.#sessions.live(peer);
      if (session === undefined) await this.#untilGone(peer, signal);
      else {
        try {
          return await this.#streams.open(session, protocol, signal);
        } catch (error) {
          // If this connection was closing, try another one.
          if (session.isUsable || signal?.aborted === true) throw error;
        }
      }
    }
  }

  /**
   * Waits for a closing connection to end. Until then the peer counts as connected and would not be redialled.
   * Throws if there is no such connection.
   */
  async #untilGone(peer: NodeId, signal: AbortSignal | undefined): Promise<void> {
    const ending = this.#sessions.ofPeer(peer).find(({ handshake }) => handshake.admitted);
    if (ending === undefined) throw notConnected(peer);
    await untilAborted(ending.gone, signal);
  }

  // Broadcast.

  subscribe(topic: string, maxBytes: number, validate: TopicValidator): void {
    if (this.#state !== 'new') throw new Error('Topics are set before start.');
    this.#gossip.add(topic, { maxBytes, validate });
  }

  async publish(topic: string, data: Uint8Array): Promise<void> {
    if (this.#state !== 'started') throw stopped();
    await this.#gossip.publish(topic, data);
  }

  // Connections.

  #onInboundFailure(error: unknown, connection: GuardedConnection | undefined): void {
    if (this.#state !== 'started') return;
    if (this.#dialer.onInboundFailure(error)) return;
    // A connection that sent nothing only checked whether a process listens here.
    if (connection?.bytesRead === 0) return;
    this.#events.emit('refused', {
      reason: inboundFailure(error, connection, this.#options.networkKey !== undefined),
      from: connection?.remoteHost,
    });
  }

  #newSessions(): Sessions {
    const events = this.#events;
    return new Sessions({
      self: this.self,
      clock: this.#clock,
      mine: helloOf(this.#options),
      keys: () => this.#keys,
      maxPeers: this.#options.maxConnections ?? maxConnections,
      isUsed: (session) => this.#streams.isUsed(session) || this.#connections.isUsed(session),
      denial: (peer, epoch) => this.#denial(peer, epoch),
      reportError: (error, where) => this.#reportError(error, where),
      onAdmitted: (session, first) => {
        this.#dialer.onReached(session.connection.remoteAddr, session.peer);
        if (first) {
          const { peer, outbound } = session;
          const addresses = outbound ? [session.connection.remoteAddr.toString()] : [];
          events.emit('peer:connected', { peer, addresses, outbound });
        }
        this.#gossip.attach(session.connection);
        this.#connections.onAdmitted(session);
        this.#relays.update(session);
      },
      onGone: (session, last) => {
        const { peer, graceful } = session;
        if (last) {
          this.#gossip.forget(peer);
          events.emit('peer:disconnected', { peer, graceful });
        }
        // Gossip may have used the lost connection, so move it to another one.
        const other = this.#sessions.live(peer);
        if (other !== undefined) this.#gossip.attach(other.connection);
        this.#relays.update(session);
      },
      onRefused: (session, code, detail, by) => {
        if (code === 'DUPLICATE') return;
        const from = remoteHostOf(session.connection);
        events.emit('refused', { peer: session.peer, reason: `${code}: ${detail}`, code, by, from });
      },
      onViolation: ({ peer }, reason) => events.emit('refused', { peer, reason, violation: true }),
    });
  }

  #reportError(error: unknown, where: string): void {
    // biome-ignore lint/plugin/no-swallowed-errors: the handler of errors itself threw, so nobody is left to tell.
    try {
      this.#options.onError(error, where);
    } catch {
      // An exception here would crash the process from inside libp2p.
    }
  }
}

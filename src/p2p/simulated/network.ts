/** The simulated `Network` of one node: the same contract as the libp2p one, on a world's virtual time. */

import { QuorateError } from '../../base/errors.ts';
import type { Identity } from '../../base/identity/identity.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';
import { seededRng } from '../../base/runtime/clock.ts';
import { Emitter } from '../../base/runtime/emitter.ts';
import { Deadline, firstOf, untilAborted, within } from '../../base/runtime/waiting.ts';
import { denialOf, TurnedAway } from '../handshake/denial.ts';
import { type Hello, refusalError, wireVersions } from '../handshake/hello.ts';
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
import { notConnected, ownAddress, startedBefore, stopped, unanswered, unreachable } from '../network-errors.ts';
import { type Endpoint as ConnectionEnd, connectEndpoints, handshakeOf } from './connection.ts';
import { Flood, type Neighbour } from './flood.ts';
import { type ClockFaults, type NodeEnvironment, nodeClock, type SimulatedProcess } from './medium.ts';
import { Protocols } from './protocols.ts';
import { parseAddress, reach } from './reach.ts';

type Endpoint = ConnectionEnd<SimulatedNetwork>;
type World = NodeEnvironment<SimulatedNetwork>;

export interface SimulatedNetworkOptions extends ClockFaults {
  /** Name in the address `/memory/<host>/p2p/<id>`. Default `node<n>`, and its old one for a node started again. */
  readonly host?: string;
  readonly meshName?: string;
  readonly networkKey?: string;
  readonly allow?: readonly NodeId[];
  readonly epoch?: number;
  readonly version?: string;
  readonly wireVersions?: { readonly min: number; readonly max: number };
  readonly onError?: (error: unknown, where: string) => void;
  readonly rng?: Rng;
}

interface DialOutcome {
  resolve(peer: NodeId): void;
  reject(error: Error): void;
  /** Aborts when the caller gives up. */
  readonly signal: AbortSignal;
}

/** How long an older connection of the same identity has to answer. */
const probeTimeoutMs = 1_000;

export class SimulatedNetwork implements Network {
  readonly self: NodeId;
  /** Changed by `SimulatedWorld.move`. */
  host: string;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly counters: NetworkCounters = { bytesSent: 0, bytesReceived: 0 };
  readonly process: SimulatedProcess = {
    state: 'running',
    backlog: [],
    workingOff: false,
    busyMsPerEvent: 0,
    busyUntil: 0,
  };
  readonly #world: World;
  readonly #options: SimulatedNetworkOptions;
  readonly #hello: Hello;
  readonly #events: Emitter<NetworkEvents>;
  readonly #protocols = new Protocols((peer, reason) => this.#refused(peer, reason));
  /** Connections of this side, admitted or not. */
  readonly #endpoints = new Set<Endpoint>();
  /** Connections of links. They share only the faults of this machine. */
  readonly #links = new Set<Endpoint>();
  readonly #bans: Bans;
  readonly #turnedAway = new TurnedAway();
  readonly #excluded = new Set<NodeId>();
  readonly #flood: Flood;
  #keys: readonly string[];
  #state: 'new' | 'started' | 'stopped' = 'new';

  constructor(world: World, identity: Identity, host: string, options: SimulatedNetworkOptions) {
    this.#world = world;
    this.#options = options;
    this.#keys = options.networkKey === undefined ? [] : [options.networkKey];
    this.self = identity.id;
    this.host = host;
    this.rng = options.rng ?? seededRng(world.seed);
    this.clock = nodeClock(world, this.process, options);
    this.#bans = new Bans(this.clock);
    this.#events = new Emitter((error, type) => this.reportError(error, `listener of ${type}`));
    this.#flood = new Flood(world, this, () => this.#neighbours());
    this.#hello = {
      wireMin: options.wireVersions?.min ?? wireVersions.min,
      wireMax: options.wireVersions?.max ?? wireVersions.max,
      mesh: options.meshName ?? 'simulated',
      version: options.version ?? '0.0.0',
      instance: this.rng.bytes(16),
      epoch: options.epoch ?? 1,
    };
  }

  get listening(): boolean {
    return this.#state === 'started' && this.process.state !== 'crashed';
  }

  addresses(): readonly string[] {
    return this.#state === 'new' ? [] : [`/memory/${this.host}/p2p/${this.self}`];
  }

  async start(): Promise<void> {
    if (this.#state !== 'new') throw startedBefore();
    const holder = this.#world.listenerAt(this.host);
    if (holder !== undefined) {
      throw new QuorateError('PORT_IN_USE', `/memory/${this.host} is taken. Stop its owner or choose another.`);
    }
    this.#state = 'started';
  }

  async stop(): Promise<void> {
    if (this.#state === 'stopped') return;
    this.#state = 'stopped';
    for (const endpoint of [...this.#endpoints]) this.#closeConnection(endpoint);
  }

  on<K extends keyof NetworkEvents>(type: K, listener: (event: NetworkEvents[K]) => void): () => void {
    return this.#events.on(type, listener);
  }

  reportError(error: unknown, where: string): void {
    if (this.#options.onError === undefined) throw error;
    this.#options.onError(error, where);
  }

  // Connections.

  async connect(address: string, options: ConnectOptions): Promise<NodeId> {
    const { host, id } = parseAddress(address);
    if (!this.listening) throw stopped();
    if (host === this.host) throw ownAddress(address);
    const connected = this.#world.listenerAt(host);
    const known = id ?? connected?.self;
    if (known !== undefined && this.isConnected(known)) return known;
    const denial = known === undefined ? undefined : this.#denial(known);
    if (denial !== undefined) throw refusalError('NOT_ALLOWED', denial, 'us', address);
    const late = () => unanswered(address, `no answer within ${options.timeoutMs} ms`);
    using deadline = new Deadline(this.clock, options.timeoutMs, late);
    const signal = firstOf(deadline.signal, options.signal);
    const dialled = Promise.withResolvers<NodeId>();
    if (!signal.aborted) this.#dial(id, address, { ...dialled, signal });
    return await untilAborted(dialled.promise, signal);
  }

  knock(address: string): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    reach<SimulatedNetwork>(this.#world, this, address, {
      found: (target) => void this.#world.schedule(this.#world.delay(target, this), this.process, resolve),
      failed: reject,
    });
    return promise;
  }

  #dial(expected: NodeId | undefined, address: string, outcome: DialOutcome): void {
    const world = this.#world;
    reach<SimulatedNetwork>(world, this, address, {
      failed: outcome.reject,
      found: (target) => {
        const problem = this.#encryptionProblem(target, expected, address);
        if (problem !== undefined) {
          target.#refused(undefined, problem.code);
          world.schedule(world.delay(this, target), this.process, () => outcome.reject(problem));
          return;
        }
        const outbound = connectEndpoints(world, this, target);
        outbound.other.transmit(() => this.#startHello(outbound, outcome));
        target.#startHello(outbound.other);
      },
    });
  }

  /** Returns the error of a connection that fails before the hello, if it does. */
  #encryptionProblem(
    target: SimulatedNetwork,
    expected: NodeId | undefined,
    address: string,
  ): QuorateError | undefined {
    const [key] = this.#keys;
    if (key === undefined ? target.#keys.length > 0 : !target.#keys.includes(key)) {
      return new QuorateError('WRONG_NETWORK_KEY', `The node at ${address} has another network key.`, { address });
    }
    if (target.self === this.self) {
      return new QuorateError('IDENTITY_IN_USE', `The node at ${address} has the same identity.`, { address });
    }
    if (expected === undefined || expected === target.self) return undefined;
    return unreachable(address, `it answered as ${target.self}`);
  }

  #startHello(endpoint: Endpoint, outcome?: DialOutcome): void {
    if (outcome?.signal.aborted === true) {
      this.#closeConnection(endpoint);
      return;
    }
    this.#endpoints.add(endpoint);
    let sibling: Endpoint | undefined;
    endpoint.handshake = handshakeOf(endpoint, this.#hello, {
      denial: (epoch) => this.#denial(endpoint.peer, epoch),
      sibling: () => {
        sibling = this.#liveEndpoint(endpoint.peer);
        const instance = sibling?.instance;
        // Two connections between the same two processes are harmless here, so both stay.
        return instance === undefined ? undefined : { instance, admitted: true, preferred: 'this' };
      },
      probeSibling: () => this.#probe(sibling),
      dropSibling: () => {
        if (sibling?.alive === true) this.#reset(sibling);
      },
      onAdmitted: () => {
        if (outcome?.signal.aborted === true) return this.#closeConnection(endpoint);
        for (const other of this.#endpointsOf(endpoint.peer)) if (other !== endpoint) void this.#dropSilent(other);
        if (this.#endpointsOf(endpoint.peer).length === 1) {
          const addresses = [`/memory/${endpoint.other.network.host}/p2p/${endpoint.peer}`];
          this.#events.emit('peer:connected', { peer: endpoint.peer, addresses, outbound: endpoint.outbound });
        }
        outcome?.resolve(endpoint.peer);
      },
      onRefused: (code, detail, by) => {
        endpoint.alive = false;
        this.#endpoints.delete(endpoint);
        this.#events.emit('refused', { peer: endpoint.peer, reason: `${code}: ${detail}`, code, by });
        outcome?.reject(refusalError(code, detail, by, `/memory/${endpoint.other.network.host}`));
      },
    });
    endpoint.handshake.start();
  }

  /** Drops an older connection if it is dead. A peer that reconnects may have lost it without this side noticing. */
  async #dropSilent(endpoint: Endpoint): Promise<void> {
    if (!(await this.#probe(endpoint)) && endpoint.alive) this.#reset(endpoint);
  }

  async #probe(endpoint: Endpoint | undefined): Promise<boolean> {
    if (endpoint === undefined) return false;
    const pong = Promise.withResolvers<boolean>();
    endpoint.pongWaiters.push(pong.resolve);
    endpoint.transmit(() => endpoint.other.handshake.receive({ type: 'ping' }));
    return (await within(this.clock, probeTimeoutMs, pong.promise)) === true;
  }

  #denial(peer: NodeId, epoch?: number): string | undefined {
    if (!this.listening) return 'this node is stopping';
    return denialOf(peer, this.#excluded, this.#bans, this.#options.allow) ?? this.#turnedAway.detailFor(peer, epoch);
  }

  #refused(peer: NodeId | undefined, reason: string): void {
    this.#events.emit('refused', peer === undefined ? { reason } : { peer, reason });
  }

  async disconnect(peer: NodeId): Promise<void> {
    for (const endpoint of this.#endpointsOf(peer)) this.#closeConnection(endpoint);
  }

  hangUp(peer: NodeId): void {
    for (const endpoint of this.#endpointsOf(peer)) this.#reset(endpoint);
  }

  /** Ends the connection without a goodbye. As in TCP, the peer gets a reset if it can still be reached. */
  #reset(endpoint: Endpoint): void {
    endpoint.transmit(() => endpoint.other.network.#lost(endpoint.other, false));
    this.#lost(endpoint, false);
  }

  ban(peer: NodeId, forMs: number, reason: string): void {
    this.#bans.add(peer, forMs);
    this.#refused(peer, `banned: ${reason}`);
    for (const endpoint of this.#endpointsOf(peer)) this.#closeConnection(endpoint);
  }

  exclude(peer: NodeId): void {
    this.#excluded.add(peer);
    for (const endpoint of [...this.#endpoints]) if (endpoint.peer === peer) this.#reset(endpoint);
  }

  turnAway(peer: NodeId, epoch: number, detail: string): void {
    this.#turnedAway.add(peer, epoch, detail);
    for (const endpoint of this.#endpointsOf(peer)) this.#closeConnection(endpoint);
  }

  setKeys(keys: readonly string[], holders?: ReadonlySet<NodeId>): void {
    this.#keys = keys;
    for (const endpoint of [...this.#endpoints]) if (holders?.has(endpoint.peer) === false) this.#reset(endpoint);
  }

  isConnected(peer: NodeId): boolean {
    return this.#liveEndpoint(peer) !== undefined;
  }

  /** Returns no peers, because the simulated network has no relays. */
  carriers(): readonly NodeId[] {
    return [];
  }

  relays(): readonly NodeId[] {
    return [];
  }

  isRelayed(): boolean {
    return false;
  }

  peers(): readonly NodeId[] {
    return [...new Set([...this.#endpoints].filter((each) => each.handshake.admitted).map((each) => each.peer))];
  }

  progress(peer: NodeId): number | undefined {
    if (!this.isConnected(peer)) return undefined;
    return this.#endpointsOf(peer).reduce((sum, { arrived }) => sum + arrived, 0);
  }

  #endpointsOf(peer: NodeId): readonly Endpoint[] {
    return [...this.#endpoints].filter((endpoint) => endpoint.peer === peer && endpoint.handshake.admitted);
  }

  #liveEndpoint(peer: NodeId): Endpoint | undefined {
    for (const endpoint of this.#endpoints) if (endpoint.peer === peer && endpoint.handshake.admitted) return endpoint;
    return undefined;
  }

  #closeConnection(endpoint: Endpoint): void {
    endpoint.transmit(() => endpoint.other.network.#lost(endpoint.other, true));
    this.#lost(endpoint, true);
  }

  /** Ends the connection on this side. */
  #lost(endpoint: Endpoint, graceful: boolean): void {
    if (!endpoint.alive) return;
    endpoint.alive = false;
    this.#endpoints.delete(endpoint);
    this.#links.delete(endpoint);
    const { peer } = endpoint;
    const error = graceful
      ? undefined
      : new QuorateError('PEER_UNREACHABLE', `The connection to ${peer} was lost.`, { peer });
    for (const channel of [...endpoint.channels]) channel.ended(error);
    for (const waiter of endpoint.pongWaiters.splice(0)) waiter(false);
    if (endpoint.handshake?.admitted === true && !this.isConnected(peer)) {
      this.#events.emit('peer:disconnected', { peer, graceful });
    }
  }

  /** Subjects the connection of a link to this machine's faults. Returns a function that closes it. */
  carryLink(endpoint: Endpoint): () => void {
    this.#links.add(endpoint);
    return () => {
      if (endpoint.alive) this.#closeConnection(endpoint);
    };
  }

  /** Breaks this side of the connections to the peers that `crosses` selects. Called by the world. */
  breakConnections(crosses: (peer: SimulatedNetwork) => boolean): void {
    for (const endpoint of [...this.#endpoints, ...this.#links]) {
      if (!crosses(endpoint.other.network)) continue;
      this.#world.runAt(this.process, () => this.#lost(endpoint, false));
    }
  }

  /** Silently drops all further traffic on existing connections to the selected peers. Called by the world. */
  forgetConnections(between: (peer: SimulatedNetwork) => boolean): void {
    for (const endpoint of [...this.#endpoints, ...this.#links]) {
      if (!between(endpoint.other.network)) continue;
      endpoint.forgotten = true;
      endpoint.other.forgotten = true;
    }
  }

  releaseStalled(): void {
    for (const endpoint of [...this.#endpoints, ...this.#links]) {
      endpoint.release();
      endpoint.other.release();
    }
  }

  resetByCrash(): void {
    for (const endpoint of [...this.#endpoints, ...this.#links]) {
      endpoint.transmit(() => endpoint.other.network.#lost(endpoint.other, false));
    }
  }

  // Channels.

  handle(protocol: string, limits: ChannelLimits, onChannel: (channel: Channel) => void): void {
    if (this.#state !== 'new') throw new Error('Handlers are set before start.');
    this.#protocols.handle(protocol, limits, onChannel);
  }

  async open(peer: NodeId, protocol: string, options: { signal?: AbortSignal } = {}): Promise<Channel> {
    for (;;) {
      const endpoint = this.#liveEndpoint(peer);
      if (endpoint === undefined) throw notConnected(peer);
      try {
        return await this.#protocols.open(endpoint, protocol, endpoint.other.network.#protocols, options.signal);
      } catch (error) {
        if (endpoint.alive || options.signal?.aborted === true) throw error;
      }
    }
  }

  // Broadcast.

  subscribe(topic: string, maxBytes: number, validate: TopicValidator): void {
    if (this.#state !== 'new') throw new Error('Topics are set before start.');
    this.#flood.subscribe(topic, maxBytes, validate);
  }

  async publish(topic: string, data: Uint8Array): Promise<void> {
    if (!this.listening) throw stopped();
    this.#flood.publish(topic, data);
  }

  *#neighbours(): Iterable<Neighbour> {
    for (const peer of this.peers()) {
      const endpoint = this.#liveEndpoint(peer);
      if (endpoint === undefined) continue;
      yield {
        peer,
        transmit: (deliver, delays) => endpoint.transmitLoose(() => deliver(endpoint.other.network.#flood), delays),
      };
    }
  }
}

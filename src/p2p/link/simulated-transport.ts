/** The links of a simulated node. They suffer the same partitions, crashes and delays as its other connections. */
import { Deadline, firstOf, untilAborted } from '../../base/runtime/waiting.ts';
import { type ChannelReceiver, connectTimeoutMs, type NetworkCounters } from '../network.ts';
import { refused, stopped, unanswered, undialable, unreachable } from '../network-errors.ts';
import { connectEndpoints, type Endpoint } from '../simulated/connection.ts';
import type { NodeEnvironment } from '../simulated/medium.ts';
import type { SimulatedNetwork } from '../simulated/network.ts';
import type { Beacon, BeaconParts, Destination, Entrance, Tunnel } from './lan.ts';
import { SimulatedBeacon } from './simulated-beacon.ts';
import { type LineLimits, SimulatedLine } from './simulated-line.ts';
import type { LinkConnection, LinkTransport } from './transport.ts';
import { Tunnels } from './tunnels.ts';

const listeners = new WeakMap<SimulatedNetwork, SimulatedLinkTransport>();

export class SimulatedLinkTransport implements LinkTransport {
  readonly counters: NetworkCounters = { bytesSent: 0, bytesReceived: 0 };
  readonly #world: NodeEnvironment<SimulatedNetwork>;
  readonly #node: SimulatedNetwork;
  readonly #limits: () => LineLimits;
  readonly #connections = new Set<LinkConnection>();
  readonly #stopping = new AbortController();
  readonly #tunnels: Tunnels;
  #onConnection: ((connection: LinkConnection) => void) | undefined;

  /** The network of `node` need not be started. */
  constructor(world: NodeEnvironment<SimulatedNetwork>, node: SimulatedNetwork, limits = (): LineLimits => ({})) {
    this.#limits = limits;
    this.#world = world;
    this.#node = node;
    this.#tunnels = new Tunnels(node.clock, (length) => node.rng.bytes(length));
  }

  /** A simulated machine has one address, whichever are given. */
  async listen(_addresses: readonly string[], onConnection: (connection: LinkConnection) => void): Promise<void> {
    this.#onConnection = onConnection;
    listeners.set(this.#node, this);
  }

  addresses(): readonly string[] {
    return this.#onConnection === undefined ? [] : [addressOf(this.#node)];
  }

  beacon(parts: BeaconParts): Beacon {
    const host = { world: this.#world, node: this.#node, counters: this.counters, addresses: () => this.addresses() };
    return new SimulatedBeacon(host, parts);
  }

  async dial(address: string, signal?: AbortSignal): Promise<LinkConnection> {
    using deadline = this.#deadlineFor(address);
    const target = await this.#reach(address, firstOf(signal, deadline.signal, this.#stopping.signal));
    const listener = listenerAt(address, target);
    const [ours, theirs, endpoint] = this.#pair(listener, this.#node.rng.bytes(32));
    endpoint.transmit(() => listener.#onConnection?.(theirs));
    return ours;
  }

  offerTunnel(to: Destination): Tunnel | undefined {
    return this.#tunnels.offer(to);
  }

  /** Joins two connections at the sharer, so each hop has its own faults. */
  async dialThrough(entrance: Entrance, address: string, signal?: AbortSignal): Promise<LinkConnection> {
    using deadline = this.#deadlineFor(address);
    const over = firstOf(signal, deadline.signal, this.#stopping.signal);
    const sharer = listenerAt(entrance.address, await this.#reach(entrance.address, over));
    const tunnel = sharer.#tunnels.redeem(entrance.ticket);
    if (tunnel === undefined) throw unreachable(address, `${entrance.address} does not accept the ticket`);
    const far = await sharer.dial(tunnel.to.address, firstOf(over, tunnel.ended)).catch((error: unknown) => {
      tunnel.close();
      over.throwIfAborted();
      throw unreachable(address, `${entrance.address} could not connect to it`, error);
    });
    const [ours, near] = this.#pair(sharer, far.binding);
    for (const [from, to] of [[near, far] as const, [far, near] as const]) {
      from.listen({ onFrame: (frame) => to.send(frame), onClose: tunnel.close });
      tunnel.ended.addEventListener('abort', () => from.close());
      if (tunnel.ended.aborted) from.close();
    }
    return ours;
  }

  #deadlineFor(address: string): Deadline {
    const late = (): Error => unanswered(address, `no answer within ${connectTimeoutMs} ms`);
    return new Deadline(this.#node.clock, connectTimeoutMs, late);
  }

  #reach(address: string, signal: AbortSignal): Promise<SimulatedNetwork> {
    const host = /^\/memory\/([^/]+)/.exec(address)?.[1];
    if (host === undefined) throw undialable(address);
    return untilAborted(this.#roundTrip(host), signal);
  }

  #pair(listener: SimulatedLinkTransport, binding: Uint8Array): Pair {
    const endpoint = connectEndpoints(this.#world, this.#node, listener.#node);
    const limits = (): LineLimits => ({ ...listener.#limits(), ...this.#limits() });
    const ours = this.#connect(endpoint, binding, limits);
    const theirs = listener.#connect(endpoint.other, binding, limits);
    ours.other = theirs;
    theirs.other = ours;
    return [ours, theirs, endpoint];
  }

  #connect(endpoint: Endpoint<SimulatedNetwork>, binding: Uint8Array, limits: () => LineLimits): SimulatedConnection {
    const close = this.#node.carryLink(endpoint);
    const line = new SimulatedLine(this.#world, limits, () => this.#world.schedule(0, this.#node.process, close));
    return new SimulatedConnection({ endpoint, binding, line, close }, this.counters, this.#connections);
  }

  /** Resolves with the machine at a host when it has answered, which may be never. */
  #roundTrip(host: string): Promise<SimulatedNetwork> {
    const world = this.#world;
    const node = this.#node;
    return new Promise((resolve) => {
      const target = world.machineAt(host);
      if (target === undefined || world.blocked(node, target) || world.blocked(target, node)) return;
      world.schedule(world.delay(node, target) + world.delay(target, node), node.process, () => resolve(target));
    });
  }

  async stop(): Promise<void> {
    if (listeners.get(this.#node) === this) listeners.delete(this.#node);
    this.#onConnection = undefined;
    this.#stopping.abort(stopped());
    this.#tunnels.closeAll();
    for (const connection of this.#connections) connection.close();
  }
}

type Pair = [ours: SimulatedConnection, theirs: SimulatedConnection, Endpoint<SimulatedNetwork>];

function listenerAt(address: string, machine: SimulatedNetwork): SimulatedLinkTransport {
  const listener = listeners.get(machine);
  if (listener === undefined || machine.process.state === 'crashed') throw refused(address);
  return listener;
}

const addressOf = ({ host }: SimulatedNetwork): string => `/memory/${host}`;

interface ConnectionParts {
  readonly endpoint: Endpoint<SimulatedNetwork>;
  readonly binding: Uint8Array;
  readonly line: SimulatedLine;
  readonly close: () => void;
}

class SimulatedConnection implements LinkConnection {
  readonly binding: Uint8Array;
  readonly isOutbound: boolean;
  readonly close: () => void;
  other!: SimulatedConnection;
  readonly #endpoint: Endpoint<SimulatedNetwork>;
  readonly #line: SimulatedLine;
  readonly #counters: NetworkCounters;
  #receiver: ChannelReceiver | undefined;

  constructor(
    { endpoint, binding, line, close }: ConnectionParts,
    counters: NetworkCounters,
    open: Set<LinkConnection>,
  ) {
    this.binding = binding;
    this.isOutbound = endpoint.outbound;
    this.close = () => line.carry(0, close);
    this.#line = line;
    this.#endpoint = endpoint;
    this.#counters = counters;
    open.add(this);
    endpoint.channels.add({
      protocol: 'link',
      inbound: !endpoint.outbound,
      ended: (error) => {
        open.delete(this);
        this.#receiver?.onClose(error);
      },
    });
  }

  listen(receiver: ChannelReceiver): void {
    this.#receiver = receiver;
  }

  send(frame: Uint8Array): void {
    if (!this.#endpoint.alive || this.#endpoint.network.process.state === 'crashed') return;
    this.#counters.bytesSent += frame.length;
    const arrive = (): void => {
      this.other.#counters.bytesReceived += frame.length;
      this.other.#receiver?.onFrame(frame);
    };
    this.#line.carry(frame.length, () => this.#endpoint.transmit(arrive));
  }

  admit(): void {
    // A simulated listener evicts no connection.
  }
}

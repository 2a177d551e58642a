/** Dials addresses. Concurrent callers share one dial per address, and a failure becomes one coded error. */

import { lookup } from 'node:dns/promises';
import type { Connection } from '@libp2p/interface';
import { tryGetNetConfig } from '@libp2p/utils';
import { CODE_P2P, type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { relayOf } from '../../base/identity/relayed-address.ts';
import { subnetOf } from '../../base/identity/subnet.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { Emitter } from '../../base/runtime/emitter.ts';
import { Deadline, untilAborted } from '../../base/runtime/waiting.ts';
import { refusalError } from '../handshake/hello.ts';
import { DialBackoff } from '../limits/dial-backoff.ts';
import type { ConnectOptions, NetworkEvents } from '../network.ts';
import { ownAddress, stalled, unanswered, unreachable } from '../network-errors.ts';
import { dialError, inBackoff, isOwnKey } from './dial-error.ts';
import { networkOf } from './inbound-gate.ts';
import { SelfDials } from './self-dials.ts';
import type { Sessions } from './sessions.ts';
import { DialFailure } from './transport.ts';

export interface DialerPort {
  readonly clock: Clock;
  readonly self: NodeId;
  readonly keyed: boolean;
  readonly sessions: Sessions;
  readonly events: Emitter<NetworkEvents>;
  ownAddresses(): readonly string[];
  dial(address: Multiaddr, signal: AbortSignal): Promise<Connection>;
  /** Returns why a peer may not be connected; undefined when it may. */
  denial(peer: NodeId): string | undefined;
}

export class Dialer {
  readonly #port: DialerPort;
  readonly #dials = new Map<string, Promise<NodeId>>();
  /** The peer that last answered at each address. While that peer is connected, the address need not be dialled. */
  readonly #known = new Map<string, NodeId>();
  readonly #backoff: DialBackoff;
  readonly #selfDials: SelfDials;

  constructor(port: DialerPort) {
    this.#port = port;
    this.#backoff = new DialBackoff(port.clock);
    this.#selfDials = new SelfDials(port.clock);
  }

  /** Records that the peer was found at `address`. Either side may have dialled. */
  onReached(address: Multiaddr, peer: NodeId | undefined): void {
    this.#backoff.onReached(networkOf(address), peer);
  }

  /** Handles a failed inbound handshake. Returns true if the other end has this node's key, or is this node itself. */
  onInboundFailure(error: unknown): boolean {
    const isExplained = this.#selfDials.inboundFailed();
    if (!isOwnKey(error)) return false;
    if (!isExplained && this.#dials.size === 0) this.#reportOwnKey("another process with this node's key dialled it");
    return true;
  }

  #reportOwnKey(what: string): void {
    const reason = `IDENTITY_IN_USE: ${what}`;
    this.#port.events.emit('refused', { peer: this.#port.self, reason, code: 'IDENTITY_IN_USE', by: 'us' });
  }

  async connect(address: string, options: ConnectOptions): Promise<NodeId> {
    const target = parse(address);
    options.signal?.throwIfAborted();
    const own = this.#port.ownAddresses().map((each) => each.slice(0, each.lastIndexOf('/p2p/')));
    if (own.includes(withoutPeer(target).toString())) throw ownAddress(address);
    const named = peerOf(target);
    const peer = named ?? this.#known.get(address);
    const { sessions } = this.#port;
    const sparesRelay = named !== undefined && sessions.isRelayed(named) && relayOf(address) === undefined;
    if (peer !== undefined && sessions.isConnected(peer) && !sparesRelay) return peer;
    // Refuse only a peer that the address names. The peer that last answered there may have been replaced.
    const denial = named === undefined ? undefined : this.#port.denial(named);
    if (denial !== undefined) throw refusalError('NOT_ALLOWED', denial, 'us', address);
    const dial = this.#dials.getOrInsertComputed(address, () =>
      this.#dial(target, address, options).finally(() => this.#dials.delete(address)),
    );
    return untilAborted(dial, options.signal);
  }

  async #dial(target: Multiaddr, address: string, options: ConnectOptions): Promise<NodeId> {
    const { timeoutMs, configured, paced } = options;
    const late = () => unanswered(address, `no answer within ${timeoutMs} ms`);
    using timeout = new Deadline(this.#port.clock, timeoutMs, late);
    if (configured !== true && paced !== true) {
      const host = await untilAborted(hostOf(target), timeout.signal);
      if (!this.#backoff.begin(host, peerOf(target))) throw inBackoff(address);
    }
    const reached = this.#reach(target, address, timeout.signal);
    const peer = peerOf(target);
    return await (peer === undefined || relayOf(address) === undefined ? reached : this.#orDialledBack(peer, reached));
  }

  async #reach(target: Multiaddr, address: string, signal: AbortSignal): Promise<NodeId> {
    return await this.#handshake(await this.#connection(target, address, signal), address, signal);
  }

  /** Resolves when `reached` does, or when the peer connects directly instead of through the relay (relays.ts). */
  async #orDialledBack(peer: NodeId, reached: Promise<NodeId>): Promise<NodeId> {
    const over = new AbortController();
    try {
      return await Promise.race([reached, this.#whenConnected(peer, over.signal).then(() => peer)]);
    } finally {
      over.abort();
    }
  }

  async #connection(target: Multiaddr, address: string, signal: AbortSignal): Promise<Connection> {
    const begun = this.#port.clock.now();
    try {
      return await this.#port.dial(target, signal);
    } catch (cause) {
      if (signal.aborted && !isOwnKey(cause)) {
        throw cause instanceof DialFailure && cause.connection?.bytesRead ? stalled(address) : signal.reason;
      }
      const reachedOurselves = isOwnKey(cause) && (await this.#selfDials.explain(begun));
      const { keyed, self } = this.#port;
      const error = dialError(cause, { address, keyed, self, reachedOurselves });
      if (error.code === 'IDENTITY_IN_USE') this.#reportOwnKey(`the node at ${address} has this node's key`);
      if (reachedOurselves) this.onReached(target, peerOf(target));
      throw error;
    }
  }

  async #handshake(connection: Connection, address: string, signal: AbortSignal): Promise<NodeId> {
    const session = this.#port.sessions.of(connection);
    if (session === undefined) throw unreachable(address, 'the connection closed at once');
    const giveUp = (): void => {
      if (!session.handshake.settled) session.abort('the dial took too long');
    };
    if (signal.aborted) giveUp();
    else signal.addEventListener('abort', giveUp, { once: true });
    const outcome = await session.outcome;
    signal.removeEventListener('abort', giveUp);
    switch (outcome.type) {
      case 'admitted':
        this.#remember(address, session.peer);
        return session.peer;
      case 'refused':
        if (outcome.code !== 'DUPLICATE') throw refusalError(outcome.code, outcome.detail, outcome.by, address);
        await this.#whenConnected(session.peer, signal);
        return session.peer;
      case 'lost':
        if (this.#port.sessions.isConnected(session.peer)) return session.peer;
        throw signal.aborted ? stalled(address) : unreachable(address, outcome.why);
    }
  }

  /** Resolves when the peer is connected, by any connection; rejects when the signal aborts. */
  #whenConnected(peer: NodeId, signal: AbortSignal): Promise<void> {
    if (this.#port.sessions.isConnected(peer)) return Promise.resolve();
    const connected = Promise.withResolvers<void>();
    const unsubscribe = this.#port.events.on('peer:connected', (event) => {
      if (event.peer === peer) connected.resolve();
    });
    return untilAborted(connected.promise, signal).finally(unsubscribe);
  }

  #remember(address: string, peer: NodeId): void {
    if (this.#known.size >= 1_024) this.#known.clear();
    this.#known.set(address, peer);
  }
}

function parse(address: string): Multiaddr {
  try {
    return multiaddr(address);
  } catch (cause) {
    const message = `"${address}" is not a valid address. Addresses look like /ip4/192.0.2.1/tcp/4001 or /dns4/node.example/tcp/4001/p2p/12D3KooW….`;
    throw new QuorateError('INVALID_ARGUMENT', message, { address }, { cause });
  }
}

/** Returns the host of an address. A name is resolved first, because many names can point to one host. */
async function hostOf(address: Multiaddr): Promise<string> {
  const { type, host } = tryGetNetConfig(address) ?? {};
  if (host === undefined || type === 'ip4' || type === 'ip6') return networkOf(address);
  // biome-ignore lint/plugin/no-swallowed-errors: a page cannot look up names, and the dial reports any other failure.
  try {
    return subnetOf((await lookup(host)).address);
  } catch {
    return host;
  }
}

export function withoutPeer(address: Multiaddr): Multiaddr {
  return address.decapsulateCode(CODE_P2P);
}

function peerOf(address: Multiaddr): NodeId | undefined {
  return address.getComponents().findLast((component) => component.code === CODE_P2P)?.value as NodeId | undefined;
}

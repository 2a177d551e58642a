/**
 * Links over libp2p's TCP and WebSocket transports. This class takes the place of libp2p's upgrader, so there is no
 * muxer, peer store or registrar: no other protocol exists on these connections, and each costs little memory.
 */
import type { Connection, Listener, MultiaddrConnection, Transport, Upgrader } from '@libp2p/interface';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import { asMultiaddr } from '../../base/addresses.ts';
import { attempt, codeOf, isSystemError } from '../../base/catching.ts';
import { asError, messageOf, QuorateError, readable } from '../../base/errors.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import { Deadline, within } from '../../base/runtime/waiting.ts';
import { ConnectionTracker, GuardedConnection } from '../libp2p/connection.ts';
import { InboundGate } from '../libp2p/inbound-gate.ts';
import { silent } from '../libp2p/silent-log.ts';
import { tcpTransport, webSocketTransport } from '../libp2p/stock-transports.ts';
import type { TransportFactory } from '../libp2p/transport.ts';
import type { NetworkCounters } from '../network.ts';
import { refused, stopped, unanswered, undialable, unreachable } from '../network-errors.ts';
import { Libp2pLinkConnection } from './libp2p-connection.ts';
import { NotALinkListener, secure } from './securing.ts';
import type { LinkConnection, LinkTransport } from './transport.ts';

/**
 * The time to open and encrypt a connection of a link. After that, the site tries again.
 * @limit Links
 */
const secureTimeoutMs = 10_000;
/** How long a listener may wait for its connections when it closes. */
const closeTimeoutMs = 1_000;

type Components = Parameters<TransportFactory>[0];
/** The two transports use no other component. */
const components: Partial<Components> = { logger: { forComponent: () => silent } };

export class Libp2pLinkTransport implements LinkTransport {
  readonly #runtime: Pick<Runtime, 'clock' | 'onError'>;
  readonly #transports = [tcpTransport, webSocketTransport].map((create) => create(components as Components));
  readonly #tracker = new ConnectionTracker();
  readonly #gate: InboundGate;
  /** Each listener, with the addresses that it last reported. */
  readonly #listeners = new Map<Listener, readonly Multiaddr[]>();
  readonly #dials = new Set<AbortController>();
  #isStopped = false;

  constructor(runtime: Pick<Runtime, 'clock' | 'onError'>) {
    this.#runtime = runtime;
    this.#gate = new InboundGate(runtime.clock);
  }

  get counters(): NetworkCounters {
    return { bytesSent: this.#tracker.total('bytesWritten'), bytesReceived: this.#tracker.total('bytesRead') };
  }

  async listen(addresses: readonly string[], onConnection: (connection: LinkConnection) => void): Promise<void> {
    const upgrader = { upgradeInbound: (raw, _options) => this.#accept(raw, onConnection) } as Upgrader;
    for (const address of addresses) {
      try {
        const found = this.#transportFor(address, 'listenFilter');
        if (found === undefined) throw new Error('it is neither a TCP nor a ws:// address');
        const listener = found.transport.createListener({ upgrader });
        await listener.listen(found.address);
        this.#listeners.set(listener, []);
        if (this.#isStopped) return await this.stop();
      } catch (error) {
        await this.stop();
        throw listenError(address, error);
      }
    }
  }

  addresses(): readonly string[] {
    for (const [listener, known] of this.#listeners) {
      // Listing the interfaces needs a free file descriptor and, on Linux, netlink.
      this.#listeners.set(listener, attempt(() => listener.getAddrs(), isSystemError) ?? known);
    }
    return [...this.#listeners.values()].flat().map(String);
  }

  /** If this rejects, the listener aborts the connection. */
  async #accept(raw: MultiaddrConnection, onConnection: (connection: LinkConnection) => void): Promise<void> {
    const { clock, onError } = this.#runtime;
    const leave = this.#gate.enter(raw.remoteAddr, (reason) => raw.abort(reason));
    raw.addEventListener('close', leave);
    using deadline = new Deadline(clock, secureTimeoutMs);
    const connection = new Libp2pLinkConnection(await secure(this.#guard(raw), deadline.signal), clock, leave);
    try {
      onConnection(connection);
    } catch (error) {
      connection.close();
      onError(error, 'accepting a link');
    }
  }

  async dial(address: string, signal?: AbortSignal): Promise<LinkConnection> {
    const { clock } = this.#runtime;
    signal?.throwIfAborted();
    if (this.#isStopped) throw stopped();
    const found = this.#transportFor(address, 'dialFilter');
    if (found === undefined) throw undialable(address);
    // The transport gets a signal that ends with the dial. TCP would destroy a healthy socket if it aborted later.
    const late = (): Error => unanswered(address, `no answer within ${secureTimeoutMs} ms`);
    using dial = new Deadline(clock, secureTimeoutMs, late);
    const giveUp = (): void => dial.abort(signal?.reason);
    signal?.addEventListener('abort', giveUp);
    this.#dials.add(dial);
    let below: GuardedConnection | undefined;
    try {
      below = await this.#connect(found.transport, found.address, dial.signal);
      return new Libp2pLinkConnection(await secure(below, dial.signal), clock, () => undefined);
    } catch (error) {
      below?.abort(asError(error));
      throw dial.signal.aborted ? dial.signal.reason : dialError(address, error, below);
    } finally {
      signal?.removeEventListener('abort', giveUp);
      this.#dials.delete(dial);
    }
  }

  /** A transport resolves with whatever its upgrader returns. */
  async #connect(transport: Transport, address: Multiaddr, signal: AbortSignal): Promise<GuardedConnection> {
    const upgrader: Partial<Upgrader> = { upgradeOutbound: async (raw) => this.#guard(raw) as unknown as Connection };
    return (await transport.dial(address, { signal, upgrader: upgrader as Upgrader })) as unknown as GuardedConnection;
  }

  #guard(raw: MultiaddrConnection): GuardedConnection {
    const connection = new GuardedConnection(raw, 'header');
    this.#tracker.add(connection);
    return connection;
  }

  #transportFor(
    typed: string,
    filter: 'dialFilter' | 'listenFilter',
  ): { readonly transport: Transport; readonly address: Multiaddr } | undefined {
    const address = readable(() => multiaddr(asMultiaddr(typed)));
    if (address === undefined) return undefined;
    const transport = this.#transports.find((one) => one[filter]([address]).length > 0);
    return transport && { transport, address };
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const dial of this.#dials) dial.abort(stopped());
    const closing = [...this.#listeners.keys()].map((listener) => listener.close());
    this.#listeners.clear();
    this.#tracker.destroyAll();
    await within(this.#runtime.clock, closeTimeoutMs, Promise.all(closing));
  }
}

function dialError(address: string, cause: unknown, connection: GuardedConnection | undefined): QuorateError {
  if (connection === undefined) {
    return codeOf(cause) === 'ECONNREFUSED' ? refused(address, cause) : unanswered(address, messageOf(cause), cause);
  }
  if (cause instanceof NotALinkListener || connection.hasWrongOpening) {
    return unreachable(address, 'what listens there does not accept links; use the address in acceptLinks of the hub');
  }
  return unreachable(address, `the connection could not be secured (${messageOf(cause)})`, cause);
}

function listenError(address: string, cause: unknown): QuorateError {
  const data = { listen: [address] };
  if (codeOf(cause) === 'EADDRINUSE') {
    const text = `Cannot accept links on ${address}: the port is in use. Choose another one for acceptLinks, which must also differ from that of listen.`;
    return new QuorateError('PORT_IN_USE', text, data);
  }
  const text = `Cannot accept links on ${address}: ${messageOf(cause)}. Give acceptLinks an address of this machine, such as 0.0.0.0:4710 or ws://0.0.0.0:4711.`;
  return new QuorateError('INVALID_OPTIONS', text, data, { cause });
}

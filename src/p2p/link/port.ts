/** The ports on which links are accepted. The first bytes tell a site from a load balancer's check, or a tunnel. */
import type { IncomingMessage } from 'node:http';
import type { Listener, MultiaddrConnection, StreamMessageEvent, Upgrader } from '@libp2p/interface';
import { CODE_WS, type Multiaddr } from '@multiformats/multiaddr';
import { attempt, isSystemError } from '../../base/catching.ts';
import { type Clock, pause } from '../../base/runtime/clock.ts';
import { Deadline, untilAborted, within } from '../../base/runtime/waiting.ts';
import { PendingConnections } from '../handshake/pending-connections.ts';
import { arrivalBurst, arrivalsPerSecond, networkOf } from '../libp2p/inbound-gate.ts';
import { setReading } from '../libp2p/message-streams.ts';
import { multistreamHeader } from '../libp2p/opening.ts';
import type { Target } from '../libp2p/outbound.ts';
import { silent } from '../libp2p/silent-log.ts';
import { tcpTransport } from '../libp2p/stock-transports.ts';
import type { TransportFactory } from '../libp2p/transport.ts';
import type { WebSocketAcceptor } from '../libp2p/web-socket-listener.ts';
import { Allowances } from '../limits/allowance.ts';
import { type Endpoint, endpointOf } from '../sockets/endpoint.ts';
import { responseWith } from '../sockets/http-head.ts';
import type { ListeningPlace } from './beacon-packets.ts';
import type { TunnelParts } from './serve-tunnel.ts';

/**
 * The time that a hub gives a new connection of a link to become encrypted. After that, it is closed.
 * @limit Links
 */
const secureTimeoutMs = 30_000;
/** How long a site may wait for its turn behind others of its address: half of the time for which it waits by default. */
const maxTurnMs = 5_000;
/** How long a listener may wait for its connections when it closes. */
const closeTimeoutMs = 1_000;

type Components = Parameters<TransportFactory>[0];
/** The transport uses no other component. */
const components: Partial<Components> = { logger: { forComponent: () => silent } };

interface PortParts extends TunnelParts {
  readonly clock: Clock;
  canAdmit(): Promise<boolean>;
  /** Secures the connection of a site. Until `admit` is called, it can be evicted to make room for others. */
  onSite(raw: MultiaddrConnection, admit: () => void, signal: AbortSignal): Promise<void>;
}

interface Port extends Omit<ListeningPlace, 'port'> {
  readonly listener: Listener;
  /** The addresses that the listener last reported. */
  known: readonly Multiaddr[];
}

export class LinkPorts {
  readonly #parts: PortParts;
  readonly #pending: PendingConnections;
  readonly #arrivals: Allowances<string>;
  readonly #ports: Port[] = [];
  #acceptor: Promise<WebSocketAcceptor> | undefined;

  constructor(parts: PortParts) {
    this.#parts = parts;
    this.#pending = new PendingConnections(parts.clock);
    this.#arrivals = new Allowances(parts.clock, arrivalsPerSecond, arrivalBurst);
  }

  async open({ address, endpoint }: Target): Promise<void> {
    const upgrader = { upgradeInbound: (raw, _options) => this.#accept(raw, endpoint) } as Upgrader;
    const listener = tcpTransport(components as Components).createListener({ upgrader });
    const tcp = address.decapsulateCode(CODE_WS);
    await listener.listen(tcp);
    this.#ports.push({ listener, host: endpoint.host, suffix: String(address).slice(String(tcp).length), known: [] });
  }

  addresses(): string[] {
    return this.#ports.flatMap((port) => addressesOf(port).map((address) => `${address}${port.suffix}`));
  }

  /** Returns the listeners with port 0 resolved, but not their wildcards. */
  places(): ListeningPlace[] {
    return this.#ports.flatMap((port) => {
      const [address] = port.known.length > 0 ? port.known : addressesOf(port);
      const bound = address && endpointOf(address);
      return bound === undefined ? [] : [{ host: port.host, port: bound.port, suffix: port.suffix }];
    });
  }

  async close(): Promise<void> {
    const closing = this.#ports.splice(0).map(({ listener }) => listener.close());
    await within(this.#parts.clock, closeTimeoutMs, Promise.all(closing));
  }

  /** If this rejects, the listener aborts the connection, and logs nothing. That is also how a check ends. */
  async #accept(tcp: MultiaddrConnection, endpoint: Endpoint): Promise<void> {
    const origin = networkOf(tcp.remoteAddr);
    const leave = this.#pending.enter(origin, () => tcp.abort(tooMany()));
    if (leave === undefined) throw tooMany();
    tcp.addEventListener('close', leave);
    using deadline = new Deadline(this.#parts.clock, secureTimeoutMs);
    const onClose = (): void => deadline.abort();
    tcp.addEventListener('close', onClose);
    const { signal } = deadline;
    const first = await peek(tcp, signal);
    // A port that expects no ticket, such as a hub's, refuses `CONNECT` like any other unknown method.
    if (String.fromCharCode(first) === 'C' && this.#parts.tunnels.hasUnused)
      return (await import('./serve-tunnel.ts')).serveTunnel(this.#parts, tcp, leave, signal);
    const isPlain = first === multistreamHeader[0] && endpoint.scheme === 'tcp';
    if (!isPlain && !/[A-Z]/.test(String.fromCharCode(first))) {
      // No method of HTTP begins so. This answer shows a site at once that its address has the wrong scheme.
      tcp.send(Buffer.from(responseWith('400 Bad Request')));
      await tcp.close({ signal });
      throw new Error('The peer did not ask for a link.');
    }
    const raw = isPlain ? tcp : await this.#serveHttp(tcp, endpoint, signal);
    // What a stranger sends while it waits stays in the kernel.
    setReading(raw, 'pause');
    await this.#awaitTurn(origin, signal);
    setReading(raw, 'resume');
    await this.#parts.onSite(raw, leave, signal);
    tcp.removeEventListener('close', onClose);
  }

  /** Resolves only if the request has become a WebSocket, and that has brought data. */
  async #serveHttp(tcp: MultiaddrConnection, endpoint: Endpoint, signal: AbortSignal): Promise<MultiaddrConnection> {
    this.#acceptor ??= import('../libp2p/web-socket-listener.ts').then((module) => new module.WebSocketAcceptor());
    const acceptor = await this.#acceptor;
    signal.throwIfAborted();
    const webSocket = acceptor.accept(tcp, {
      timeoutMs: secureTimeoutMs,
      answer: (request) => this.#statusFor(request, endpoint).then((status) => status && responseWith(status)),
    });
    await peek(webSocket, signal);
    return webSocket;
  }

  /** Resolves with undefined for a request that may become a WebSocket. */
  async #statusFor(request: IncomingMessage | undefined, { scheme, path }: Endpoint): Promise<string | undefined> {
    if (request === undefined) return '400 Bad Request';
    const { method = '', url = '', headers } = request;
    if ('sec-websocket-key' in headers) {
      if (scheme === 'tcp' || (path !== undefined && routeOf(path) !== routeOf(url))) return '404 Not Found';
      return headers.upgrade === undefined ? '426 Upgrade Required' : undefined;
    }
    if (!['GET', 'HEAD', 'OPTIONS'].includes(method)) return '400 Bad Request';
    // A restart would not bring back lost validators, so a check of liveness passes without them.
    return routeOf(url) === '/livez' || (await this.#parts.canAdmit()) ? '200 OK' : '503 Service Unavailable';
  }

  /** Paces the costly handshakes. They queue, because a whole fleet may come from the address of one load balancer. */
  async #awaitTurn(origin: string, signal: AbortSignal): Promise<void> {
    const arrivals = this.#arrivals.of(origin);
    const waitMs = arrivals.waitFor(1);
    if (waitMs > maxTurnMs) throw tooMany();
    arrivals.take(1);
    if (waitMs > 0) await pause(this.#parts.clock, waitMs, signal);
  }
}

function addressesOf(port: Port): readonly Multiaddr[] {
  // Listing the interfaces needs a free file descriptor and, on Linux, netlink.
  port.known = attempt(() => port.listener.getAddrs(), isSystemError) ?? port.known;
  return port.known;
}

const tooMany = (): Error => new Error('too many connections are waiting for the handshake');

const routeOf = (url: string): string => url.replace(/\/?(\?.*)?$/, '');

/** Resolves with the first byte, and leaves it for the next reader. */
function peek(connection: MultiaddrConnection, signal: AbortSignal): Promise<number> {
  const first = new Promise<number>((resolve) => {
    const onMessage = ({ data }: StreamMessageEvent): void => {
      connection.removeEventListener('message', onMessage);
      connection.unshift(data);
      resolve(data.subarray(0, 1)[0] as number);
    };
    connection.addEventListener('message', onMessage);
  });
  return untilAborted(first, signal);
}

/** Quorate's libp2p transport. It dials and listens on TCP and WebSockets, and checks each connection's first bytes. */
import { once } from 'node:events';
import { connect, createServer, type Server, Socket } from 'node:net';
import {
  type ComponentLogger,
  type Connection,
  type CreateListenerOptions,
  type DialTransportOptions,
  type Listener,
  type ListenerEvents,
  type Transport,
  TypedEventEmitter,
  transportSymbol,
  type Upgrader,
} from '@libp2p/interface';
import { getNetConfig, getThinWaistAddresses, ipPortToMultiaddr } from '@libp2p/utils';
import type { Multiaddr } from '@multiformats/multiaddr';
import { TCP, WebSockets, WebSocketsSecure } from '@multiformats/multiaddr-matcher';
import { asError, isQuorateError, messageOf } from '../../base/errors.ts';
import { relayOf } from '../../base/identity/relayed-address.ts';
import { connectTimeoutMs } from '../network.ts';
import { unanswered, undialable, unreachable } from '../network-errors.ts';
import { lookupOthers } from '../own-address.ts';
import { type ByteSocket, type ConnectionLedger, SocketConnection } from './connection.ts';
import { multistreamHeader, nonceBytes, startsLikeHeader } from './network-key.ts';
import { judgeEncryption } from './protocol-choice.ts';
import type { WebSocketAcceptor } from './web-socket.ts';

/** How long a connection may take to close after a network key mismatch. */
const farewellMs = 1_000;
/** The size of the accept queue. It must hold a burst of nodes that start together. */
const backlog = 1_024;

export interface TransportHooks {
  readonly ledger: ConnectionLedger;
  readonly keyed: boolean;
  /**
   * Called for each inbound connection. Returns a function to call when the connection is secured or has failed.
   * Throws to refuse the connection now, or calls `lose` to refuse it later.
   */
  onInbound(remoteAddr: Multiaddr, lose: (reason: Error) => void): () => void;
  /** Reaches a node through a relay. */
  relay(address: Multiaddr, signal: AbortSignal): Promise<ByteSocket>;
  /** An inbound connection failed before it was secured. */
  onInboundFailure(error: unknown, connection: SocketConnection | undefined): void;
}

/** The error of a failed dial, with its connection if there was one. */
export class DialFailure extends Error {
  readonly connection: SocketConnection | undefined;

  constructor(connection: SocketConnection | undefined, cause: unknown) {
    super(messageOf(cause), { cause });
    this.connection = connection;
  }
}

interface TransportComponents {
  readonly upgrader: Upgrader;
  readonly logger: ComponentLogger;
}

export class SocketTransport implements Transport {
  readonly [transportSymbol] = true;
  readonly [Symbol.toStringTag] = 'quorate';
  readonly #components: TransportComponents;
  readonly #hooks: TransportHooks;
  readonly #listeners: TcpListener[] = [];

  constructor(components: TransportComponents, hooks: TransportHooks) {
    this.#components = components;
    this.#hooks = hooks;
  }

  /** The current listen addresses. For a wildcard address, they follow the addresses of the host. */
  get listeningOn(): Multiaddr[] {
    return this.#listeners.flatMap((listener) => listener.getAddrs());
  }

  /** Why a listener has no addresses: the system has never listed the interfaces behind its wildcard address. */
  get listingError(): Error | undefined {
    return this.#listeners.map((listener) => listener.listingError).find((error) => error !== undefined);
  }

  /** Whether a listener failed because its port is taken. Libp2p passes on only the text of that error. */
  get isPortInUse(): boolean {
    return this.#listeners.some((listener) => listener.isPortInUse);
  }

  /** Does not accept `/wss`: a proxy must provide TLS for WebSockets. */
  listenFilter = (addresses: Multiaddr[]): Multiaddr[] =>
    addresses.filter((address) => TCP.exactMatch(address) || WebSockets.exactMatch(address));
  dialFilter = (addresses: Multiaddr[]): Multiaddr[] =>
    addresses.filter((address) => TCP.exactMatch(address) || isWebSocket(address) || isRelayed(address));

  /** Makes a new connection, secured and multiplexed, although there may be others with the peer. */
  async connect(address: Multiaddr, signal: AbortSignal): Promise<Connection> {
    if (this.dialFilter([address]).length === 0) throw undialable(address.toString());
    return this.dial(address, { signal, upgrader: this.#components.upgrader });
  }

  async dial(address: Multiaddr, options: DialTransportOptions): Promise<Connection> {
    const { signal, upgrader } = options;
    let connection: SocketConnection | undefined;
    try {
      const socket = await this.#reach(address, signal);
      connection = this.#connection(socket, 'outbound', address);
      return await upgrader.upgradeOutbound(connection, { ...options, skipProtection: !isTcp(socket) });
    } catch (error) {
      connection?.abort(asError(error));
      throw new DialFailure(connection, error);
    }
  }

  async #reach(address: Multiaddr, signal: AbortSignal): Promise<ByteSocket> {
    if (isRelayed(address)) return this.#hooks.relay(address, signal);
    if (!isWebSocket(address)) return connected(address, signal);
    const { connectWebSocket } = await import('./web-socket.ts');
    return connectWebSocket(address, signal);
  }

  createListener(_options: CreateListenerOptions): Listener {
    const listener = new TcpListener((tcp, acceptor, signal) => {
      const remoteAddr = remoteAddressOf(tcp);
      if (remoteAddr === undefined)
        tcp.destroy(); // The socket has already closed.
      else void this.accept(tcp, remoteAddr, signal, acceptor && (() => acceptor.enter(tcp)));
    });
    this.#listeners.push(listener);
    return listener;
  }

  /** Accepts an inbound connection. `prepare` first converts its socket, for example to a WebSocket. */
  async accept(
    base: ByteSocket,
    remoteAddr: Multiaddr,
    signal: AbortSignal,
    prepare?: () => Promise<ByteSocket>,
  ): Promise<void> {
    let connection: SocketConnection | undefined;
    let leave: (() => void) | undefined;
    try {
      leave = this.#hooks.onInbound(remoteAddr, (reason) => {
        if (connection === undefined) base.destroy();
        else connection.abort(reason);
      });
      const socket = prepare === undefined ? base : await prepare();
      connection = this.#connection(socket, 'inbound', remoteAddr);
      await this.#components.upgrader.upgradeInbound(connection, { signal, skipProtection: !isTcp(socket) });
    } catch (error) {
      this.#hooks.onInboundFailure(error, connection);
      if (connection === undefined) base.destroy();
      else connection.abort(asError(error));
    } finally {
      leave?.();
    }
  }

  #connection(socket: ByteSocket, direction: 'inbound' | 'outbound', remoteAddr: Multiaddr): SocketConnection {
    const log = this.#components.logger.forComponent('quorate:transport');
    const connection = new SocketConnection(socket, { direction, remoteAddr, log });
    // The bytes of a relayed connection are already counted on the connection to the relay.
    if (!isRelayed(remoteAddr)) this.#hooks.ledger.add(connection);
    const hasKey = this.#hooks.keyed && isTcp(socket);
    if (isTcp(socket)) this.#watchKey(connection, socket);
    if (direction === 'inbound' && !hasKey) watchEncryption(connection);
    return connection;
  }

  /** Ends a connection whose peer has a network key and this node has none, or the reverse. */
  #watchKey(connection: SocketConnection, tcp: Socket): void {
    const look = (chunk: Uint8Array): void => {
      connection.first = Buffer.concat([connection.first, chunk]).subarray(0, nonceBytes);
      if (connection.first.length >= nonceBytes) tcp.off('data', look);
      if (!this.#isWrong(connection.first)) return;
      connection.wrongKey = true;
      tcp.off('data', look);
      // The peer may be waiting for this node's first bytes. The header shows it that this node has no key.
      if (!this.#hooks.keyed && connection.direction === 'inbound') tcp.write(multistreamHeader);
      tcp.setTimeout(farewellMs, () => tcp.destroy());
      tcp.end();
    };
    tcp.on('data', look);
  }

  /** Detects a key mismatch. A peer with a key starts with a nonce, any other with the header. */
  #isWrong(first: Uint8Array): boolean {
    const header = startsLikeHeader(first);
    return this.#hooks.keyed ? header === true && first.length >= multistreamHeader.length : header === false;
  }
}

/**
 * Returns whether the socket is plain TCP, where a network key encrypts all bytes. On other transports only the hello
 * proves the key (handshake.ts), because a browser page has no such cipher.
 */
function isTcp(socket: ByteSocket): socket is Socket {
  return socket instanceof Socket;
}

function isWebSocket(address: Multiaddr): boolean {
  return WebSockets.exactMatch(address) || WebSocketsSecure.exactMatch(address);
}

function isRelayed(address: Multiaddr): boolean {
  return relayOf(address.toString()) !== undefined;
}

/** Returns the address of the other end; undefined when the connection is over. */
export function remoteAddressOf(socket: Pick<Socket, 'remoteAddress' | 'remotePort'>): Multiaddr | undefined {
  const { remoteAddress, remotePort } = socket;
  if (remoteAddress === undefined || remotePort === undefined) return undefined;
  // Node.js appends the interface to a link-local address (fe80::1%eth0). A multiaddr does not allow that suffix.
  return ipPortToMultiaddr(remoteAddress.replace(/%.*/, ''), remotePort);
}

/** Aborts the connection if the peer's encryption negotiation is not valid. */
function watchEncryption(connection: SocketConnection): void {
  const judge = judgeEncryption();
  const onData = (chunk: Uint8Array): void => {
    const verdict = judge(chunk);
    if (verdict !== undefined) connection.base.off('data', onData);
    // After a network key mismatch, `#watchKey` closes the connection in a way that the peer can diagnose.
    if (verdict === false && !connection.wrongKey) connection.abort(new Error('no encryption asked for'));
  };
  connection.base.on('data', onData);
}

/** Checks that the address accepts TCP connections, and disconnects immediately. */
export async function knock(address: Multiaddr, timeoutMs: number): Promise<void> {
  const signal = AbortSignal.timeout(timeoutMs);
  try {
    (await connected(address, signal)).destroy();
  } catch (error) {
    if (isQuorateError(error)) throw error;
    if (signal.aborted) throw unanswered(address.toString(), `no answer within ${timeoutMs} ms`);
    throw unreachable(address.toString(), messageOf(error), error);
  }
}

async function connected(address: Multiaddr, signal: AbortSignal): Promise<Socket> {
  signal.throwIfAborted();
  const { host, port } = getNetConfig(address);
  const socket = connect({ host, port: port as number, lookup: lookupOthers, noDelay: true, keepAlive: true });
  socket.setTimeout(connectTimeoutMs, () => socket.destroy(new Error(`no answer within ${connectTimeoutMs} ms`)));
  try {
    await once(socket, 'connect', { signal });
  } catch (error) {
    socket.destroy();
    throw error;
  }
  // From here on the failure detector decides when a peer is gone: idle connections are normal.
  socket.setTimeout(0);
  return socket;
}

class TcpListener extends TypedEventEmitter<ListenerEvents> implements Listener {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  isPortInUse = false;
  readonly #stopped = new AbortController();
  #address: Multiaddr | undefined;
  /** The addresses that the system listed last. */
  #listed: Multiaddr[] = [];
  #listingError: Error | undefined;
  /** Present when it listens for WebSockets. */
  #acceptor: WebSocketAcceptor | undefined;

  constructor(onSocket: (socket: Socket, acceptor: WebSocketAcceptor | undefined, signal: AbortSignal) => void) {
    super();
    this.#server = createServer({ noDelay: true, keepAlive: true }, (socket) => {
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
      onSocket(socket, this.#acceptor, this.#stopped.signal);
    });
  }

  async listen(address: Multiaddr): Promise<void> {
    const { type, host, port } = getNetConfig(address);
    if (isWebSocket(address)) this.#acceptor = new (await import('./web-socket.ts')).WebSocketAcceptor();
    this.#stopped.signal.throwIfAborted();
    // Workers of `node:cluster` share a port by default, so peers would reach one of them at random.
    this.#server.listen({ host, port: port as number, ipv6Only: type === 'ip6', backlog, exclusive: true });
    await once(this.#server, 'listening').catch((error: NodeJS.ErrnoException) => {
      this.isPortInUse = error.code === 'EADDRINUSE';
      throw error;
    });
    this.#server.on('error', (detail) => this.safeDispatchEvent('error', { detail }));
    this.#address = address;
    this.safeDispatchEvent('listening');
  }

  get listingError(): Error | undefined {
    return this.getAddrs().length === 0 ? this.#listingError : undefined;
  }

  /** Never throws, because libp2p calls it from a timer, where an exception would crash the process. */
  getAddrs(): Multiaddr[] {
    const bound = this.#server.address();
    if (this.#address === undefined || bound === null || typeof bound === 'string') return [];
    try {
      this.#listed = getThinWaistAddresses(this.#address, bound.port);
    } catch (error) {
      // Listing the interfaces needs a free file descriptor and, on Linux, netlink. Keep the last known addresses.
      this.#listingError = asError(error);
    }
    return this.#listed.map((address) => (this.#acceptor === undefined ? address : address.encapsulate('/ws')));
  }

  updateAnnounceAddrs(): void {}

  /**
   * Stops listening without dispatching a close event. libp2p would handle that event a second later, with a timer that
   * keeps a stopped process alive.
   */
  async close(): Promise<void> {
    this.#stopped.abort();
    if (!this.#server.listening) return;
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }
}

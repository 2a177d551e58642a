/**
 * Limits what clients can make the HTTP server do. Attackers may reach it, and health probes must still be answered.
 *
 * A new connection is therefore always accepted. If there are too many, one that is between requests is closed.
 * If there is none, the address with the most loses its oldest.
 */
import { IncomingMessage, Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { SetMap } from '../../base/collections/maps.ts';
import { subnetOf } from '../../base/identity/subnet.ts';
import { SlicedSocket } from './sliced-socket.ts';

/** An estimate. A node has few HTTP clients, and each connection uses a file descriptor that the mesh may need. */
const fewConnections = 256;
/** The maximum number of unanswered requests on a connection. Few clients pipeline requests at all. */
const maxWaiting = 8;
/** A body may arrive in this many chunks, plus one for every `pieceBytes`. Ordinary packets are larger than that. */
const freePieces = 64;
const pieceBytes = 256;
/** Closing an idle connection can lose a request, so the client should do it first. Proxies often wait for 60 s. */
const defaultKeepAliveMs = 75_000;

const tooLong = 'HTTP/1.1 431 Request Header Fields Too Large\r\nConnection: close\r\nContent-Length: 0\r\n\r\n';

export function limitedServer(
  clientTimeoutMs: number,
  maxConnections: number = fewConnections,
  keepAliveMs: number = defaultKeepAliveMs,
): Server {
  const times = {
    headersTimeout: clientTimeoutMs,
    requestTimeout: clientTimeoutMs,
    keepAliveTimeout: keepAliveMs,
    connectionsCheckingInterval: clientTimeoutMs / 4,
  };
  // Node.js would answer requests without `Host` or with `Expect` by itself, and no limit would count them.
  const server: LimitedServer = new LimitedServer({
    ...times,
    IncomingMessage: LimitedRequest,
    requireHostHeader: false,
    // Other upgrades stay ordinary requests: Java offers h2c with each.
    shouldUpgradeCallback: ({ headers }) =>
      headers.upgrade?.toLowerCase() === 'websocket' && server.listenerCount('upgrade') > 0,
  });
  server.slots.most = maxConnections;
  server.on('checkExpectation', (request, answer) => server.emit('request', request, answer));
  // Node.js would also ask for every body, even for one that the headers show to be too large.
  server.on('checkContinue', (request, answer) => server.emit('request', request, answer));

  const waiting = new WeakMap<Socket, number>();
  const count = (socket: Socket, change: 1 | -1): number => {
    const now = (waiting.get(socket) ?? 0) + change;
    waiting.set(socket, now);
    server.slots.setIdle(plainOf(socket), now === 0);
    return now;
  };
  server.on('request', (request: IncomingMessage, answer: ServerResponse) => {
    const { socket } = request;
    if (socket.destroyed) return;
    if (count(socket, 1) > maxWaiting) {
      socket.destroy();
      return;
    }
    answer.once('close', () => {
      count(socket, -1);
      // Node.js would keep parsing the body of a rejected request, and its chunks would not be counted.
      if (!request.complete && 'transfer-encoding' in request.headers) socket.destroy();
    });
    // A streamed response may be idle for a long time, but the client must read what was sent.
    answer.setTimeout(clientTimeoutMs, () => {
      if (answer.writableLength > 0) socket.destroy();
    });
  });
  return server;
}

const plainOf = (socket: Socket): Socket => (socket as unknown as SlicedSocket).plain;

class LimitedServer extends Server {
  readonly slots = new ConnectionSlots();

  /** Counts each new connection, and wraps it. The `connection` event of an HTTP server accepts any `Duplex`. */
  override emit(event: string, ...args: unknown[]): boolean {
    if (event === 'clientError' && (args[0] as NodeJS.ErrnoException).code === 'HPE_HEADER_OVERFLOW') {
      // Node's own answer has no length, so the reset that the unread request causes makes it look cut off.
      const client = args[1] as Socket;
      if (client.writable) client.write(tooLong);
      client.destroy();
      return true;
    }
    if (event === 'upgrade') {
      const [request, , head] = args as [IncomingMessage, unknown, Buffer];
      const plain = (request.socket as unknown as SlicedSocket).detach();
      this.slots.free(plain);
      return super.emit(event, request, plain, head);
    }
    if (event !== 'connection') return super.emit(event, ...args);
    const socket = args[0] as Socket;
    this.slots.take(socket);
    return super.emit(event, new SlicedSocket(socket));
  }
}

/** Closes the connection if a body arrives as a flood of tiny chunks. */
class LimitedRequest extends IncomingMessage {
  #piecesLeft = freePieces;

  override push(piece: Buffer | null): boolean {
    this.#piecesLeft += (piece?.length ?? 0) / pieceBytes - 1;
    if (this.#piecesLeft < 0) this.socket.destroy();
    return this.socket.destroyed || super.push(piece);
  }
}

class ConnectionSlots {
  most = fewConnections;
  /** The connections of each address, oldest first. */
  readonly #byAddress = new SetMap<string, Socket>();
  /** The connections that are between requests, the longest idle first. */
  readonly #idle = new Set<Socket>();
  #taken = 0;

  take(socket: Socket): void {
    const address = subnetOf(socket.remoteAddress ?? '');
    this.#byAddress.add(address, socket);
    this.#taken += 1;
    socket.once('close', () => this.#leave(address, socket));
    while (this.#taken > this.most) this.#makeRoom();
  }

  free(socket: Socket): void {
    this.#leave(subnetOf(socket.remoteAddress ?? ''), socket);
  }

  setIdle(socket: Socket, isIdle: boolean): void {
    if (isIdle && !socket.destroyed) this.#idle.add(socket);
    else this.#idle.delete(socket);
  }

  #makeRoom(): void {
    const [idle] = this.#idle;
    if (idle !== undefined) {
      this.free(idle);
      idle.destroy();
      return;
    }
    const [[address, [oldest]]] = [...this.#byAddress].sort(([, a], [, b]) => b.size - a.size) as [
      [string, Set<Socket>],
    ];
    if (oldest === undefined) return;
    this.#leave(address, oldest);
    oldest.destroy();
  }

  #leave(address: string, socket: Socket): void {
    this.#idle.delete(socket);
    if (this.#byAddress.remove(address, socket)) this.#taken -= 1;
  }
}

/**
 * WebSockets (RFC 6455) as byte streams, for browser pages and for networks that block other traffic.
 * This module is loaded only when an address needs it.
 *
 * `@libp2p/websockets` is not used. Its listener accepts 100 MiB messages from unauthenticated peers, never closes
 * idle connections, and reads without backpressure.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { getNetConfig } from '@libp2p/utils';
import type { Multiaddr } from '@multiformats/multiaddr';
import { WebSocketsSecure } from '@multiformats/multiaddr-matcher';
import { WebSocket, WebSocketServer } from 'ws';
import { asError } from '../../base/errors.ts';
import { connectTimeoutMs } from '../network.ts';
import { MessageSocket } from './message-socket.ts';

/** The largest message. Noise adds a few bytes to each part, and libp2p in a browser may join several parts. */
const maxReceivedBytes = 262_144;
/** The most fragments per message. Nodes send one, but a browser or a proxy may split a long message. */
const maxFragments = 64;
/** The most chunks per fragment: the number of packets that the longest fragment needs on a bad link. */
const maxBufferedChunks = 1_024;
const settings = { maxPayload: maxReceivedBytes, maxFragments, maxBufferedChunks, perMessageDeflate: false };
/** The fixed cost of reading a message or a ping, in bytes. Honest messages are longer, except a proxy's pings. */
const messageCostBytes = 16;
/** How far a peer's cost may exceed the bytes it has sent. This allows 64 empty messages. */
const maxDebtBytes = 1_024;

/** Connects to `/ws`, or to `/wss` where a proxy speaks TLS. */
export async function connectWebSocket(address: Multiaddr, signal: AbortSignal): Promise<MessageSocket> {
  const { type, host, port } = getNetConfig(address);
  const scheme = WebSocketsSecure.exactMatch(address) ? 'wss' : 'ws';
  const url = `${scheme}://${type === 'ip6' ? `[${host}]` : host}:${port}`;
  const webSocket = new WebSocket(url, { ...settings, handshakeTimeout: connectTimeoutMs });
  const socket = streamOf(webSocket);
  webSocket.once('upgrade', (response) => {
    socket.below = response.socket;
  });
  try {
    await once(webSocket, 'open', { signal });
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

/** The longest head of a request, in bytes. This is also the default limit of Node.js. */
const maxHeadBytes = 16_384;
const endOfHead = '\r\n\r\n';

const noPage =
  'HTTP/1.1 426 Upgrade Required\r\nConnection: close\r\n\r\nA node of Quorate listens here for WebSockets.\n';

/**
 * The server side of the WebSocket handshake, on TCP sockets that the transport has accepted.
 *
 * The HTTP parser gets only the head of the first request, never the socket. One packet can hold thousands of requests,
 * and the parser would work through all of them.
 */
export class WebSocketAcceptor {
  readonly #webSockets = new WebSocketServer({ ...settings, noServer: true });
  readonly #http = createServer({ insecureHTTPParser: false });
  readonly #parsing = new WeakMap<Duplex, (request: IncomingMessage) => void>();

  constructor() {
    this.#http.on('upgrade', (request: IncomingMessage) => this.#parsing.get(request.socket)?.(request));
  }

  /** Upgrades a TCP socket to a WebSocket. Rejects if the socket closes first. */
  enter(tcp: Socket): Promise<MessageSocket> {
    return new Promise((resolve, reject) => {
      const late = setTimeout(() => tcp.destroy(), connectTimeoutMs);
      tcp.on('error', () => undefined); // The socket then closes.
      tcp.once('close', () => {
        clearTimeout(late);
        reject(new Error('The connection closed before it was a WebSocket.'));
      });
      const onOpen = (webSocket: WebSocket): void => {
        clearTimeout(late);
        const socket = streamOf(webSocket);
        socket.below = tcp;
        resolve(socket);
        tcp.resume();
      };
      readHead(tcp)
        .then(async ({ head, rest }) => {
          const request = await this.#upgradeRequestIn(head);
          if (request === undefined) tcp.end(noPage, () => tcp.destroy());
          else this.#webSockets.handleUpgrade(request, tcp, rest, onOpen);
        })
        .catch((error: unknown) => tcp.destroy(asError(error)));
    });
  }

  /** Parses the head of a request. Resolves with undefined unless it is complete, valid, and asks for an upgrade. */
  #upgradeRequestIn(head: Buffer): Promise<IncomingMessage | undefined> {
    // The `connection` event of an HTTP server accepts any `Duplex`. This one discards what the server answers.
    const feed = new Duplex({ read: () => undefined, write: (_data, _encoding, done) => done() });
    const { promise, resolve } = Promise.withResolvers<IncomingMessage | undefined>();
    this.#parsing.set(feed, resolve);
    feed.on('error', () => undefined).once('close', () => resolve(undefined));
    this.#http.emit('connection', feed);
    feed.once('end', () => feed.destroy());
    feed.push(head);
    feed.push(null);
    return promise.finally(() => feed.destroy());
  }
}

/**
 * Reads up to the first empty line, or `maxHeadBytes` if there is none, and pauses the socket. `rest` is what was read
 * beyond that. Never settles if the socket closes first.
 */
function readHead(tcp: Socket): Promise<{ readonly head: Buffer; readonly rest: Buffer }> {
  return new Promise((resolve) => {
    const head = Buffer.alloc(maxHeadBytes);
    let length = 0;
    const onData = (chunk: Buffer): void => {
      const before = length;
      length += chunk.copy(head, before);
      const at = head.subarray(0, length).indexOf(endOfHead, Math.max(0, before - endOfHead.length));
      if (at < 0 && length < maxHeadBytes) return;
      const end = at < 0 ? length : at + endOfHead.length;
      tcp.off('data', onData).pause();
      resolve({ head: head.subarray(0, end), rest: chunk.subarray(end - before) });
    };
    tcp.on('data', onData);
  });
}

function streamOf(webSocket: WebSocket): MessageSocket {
  const socket = new MessageSocket({
    send: (message, sent) => webSocket.send(message, sent),
    pause: () => webSocket.pause(),
    resume: () => webSocket.resume(),
    end(ended) {
      if (webSocket.readyState === WebSocket.CLOSED) ended();
      else webSocket.once('close', ended).close();
    },
    cut: () => webSocket.terminate(),
  });
  let debtBytes = 0;
  const charge = (bytes: number): void => {
    debtBytes = Math.max(0, debtBytes + messageCostBytes - bytes);
    if (debtBytes > maxDebtBytes) socket.destroy(new Error('The peer sent a flood of empty messages.'));
  };
  webSocket.on('message', (message: Buffer) => {
    if (socket.destroyed) return; // The same packet may contain further messages.
    charge(message.length);
    socket.receive(message);
  });
  for (const event of ['ping', 'pong'] as const) webSocket.on(event, () => socket.destroyed || charge(0));
  webSocket.on('close', () => socket.receiveEnd());
  webSocket.on('error', (error) => socket.destroy(error));
  return socket;
}

/**
 * WebSockets (RFC 6455) as byte streams, for browser pages and for networks that block other traffic.
 * This module is loaded only when an address needs it.
 *
 * `@libp2p/websockets` is not used. Its listener accepts 100 MiB messages from unauthenticated peers, never closes
 * idle connections, and reads without backpressure.
 */
import { once } from 'node:events';
import { createServer, IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { getNetConfig } from '@libp2p/utils';
import type { Multiaddr } from '@multiformats/multiaddr';
import { WebSocketsSecure } from '@multiformats/multiaddr-matcher';
import { WebSocket, WebSocketServer } from 'ws';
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

/** Treats every request as an upgrade, so Node.js stops parsing HTTP. One packet can hold thousands of requests. */
class LastRequest extends IncomingMessage {
  get upgrade(): boolean {
    return true;
  }

  set upgrade(_isAsked: boolean) {}
}

const noPage =
  'HTTP/1.1 426 Upgrade Required\r\nConnection: close\r\n\r\nA node of Quorate listens here for WebSockets.\n';

/** The server side of the WebSocket handshake, on TCP sockets that the transport has accepted. */
export class WebSocketDoor {
  readonly #webSockets = new WebSocketServer({ ...settings, noServer: true });
  readonly #http = createServer({ IncomingMessage: LastRequest });
  readonly #waiting = new WeakMap<Duplex, (webSocket: WebSocket) => void>();

  constructor() {
    this.#http.on('upgrade', (request: IncomingMessage, tcp: Duplex, head: Buffer) => {
      if (request.headers.upgrade === undefined) tcp.on('error', () => undefined).end(noPage, () => tcp.destroy());
      else this.#webSockets.handleUpgrade(request, tcp, head, (webSocket) => this.#waiting.get(tcp)?.(webSocket));
    });
  }

  /** Upgrades a TCP socket to a WebSocket. Rejects if the socket closes first. */
  enter(tcp: Socket): Promise<MessageSocket> {
    return new Promise((resolve, reject) => {
      const late = setTimeout(() => tcp.destroy(), connectTimeoutMs);
      this.#waiting.set(tcp, (webSocket) => {
        clearTimeout(late);
        const socket = streamOf(webSocket);
        socket.below = tcp;
        resolve(socket);
      });
      tcp.once('close', () => {
        clearTimeout(late);
        reject(new Error('The connection closed before it was a WebSocket.'));
      });
      this.#http.emit('connection', tcp);
    });
  }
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

/**
 * Accepts WebSockets (RFC 6455) on the connections of a TCP listener.
 *
 * The listener of `@libp2p/websockets` is not used: one invalid frame from a stranger ends its process. It also takes
 * messages of 100 MiB, and cannot close while a visitor stays silent. No option or wrapper reaches its WebSockets.
 * test/p2p/libp2p/stock-faults.test.ts shows each fault.
 */
import { createServer, type IncomingMessage } from 'node:http';
import { Duplex } from 'node:stream';
import type { MultiaddrConnection } from '@libp2p/interface';
import { AbstractMultiaddrConnection, type SendResult } from '@libp2p/utils';
import type { Uint8ArrayList } from 'uint8arraylist';
import { type WebSocket, WebSocketServer } from 'ws';
import { asError } from '../../base/errors.ts';
import { connectTimeoutMs } from '../network.ts';
import { maxMessageSize, wires } from './connection.ts';
import { duplexOf } from './node-duplex.ts';

/** The largest message. Noise adds a few bytes to each part, and libp2p in a browser may join several parts. */
const maxReceivedBytes = 262_144;
/** The most fragments per message. Nodes send one, but a browser or a proxy may split a long message. */
const maxFragments = 64;
/** The most chunks per fragment: the number of packets that the longest fragment needs on a bad link. */
const maxBufferedChunks = 1_024;
const settings = { maxPayload: maxReceivedBytes, maxFragments, maxBufferedChunks, perMessageDeflate: false };
/** The fixed cost of reading a message or a ping, in bytes. Honest messages are longer on average, except pings. */
const messageCostBytes = 12;
/** How far a peer's cost may exceed the bytes it has sent. This allows 64 empty messages. */
const maxDebtBytes = 768;

/** The longest head of a request, in bytes. This is also the default limit of Node.js. */
const maxHeadBytes = 16_384;
const endOfHead = '\r\n\r\n';

const noPage =
  'HTTP/1.1 426 Upgrade Required\r\nConnection: close\r\n\r\nA node of Quorate listens here for WebSockets.\n';

/**
 * The server side of the WebSocket handshake, on TCP connections that are already accepted.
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

  /** Returns at once, so that the handshake counts towards the limits of connections that are not admitted. */
  accept(below: MultiaddrConnection): MultiaddrConnection {
    const tcp = duplexOf(below);
    const connection = new WebSocketConnection(below, tcp);
    const late = setTimeout(() => tcp.destroy(), connectTimeoutMs);
    tcp.once('close', () => clearTimeout(late));
    const onOpen = (webSocket: WebSocket): void => {
      clearTimeout(late);
      connection.open(webSocket);
      tcp.resume();
    };
    readHead(tcp)
      .then(async ({ head, rest }) => {
        const request = await this.#upgradeRequestIn(head);
        if (request === undefined) tcp.end(noPage, () => tcp.destroy());
        else this.#webSockets.handleUpgrade(request, tcp, rest, onOpen);
      })
      .catch((error: unknown) => tcp.destroy(asError(error)));
    return connection;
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
function readHead(tcp: Duplex): Promise<{ readonly head: Buffer; readonly rest: Buffer }> {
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

class WebSocketConnection extends AbstractMultiaddrConnection {
  readonly #tcp: Duplex;
  /** Undefined during the handshake. The listener's side sends nothing before it has received something. */
  #webSocket: WebSocket | undefined;
  #debtBytes = 0;

  constructor(below: MultiaddrConnection, tcp: Duplex) {
    super({ direction: 'inbound', remoteAddr: below.remoteAddr.encapsulate('/ws'), log: below.log, maxMessageSize });
    this.#tcp = tcp;
    const wire = { bytesRead: 0 };
    wires.set(this, wire);
    below.addEventListener('message', ({ data }) => {
      wire.bytesRead += data.byteLength;
    });
    tcp.on('drain', () => this.safeDispatchEvent('drain'));
    tcp.on('error', (error) => this.abort(error));
    tcp.once('close', () => this.#webSocket ?? this.onTransportClosed());
  }

  open(webSocket: WebSocket): void {
    this.#webSocket = webSocket;
    webSocket.on('message', (message: Buffer) => {
      this.#charge(message.length);
      this.onData(message);
    });
    for (const event of ['ping', 'pong'] as const) webSocket.on(event, () => this.#charge(0));
    webSocket.on('close', () => this.onTransportClosed());
    webSocket.on('error', (error) => this.abort(error));
  }

  #charge(bytes: number): void {
    this.#debtBytes = Math.max(0, this.#debtBytes + messageCostBytes - bytes);
    if (this.#debtBytes > maxDebtBytes && this.status !== 'aborted')
      this.abort(new Error('The peer sent a flood of empty messages.'));
  }

  sendData(data: Uint8ArrayList): SendResult {
    if (this.#webSocket === undefined) throw new Error('unreachable: the dialler speaks first');
    this.#webSocket.send(data.subarray());
    return { sentBytes: data.byteLength, canSendMore: !this.#tcp.writableNeedDrain };
  }

  async sendClose(): Promise<void> {
    if (this.#tcp.destroyed) return;
    const closed = new Promise((resolve) => this.#tcp.once('close', resolve));
    if (this.#webSocket === undefined) this.#tcp.destroy();
    else this.#webSocket.close();
    await closed;
  }

  sendReset(): void {
    this.#tcp.destroy();
  }

  sendPause(): void {
    this.#webSocket?.pause();
  }

  sendResume(): void {
    this.#webSocket?.resume();
  }
}

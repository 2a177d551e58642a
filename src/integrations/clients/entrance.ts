/** Turns an upgrade into a `Line`, if its token and the limits allow. It knows no frames, and reads none of a stranger. */
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';
import { attempt } from '../../base/catching.ts';
import { asError } from '../../base/errors.ts';
import { fairnessOf } from '../../control/access/fairness.ts';
import type { Mesh } from '../../index.ts';
import { refusal } from '../http/problems.ts';
import { authenticate } from '../web/requests.ts';
import { accountOf, dismiss, Line, leaving, type Protocol } from './line.ts';
import type { GatewaySettings } from './options.ts';

interface Upgrade {
  readonly request: IncomingMessage;
  readonly socket: Duplex;
  readonly head: Buffer;
}

/** For upgrades whose tokens are being checked, and again for those that are being told their refusal. */
const maxPending = 1_024;

/** Clients are sent away in turn, so that their handshakes do not all reach the next node at once. */
const departures = { gapMs: 50, withinMs: 2_000 } as const;

function destroy(this: Duplex): void {
  this.destroy();
}

export function turnAway(socket: Duplex, status: string): void {
  socket.on('error', destroy).once('finish', destroy);
  socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`);
}

/** A page cannot set headers, so it sends its token as a subprotocol. */
function authorizationOf({ headers }: IncomingMessage, { token }: Protocol): string | undefined {
  if (token !== undefined) return `Bearer ${token}`;
  const proposed = /(?:^|[ ,])bearer\.([^ ,]+)/.exec(headers['sec-websocket-protocol'] ?? '')?.[1];
  return proposed === undefined
    ? headers.authorization
    : attempt(() => `Bearer ${decodeURIComponent(proposed)}`, URIError);
}

async function sendAway(line: Line, afterMs: number): Promise<void> {
  const close = (): undefined => void line.close(leaving());
  const timer = afterMs > 0 ? setTimeout(close, afterMs) : close();
  await line.gone;
  clearTimeout(timer);
}

export class Entrance {
  readonly #mesh: Mesh;
  readonly #settings: GatewaySettings;
  readonly #checking = new Set<Duplex>();
  readonly #refused = new Set<Duplex>();
  readonly #lines = new Set<Line>();
  readonly #unread = new Map<string, number>();
  #library: Promise<typeof import('ws')> | undefined;
  #isClosed = false;

  constructor(mesh: Mesh, settings: GatewaySettings) {
    this.#mesh = mesh;
    this.#settings = settings;
  }

  get connections(): number {
    return this.#lines.size;
  }

  accept(upgrade: Upgrade, protocol: Protocol): void {
    const { socket } = upgrade;
    if (this.#isClosed || this.#checking.size >= maxPending) {
      turnAway(socket, '503 Service Unavailable\r\nRetry-After: 1');
      return;
    }
    this.#checking.add(socket.on('error', destroy));
    this.#admit(upgrade, protocol)
      .finally(() => this.#checking.delete(socket))
      .catch((error) => {
        socket.destroy();
        this.#settings.onError(asError(error));
      });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const socket of [...this.#checking, ...this.#refused]) socket.destroy();
    const lines = [...this.#lines];
    const isServing = lines.length > 1 && this.#mesh.status().state === 'running';
    const gapMs = isServing ? Math.min(departures.gapMs, departures.withinMs / lines.length) : 0;
    await Promise.all(lines.map((line, turn) => sendAway(line, Math.floor(turn * gapMs))));
  }

  async #admit({ request, socket, head }: Upgrade, protocol: Protocol): Promise<void> {
    // Loaded when used: it imports node:http, which a `fetch` handler does not need.
    this.#library ??= import('ws');
    const { WebSocketServer } = await this.#library;
    const [mesh, settings] = [this.#mesh, this.#settings];
    /** Returns undefined if the client has left, or has not asked for a WebSocket. */
    const shakeHands = (maxPayload: number): WebSocket | undefined => {
      let opened: WebSocket | undefined;
      new WebSocketServer({
        noServer: true,
        clientTracking: false,
        maxPayload,
        allowSynchronousEvents: false, // Connections take turns, message by message.
        handleProtocols: (proposed) => (proposed.has(protocol.name) ? protocol.name : false),
      }).handleUpgrade(request, socket, head, (made) => {
        opened = made;
      });
      return opened;
    };
    let ws: WebSocket | undefined;
    try {
      const authorization = authorizationOf(request, protocol);
      const client = await authenticate(mesh, authorization, settings.token);
      if (this.#lines.size >= settings.maxConnections) {
        const detail = 'This node has too many connections. Try another node, or try again later.';
        throw refusal(429, 'RATE_LIMITED', detail, { limit: 'maxConnections', retryAfterMs: 1_000 });
      }
      if (socket.destroyed) return;
      const account = accountOf(client);
      socket.once('close', fairnessOf(mesh).enter(account, 'connections').leave);
      // The next token must fit, however small the requests have to be.
      ws = shakeHands(Math.max(account.limits.maxBytes, Math.ceil(1.25 * (authorization?.length ?? 0))));
      if (ws !== undefined)
        this.#keep(new Line({ mesh, settings, ws, socket, protocol, unread: this.#unread }, client));
    } catch (error) {
      ws ??= shakeHands(1);
      if (ws !== undefined) this.#refuse(ws, socket, protocol, error);
    }
  }

  #keep(line: Line): void {
    this.#lines.add(line);
    void line.gone.then(() => this.#lines.delete(line));
  }

  /** A page cannot read the status of an upgrade, so the refusal is a frame. */
  #refuse(ws: WebSocket, socket: Duplex, protocol: Protocol, error: unknown): void {
    const [oldest] = this.#refused;
    if (oldest !== undefined && this.#refused.size >= maxPending) this.#refused.delete(oldest.destroy());
    this.#refused.add(socket.once('close', () => this.#refused.delete(socket)));
    dismiss(ws.on('error', ws.terminate), protocol, error);
  }
}

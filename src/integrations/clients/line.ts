/** The WebSocket of an admitted client. It ends with the token, notices silence, and counts what waits to be read. */

import type { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';
import { addCount } from '../../base/collections/maps.ts';
import { uploadWindow } from '../../base/encoding/frame-parts.ts';
import type { Mesh, Principal } from '../../index.ts';
import { type Problem, problemForClients, type Refusal, refusal } from '../http/problems.ts';
import { authenticate } from '../web/requests.ts';
import type { GatewaySettings } from './options.ts';

/** A protocol defines the frames that travel on a line. */
export interface Protocol {
  /** The subprotocol. */
  readonly name: string;
  /** A token that came with the address. */
  readonly token?: string | undefined;
  /** The WebSocket close codes by HTTP status. The default is 4000 + status. */
  readonly closeCodes?: Readonly<Record<number, number>>;
  /** Returns the last frame of a connection that is refused or ended. */
  farewell(problem: Problem): string | Uint8Array;
  /** Starts the protocol on a new line. It may throw to refuse the client. */
  open(line: Line): Speaker;
}

export interface Speaker {
  /** Handles one frame. It may throw to end the line. */
  onMessage(data: Buffer, isBinary: boolean): void;
  /** Reports whether a frame must not wait until the client has read its replies. */
  isUrgent?(data: Buffer): boolean;
  onHeartbeat(): void;
  onClose(): void;
}

interface LineParts {
  readonly mesh: Mesh;
  readonly settings: GatewaySettings;
  readonly ws: WebSocket;
  readonly socket: Duplex;
  readonly protocol: Protocol;
  /** The bytes that wait on all lines of each subject. */
  readonly unread: Map<string, number>;
}

type Account = Pick<Principal, 'subject' | 'limits'>;

/** The holders of the server's own token count as one subject. No grant has this name. */
const owner: Account = {
  subject: '',
  limits: { requestsPerSecond: 100_000, connections: 1e9, openRequests: 16_384, maxBytes: 128 * 2 ** 20 },
};
export const accountOf = (client: Principal | undefined): Account => client ?? owner;

/**
 * The limits on unread bytes. At `full` streams wait, at `deaf` the client's frames are held back, and at
 * `ofSubject` all lines of the subject get only small frames.
 */
const backlog = { full: 64 * 1024, deaf: 2 ** 20, ofSubject: 32 * 2 ** 20 } as const;
/** The node reads this far to find an urgent frame. That is beyond all that `quorate/client` sends ahead. */
const maxHeld = 1.5 * uploadWindow.bytes;
const smallFrame = 16 * 1024;
/** A queued frame takes this much memory besides its content. */
const frameBytes = 512;
const farewellMs = 500;

export const leaving = (): Refusal =>
  refusal(503, 'STOPPED', 'This node no longer serves clients. Connect to another.');

export const malformed = (why: string): Refusal =>
  refusal(400, 'INVALID_ARGUMENT', `This frame is not valid: ${why}. See docs/protocol/clients.md.`, {
    reason: 'frame',
  });

/** Sends the error, and closes the connection whether or not the client agrees. */
export function dismiss(ws: WebSocket, protocol: Protocol, error: unknown): void {
  const problem = problemForClients(error);
  ws.send(protocol.farewell(problem));
  ws.close(protocol.closeCodes?.[problem.status] ?? 4_000 + problem.status, problem.code);
  const timer = setTimeout(() => ws.terminate(), farewellMs);
  ws.once('close', () => clearTimeout(timer));
}

export class Line {
  /** The client's principal, or undefined for the server's own token. A renewal replaces it. */
  client: Principal | undefined;
  /** Resolves when the socket has closed. */
  readonly gone: Promise<void>;
  readonly #parts: LineParts;
  readonly #speaker: Speaker;
  readonly #heart: NodeJS.Timeout;
  #unsubscribe: (() => void) | undefined;
  #unread = 0;
  readonly #waiting = new Set<() => void>();
  readonly #held: (readonly [data: Buffer, isBinary: boolean])[] = [];
  /** What has arrived since frames were first held back, less what was released. */
  #heldBytes = 0;
  #releasing: NodeJS.Immediate | undefined;
  #silentBeats = 0;
  #isOpen = true;

  constructor(parts: LineParts, client: Principal | undefined) {
    const { ws, socket, protocol, settings } = parts;
    this.#parts = parts;
    this.client = client;
    this.#speaker = protocol.open(this);
    this.#follow(client);
    this.#heart = setInterval(() => this.#beat(), settings.heartbeatMs).unref();
    this.gone = new Promise((resolve) => socket.once('close', () => resolve(this.#end())));
    socket.on('data', () => {
      this.#silentBeats = 0;
    });
    ws.on('error', ({ message }) => this.close(refusal(400, 'INVALID_ARGUMENT', message)));
    ws.on('message', (data: Buffer, isBinary) => this.#receive(data, isBinary));
  }

  /** Whether a sender that can wait should do so, with `onRoom`. */
  get isFull(): boolean {
    return this.#unread > backlog.full;
  }

  /** Calls the listener once, when the line is no longer full. Returns a function that unsubscribes. */
  onRoom(listener: () => void): () => void {
    this.#waiting.add(listener);
    return () => void this.#waiting.delete(listener);
  }

  /** Reports whether a frame of this size may be added to what the subject has left unread. */
  takes(bytes: number): boolean {
    return bytes <= smallFrame || (this.#parts.unread.get(accountOf(this.client).subject) ?? 0) <= backlog.ofSubject;
  }

  send(frame: string | Uint8Array): void {
    if (!this.#isOpen) return;
    const binary = typeof frame !== 'string';
    // As bytes, a frame that waits takes no heap.
    const bytes = binary ? frame : Buffer.from(frame);
    const weight = bytes.length + frameBytes;
    this.#count(weight);
    this.#parts.ws.send(bytes, { binary }, () => this.#count(-weight));
  }

  /** Sends a ping, whose pong shows that the client has read all earlier frames. */
  ping(): void {
    if (this.#isOpen) this.#parts.ws.ping();
  }

  /** Replaces the token with another of the same subject. Rejects like `access.verify`. */
  async renew(token: string): Promise<void> {
    const client = await authenticate(this.#parts.mesh, `Bearer ${token}`, this.#parts.settings.token);
    if (client?.subject !== this.client?.subject)
      throw refusal(403, 'NOT_PERMITTED', 'The new token has another subject. Open a new connection.', {
        reason: 'subject',
      });
    if (this.#isOpen) this.#follow(client);
  }

  close(error: unknown): void {
    if (this.#isOpen) dismiss(this.#parts.ws, this.#parts.protocol, error);
    this.#end();
  }

  #receive(data: Buffer, isBinary: boolean): void {
    const holds = this.#unread > backlog.deaf || this.#held.length > 0;
    if (holds) this.#heldBytes += data.length + uploadWindow.overhead;
    if (this.#heldBytes > maxHeld) this.#parts.ws.pause();
    // A copy, since the frame may be a slice of a much larger read.
    if (holds && !this.#speaker.isUrgent?.(data)) this.#held.push([Buffer.from(data), isBinary]);
    else this.#handle(data, isBinary);
  }

  #handle(data: Buffer, isBinary: boolean): void {
    try {
      if (this.#isOpen) this.#speaker.onMessage(data, isBinary);
    } catch (error) {
      this.close(error);
    }
  }

  /** Handles the held frames, one in each turn of the event loop, so that other lines get theirs. */
  #release(): void {
    if (this.#heldBytes === 0 || this.#unread > backlog.deaf || !this.#isOpen) return;
    this.#releasing ??= setImmediate(() => {
      const { ws } = this.#parts;
      const frame = this.#held.shift();
      this.#releasing = undefined;
      this.#heldBytes = frame === undefined ? 0 : this.#heldBytes - frame[0].length - uploadWindow.overhead;
      if (frame !== undefined) this.#handle(...frame);
      if (ws.isPaused && this.#heldBytes <= maxHeld) ws.resume();
      this.#release();
    });
  }

  #follow(client: Principal | undefined): void {
    this.#unsubscribe?.();
    this.client = client;
    this.#unsubscribe = client?.onEnd((error) => this.close(error));
  }

  #count(bytes: number): void {
    const { ws, unread } = this.#parts;
    const { subject } = accountOf(this.client);
    addCount(unread, subject, bytes);
    this.#unread += bytes;
    // While its pongs are not heard, a client shows that it lives by reading.
    if (bytes < 0 && (ws.isPaused || this.#unread > backlog.deaf)) this.#silentBeats = 0;
    this.#release();
    if (this.isFull || this.#waiting.size === 0) return;
    const listeners = [...this.#waiting];
    this.#waiting.clear();
    for (const listener of listeners) listener();
  }

  #beat(): void {
    if (++this.#silentBeats > 2) this.#parts.ws.terminate();
    else {
      this.#parts.ws.ping();
      this.#speaker.onHeartbeat();
    }
  }

  #end(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    clearInterval(this.#heart);
    this.#unsubscribe?.();
    this.#speaker.onClose();
  }
}

/** One WebSocket to one node, and the requests that are open on it. */
import { type ErrorCode, type ErrorData, readable } from '../base/errors.ts';
import type { Thrown } from '../base/thrown.ts';
import { read } from './json.ts';
import { Uplink } from './uplink.ts';

export interface Problem {
  readonly status: number;
  readonly code: ErrorCode | 'INTERNAL';
  readonly detail: string;
  readonly data: ErrorData;
  readonly cause?: Thrown;
}

export interface Ready {
  readonly type: 'ready';
  readonly subject?: string;
  readonly expiresInMs?: number;
  readonly heartbeatMs: number;
  readonly pulseMs: number;
  readonly gateway: string;
  /** A node that lacks it is too old. */
  readonly after?: true;
  readonly keepKeysMs: number;
  readonly maxBytes: number;
}

export interface Reply {
  readonly type: 'item' | 'end' | 'error';
  readonly id?: number;
  readonly value?: unknown;
  readonly credit?: true;
  readonly error?: Problem;
}

type Frame = Ready | Reply | { readonly type: 'mark' } | { readonly type: 'heartbeat'; readonly cutOff?: true };

export interface Receiver {
  /** Gets undefined when the line is lost. */
  onReply(reply: Reply | undefined): void;
  /** With this, the request stays open when the client leaves for another node. */
  readonly onLeft?: (() => void) | undefined;
}

interface LineOwner {
  onHeard(): void;
  /** Gets the frames that belong to no request. */
  onFrame(frame: Exclude<Frame, { type: 'mark' }>): void;
  onLost(how?: string): void;
}

export class Line {
  readonly #socket: WebSocket;
  readonly #receivers = new Map<number, Receiver>();
  readonly #uplink = new Uplink((message) => this.sendNow(message));
  /** Undefined once the client has left this line. */
  #owner: LineOwner | undefined;
  #onClosed: (() => void) | undefined;
  #beats: ReturnType<typeof setInterval> | undefined;
  #silentBeats = 0;
  #parts = '';

  constructor(socket: WebSocket, owner: LineOwner) {
    this.#socket = socket;
    this.#owner = owner;
    socket.addEventListener('error', () => this.#lose());
    socket.addEventListener('close', () => this.#lose());
    socket.addEventListener('message', ({ data }) => this.#receive(data));
  }

  /** Counts beats and not time, so that a page that was frozen first reads what has arrived. */
  expectHeartbeats(heartbeatMs: number): void {
    const beat = (): void => {
      if (++this.#silentBeats > 4) this.#lose('has gone silent');
    };
    this.#beats = setInterval(beat, Math.min(heartbeatMs / 2, 2 ** 31 - 1));
  }

  open(id: number, frame: string, receiver: Receiver): void {
    this.#receivers.set(id, receiver);
    this.#uplink.add(frame);
  }

  /** Does nothing unless the request is open. */
  say(type: 'cancel' | 'credit', id: number): void {
    if (!this.#receivers.has(id)) return;
    this.#uplink.add(`{"type":"${type}","id":${id}}`);
    if (type === 'cancel') this.#forget(id);
  }

  /** Sends a message ahead of the frames that wait. */
  sendNow(message: string): void {
    if (this.#socket.readyState === 1) this.#socket.send(message);
  }

  flush(): void {
    this.#uplink.flush();
  }

  /** A silent node may only be busy. So the line stays open while a request may still get its answer here. */
  leave(onClosed: () => void): void {
    this.#owner = undefined;
    this.#onClosed = onClosed;
    if (this.#receivers.size === 0) this.close();
    for (const [id, receiver] of this.#receivers) {
      if (receiver.onLeft !== undefined) receiver.onLeft();
      else {
        this.say('cancel', id);
        receiver.onReply(undefined);
      }
    }
  }

  close(): void {
    this.#owner = undefined;
    clearInterval(this.#beats);
    this.#socket.close(1_000);
    for (const receiver of this.#receivers.values()) receiver.onReply(undefined);
    this.#receivers.clear();
    this.#onClosed?.();
  }

  #lose(how?: string): void {
    if (this.#owner !== undefined) this.#owner.onLost(how);
    else if (this.#receivers.size > 0) this.close();
  }

  #forget(id: number): void {
    this.#receivers.delete(id);
    if (this.#owner === undefined && this.#receivers.size === 0) this.close();
  }

  #receive(data: string): void {
    this.#silentBeats = 0;
    this.#owner?.onHeard();
    this.#parts += /^[+=]/.test(data) ? data.slice(1) : data;
    if (data[0] === '+') return;
    const frame = readable(() => read(this.#parts) as Frame);
    this.#parts = '';
    if (frame?.type === undefined) this.#lose('has another protocol');
    else if (frame.type === 'mark') this.#uplink.onMark();
    else if ('id' in frame && frame.id !== undefined) {
      this.#receivers.get(frame.id)?.onReply(frame);
      if (frame.type !== 'item') this.#forget(frame.id);
    } else this.#owner?.onFrame(frame);
  }
}

/** A byte stream over a message transport, such as a WebSocket. A connection uses it like a TCP socket. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';

/** Longer writes are sent in parts, so that a receiver needs little memory for each. */
const maxMessageBytes = 65_536;

export interface MessageCarrier {
  /** Sends one message. Calls `sent` when there is room for the next. */
  send(message: Uint8Array, sent: (error?: Error | null) => void): void;
  pause(): void;
  resume(): void;
  /** Closes after sending the pending messages, and then calls `ended`. */
  end(ended: () => void): void;
  /** Closes immediately. */
  cut(): void;
}

export class MessageSocket extends Duplex {
  readonly #carrier: MessageCarrier;
  #received = 0;
  bytesWritten = 0;
  /** The underlying TCP socket, if any. */
  below: Pick<Socket, 'bytesRead' | 'remoteAddress'> | undefined;

  constructor(carrier: MessageCarrier) {
    super({ allowHalfOpen: false });
    this.#carrier = carrier;
    this.on('error', () => undefined); // Errors can occur before a connection adds its own listener.
  }

  /** Includes the bytes of a partly received message if the underlying socket is known. */
  get bytesRead(): number {
    return this.below?.bytesRead ?? this.#received;
  }

  /** The remote host, if known. */
  get remoteAddress(): string | undefined {
    return this.below?.remoteAddress;
  }

  receive(message: Uint8Array): void {
    this.#received += message.length;
    if (!this.push(message)) this.#carrier.pause();
  }

  /** Signals that no more messages will arrive. */
  receiveEnd(): void {
    if (!this.destroyed) this.push(null);
  }

  override _read(): void {
    this.#carrier.resume();
  }

  override _write(bytes: Uint8Array, encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    const part = bytes.subarray(0, maxMessageBytes);
    const rest = bytes.subarray(maxMessageBytes);
    this.bytesWritten += part.length;
    this.#carrier.send(part, (error) => {
      if (rest.length === 0 || error) done(error);
      else this._write(rest, encoding, done);
    });
  }

  override _final(done: () => void): void {
    this.#carrier.end(done);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#carrier.cut();
    done(error);
  }

  // Methods that mirror those of a TCP socket.

  destroySoon(): void {
    this.end();
    if (this.writableFinished) this.destroy();
    else this.once('finish', () => this.destroy());
  }

  resetAndDestroy(): void {
    this.destroy();
  }
}

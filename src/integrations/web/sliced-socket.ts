/**
 * Passes a socket's data to the HTTP parser in small slices, and stops as soon as the connection is destroyed.
 *
 * Thousands of requests fit in one read, and the parser always finishes the buffer that it was given. Without
 * slicing, closing the connection of a flooding client would not stop the work that it causes.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';

const maxSliceBytes = 1_024;
const endOfHeaders = '\r\n\r\n';
/** Only this many slices of a read end early at `endOfHeaders`, so that empty lines cannot force tiny slices. */
const maxShortSlices = 16;

export class SlicedSocket extends Duplex {
  readonly #socket: Socket;
  /** The number of slices taken from the current read, which backpressure may interrupt. */
  #slices = 0;
  readonly #listeners = {
    data: (data: Buffer) => this.#slice(data),
    end: () => this.push(null),
    timeout: () => this.emit('timeout'),
    error: () => this.destroy(),
    close: () => this.destroy(),
  };

  constructor(socket: Socket) {
    super({ readableHighWaterMark: maxSliceBytes });
    this.#socket = socket;
    for (const [event, listener] of Object.entries(this.#listeners)) socket.on(event, listener);
  }

  get plain(): Socket {
    return this.#socket;
  }

  /** Returns the socket for another protocol. What its client has sent too early is dropped. */
  detach(): Socket {
    for (const [event, listener] of Object.entries(this.#listeners)) this.#socket.off(event, listener);
    return this.#socket.resume();
  }

  /** The HTTP server calls this for the timeouts of responses and of idle connections. */
  setTimeout(ms: number): this {
    this.#socket.setTimeout(ms);
    return this;
  }

  override _read(): void {
    this.#socket.resume();
  }

  override _write(data: Buffer, _encoding: string, done: (error?: Error | null) => void): void {
    this.#socket.write(data, done);
  }

  /** Closes both directions, so that a client cannot keep the connection half open after the last response. */
  override _final(done: () => void): void {
    this.#socket.destroySoon();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#socket.destroy();
    done(error);
  }

  #slice(data: Buffer): void {
    let rest = data;
    while (rest.length > 0 && !this.destroyed) {
      const most = rest.subarray(0, maxSliceBytes);
      const at = this.#slices < maxShortSlices ? most.indexOf(endOfHeaders) : -1;
      const slice = at < 0 ? most : most.subarray(0, at + endOfHeaders.length);
      rest = rest.subarray(slice.length);
      this.#slices = rest.length === 0 ? 0 : this.#slices + 1;
      if (!this.push(slice)) {
        this.#socket.pause().unshift(rest);
        return;
      }
    }
  }
}

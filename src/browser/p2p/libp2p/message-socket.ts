/** The browser version of `p2p/libp2p/message-socket.ts`, without Node.js streams. */
import type { MessageCarrier } from '../../../p2p/libp2p/message-socket.ts';
import { EventEmitter } from '../../builtins/events.ts';

/** The same as in the Node.js version. */
const maxMessageBytes = 65_536;
/** At this many buffered bytes, `write` returns false to signal backpressure. */
const highWaterBytes = 65_536;

export class MessageSocket extends EventEmitter {
  readonly #carrier: MessageCarrier;
  readonly #received: Uint8Array[] = [];
  readonly #queue: Uint8Array[] = [];
  #state: 'new' | 'flowing' | 'paused' = 'new';
  #isSending = false;
  #needsDrain = false;
  #hasEnded = false;
  destroyed = false;
  writableEnded = false;
  writableLength = 0;
  bytesRead = 0;
  bytesWritten = 0;

  constructor(carrier: MessageCarrier) {
    super();
    this.#carrier = carrier;
  }

  // Reading. It starts asynchronously, after the first `data` listener is added.

  override on(type: string, listener: (...given: never[]) => void): this {
    super.on(type, listener);
    if (type === 'data' && this.#state === 'new') this.resume();
    return this;
  }

  receive(message: Uint8Array): void {
    this.bytesRead += message.length;
    this.#received.push(message);
    if (this.#state === 'flowing') this.#deliver();
    else this.#carrier.pause();
  }

  receiveEnd(): void {
    this.#hasEnded = true;
    if (this.#state === 'flowing') this.#deliver();
  }

  pause(): void {
    this.#state = 'paused';
    this.#carrier.pause();
  }

  resume(): void {
    if (this.#state === 'flowing') return;
    this.#state = 'flowing';
    queueMicrotask(() => {
      this.#deliver();
      if (this.#state === 'flowing') this.#carrier.resume();
    });
  }

  #deliver(): void {
    while (this.#state === 'flowing' && !this.destroyed && this.#received.length > 0) {
      this.emit('data', this.#received.shift());
    }
    if (!this.#hasEnded || this.destroyed || this.#received.length > 0) return;
    this.#hasEnded = false;
    this.emit('end');
    this.destroySoon();
  }

  // Writing, one message at a time.

  write(bytes: Uint8Array): boolean {
    if (this.destroyed || this.writableEnded) return false;
    for (let at = 0; at < bytes.length; at += maxMessageBytes) {
      this.#queue.push(bytes.subarray(at, at + maxMessageBytes));
    }
    this.writableLength += bytes.length;
    this.#send();
    this.#needsDrain = this.writableLength >= highWaterBytes;
    return !this.#needsDrain;
  }

  cork(): void {}
  uncork(): void {}

  #send(): void {
    while (!this.#isSending && !this.destroyed) {
      const message = this.#queue.shift();
      if (message === undefined) break;
      this.#isSending = true;
      this.bytesWritten += message.length;
      this.#carrier.send(message, (error) => {
        this.#isSending = false;
        this.writableLength -= message.length;
        if (error) this.destroy(error);
        else this.#sent();
      });
    }
  }

  #sent(): void {
    if (this.writableLength > 0) {
      this.#send();
      return;
    }
    if (this.writableEnded) this.#carrier.end(() => this.destroy());
    else if (this.#needsDrain) {
      this.#needsDrain = false;
      queueMicrotask(() => this.emit('drain'));
    }
  }

  // Closing.

  destroySoon(): void {
    if (this.destroyed || this.writableEnded) return;
    this.writableEnded = true;
    if (this.writableLength === 0) this.#carrier.end(() => this.destroy());
  }

  resetAndDestroy(): void {
    this.destroy();
  }

  destroy(error?: Error): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.#carrier.cut();
    queueMicrotask(() => {
      if (error !== undefined) this.emit('error', error);
      this.emit('close', error !== undefined);
    });
  }
}

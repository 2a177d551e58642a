/**
 * A connection that can be encrypted in place: libp2p reads and writes the same object before and after.
 * It also records the details that explain a failure, because libp2p mostly reports a timeout or "stream closed".
 */
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Connection, Logger, MessageStreamDirection } from '@libp2p/interface';
import { AbstractMultiaddrConnection, type SendResult } from '@libp2p/utils';
import type { Multiaddr } from '@multiformats/multiaddr';
import type { Uint8ArrayList } from 'uint8arraylist';
import { MessageSocket } from './message-socket.ts';

/** The chunks of a write up to this length are merged, so that they need one TLS write and one system call. */
const joinedUpTo = 65_536;

/** The underlying byte stream: a TCP socket, or an object that behaves like one. */
export type ByteSocket = Duplex &
  Pick<Socket, 'bytesRead' | 'bytesWritten' | 'destroySoon'> & {
    readonly remoteAddress?: string | undefined;
    resetAndDestroy(): unknown;
  };

export interface ConnectionSettings {
  readonly direction: MessageStreamDirection;
  readonly remoteAddr: Multiaddr;
  readonly log: Logger;
}

/** A cipher below libp2p's own encryption. All bytes of a connection pass through it. */
export interface Cipher {
  decrypt(data: Uint8Array): Uint8Array;
  encrypt(data: Uint8Array): Uint8Array;
}

/** Finds the socket of a connection that libp2p has upgraded. Both share the same `timeline` object. */
const byTimeline = new WeakMap<object, SocketConnection>();

export class SocketConnection extends AbstractMultiaddrConnection {
  readonly base: ByteSocket;
  /** The first bytes that the peer sent, up to the length of a nonce. */
  first: Uint8Array = new Uint8Array(0);
  /** The peer's first bytes, plain or decrypted, are not the start of a libp2p connection. */
  wrongKey = false;
  /** The peer did not prove the identity that the dialled address names. */
  wrongPeer = false;
  /** All bytes pass through a cipher below that of libp2p. */
  hasCipher = false;
  /** The socket that is read, written and closed: `base`, or the TLS socket on top of it. */
  #socket: ByteSocket;
  #cipher: Cipher | undefined;
  #isHonest: (data: Uint8Array) => boolean = () => true;

  constructor(base: ByteSocket, settings: ConnectionSettings) {
    super({ ...settings, inactivityTimeout: 0 });
    this.base = base;
    this.#socket = base;
    this.#use(base);
    base.once('end', () => this.onTransportClosed());
    base.once('close', (hadError?: boolean) => {
      this.#socket.destroy();
      if (hadError === true) this.abort(new Error('The TCP connection failed.'));
      else this.onTransportClosed();
    });
    byTimeline.set(this.timeline, this);
  }

  /** Changes whenever the peer sends bytes or accepts bytes that are buffered here. */
  get progress(): number {
    const { writableLength, bytesWritten } = this.#socket;
    // The kernel accepts writes on a dead connection until its buffer is full, so writes count only under backpressure.
    return this.base.bytesRead + (writableLength > 0 ? bytesWritten - writableLength : 0);
  }

  /** Passes all further data through `cipher`, including bytes that are already buffered. */
  useCipher(cipher: Cipher): void {
    this.#cipher = cipher;
    this.hasCipher = true;
    this.onData(cipher.decrypt(this.#takeEarly()));
  }

  /** Switches to TLS on top of the socket and its cipher, if any. Bytes that are already buffered are passed to TLS. */
  useTls(wrap: (below: Duplex) => Socket): void {
    this.base.removeAllListeners('data');
    this.base.pause();
    const early = this.#takeEarly();
    const below = this.#cipher === undefined ? this.base : ciphered(this.base, this.#cipher);
    this.#cipher = undefined;
    if (early.length > 0) below.unshift(early);
    this.#use(wrap(below));
  }

  /** Passes all buffered and future input to `isHonest`, and aborts the connection if it returns false. */
  judge(isHonest: (data: Uint8Array) => boolean): void {
    this.#isHonest = isHonest;
    this.#check(this.readBuffer.slice());
  }

  #check(data: Uint8Array): boolean {
    const isHonest = this.#isHonest(data);
    if (!isHonest) this.abort(new Error('The peer sent data that violates the protocol.'));
    return isHonest;
  }

  #takeEarly(): Uint8Array {
    const early = this.readBuffer.slice();
    this.readBuffer.consume(early.length);
    return early;
  }

  #use(socket: ByteSocket): void {
    this.#socket = socket;
    socket.on('data', (data) => {
      const plain = this.#cipher?.decrypt(data) ?? data;
      if (this.#check(plain)) this.onData(plain);
    });
    socket.on('drain', () => this.safeDispatchEvent('drain'));
    socket.on('error', (error) => this.abort(error));
  }

  sendData(data: Uint8ArrayList): SendResult {
    const sentBytes = data.byteLength;
    if (this.#cipher !== undefined) {
      return { sentBytes, canSendMore: this.#socket.write(this.#cipher.encrypt(data.subarray())) };
    }
    if (sentBytes <= joinedUpTo) return { sentBytes, canSendMore: this.#socket.write(data.subarray()) };
    this.#socket.cork();
    let canSendMore = true;
    for (const piece of data) canSendMore = this.#socket.write(piece);
    this.#socket.uncork();
    return { sentBytes, canSendMore };
  }

  async sendClose(): Promise<void> {
    if (this.base.destroyed) return;
    const closed = new Promise<void>((resolve) => this.base.once('close', () => resolve()));
    this.#socket.destroySoon();
    await closed;
  }

  /**
   * Aborts the connection, through the TLS socket if there is one. Resetting the TCP socket while TLS still uses it
   * causes a segmentation fault (seen with Node 20 and 24).
   */
  sendReset(): void {
    if (this.#socket === this.base && !this.base.writableEnded) this.base.resetAndDestroy();
    else this.#socket.destroy();
  }

  sendPause(): void {
    this.#socket.pause();
  }

  sendResume(): void {
    this.#socket.resume();
  }

  /** Destroys the socket, as a process exit would. */
  destroy(): void {
    this.#socket.destroy();
  }
}

/** Returns a stream that encrypts what is written to `socket` and decrypts what is read from it. */
function ciphered(socket: ByteSocket, cipher: Cipher): Duplex {
  const plain = new MessageSocket({
    send: (bytes, sent) => void socket.write(cipher.encrypt(bytes), sent),
    pause: () => void socket.pause(),
    resume: () => void socket.resume(),
    end: (ended) => void socket.end(ended),
    cut: () => void socket.destroy(),
  });
  socket.on('data', (bytes) => plain.receive(cipher.decrypt(bytes)));
  socket.once('end', () => plain.receiveEnd());
  return plain;
}

/** Returns `Network.progress` for one connection. */
export function progressOf({ timeline }: Pick<Connection, 'timeline'>): number {
  return byTimeline.get(timeline)?.progress ?? 0;
}

/** Returns the host at the other end, or undefined for a relayed connection. */
export function remoteHostOf({ timeline }: Pick<Connection, 'timeline'>): string | undefined {
  return byTimeline.get(timeline)?.base.remoteAddress;
}

/** Counts the bytes over all connections of a network, open and closed. */
export class ConnectionLedger {
  readonly #open = new Set<SocketConnection>();
  readonly #closed = { bytesWritten: 0, bytesRead: 0 };

  add(connection: SocketConnection): void {
    this.#open.add(connection);
    connection.base.once('close', () => {
      this.#open.delete(connection);
      this.#closed.bytesWritten += connection.base.bytesWritten;
      this.#closed.bytesRead += connection.base.bytesRead;
    });
  }

  total(what: 'bytesWritten' | 'bytesRead'): number {
    let total = this.#closed[what];
    for (const { base } of this.#open) total += base[what];
    return total;
  }

  /** Destroys every connection, as a process exit would. */
  destroyAll(): void {
    for (const connection of [...this.#open]) connection.destroy();
  }
}

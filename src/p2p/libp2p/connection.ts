/**
 * A transport's connection as libp2p's upgrader gets it. It counts the bytes, checks the first ones, and records the
 * details that explain a failure, because libp2p mostly reports a timeout or "stream closed".
 */
import type { AbortOptions, Connection, MultiaddrConnection } from '@libp2p/interface';
import { AbstractMultiaddrConnection, type SendResult, tryGetNetConfig } from '@libp2p/utils';
import type { Uint8ArrayList } from 'uint8arraylist';
import { isOneOf } from '../../base/catching.ts';
import { asError } from '../../base/errors.ts';
import { type Bytes, bytesOf, needsNoQueue, setReading } from './message-streams.ts';
import { multistreamHeader, nonceBytes, type Opening, openingOf } from './opening.ts';

/** Longer writes are passed on in parts, because WebSockets and relays limit the length of a message. */
export const maxMessageSize = 65_536;

/** A cipher below libp2p's own encryption. All bytes of a connection pass through it. */
export interface Cipher {
  /** The network key. Undefined until the peer's first bytes have shown which one it uses. */
  key(): string | undefined;
  decrypt(data: Uint8Array): Uint8Array;
  encrypt(data: Uint8Array): Uint8Array;
}

/** What the socket below a connection knows better than the connection. */
export interface Wire {
  /** Includes the bytes of a message that is not complete yet. */
  readonly bytesRead: number;
  /** The address that a name resolved to. */
  readonly remoteAddress?: string | undefined;
}

export const wires = new WeakMap<MultiaddrConnection, Wire>();
/** Finds the guard of a connection that libp2p has upgraded. Both share the same `timeline` object. */
const byTimeline = new WeakMap<object, GuardedConnection>();

export class GuardedConnection extends AbstractMultiaddrConnection {
  /** The first bytes that the peer sent, up to the length of a nonce. */
  first: Uint8Array = new Uint8Array(0);
  /** The peer's first bytes, plain or decrypted, are not the start of a libp2p connection. */
  hasWrongOpening = false;
  /** The peer did not prove the identity that the dialled address names. */
  wrongPeer = false;
  /** The peer ended the connection while this node still wanted it. */
  wasHungUp = false;
  bytesRead = 0;
  bytesWritten = 0;
  /** How the peer has opened the connection. Resolves with undefined if the connection ends first. */
  readonly opening: Promise<Opening | undefined>;
  readonly #opened = Promise.withResolvers<Opening | undefined>();
  readonly #expected: Opening | undefined;
  readonly #below: MultiaddrConnection;
  readonly #wire: Wire | undefined;
  #drains = 0;
  #cipher: Cipher | undefined;
  #read: ((bytes: Uint8Array) => void) | undefined;
  #isHonest: (data: Uint8Array) => boolean = () => true;

  /** Ends the connection if the peer's opening is not `expected`. Undefined accepts both. */
  constructor(below: MultiaddrConnection, expected: Opening | undefined) {
    const { remoteAddr, direction, log, inactivityTimeout } = below;
    super({ remoteAddr, direction, log, inactivityTimeout, maxMessageSize });
    this.opening = this.#opened.promise;
    this.#expected = expected;
    this.#below = below;
    this.#wire = wires.get(below);
    byTimeline.set(this.timeline, this);
    this.addEventListener('close', () => this.#opened.resolve(undefined));
    below.addEventListener('message', ({ data }) => this.#receive(bytesOf(data)));
    below.addEventListener('drain', () => {
      this.#drains += 1;
      this.safeDispatchEvent('drain');
    });
    below.addEventListener('close', ({ error, local }) => {
      this.wasHungUp = this.status === 'open' && (local !== true || isOneOf(error, 'ECONNRESET', 'EPIPE'));
      setReading(below, 'resume'); // Takes over what has not been read.
      if (error === undefined) this.onTransportClosed();
      else if (local === true) this.abort(error);
      else this.onRemoteReset();
    });
  }

  /**
   * Changes whenever the peer sends bytes or accepts bytes that had to wait.
   * Other writes do not count, because the kernel accepts them on a dead connection until its buffer is full.
   */
  get progress(): number {
    return (this.#wire ?? this).bytesRead + this.#drains;
  }

  /** The host at the other end, or undefined for a relayed connection. */
  get remoteHost(): string | undefined {
    return this.#wire?.remoteAddress ?? tryGetNetConfig(this.remoteAddr)?.host;
  }

  get networkKey(): string | undefined {
    return this.#cipher?.key();
  }

  /** Passes all further data through `cipher`, including bytes that are already buffered. */
  useCipher(cipher: Cipher): void {
    const early = this.readBuffer.slice();
    this.readBuffer.consume(early.length);
    this.#cipher = cipher;
    this.onData(cipher.decrypt(early));
  }

  /** Passes all buffered and future input to `isHonest`, and aborts the connection if it returns false. */
  inspect(isHonest: (data: Uint8Array) => boolean): void {
    this.#isHonest = isHonest;
    this.#check(this.readBuffer.slice());
  }

  #check(data: Uint8Array): boolean {
    const isHonest = this.#isHonest(data);
    if (!isHonest) this.abort(new Error('The peer sent data that violates the protocol.'));
    return isHonest;
  }

  #receive(data: Uint8Array): void {
    this.bytesRead += data.length;
    if (this.first.length < nonceBytes) this.#lookAtOpening(data);
    const plain = this.#cipher?.decrypt(data) ?? data;
    if (!this.#check(plain)) return;
    if (this.#read !== undefined && this.readStatus === 'readable' && this.readBufferLength === 0) this.#read(plain);
    else this.onData(plain);
  }

  /** Passes buffered and future data to `read`, instead of dispatching message events. */
  readDirectly(read: (bytes: Uint8Array) => void): void {
    this.#read = read;
    this.dispatchReadBuffer();
  }

  protected override dispatchReadBuffer(): void {
    if (this.#read !== undefined && this.readStatus === 'readable' && this.readBufferLength > 0) {
      const waiting = this.readBuffer.subarray();
      this.readBuffer.consume(waiting.length);
      this.#read(waiting);
    }
    super.dispatchReadBuffer();
  }

  #lookAtOpening(data: Uint8Array): void {
    // A part of a pooled buffer would keep all its 64 KiB for as long as the connection lasts.
    this.first = new Uint8Array(Buffer.concat([this.first, data.subarray(0, nonceBytes - this.first.length)]));
    const opening = openingOf(this.first);
    if (opening === undefined) return;
    this.#opened.resolve(opening);
    if (opening !== (this.#expected ?? opening)) this.refuseOpening(opening);
  }

  /** Ends a connection whose first bytes, plain or decrypted, are not the expected ones. */
  refuseOpening(opening: Opening): void {
    if (this.status !== 'open') return;
    this.hasWrongOpening = true;
    // The dialler is waiting for bytes. The plain header shows it that its key is not this node's, and reveals nothing.
    const isWritable = 'writeStatus' in this.#below && this.#below.writeStatus === 'writable';
    const mayAnswer = this.direction === 'inbound' && isWritable;
    if (opening === 'nonce' && mayAnswer) this.#below.send(multistreamHeader);
    // Close first: a reset could make the peer discard the bytes that tell it what is wrong.
    this.#below.close().catch((error: unknown) => this.#below.abort(asError(error)));
    this.abort(new Error('The peer did not open the connection as a node with the same network key does.'));
  }

  override send(data: Bytes): boolean {
    if (!needsNoQueue(this, data.byteLength, maxMessageSize)) return super.send(data);
    this.writableNeedsDrain = !this.#write(bytesOf(data));
    return !this.writableNeedsDrain;
  }

  sendData(data: Uint8ArrayList): SendResult {
    return { sentBytes: data.byteLength, canSendMore: this.#write(data.subarray()) };
  }

  /** One piece needs one system call, or one message. */
  #write(bytes: Uint8Array): boolean {
    this.bytesWritten += bytes.length;
    return this.#below.send(this.#cipher?.encrypt(bytes) ?? bytes);
  }

  sendClose(options?: AbortOptions): Promise<void> {
    return this.#below.close(options);
  }

  sendReset(error: Error): void {
    this.#below.abort(error);
  }

  sendPause(): void {
    setReading(this.#below, 'pause');
  }

  sendResume(): void {
    if (this.readStatus === 'readable') setReading(this.#below, 'resume');
  }
}

type Upgraded = Pick<Connection, 'timeline' | 'remoteAddr'>;

/** Returns `Network.progress` for one connection. A transport with its own encryption does not show its bytes. */
export function progressOf({ timeline }: Upgraded): number {
  return byTimeline.get(timeline)?.progress ?? 0;
}

/** Returns the host at the other end, or undefined for a relayed connection. */
export function remoteHostOf({ timeline, remoteAddr }: Upgraded): string | undefined {
  return byTimeline.get(timeline)?.remoteHost ?? tryGetNetConfig(remoteAddr)?.host;
}

/** Returns the network key that the peer has proved by completing its handshake through the key's cipher. */
export function keyProvedByPnet({ timeline }: Upgraded): string | undefined {
  return byTimeline.get(timeline)?.networkKey;
}

/** Counts the bytes over all connections of a network, open and closed. */
export class ConnectionTracker {
  readonly #open = new Set<GuardedConnection>();
  readonly #closed = { bytesWritten: 0, bytesRead: 0 };

  add(connection: GuardedConnection): void {
    this.#open.add(connection);
    connection.addEventListener('close', () => {
      if (!this.#open.delete(connection)) return;
      this.#closed.bytesWritten += connection.bytesWritten;
      this.#closed.bytesRead += connection.bytesRead;
    });
  }

  total(what: 'bytesWritten' | 'bytesRead'): number {
    let total = this.#closed[what];
    for (const connection of this.#open) total += connection[what];
    return total;
  }

  /** Ends every connection at once, as a process exit would. */
  destroyAll(): void {
    for (const connection of [...this.#open]) connection.abort(new Error('This node has stopped.'));
  }
}

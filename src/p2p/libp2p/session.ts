/**
 * Quorate's state for one libp2p connection: the exchange on its hello stream, and whether its peer is a stranger,
 * a plain peer or a member. Several connections with one peer can exist for a while; `sessions.ts` decides between them.
 */

import type { Connection, Stream } from '@libp2p/interface';
import { asError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { relayOf } from '../../base/identity/relayed-address.ts';
import { type Clock, pause } from '../../base/runtime/clock.ts';
import { within } from '../../base/runtime/waiting.ts';
import { Handshake } from '../handshake/handshake.ts';
import {
  decodeHelloFrame,
  encodeHelloFrame,
  type Hello,
  type HelloFrame,
  maxHelloBytes,
  type RefusalCode,
  type Sibling,
} from '../handshake/hello.ts';
import type { Allowance } from '../limits/allowance.ts';
import { Libp2pChannel } from './channel.ts';
import { keyProvedByPnet } from './connection.ts';
import { FrameMemory } from './frame-memory.ts';
import { MuxerViolation } from './muxer.ts';
import { keyProof } from './network-key.ts';
import { gateOf, type ProtocolGate } from './protocol-gate.ts';

/** How long both hellos and decisions may take. Generous: a hundred nodes may be starting on this machine. */
const helloTimeoutMs = 10_000;
/** How long a graceful close may take to send its last frames. */
const closeTimeoutMs = 1_000;
/** An estimate. An honest peer sends two or three frames at the start, and one ping for each sibling connection. */
const framesPerMinute = 60;
/** How long a sibling has to answer a ping. */
const pingTimeoutMs = 1_000;

export type PeerSessionOutcome =
  | { readonly type: 'admitted' }
  | { readonly type: 'refused'; readonly code: RefusalCode; readonly detail: string; readonly by: 'us' | 'them' }
  | { readonly type: 'lost'; readonly why: string };

export interface PeerSessionPort {
  readonly clock: Clock;
  readonly mine: Hello;
  /** As in `Network.setKeys`. Empty if this node has no key. */
  keys(): readonly string[];
  denial(peer: NodeId, epoch?: number): string | undefined;
  readonly self: NodeId;
  /** Returns the rate limit for streams that the peer opens. */
  openings(peer: NodeId): Allowance;
  sibling(session: PeerSession): { readonly sibling: Sibling; readonly session: PeerSession } | undefined;
  reportError(error: unknown, where: string): void;
  onAdmitted(session: PeerSession): void;
  onRefused(session: PeerSession, code: RefusalCode, detail: string, by: 'us' | 'them'): void;
  onViolation(session: PeerSession, reason: string): void;
}

export class PeerSession {
  readonly connection: Connection;
  readonly peer: NodeId;
  /** There is a relay between the two nodes. */
  readonly isRelayed: boolean;
  readonly handshake: Handshake;
  /** Resolves once, when it is known whether the connection is admitted. */
  readonly outcome: Promise<PeerSessionOutcome>;
  /** Resolves when the peer no longer waits for the handshake: there is an outcome, or it is a plain peer. */
  readonly waited: Promise<unknown>;
  /** Resolves when the connection is gone. */
  readonly gone: Promise<void>;
  /** Channels open on it, in both directions. */
  readonly channels = new Set<Libp2pChannel>();
  /** The memory budget for the large frames of all those channels. */
  readonly frameMemory = new FrameMemory();
  /** The mesh dialled it, as opposed to the application or the peer. Without a member at its end it is of no use. */
  isForMesh = false;
  readonly #port: PeerSessionPort;
  readonly #gate: ProtocolGate | undefined;
  readonly #becamePlain = Promise.withResolvers<void>();
  readonly #gone = Promise.withResolvers<void>();
  readonly #outcome = Promise.withResolvers<PeerSessionOutcome>();
  #isPlain = false;
  #channel: Libp2pChannel | undefined;
  #sibling: PeerSession | undefined;
  #pongWaiters: ((answered: boolean) => void)[] = [];
  #byeReceived = false;
  #closing = false;
  #minute = 0;
  #framesInMinute = 0;
  #aborted = false;
  #over = false;
  #ended: Promise<void> | undefined;

  constructor(connection: Connection, peer: NodeId, port: PeerSessionPort) {
    this.connection = connection;
    this.peer = peer;
    this.isRelayed = relayOf(connection.remoteAddr.toString()) !== undefined;
    this.#port = port;
    this.gone = this.#gone.promise;
    this.outcome = this.#outcome.promise;
    this.waited = Promise.race([this.outcome, this.#becamePlain.promise]);
    this.#gate = gateOf(connection);
    connection.addEventListener('close', ({ error }) => {
      if (error instanceof MuxerViolation) port.onViolation(this, error.message);
    });
    this.handshake = this.#newHandshake();
    this.#limitHello();
  }

  /** Starts taking streams, of the protocols that `protocols` returns at that moment. */
  open(protocols: () => readonly string[]): void {
    this.#gate?.open({ protocols, decision: () => (this.handshake.awaitsPeer ? this.outcome : undefined) });
  }

  /** Lets a trusted peer stay without a hello. */
  acceptAsPlain(): void {
    this.#isPlain = true;
    this.#gate?.admit(this.#port.openings(this.peer));
    this.#becamePlain.resolve();
  }

  /** The peer was welcomed, and has not begun a hello. */
  get isPlain(): boolean {
    return this.#isPlain && !this.hasHello;
  }

  get hasHello(): boolean {
    return this.#channel !== undefined;
  }

  /** The peer may use identify, ping and the application's protocols. */
  get trusted(): boolean {
    return !this.#over && !this.#closing && this.handshake.trusted;
  }

  /** Counts the data of a stream that is being read as signs of life. */
  watch(stream: Stream): void {
    this.#gate?.watch(stream);
  }

  /** The peer relays connections for other nodes. */
  get relays(): boolean {
    return this.handshake.theirs?.relays === true;
  }

  get outbound(): boolean {
    return this.connection.direction === 'outbound';
  }

  get admitted(): boolean {
    return !this.#over && !this.#closing && this.handshake.admitted;
  }

  /** True while channels can be opened on it. */
  get isUsable(): boolean {
    return this.admitted && !this.#byeReceived;
  }

  /** When the peer last sent anything. */
  get heardAt(): number {
    return this.#gate?.heardAt ?? Number.NEGATIVE_INFINITY;
  }

  /** The connection is open, the peer's hello has arrived, and it has not been refused. */
  get hasPeerHello(): boolean {
    return !this.#over && !this.#closing && this.handshake.theirs !== undefined && !this.handshake.refused;
  }

  /** One of the two sides closed the connection intentionally. */
  get graceful(): boolean {
    return this.#byeReceived || this.#closing;
  }

  /** Starts the handshake on the hello stream. A second hello stream is a violation. */
  startHello(stream: Stream): void {
    if (this.#channel !== undefined || this.#over) {
      stream.abort(new Error('A connection may have only one hello stream.'));
      if (this.#channel !== undefined) this.#port.onViolation(this, 'a second hello stream');
      return;
    }
    if (this.#isPlain) this.#limitHello();
    const channel = new Libp2pChannel(stream, this.peer, maxHelloBytes, {
      clock: this.#port.clock,
      memory: this.frameMemory,
      isUrgent: true,
      reportError: (error, where) => this.#port.reportError(error, where),
      onEnd: () => undefined,
      onViolation: (reason) => this.#port.onViolation(this, reason),
    });
    this.#channel = channel;
    this.watch(stream);
    // First, because `listen` delivers the frames that have already arrived.
    this.handshake.start();
    channel.listen({
      onFrame: (frame) => {
        if (this.#isFlood()) this.#onViolation('a flood of frames on the hello stream');
        else this.handshake.receive(decodeHelloFrame(frame));
      },
      onClose: (error) => {
        if (!this.#over && !this.#closing && !this.#byeReceived) this.abort(error?.message ?? 'hello stream closed');
      },
    });
  }

  /** Returns true if the peer sends anything within a second. A pong may be queued behind other data. */
  async ping(): Promise<boolean> {
    if (!this.admitted) return false;
    const askedAt = this.#port.clock.now();
    const pong = Promise.withResolvers<boolean>();
    this.#pongWaiters.push(pong.resolve);
    this.#send({ type: 'ping' });
    if ((await within(this.#port.clock, pingTimeoutMs, pong.promise)) === true) return true;
    // After a stall of this process, the timer fires before pending input is read.
    await pause(this.#port.clock, 1);
    return this.admitted && this.heardAt > askedAt;
  }

  /** Sends `bye`, flushes the queued frames, and closes the connection. */
  async close(): Promise<void> {
    if (!this.#closing && !this.#over) {
      this.#closing = true;
      if (this.handshake.admitted) this.#send({ type: 'bye' });
      this.#ended = this.#endConnection();
    }
    await this.#ended;
  }

  abort(why: string): void {
    // Aborting the connection closes the hello stream, which calls this method again. libp2p throws on a second abort.
    if (this.#over || this.#aborted) return;
    this.#aborted = true;
    this.handshake.onLost();
    this.#outcome.resolve({ type: 'lost', why });
    this.#cut(new Error(why));
  }

  /** Records that the connection has closed. */
  onClosed(): void {
    this.#over = true;
    this.handshake.onLost();
    this.#gone.resolve();
    this.#outcome.resolve({ type: 'lost', why: 'the connection closed before both sides agreed' });
    for (const waiter of this.#pongWaiters.splice(0)) waiter(false);
  }

  #limitHello(): void {
    this.#port.clock.after(helloTimeoutMs, () => {
      if (!this.#over && !this.handshake.settled && !this.isPlain) this.abort(`no hello within ${helloTimeoutMs} ms`);
    });
  }

  #newHandshake(): Handshake {
    const { mine, self } = this.#port;
    const keys = this.#port.keys();
    // A key that was retired during the handshake proves nothing.
    const proved = keys.find((key) => key === keyProvedByPnet(this.connection));
    const own = proved ?? keys[0];
    const [proof, ...otherProofs] = keys.map((key) => keyProof(key, this.peer, self));
    return new Handshake(own === undefined ? mine : { ...mine, proof: keyProof(own, self, this.peer) }, {
      proof,
      otherProofs,
      isKeyProved: proved !== undefined,
      isInbound: !this.outbound,
      send: (frame) => this.#send(frame),
      denial: (epoch) => this.#port.denial(this.peer, epoch),
      sibling: () => {
        const found = this.#port.sibling(this);
        this.#sibling = found?.session;
        return found?.sibling;
      },
      probeSibling: () => this.#sibling?.ping() ?? Promise.resolve(false),
      dropSibling: () => this.#sibling?.abort('it did not answer, and its peer connected anew'),
      onAdmitted: () => {
        this.#gate?.admit(this.#port.openings(this.peer));
        this.#port.onAdmitted(this);
        this.#outcome.resolve({ type: 'admitted' });
      },
      onRefused: (code, detail, by) => {
        this.#closing = true;
        this.#port.onRefused(this, code, detail, by);
        this.#outcome.resolve({ type: 'refused', code, detail, by });
        this.#ended = this.#endConnection();
      },
      onBye: () => {
        this.#byeReceived = true;
      },
      onPong: () => {
        for (const waiter of this.#pongWaiters.splice(0)) waiter(true);
      },
      onViolation: (reason) => this.#onViolation(reason),
    });
  }

  #onViolation(reason: string): void {
    this.#port.onViolation(this, reason);
    this.abort(reason);
  }

  #isFlood(): boolean {
    const minute = Math.floor(this.#port.clock.now() / 60_000);
    if (minute !== this.#minute) this.#framesInMinute = 0;
    this.#minute = minute;
    this.#framesInMinute += 1;
    return this.#framesInMinute > framesPerMinute;
  }

  #send(frame: HelloFrame): void {
    const channel = this.#channel;
    if (channel === undefined || channel.closed) return;
    // The peer sends pings without reading the pongs. An honest peer never gets near the high-water mark.
    if (!channel.send(encodeHelloFrame(frame))) this.abort('it does not read its hello stream');
    // Flush now, because the peer accepts no other stream until it has this node's decision.
    channel.flush();
  }

  /** Flushes the hello stream, then closes; never rejects, and never takes much longer than a second. */
  async #endConnection(): Promise<void> {
    const { clock } = this.#port;
    const timer = clock.after(closeTimeoutMs, () => {
      if (!this.#over) this.#cut(new Error('The peer took too long to close the connection.'));
    });
    try {
      await this.#channel?.close();
      await this.#channel?.gone;
      await this.connection.close();
    } catch (error) {
      this.#cut(asError(error));
    } finally {
      timer.cancel();
    }
  }

  #cut(reason: Error): void {
    try {
      this.connection.abort(reason);
    } catch (error) {
      this.#port.reportError(error, 'ending a connection'); // Thrown from a timer, it would crash the process.
    }
  }
}

/**
 * This node's requests for chunks to one peer.
 *
 * Intuition: a chunk in flight is ahead of every later call and vote on the same connection. So the window grows only
 * while answers come about as fast as on an idle link, and shrinks when they queue up, in the network or for a
 * processor. This is the idea of LEDBAT (RFC 6817). Requests take turns, so a small one never waits for a large one.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { OutboundChannel, type OutboundChannelOptions } from '../channels/outbound-channel.ts';
import type { Channel } from '../network.ts';
import { decodeAnswer, encodeRequest, type Hash, maxWindow } from './frames.ts';

/** The delay that a transfer may add to the link, in milliseconds. */
const targetDelayMs = 30;
const leastWindow = 8;
const firstWindow = 16;
/** A peer that owes an answer for this long has failed. Milliseconds. */
export const unansweredMs = 10_000;
/** A link that is unused for this long is closed. Milliseconds. */
const idleMs = 30_000;

/** What one fetch wants from this peer. */
export interface Ask {
  /** Returns the next hash to ask for, or undefined if there are no more. */
  next(): Hash | undefined;
  onAnswer(hash: Hash, chunk: Uint8Array | undefined): void;
  /** Called once: when everything is answered, or the link has ended. */
  onEnd(): void;
}

export interface LinkParts extends Pick<OutboundChannelOptions, 'network' | 'protocol' | 'ensureConnected'> {
  readonly peer: NodeId;
  readonly clock: Clock;
  /** Called once. The link cannot be used again. */
  readonly onEnd: (hasFailed: boolean) => void;
}

interface Request {
  readonly ask: Ask;
  readonly hash: Hash;
  readonly sentAt: number;
}

export class ChunkLink {
  /** The number of answers so far. */
  answers = 0;
  readonly #parts: LinkParts;
  readonly #channel: OutboundChannel;
  readonly #alarm: Alarm;
  /** The asks that may have more hashes, in the order of their turns. */
  readonly #turns = new Set<Ask>();
  /** For each ask that has not ended, the number of its requests in flight. */
  readonly #owed = new Map<Ask, number>();
  readonly #inFlight: Request[] = [];
  #window = firstWindow;
  /** The shortest round trip since the link was last idle, in milliseconds. */
  #baseMs = Number.POSITIVE_INFINITY;
  #hasEnded = false;

  constructor(parts: LinkParts) {
    this.#parts = parts;
    this.#alarm = new Alarm(parts.clock, () => this.end(this.#inFlight.length > 0));
    this.#channel = new OutboundChannel({
      ...parts,
      maxQueuedBytes: Number.POSITIVE_INFINITY, // The window bounds it.
      drops: 'new',
      onFrame: (frame, channel) => this.#onAnswer(frame, channel),
      onUnreachable: () => this.end(true),
      onClosed: () => this.end(this.#inFlight.length > 0),
    });
  }

  get isBusy(): boolean {
    return this.#owed.size > 0;
  }

  add(ask: Ask): void {
    if (this.#inFlight.length === 0) {
      this.#baseMs = Number.POSITIVE_INFINITY;
      this.#alarm.set(this.#parts.clock.now() + unansweredMs);
    }
    this.#turns.add(ask);
    this.#owed.set(ask, 0);
    this.#request();
  }

  end(hasFailed: boolean): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#alarm.cancel();
    this.#channel.abort(new Error('No more chunks are wanted from this peer.'));
    this.#parts.onEnd(hasFailed);
    const asks = [...this.#owed.keys()];
    this.#owed.clear();
    this.#turns.clear();
    for (const ask of asks) ask.onEnd();
  }

  /** Fills the window once half of it is free, so that a request has many hashes. */
  #request(): void {
    if (this.#hasEnded || this.#inFlight.length > this.#window / 2) return;
    const sentAt = this.#parts.clock.now();
    const hashes: Hash[] = [];
    const spent: Ask[] = [];
    for (const ask of this.#turns) {
      if (this.#inFlight.length >= Math.floor(this.#window)) break;
      this.#turns.delete(ask);
      const hash = ask.next();
      if (hash === undefined) {
        spent.push(ask);
        continue;
      }
      this.#turns.add(ask);
      this.#owe(ask, 1);
      this.#inFlight.push({ ask, hash, sentAt });
      hashes.push(hash);
    }
    if (hashes.length > 0) this.#channel.send(encodeRequest(hashes));
    if (this.#inFlight.length === 0) this.#alarm.set(sentAt + idleMs);
    for (const ask of spent) this.#endIfAnswered(ask);
  }

  #onAnswer(frame: Uint8Array, channel: Channel): void {
    if (this.#hasEnded) return;
    const request = this.#inFlight.shift();
    const answer = request && decodeAnswer(frame, request.hash);
    if (request === undefined || answer === 'wrong') {
      channel.abort(new Error('This chunk was not asked for.'));
      this.end(true);
      return;
    }
    const now = this.#parts.clock.now();
    this.answers += 1;
    this.#alarm.set(now + unansweredMs);
    this.#adapt(now - request.sentAt);
    this.#owe(request.ask, -1);
    request.ask.onAnswer(request.hash, answer === 'absent' ? undefined : answer);
    this.#request();
    this.#endIfAnswered(request.ask);
  }

  /** Doubles or halves the window in each round trip. A window that is not used does not grow. */
  #adapt(roundTripMs: number): void {
    this.#baseMs = Math.min(this.#baseMs, roundTripMs);
    if (roundTripMs > this.#baseMs + targetDelayMs) this.#window = Math.max(leastWindow, this.#window - 0.5);
    else if (2 * this.#inFlight.length >= this.#window) this.#window = Math.min(maxWindow, this.#window + 1);
  }

  #owe(ask: Ask, more: number): void {
    this.#owed.set(ask, (this.#owed.get(ask) ?? 0) + more);
  }

  #endIfAnswered(ask: Ask): void {
    if (this.#owed.get(ask) !== 0 || this.#turns.has(ask)) return;
    this.#owed.delete(ask);
    ask.onEnd();
  }
}

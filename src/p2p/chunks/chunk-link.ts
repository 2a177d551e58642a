/**
 * This node's requests for chunks to one peer.
 *
 * Intuition: a chunk in flight is ahead of every later call and vote on the same connection. So the window grows only
 * while answers come about as fast as on an idle link, and shrinks when they queue up, in the network or for a
 * processor. This is the idea of LEDBAT (RFC 6817). Requests take turns, so a small one never waits for a large one.
 */

import { pushable } from 'it-pushable';
import { isOneOf } from '../../base/catching.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { channelDuplex, mapping } from '../channels/channel-duplex.ts';
import { type Route, reach } from '../channels/outbound-channel.ts';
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

export interface LinkParts extends Route {
  readonly clock: Clock;
  readonly onError: (error: unknown, where: string) => void;
  /** Called once. The link cannot be used again. */
  readonly onEnd: (hasFailed: boolean) => void;
}

interface Request {
  readonly ask: Ask;
  readonly hash: Hash;
  readonly sentAt: number;
}

interface Answer {
  readonly request: Request;
  readonly chunk: Uint8Array | undefined;
}

export class ChunkLink {
  /** The number of answers so far. */
  answers = 0;
  readonly #parts: LinkParts;
  /** The window bounds this queue. */
  readonly #requests = pushable<Hash[]>({ objectMode: true });
  readonly #ending = new AbortController();
  readonly #alarm: Alarm;
  /** The asks that may have more hashes, in the order of their turns. */
  readonly #turns = new Set<Ask>();
  /** For each ask that has not ended, the number of its requests in flight. */
  readonly #owed = new Map<Ask, number>();
  readonly #inFlight: Request[] = [];
  #channel: Channel | undefined;
  #window = firstWindow;
  /** The shortest round trip since the link was last idle, in milliseconds. */
  #baseMs = Number.POSITIVE_INFINITY;

  constructor(parts: LinkParts) {
    this.#parts = parts;
    // Whatever ends the pipelines, the peer has failed if it still owes an answer. The fetch then asks another.
    const end = (): void => this.end(this.#inFlight.length > 0);
    this.#alarm = new Alarm(parts.clock, end);
    this.#run().then(end, (error: unknown) => {
      const isLost = this.#ending.signal.aborted || this.#channel?.closed !== false;
      if (!isLost && !isOneOf(error, 'DATA_DIR_UNUSABLE', 'STOPPED')) parts.onError(error, 'fetching chunks');
      end();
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
    if (this.#ending.signal.aborted) return;
    this.#ending.abort(new Error('No more chunks are wanted from this peer.'));
    this.#requests.end();
    this.#alarm.cancel();
    this.#parts.onEnd(hasFailed);
    const asks = [...this.#owed.keys()];
    this.#owed.clear();
    this.#turns.clear();
    for (const ask of asks) ask.onEnd();
  }

  /** Fills the window once half of it is free, so that a request has many hashes. */
  #request(): void {
    if (this.#ending.signal.aborted || this.#inFlight.length > this.#window / 2) return;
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
    if (hashes.length > 0) this.#requests.push(hashes);
    if (this.#inFlight.length === 0) this.#alarm.set(sentAt + idleMs);
    for (const ask of spent) this.#endIfAnswered(ask);
  }

  /** Sends requests, and verifies and stores the answers, until the channel ends. */
  async #run(): Promise<void> {
    const { signal } = this.#ending;
    const channel = await reach(this.#parts, signal);
    this.#channel = channel;
    if (signal.aborted) return channel.abort(signal.reason);
    signal.addEventListener('abort', () => channel.abort(signal.reason));
    const { source, sink } = channelDuplex(channel);
    const verify = mapping((frame: Uint8Array) => this.#verify(frame));
    const encode = mapping(encodeRequest);
    await Promise.race([sink(encode(this.#requests)), this.#store(verify(source))]);
  }

  #verify(frame: Uint8Array): Answer {
    const [request] = this.#inFlight;
    const chunk = request && decodeAnswer(frame, request.hash);
    if (request !== undefined && chunk !== 'wrong') return { request, chunk: chunk === 'absent' ? undefined : chunk };
    this.end(true);
    throw new Error('This chunk was not asked for.');
  }

  async #store(answers: AsyncIterable<Answer>): Promise<void> {
    for await (const { request, chunk } of answers) {
      if (this.#ending.signal.aborted) return;
      const now = this.#parts.clock.now();
      this.#inFlight.shift();
      this.answers += 1;
      this.#alarm.set(now + unansweredMs);
      this.#adapt(now - request.sentAt);
      this.#owe(request.ask, -1);
      request.ask.onAnswer(request.hash, chunk);
      this.#request();
      this.#endIfAnswered(request.ask);
    }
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

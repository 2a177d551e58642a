/**
 * This node's link to one peer: a channel that is opened on demand, opened again with a backoff, and closed when idle.
 * Either side may open it. If both do, the one that the lower id opened stays.
 */
import { isQuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import { every, type Timer } from '../../base/runtime/clock.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import { TokenBucket } from '../../base/runtime/token-bucket.ts';
import { Deadline } from '../../base/runtime/waiting.ts';
import { openTimeoutMs } from '../../p2p/channels/outbound-channel.ts';
import type { Channel } from '../../p2p/network.ts';
import { DocumentChannel } from './document-channel.ts';
import { encodeFrame, type Frame } from './frames.ts';
import { LoadPermits } from './load-permits.ts';
import type { SyncSession } from './session.ts';

/** A channel that has been silent this long is closed if nothing uses it, and replaced if something waits for it. */
const watchMs = 60_000;
/** The time that one peer may cost: half of each second, after a burst. In milliseconds. */
const budget = { rate: 500, capacity: 5_000, tokens: 5_000 };
/** The closed documents that are in memory for one peer: at its request, and as many at this node's. */
const maxLoaded = 8;
const [firstPauseMs, lastPauseMs] = [50, 5_000];

export interface LinkParts extends Runtime {
  readonly self: NodeId;
  readonly open: (peer: NodeId, signal: AbortSignal) => Promise<Channel>;
  readonly mayHold: (peer: NodeId, name: string) => boolean;
  /** Takes a frame about a document that has no session on this link. */
  readonly onFrame: (link: Link, wire: DocumentChannel, frame: Frame) => void;
  readonly onMisbehaviour: (peer: NodeId, reason: string) => void;
  /** Nothing has used the link for a while, and it has stopped. */
  readonly onIdle: (link: Link) => void;
}

export class Link {
  readonly peer: NodeId;
  /** By the name of the document. */
  readonly sessions = new Map<string, SyncSession>();
  readonly serving = new LoadPermits(maxLoaded);
  readonly visiting = new LoadPermits(maxLoaded);
  /** When an attempt to open the channel first failed. Undefined once there is a channel. */
  downSince: number | undefined;
  readonly #parts: LinkParts;
  readonly #budget: TokenBucket;
  readonly #backoff: Backoff;
  readonly #waiting = new Set<() => void>();
  readonly #questions = new Map<string, PromiseWithResolvers<readonly NodeId[]>>();
  readonly #stopWatching: () => void;
  #wire: DocumentChannel | undefined;
  #isPreferred = false;
  #opening: AbortController | undefined;
  #pause: Timer | undefined;
  #isUsed = true;
  #seen = { progress: -1, isWaiting: false };
  #hasStopped = false;

  constructor(peer: NodeId, parts: LinkParts) {
    this.peer = peer;
    this.#parts = parts;
    this.#budget = new TokenBucket({ ...budget, now: parts.clock.now() });
    this.#backoff = new Backoff(parts.rng, firstPauseMs, lastPauseMs);
    this.#stopWatching = every(parts.clock, watchMs, () => this.#watch());
  }

  get isDown(): boolean {
    return this.downSince !== undefined;
  }

  /** True if the last attempt failed, and the next is not due yet. */
  get hasJustFailed(): boolean {
    return this.isDown && this.#pause !== undefined;
  }

  /** Returns the channel. If there is none, it tries to open one, and calls `onChange` once when that succeeds or fails. */
  wire(onChange: () => void): DocumentChannel | undefined {
    this.#isUsed = true;
    if (this.#wire !== undefined) return this.#wire;
    this.#waiting.add(onChange);
    if (this.#opening === undefined && this.#pause === undefined && !this.#hasStopped) void this.#open();
    return undefined;
  }

  /** Asks the peer which holders of a document it knows. Resolves with none if it cannot be asked. */
  who(name: string): Promise<readonly NodeId[]> {
    let question = this.#questions.get(name);
    if (question !== undefined) return question.promise;
    if (this.hasJustFailed) return Promise.resolve([]);
    question = Promise.withResolvers();
    this.#questions.set(name, question);
    this.wire(this.#keepTrying)?.send(encodeFrame(name, { type: 'who' }));
    return question.promise;
  }

  /** Charges the peer for work that it has caused, in milliseconds. */
  charge(ms: number): void {
    this.#budget.spend(ms, this.#parts.clock.now());
  }

  accept(channel: Channel): void {
    this.#use(channel, this.peer < this.#parts.self);
  }

  /** Ends the pause, because the peer has connected. */
  onConnected(): void {
    if (!this.isDown) return;
    this.#backoff.reset();
    this.#endPause();
  }

  async stop(): Promise<void> {
    this.#hasStopped = true;
    this.#stopWatching();
    this.#pause?.cancel();
    this.#opening?.abort();
    this.#dropQuestions();
    await this.#wire?.close();
  }

  readonly #keepTrying = (): void => {
    if (this.#questions.size > 0) this.wire(this.#keepTrying);
  };

  async #open(): Promise<void> {
    const { clock, open, self } = this.#parts;
    using opening = new Deadline(clock, openTimeoutMs);
    this.#opening = opening;
    // Membership reports why a peer cannot be reached.
    const channel = await open(this.peer, opening.signal).catch((error: unknown) => {
      if (!opening.signal.aborted && !isQuorateError(error)) this.#parts.onError(error, 'opening a link for documents');
      return undefined;
    });
    this.#opening = undefined;
    if (channel !== undefined) this.#use(channel, self < this.peer);
    else if (this.#wire === undefined) {
      this.downSince ??= clock.now();
      this.#onLost();
    }
  }

  #use(channel: Channel, isPreferred: boolean): void {
    const { clock, onMisbehaviour, onError } = this.#parts;
    if (this.#hasStopped || (this.#wire !== undefined && this.#isPreferred && !isPreferred)) {
      channel.abort(new Error('This channel is not needed.'));
      return;
    }
    const former = this.#wire;
    const openedAt = clock.now();
    const wire: DocumentChannel = new DocumentChannel(channel, {
      clock,
      budget: this.#budget,
      onFrame: (frame) => this.#take(wire, frame),
      isAsked: (name) => this.sessions.get(name)?.isAsking === true,
      onMalformed: (reason) => onMisbehaviour(this.peer, reason),
      onError: (error) => onError(error, 'channel for documents'),
      onClosed: () => {
        for (const session of [...this.sessions.values()]) session.end({ reason: 'lost' });
        if (this.#wire !== wire) return;
        this.#wire = undefined;
        if (clock.now() - openedAt > lastPauseMs) this.#backoff.reset();
        this.#onLost();
      },
    });
    this.#wire = wire;
    this.#isPreferred = isPreferred;
    this.downSince = undefined;
    former?.abort(new Error('Another channel takes its place.'));
    for (const name of this.#questions.keys()) wire.send(encodeFrame(name, { type: 'who' }));
    this.#endPause();
  }

  #take(wire: DocumentChannel, frame: Frame): void {
    const session = this.sessions.get(frame.name);
    if (frame.type === 'holders') {
      this.#questions.get(frame.name)?.resolve(frame.nodes);
      this.#questions.delete(frame.name);
    } else if (frame.type !== 'leave' && !this.#parts.mayHold(this.peer, frame.name)) {
      wire.send(encodeFrame(frame.name, { type: 'leave', reason: 'not held' }));
      session?.end({ reason: 'lost' });
    } else if (session === undefined || frame.type === 'who') this.#parts.onFrame(this, wire, frame);
    else session.take(frame);
  }

  #onLost(): void {
    if (this.#hasStopped) return;
    if (this.isDown) this.#dropQuestions();
    else this.#waiting.add(this.#keepTrying);
    this.#pause?.cancel();
    this.#pause = this.#parts.clock.after(this.#backoff.next(), () => this.#endPause());
    this.#notify();
  }

  #endPause(): void {
    this.#pause?.cancel();
    this.#pause = undefined;
    this.#notify();
  }

  #notify(): void {
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const onChange of waiting) onChange();
  }

  #dropQuestions(): void {
    for (const { resolve } of this.#questions.values()) resolve([]);
    this.#questions.clear();
  }

  #watch(): void {
    const before = this.#seen;
    const isWaiting = this.sessions.values().some((session) => session.isWaiting);
    this.#seen = { progress: this.#wire?.progress ?? -1, isWaiting };
    const isSilent = this.#seen.progress === before.progress;
    this.#dropQuestions();
    if (isSilent && isWaiting && before.isWaiting) this.#wire?.abort(new Error('The peer does not answer.'));
    else if (isSilent && !this.#isUsed && this.sessions.size + this.#waiting.size === 0) {
      void this.stop();
      this.#parts.onIdle(this);
    }
    this.#isUsed = false;
  }
}

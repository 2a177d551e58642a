/**
 * Schedules exchanges with peers. A new connection, a gap, a differing digest or a waiting caller can each request one.
 * The scheduler coalesces these requests. It runs one exchange at a time per peer and a few in total, keeps a minimum
 * interval per peer, and backs off when exchanges change nothing.
 *
 * Concurrency is limited because a joining node that asked all its neighbours at once would get everything from each.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import type { Clock, Rng, Timer } from '../../base/runtime/clock.ts';

/** The most exchanges in flight. An estimate: if one hangs until its timeout, two others can continue. */
const maxConcurrent = 3;
/**
 * The minimum interval between exchanges with one peer when data is known to be missing.
 * An estimate: one repair every few round trips, which is below the responder's rate limit.
 */
const urgentIntervalMs = 100;
/** The minimum interval when only a digest differs, which may be due to a message in flight. One probe interval. */
const relaxedIntervalMs = 1_000;
/**
 * The relaxed interval doubles with each exchange that changed nothing, up to this limit.
 * Two nodes that cannot converge then cost each other a kilobyte every 30 seconds.
 */
const maxIntervalMs = 30_000;

export type Urgency = 'urgent' | 'relaxed';

interface PeerState {
  running: boolean;
  wanted: Urgency | undefined;
  lastStart: number;
  /** The number of consecutive exchanges that ended in the same state as the previous one. */
  fruitless: number;
  after: string;
  timer: Timer | undefined;
}

export class SyncScheduler {
  readonly #clock: Clock;
  readonly #rng: Rng;
  /** Runs one exchange and returns the resulting state, which shows whether anything changed. Never rejects. */
  readonly #run: (peer: NodeId) => Promise<string>;
  readonly #peers = new Map<NodeId, PeerState>();
  readonly #ready = new Set<NodeId>();
  #running = 0;
  #stopped = false;

  constructor(clock: Clock, rng: Rng, run: (peer: NodeId) => Promise<string>) {
    this.#clock = clock;
    this.#rng = rng;
    this.#run = run;
  }

  get running(): number {
    return this.#running;
  }

  /** Asks for an exchange with a connected peer, as soon as the intervals allow. */
  request(peer: NodeId, urgency: Urgency): void {
    if (this.#stopped) return;
    const state = this.#state(peer);
    if (state.wanted === 'urgent' || state.wanted === urgency) return;
    state.wanted = urgency;
    if (!state.running) this.#arm(peer, state);
  }

  /** Drops the state of a peer whose connection is lost. */
  drop(peer: NodeId): void {
    this.#peers.get(peer)?.timer?.cancel();
    this.#peers.delete(peer);
    this.#ready.delete(peer);
  }

  stop(): void {
    this.#stopped = true;
    for (const peer of [...this.#peers.keys()]) this.drop(peer);
  }

  #state(peer: NodeId): PeerState {
    return this.#peers.getOrInsertComputed(peer, () => ({
      running: false,
      wanted: undefined,
      lastStart: Number.NEGATIVE_INFINITY,
      fruitless: 0,
      after: '',
      timer: undefined,
    }));
  }

  #arm(peer: NodeId, state: PeerState): void {
    const relaxed = backoffDelay(state.fruitless, relaxedIntervalMs, maxIntervalMs);
    const interval = state.wanted === 'urgent' ? urgentIntervalMs : relaxed;
    const wait = state.lastStart + interval - this.#clock.now();
    state.timer?.cancel();
    state.timer = undefined;
    if (wait <= 0) {
      this.#enqueue(peer);
      return;
    }
    // Add jitter, so that the nodes of a healed partition do not all retry at once.
    state.timer = this.#clock.after(wait * (1 + 0.2 * this.#rng.float()), () => this.#enqueue(peer));
  }

  #enqueue(peer: NodeId): void {
    this.#ready.add(peer);
    this.#startNext();
  }

  #startNext(): void {
    for (const peer of this.#ready) {
      if (this.#running >= maxConcurrent) return;
      this.#ready.delete(peer);
      const state = this.#peers.get(peer);
      if (state !== undefined && !state.running) this.#start(peer, state);
    }
  }

  #start(peer: NodeId, state: PeerState): void {
    state.running = true;
    state.wanted = undefined;
    state.lastStart = this.#clock.now();
    state.timer?.cancel();
    this.#running += 1;
    void this.#run(peer).then((after) => {
      state.running = false;
      state.fruitless = after === state.after ? state.fruitless + 1 : 0;
      state.after = after;
      this.#running -= 1;
      if (state.wanted !== undefined && this.#peers.get(peer) === state) this.#arm(peer, state);
      this.#startNext();
    });
  }
}

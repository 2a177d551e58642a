/** Drives `Slices` for the running work of a node, and `Admission` and `Lines` for new work. At rest it has no timer. */
import { OwnContext } from '../runtime/own-context.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { Slices, type SlicesParts, turnBudget } from '../runtime/slices.ts';
import {
  Admission,
  type Backlog,
  BacklogMeter,
  type Begin,
  burstMs,
  longestRetryMs,
  maxWaiting,
  retryAfterMsOf,
} from './admission.ts';
import { Lines } from './lines.ts';

export interface Overload {
  readonly waiting: number;
  readonly waitMs: number;
}

type LoadParts = Pick<Runtime, 'clock' | 'rng'> & Pick<SlicesParts, 'defer'>;

const tickMs = 10;
/** A node is behind if work has waited this long, after so much other work. A slow machine alone causes only one. */
const [lateMs, crowd] = [100, 32];
/** Enough for factories that take seconds, and well below the calls that a node takes from one peer. */
const searchSlots = 1_024;
/** Enough to fill the validators' batches. Each wake puts a few commands before those of running work. */
const takeSlots = 128;

/** Many callers also keep a queue long, but then it moves quickly. */
const isOverload = (backlog: Backlog | undefined): backlog is Backlog =>
  backlog !== undefined && Math.min(backlog.standingMs, backlog.waitMs) >= burstMs;

export class LoadControl {
  /** This node's searches for sleeping agents on behalf of new work. */
  readonly searches: Lines;
  /** The commands with which this node takes the records of waking agents. */
  readonly takes: Lines;
  /** The durable calls that are admitted, and wait to be stored. */
  readonly unstored: BacklogMeter;
  /** Those of them that their agents have taken. They wait for the validators, as the call of an idle agent would. */
  readonly storing: BacklogMeter;
  /** The durable calls that are admitted, and not yet answered. Their actions may be slow, so only their number counts. */
  readonly admitted: BacklogMeter;
  readonly #parts: LoadParts;
  readonly #admission: Admission;
  readonly #slices: Slices;
  readonly #context = new OwnContext();
  readonly #onRelief = new Set<() => void>();
  #isTicking = false;
  #turnBeganAt: number | undefined;

  constructor(parts: LoadParts) {
    this.#parts = parts;
    this.#admission = new Admission(parts.clock);
    this.#slices = new Slices(parts, turnBudget.agents);
    this.searches = new Lines(parts.clock, searchSlots);
    this.takes = new Lines(parts.clock, takeSlots);
    this.admitted = this.newMeter();
    this.unstored = this.newMeter();
    this.storing = this.newMeter();
  }

  newMeter(whole?: BacklogMeter): BacklogMeter {
    return new BacklogMeter(this.#parts.clock, whole);
  }

  /** Whether work that another node could take should be left to it. */
  get isBusy(): boolean {
    return (
      this.#isTicking && (this.#admission.overload !== undefined || this.#admission.isBehind(this.#parts.clock.now()))
    );
  }

  get overload(): Overload | undefined {
    const calls = this.admitted.waiting > maxWaiting / 2 ? this.admitted : this.unstored;
    // Wakes for other nodes show only in `takes`, and each sender may have too few to report them.
    const wakes = this.searches.backlogs().some(isOverload) ? this.searches : this.takes;
    const all: Overload[] = [...wakes.backlogs(), calls.backlog].filter(isOverload);
    const unadmitted = this.#admission.overload;
    if (unadmitted !== undefined) all.push(unadmitted);
    if (all.length === 0) return undefined;
    const waiting = all.reduce((sum, one) => sum + one.waiting, 0);
    return { waiting, waitMs: Math.max(...all.map(({ waitMs }) => waitMs)) };
  }

  /** Calls the listener once, when `isBusy` has ended. */
  onRelief(listener: () => void): void {
    this.#onRelief.add(listener);
  }

  /** As `Slices.next`. */
  nextSlice(isDurableCall: boolean, costMs?: number): Promise<void> | undefined {
    const slice = this.#slices.next(costMs);
    if (slice === undefined || !isDurableCall) return slice;
    const { clock } = this.#parts;
    const [since, ahead] = [clock.now(), this.#slices.waiting];
    return slice.then(() => this.onWaited(clock.now() - since, ahead));
  }

  /**
   * Reports how long a durable call has waited for the processor. Other work must not report: holding calls back would
   * not lessen it, so they would starve.
   */
  onWaited(ms: number, ahead: number): void {
    if (ms < lateMs || ahead < crowd) return;
    this.#admission.onBehind(this.#parts.clock.now());
    this.#keepTicking();
  }

  tryBegin(): boolean {
    this.#keepTicking();
    return this.#admission.tryBegin();
  }

  /** As `retryAfterMsIn`, for a new durable call, which passes this node's queues and those of its `lane`. */
  retryAfterMs(patienceMs: number, ageMs = 0, lane: readonly BacklogMeter[] = []): number | undefined {
    const { meter } = this.#admission;
    // All open calls take memory, so they share one bound.
    if (meter.waiting + this.admitted.waiting >= maxWaiting) return this.withJitter(longestRetryMs);
    return this.retryAfterMsIn([...lane, meter, this.storing], patienceMs, ageMs);
  }

  /** As `retryAfterMsOf`, for a call that must pass all these queues. They move at once, so the slowest decides. */
  retryAfterMsIn(queues: readonly BacklogMeter[], patienceMs: number, ageMs = 0): number | undefined {
    for (const queue of queues) {
      const { backlog } = queue;
      const ms = backlog && retryAfterMsOf(backlog, patienceMs, Math.max(ageMs, this.#turnMs()));
      if (ms === undefined) continue;
      queue.onArrived();
      return this.withJitter(ms);
    }
    return undefined;
  }

  /** Returns the age of this turn of the event loop. Its calls count as made together, so any loop is one burst. */
  #turnMs(): number {
    const { clock } = this.#parts;
    const now = clock.now();
    if (this.#turnBeganAt === undefined) {
      this.#turnBeganAt = now;
      this.#context.run(clock.after, clock, 0, () => {
        this.#turnBeganAt = undefined;
      });
    }
    return now - this.#turnBeganAt;
  }

  /** Whether many calls have waited to be admitted or stored at any moment of the last `ms`. */
  hadBacklogWithin(ms: number): boolean {
    const time = this.#parts.clock.now() - ms;
    return this.#admission.meter.wasLongSince(time) || this.unstored.wasLongSince(time);
  }

  /** Callers that are refused together must not return together. */
  withJitter(ms: number): number {
    return Math.ceil(ms * (0.5 + this.#parts.rng.float()));
  }

  enqueue(begin: Begin): void {
    this.#admission.enqueue(begin);
    this.#keepTicking();
  }

  withdraw(begin: Begin): void {
    this.#admission.withdraw(begin);
  }

  #keepTicking(): void {
    if (this.#isTicking || this.#admission.isAtRest) return;
    const { clock } = this.#parts;
    this.#isTicking = true;
    this.#context.run(clock.after, clock, tickMs, () => this.#tick());
  }

  #tick(): void {
    this.#admission.tick(this.#parts.clock.now());
    this.#isTicking = false;
    this.#keepTicking();
    if (this.isBusy) return;
    const listeners = [...this.#onRelief];
    this.#onRelief.clear();
    for (const listener of listeners) listener();
  }
}

/** Returns the control for a node on a real event loop. */
export const controlLoad = (parts: Pick<Runtime, 'clock' | 'rng'>): LoadControl | undefined =>
  new LoadControl({ ...parts, defer: (run) => void setImmediate(run) });

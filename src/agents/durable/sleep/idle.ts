/**
 * Ends the runs of agents that have been idle for their `idleMs`. One timer for each kind samples the counters of their
 * mailboxes, so a message costs nothing here.
 */

import { whenSettled } from '../../../base/catching.ts';
import { type Clock, every } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { MailboxProgress } from '../../../protocols/messaging/agent-queues.ts';

/** How long an agent that was woken waits for the message that it was woken for, however short its `idleMs`. */
const arrivalMs = 1_000;
const shortestSampleMs = 5;
const longestSampleMs = 1_000;

export interface IdleParts {
  readonly clock: Clock;
  readonly progressOf: (id: AgentId) => MailboxProgress;
}

/** What one run has been doing. */
export class Activity {
  readonly id: AgentId;
  idleMs: number;
  readonly sleep: () => void;
  readonly #parts: IdleParts;
  #works = 0;
  #onRest: (() => void) | undefined;
  #ended = 0;
  #wasBusy = false;
  #activeAt: number;
  #expectedUntil = 0;

  constructor(parts: IdleParts, id: AgentId, idleMs: number, sleep: () => void) {
    this.#parts = parts;
    this.id = id;
    this.idleMs = idleMs;
    this.sleep = sleep;
    this.#activeAt = parts.clock.now();
  }

  /** Whether a promise of `keepAwake` is pending. */
  get isWorking(): boolean {
    return this.#works > 0;
  }

  during<T>(work: Promise<T>): Promise<T> {
    const count = (by: number): void => {
      this.#works += by;
      this.#activeAt = this.#parts.clock.now();
      if (this.#works === 0) this.#onRest?.();
    };
    count(1);
    void whenSettled(work).then(() => count(-1));
    return work;
  }

  /** Resolves when no promise of `keepAwake` is pending. It serves one caller at a time. */
  async rested(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onRest = resolve;
    if (this.#works > 0) await promise;
  }

  /** Notes that a message is on its way. */
  expect(): void {
    const now = this.#parts.clock.now();
    this.idleSince(now);
    this.#activeAt = now;
    this.#expectedUntil = now + arrivalMs;
  }

  /** Takes a sample. Returns undefined if the agent is busy, or expects a message. */
  idleSince(now: number): number | undefined {
    const { ended, isBusy } = this.#parts.progressOf(this.id);
    if (isBusy || this.#wasBusy || ended !== this.#ended) {
      this.#activeAt = now;
      this.#expectedUntil = 0;
    }
    this.#ended = ended;
    this.#wasBusy = isBusy;
    return isBusy || this.isWorking || now < this.#expectedUntil ? undefined : this.#activeAt;
  }
}

/** The runs of one kind on this node. */
export class IdleWatch {
  readonly #clock: Clock;
  readonly #sampleMs: number;
  readonly #onIdle: (id: AgentId) => void;
  readonly #activities = new Map<AgentId, Activity>();
  #stopSampling: (() => void) | undefined;

  /** `onIdle` is called before an agent is put to sleep because its time is up. */
  constructor(clock: Clock, idleMs: number, onIdle: (id: AgentId) => void) {
    this.#clock = clock;
    this.#onIdle = onIdle;
    this.#sampleMs = Math.min(longestSampleMs, Math.max(shortestSampleMs, idleMs / 8));
  }

  get(id: AgentId): Activity | undefined {
    return this.#activities.get(id);
  }

  add(activity: Activity): void {
    activity.expect();
    this.#activities.set(activity.id, activity);
    this.#stopSampling ??= every(this.#clock, this.#sampleMs, () => this.#sample());
  }

  delete(activity: Activity): void {
    if (this.#activities.get(activity.id) === activity) this.#activities.delete(activity.id);
    if (this.#activities.size > 0) return;
    this.#stopSampling?.();
    this.#stopSampling = undefined;
  }

  /** Yields the runs that could fall asleep now, and since when they have been idle. */
  *idle(): Iterable<readonly [activity: Activity, since: number]> {
    const now = this.#clock.now();
    for (const activity of this.#activities.values()) {
      const since = activity.idleSince(now);
      if (since !== undefined) yield [activity, since];
    }
  }

  #sample(): void {
    const now = this.#clock.now();
    for (const [activity, since] of this.idle()) {
      if (now - since < activity.idleMs) continue;
      this.#onIdle(activity.id);
      activity.sleep();
    }
  }
}

/**
 * Reconnects after a partition. While the node runs, it dials unreachable and removed members, two at a time, with a
 * growing delay. One success is enough, because the two sides then learn of all other members from each other.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';

/** Dials per round. */
const perRound = 2;
/**
 * The backoff factor. A lost member may return at any moment, so the delay grows by only a twentieth of the elapsed
 * time. Dials take seconds, so during the first minute one is always in progress.
 */
const searchFactor = 1.05;
const firstWaitMs = 1_000;
const longestWaitMs = 60_000;

export class Healer {
  readonly #clock: Clock;
  readonly #rng: Rng;
  readonly #backoff: Backoff;
  readonly #lost: () => readonly NodeId[];
  readonly #dial: (peer: NodeId) => void;
  readonly #alarm: Alarm;
  #stopped = false;

  /** `lost` returns the members to dial. */
  constructor(clock: Clock, rng: Rng, lost: () => readonly NodeId[], dial: (peer: NodeId) => void) {
    this.#clock = clock;
    this.#rng = rng;
    this.#backoff = new Backoff(rng, firstWaitMs, longestWaitMs, searchFactor);
    this.#lost = lost;
    this.#dial = dial;
    this.#alarm = new Alarm(clock, () => this.#search());
  }

  /** Resets the backoff. Call it when a member is lost, or when one returns and others may follow. */
  retrySoon(): void {
    this.#backoff.reset();
    const wait = this.#backoff.next();
    this.#backoff.reset();
    // Repeated calls do not postpone a search that is already scheduled.
    if (!this.#stopped) this.#alarm.setBy(this.#clock.now() + wait);
  }

  stop(): void {
    this.#stopped = true;
    this.#alarm.cancel();
  }

  #search(): void {
    const lost = [...this.#lost()];
    if (lost.length === 0) return;
    for (let round = 0; round < perRound && lost.length > 0; round++) {
      const [peer] = lost.splice(this.#rng.below(lost.length), 1);
      if (peer !== undefined) this.#dial(peer);
    }
    this.#alarm.set(this.#clock.now() + this.#backoff.next());
  }
}

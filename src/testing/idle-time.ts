/**
 * Lets a simulation leap over time in which nodes only keep each other alive (decision 137).
 *
 * A leap moves all clocks, and so agreed time. It ends shortly before the next timer that waits for something, and
 * before the validators' next deadline. The other timers are polls, and fire once after it. Leases survive because
 * their holders first renew them for the length of the leap. So one that nobody renews is a deadline like any other.
 */

import { type LeapParty, type Leaps, pause } from '../base/runtime/clock.ts';
import type { SimulatedWorld } from '../p2p/simulated/world.ts';
import { allowRenewalsAhead } from '../protocols/store/machine/ahead.ts';

/** Time passes step by step for this long after a fault, and after any work before the first leap. */
const settleMs = 600_000;
/** The same after later work. */
const calmMs = 30_000;
/** A timer that is set this soon after work waits for something, and so does one that is slower than any poll. */
const [busyMs, slowestPollMs] = [10_000, 3_600_000];
/** A leap ends this long before what is due, so that the polls have run by then. */
const marginMs = 3_000;
const [shortestLeapMs, longestLeapMs] = [10_000, 86_400_000];
/** A leap waits this long for the slowest validator to execute the renewals. */
const lagMs = 200;

export class IdleTime implements Leaps {
  /** The default of `skipIdle`. The project's own tests turn it off, because they also test the upkeep. */
  static isDefault = true;
  skippedMs = 0;
  aheadMs: number | undefined;
  /** The world is made with this object, so it is set afterwards. */
  world!: SimulatedWorld;
  readonly #parties = new Set<LeapParty>();
  #workedAt = 0;
  #notBefore = 0;
  #population = '';

  join(party: LeapParty): () => void {
    this.#parties.add(party);
    return () => this.#parties.delete(party);
  }

  noteWork(): void {
    this.#workedAt = this.world.now;
  }

  noteFault(): void {
    this.#notBefore = this.world.now + settleMs;
  }

  /** `afterMs` is the delay of the wait that has just ended, if any. A long timer goes on from it, unless it repeats it. */
  isWait(delayMs: number, afterMs: number | undefined): boolean {
    const goesOn = afterMs !== undefined && delayMs > 2 * calmMs && Math.abs(delayMs - afterMs) > 1;
    return goesOn || delayMs > slowestPollMs || this.world.now - this.#workedAt <= busyMs;
  }

  /** Leaps if it can. Call it between steps, and let time run meanwhile. It sets no timer unless the mesh is idle. */
  async look(): Promise<void> {
    const { world } = this;
    if (!this.#checkIdle() || this.aheadMs !== undefined) return;
    // Polls run only between leaps, so no leap is longer than the calm before it.
    let ms = Math.min(world.nextWaitInMs - marginMs, Math.max(settleMs, world.now - this.#workedAt), longestLeapMs);
    if (ms < shortestLeapMs) return;
    allowRenewalsAhead();
    // The validators' next deadline shows only when no lease ends before it.
    while (ms >= shortestLeapMs && (await this.#renew(Math.floor(ms))) && this.#checkIdle()) {
      const dueInMs = Math.min(world.nextWaitInMs, ...[...this.#parties].map((party) => party.dueInMs?.() ?? Infinity));
      if (ms < dueInMs) return this.#leap(Math.floor(ms));
      ms = dueInMs - marginMs;
    }
    await this.#renew(0);
    this.aheadMs = undefined;
    this.#notBefore = Math.max(this.#notBefore, world.now + shortestLeapMs);
  }

  #checkIdle(): boolean {
    const { now, networks, hasFault } = this.world;
    const population = `${networks.length} ${networks.filter(({ listening }) => listening).length}`;
    if (hasFault || population !== this.#population) this.noteFault();
    this.#population = population;
    return now >= this.#notBefore && now - this.#workedAt >= (this.skippedMs > 0 ? calmMs : settleMs);
  }

  /** Returns true if all leases now last `ms` longer than usual, and no renewal is under way. */
  async #renew(ms: number): Promise<boolean> {
    this.aheadMs = ms;
    const { clock, now: began } = this.world;
    for (const party of [...this.#parties]) party.renew?.();
    const isRenewing = (): boolean => this.#parties.values().some((party) => party.isRenewing?.());
    do await pause(clock, lagMs);
    while (isRenewing() && clock.now() - began < calmMs && this.#workedAt < began);
    return !isRenewing() && this.#parties.values().every((party) => party.hasRenewed?.(began) ?? true);
  }

  #leap(ms: number): void {
    this.aheadMs = undefined;
    this.skippedMs += ms;
    this.world.leap(ms);
    for (const party of [...this.#parties]) party.onLeap?.(ms);
    this.#notBefore = this.world.now + marginMs / 2;
  }
}

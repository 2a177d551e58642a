/**
 * The agreed date as the owner of a run knows it, and the run's timers. Each date that the validators state is a lower
 * bound on the present one, unless a correction has moved the date back since.
 */

import * as v from 'valibot';
import type { Timer } from '../../../base/runtime/clock.ts';
import { correctedTopic, endOfDelay, type SetBack } from '../../../protocols/store/declare.ts';
import { isExpected, parseReply, type Store } from '../../../protocols/store/store.ts';
import { forEver } from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';

/** Estimates that differ by less than this agree. Every correction is larger. */
const toleranceMs = 4_000;
/** An estimate serves for this long without news. A longer timer listens for corrections. */
const trustedMs = 30_000;

interface Delay {
  readonly since: number;
  readonly ms: number;
  readonly onEnd: () => void;
  timer?: Timer | undefined;
}

export class RunClock {
  readonly #store: Store;
  readonly #nodeEstimate: () => number;
  readonly #isLive: boolean;
  /** The timer of each call that has one. */
  #delays: Map<number, Delay> | undefined;
  /** The date less the monotonic clock. */
  #offsetMs = Number.NEGATIVE_INFINITY;
  #setBack: SetBack | undefined;
  #heardAt = 0;
  /** False if the estimate rests on an entry that may have been read long after it was written. */
  #isConfirmed = false;
  #questions = 0;
  #unsubscribe: (() => void) | undefined;

  /** `nodeEstimate` knows of no corrections. A dry run is not live: it cannot ask for the date. */
  constructor(store: Store, nodeEstimate: () => number, isLive: boolean) {
    this.#store = store;
    this.#nodeEstimate = nodeEstimate;
    this.#isLive = isLive;
  }

  /** It falls only if the date is set back. */
  get date(): number {
    const now = this.#store.clock.now();
    const aheadMs = this.#nodeEstimate() - now - this.#offsetMs;
    if (!this.#isLive) return this.#nodeEstimate();
    // The node hears from the validators more often, so its estimate is the better one if the two agree.
    if (aheadMs > 0 && aheadMs < toleranceMs) this.#offsetMs += aheadMs;
    return Math.round(now + this.#offsetMs);
  }

  get #isInDoubt(): boolean {
    return !this.#isConfirmed && this.#nodeEstimate() - this.date >= toleranceMs;
  }

  /** Whether the owner may write `date` into the journal. */
  get isTrusted(): boolean {
    return !this.#isInDoubt && this.#store.clock.now() - this.#heardAt < trustedMs;
  }

  /** Learns the date of an entry, or that of the answer to a command which was sent at `sentAt`. */
  hear(date: number, sentAt?: number): void {
    const now = this.#store.clock.now();
    const before = this.#offsetMs;
    const isSetBack = date < (sentAt ?? now) + before - toleranceMs;
    if (isSetBack) this.#setBack = [Math.floor(now + before), date];
    this.#offsetMs = isSetBack ? date - now : Math.max(before, date - now);
    this.#isConfirmed = sentAt !== undefined || (this.#isConfirmed && !isSetBack);
    this.#heardAt = now;
    if (Math.abs(this.#offsetMs - before) >= toleranceMs)
      for (const delay of this.#delays?.values() ?? []) this.#arm(delay);
  }

  /** Returns the date at which a delay ends. */
  endOf(since: number, ms: number): number {
    return endOfDelay(since, since + ms, { date: this.date, setBack: this.#setBack });
  }

  /** The date of the earliest timer, or `forEver`. */
  get nextTimerAt(): number {
    const delays = [...(this.#delays?.values() ?? [])];
    return delays.reduce((at, { since, ms }) => Math.min(at, Math.ceil(this.endOf(since, ms))), forEver);
  }

  /** Calls `onEnd` when `ms` have passed since a date. The timer must be cancelled even then. */
  set(call: number, since: number, ms: number, onEnd: () => void): void {
    const delay: Delay = { since, ms, onEnd };
    this.#delays ??= new Map();
    this.#delays.set(call, delay);
    this.#arm(delay);
  }

  cancel(call: number): void {
    this.#delays?.get(call)?.timer?.cancel();
    if (!this.#delays?.delete(call) || this.#delays.size > 0) return;
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
  }

  cancelAll(): void {
    for (const call of this.#delays?.keys() ?? []) this.cancel(call);
  }

  #arm(delay: Delay): void {
    const { clock, client } = this.#store;
    const waitMs = Math.max(0, this.endOf(delay.since, delay.ms) - this.date);
    delay.timer?.cancel();
    delay.timer = clock.after(waitMs, delay.onEnd);
    const ask = (): void => void this.#ask();
    if (this.#isInDoubt && this.#questions === 0) ask();
    if (waitMs > trustedMs && this.#isLive)
      this.#unsubscribe ??= client.subscribe(correctedTopic, { onEvent: ask, onGap: ask });
  }

  async #ask(): Promise<void> {
    const { clock, client, onError } = this.#store;
    const attempt = async (): Promise<void> => {
      if (this.#delays?.size === 0) return;
      const sentAt = clock.now();
      this.hear(parseReply(v.number(), accepted(await client.submit({ kind: 'date' }))), sentAt);
    };
    this.#questions += 1;
    try {
      await client.retry(attempt, { withinMs: Number.POSITIVE_INFINITY, retryUnsent: true });
    } catch (error) {
      if (!isExpected(error)) onError(error, 'asking for the agreed date');
    }
    this.#questions -= 1;
  }
}

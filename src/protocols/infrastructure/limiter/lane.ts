/**
 * A lane handles the requests of a limiter for one key, or those without a key. It measures their demand, and queues
 * waiting callers in order, each with a deadline.
 */

import { QuorateError } from '../../../base/errors.ts';
import { duration } from '../../../base/reporting/figures.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { LimitersTools } from '../tools.ts';
import { DemandMeter } from './demand-meter.ts';
import type { RateDecision } from './limiter.ts';
import type { LimiterConfig } from './limiter-options.ts';

/** Healthy validators respond within this time. */
export const healthyReplyMs = 250;

export interface LaneParts {
  readonly tools: LimitersTools;
  readonly config: LimiterConfig;
  /** Empty for requests without a key. */
  readonly key: string;
  /** No request passes before this time on the monotonic clock. */
  readonly pause: { readonly until: number };
  /** Called when an idle lane is used again and needs ticks. */
  readonly onAwake: (lane: Lane) => void;
}

export interface WaitOptions {
  readonly tokens: number;
  readonly maxWaitMs: number;
  /** Waits only for one response from the validators, not for tokens to become free. */
  readonly isBrief?: boolean;
  readonly signal: AbortSignal | undefined;
}

interface Waiter extends Pick<WaitOptions, 'tokens' | 'maxWaitMs' | 'isBrief'> {
  /** The deadline on the monotonic clock. */
  readonly until: number;
  readonly pass: () => void;
  readonly fail: (error: unknown) => void;
}

/** The longest interval between checks for tokens while a caller waits, in milliseconds. */
const longestSleepMs = 1_000;
/** The `retryAfterMs` reported when the wait is unknown. */
const unknownRetryMs = 100;

export abstract class Lane {
  protected readonly parts: LaneParts;
  protected readonly meter: DemandMeter;
  readonly #waiters = new Set<Waiter>();
  protected awaited = 0;
  /** Fires when tokens may be available for the first waiter. */
  readonly #alarm: Alarm;
  #isAwake = false;

  constructor(parts: LaneParts) {
    this.parts = parts;
    this.meter = new DemandMeter(parts.tools.clock.now());
    this.#alarm = new Alarm(parts.tools.clock, () => this.wake());
  }

  /** Takes the tokens and returns true, or changes nothing and returns false. */
  protected abstract take(tokens: number, now: number): boolean;
  abstract atHand(now: number): number;
  /** Estimates the milliseconds until `tokens` are available after `ahead` other tokens. Infinity if unknown. */
  protected abstract waitMs(tokens: number, ahead: number, now: number): number;
  /** Estimates like `waitMs`, assuming that this node has the whole limit. */
  protected abstract soonestMs(tokens: number, ahead: number, now: number): number;
  /** Returns tokens that were not used. By default they were taken just now. */
  abstract refund(tokens: number, takenAt?: number): void;
  /** Adjusts an earlier reservation to the actual usage. Excess usage leaves a debt. */
  settle(reserved: number, used: number): void {
    if (used !== reserved) this.refund(reserved - used);
  }
  /** Reports whether the tokens are in their initial state. */
  protected abstract isUnused(now: number): boolean;
  /** Returns why no tokens are available, if the cause is not that they are used up. */
  protected obstacle(_now: number): string | undefined {
    return undefined;
  }
  /** Returns a message if no tokens are available until the period ends. Undefined if tokens refill continuously. */
  protected spentUp(_tokens: number): string | undefined {
    return undefined;
  }
  /** Called after each request. `missed` is the number of tokens that a rejected non-waiting request wanted. */
  protected onAsked(_missed: number, _now: number): void {}
  /** Called when a request runs out of time in the queue. */
  protected onLate(_tokens: number): void {}
  /** Returns the tokens that count as demand in addition to new requests. */
  protected backlog(_now: number): number {
    return this.awaited;
  }
  surroundingsChanged(): void {}

  get waiting(): number {
    return this.#waiters.size;
  }

  /** Whether the lane must not be evicted, even beyond `maxKeys`. */
  get isNeeded(): boolean {
    return this.waiting > 0;
  }

  /** How many tokens each waiting caller wants, in their order. */
  protected get wanted(): number[] {
    return [...this.#waiters].map(({ tokens }) => tokens);
  }

  protected get firstWanted(): number | undefined {
    return this.#waiters.values().next().value?.tokens;
  }

  get demand(): number {
    return this.meter.demand;
  }

  tryTake(tokens: number): RateDecision {
    const now = this.count(tokens);
    const allowed = this.waiting === 0 && this.#takes(tokens, now);
    this.onAsked(allowed ? 0 : tokens, now);
    if (allowed) return { allowed, remaining: this.atHand(now) };
    return { allowed, retryAfterMs: finiteMs(Math.max(this.#pausedMs(now), this.waitMs(tokens, this.awaited, now))) };
  }

  /** Resolves once the tokens are taken. Rejects with `RATE_LIMITED`, or the reason of `signal`. */
  async wait(options: WaitOptions): Promise<void> {
    const now = this.count(options.tokens);
    const passed = this.#takeInTurn(options, now);
    this.onAsked(0, now);
    await passed;
  }

  protected wake(): void {
    this.#alarm.cancel();
    const now = this.parts.tools.clock.now();
    for (const waiter of this.#waiters) {
      if (!this.#takes(waiter.tokens, now)) {
        const hopeless =
          this.obstacle(now) === undefined
            ? this.#hopeless(waiter, 0, Math.max(0, waiter.until - now), now)
            : undefined;
        if (hopeless !== undefined) {
          this.onLate(waiter.tokens);
          waiter.fail(hopeless);
          continue;
        }
        const wait = Math.max(this.#pausedMs(now), this.waitMs(waiter.tokens, 0, now));
        this.parts.tools.clock.leaps?.noteWork(); // A leap would take the alarm for a poll, and pass it.
        // Round up, so that the timer never fires too early and has to be set again immediately.
        this.#alarm.set(now + Math.min(longestSleepMs, Math.ceil(wait)));
        return;
      }
      waiter.pass();
    }
  }

  /** Returns the brief waiters among the first `first` in the queue. */
  protected briefAmong(first: number): readonly Waiter[] {
    return [...this.#waiters].slice(0, first).filter(({ isBrief }) => isBrief);
  }

  /** Rejects those of the given waiters that are still queued. */
  protected refuse(waiters: readonly Waiter[]): void {
    const left = waiters.filter((waiter) => this.#waiters.has(waiter));
    for (const waiter of left) waiter.fail(this.#tooLate(waiter));
    if (left.length > 0) this.wake();
  }

  protected refuseAll(error: unknown): void {
    this.#alarm.cancel();
    for (const waiter of this.#waiters) waiter.fail(error);
  }

  /** Updates the demand; call it every 100 ms. Returns false if the lane needs no ticks until its next use. */
  tick(now: number): boolean {
    this.meter.look(now, this.backlog(now));
    this.#isAwake = !(this.meter.isIdle && this.waiting === 0);
    return this.#isAwake;
  }

  /** Reports whether the lane can be dropped and recreated without losing state. */
  isFresh(now: number): boolean {
    return !this.#isAwake && this.waiting === 0 && this.isUnused(now);
  }

  stop(error: unknown): void {
    this.refuseAll(error);
  }

  #takes(tokens: number, now: number): boolean {
    return now >= this.parts.pause.until && this.take(tokens, now);
  }

  #pausedMs(now: number): number {
    return Math.max(0, this.parts.pause.until - now);
  }

  /** Counts a request as demand, and returns the time. */
  protected count(tokens: number): number {
    const now = this.parts.tools.clock.now();
    if (!this.#isAwake) {
      this.#isAwake = true;
      this.meter.begin(now);
      this.parts.onAwake(this);
    }
    this.meter.count(tokens);
    return now;
  }

  async #takeInTurn(options: WaitOptions, now: number): Promise<void> {
    const { tokens, maxWaitMs, signal } = options;
    const { id, maxQueue } = this.parts.config;
    signal?.throwIfAborted();
    if (this.waiting === 0 && this.#takes(tokens, now)) return;
    const hopeless = this.#hopeless(options, this.awaited, maxWaitMs, now);
    if (hopeless !== undefined) throw hopeless;
    if (this.waiting >= maxQueue) {
      const soonestMs = this.soonestMs(tokens, this.awaited, now);
      throw usedUp(id, soonestMs, 'queue-full', `${maxQueue} requests are already waiting (maxQueue)`);
    }
    await this.#enqueue(options, now);
  }

  /** Returns an error if the request cannot pass in its remaining time, or undefined if it might. */
  #hopeless(
    { tokens, maxWaitMs }: Pick<Waiter, 'tokens' | 'maxWaitMs'>,
    ahead: number,
    leftMs: number,
    now: number,
  ): QuorateError | undefined {
    const { id } = this.parts.config;
    const pausedMs = this.#pausedMs(now);
    if (pausedMs > leftMs) return refusal(id, pausedMs, 'paused', 'it is paused. Try');
    // Do not estimate from the current share: it grows with this node's demand, which includes waiting callers.
    const soonestMs = this.soonestMs(tokens, ahead, now);
    if (soonestMs <= leftMs) return undefined;
    return (
      this.#totalSpent(tokens, soonestMs) ??
      usedUp(id, soonestMs, 'busy', `its turn would come after more than ${maxWaitMs} ms`)
    );
  }

  #totalSpent(tokens: number, waitMs: number): QuorateError | undefined {
    const spent = this.spentUp(tokens);
    if (spent === undefined) return undefined;
    const { id } = this.parts.config;
    return refusal(id, waitMs, 'total-spent', `${spent}. Raise it, or try`);
  }

  #enqueue({ tokens, maxWaitMs, isBrief = false, signal }: WaitOptions, now: number): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const leave = (): void => {
      deadline.cancel();
      signal?.removeEventListener('abort', onAbort);
      this.#waiters.delete(waiter);
      this.awaited -= tokens;
    };
    const waiter: Waiter = {
      tokens,
      maxWaitMs,
      isBrief,
      until: now + maxWaitMs,
      pass: () => {
        leave();
        resolve();
      },
      fail: (error) => {
        leave();
        reject(error);
      },
    };
    const giveUp = (error: unknown): void => {
      waiter.fail(error);
      this.wake();
    };
    const deadline = this.parts.tools.clock.after(maxWaitMs, () => {
      // The tokens may become available exactly at the deadline.
      this.wake();
      if (!this.#waiters.has(waiter)) return;
      this.onLate(tokens);
      giveUp(this.#tooLate(waiter));
    });
    const onAbort = (): void => giveUp(signal?.reason);
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#waiters.add(waiter);
    this.awaited += tokens;
    if (this.waiting === 1) this.wake();
    return promise;
  }

  #tooLate({ tokens, maxWaitMs, isBrief }: Waiter): QuorateError {
    const { id } = this.parts.config;
    const now = this.parts.tools.clock.now();
    // A caller that retries is queued behind all other waiters.
    const waitMs = Math.max(this.#pausedMs(now), this.waitMs(tokens, this.awaited - tokens, now));
    const obstacle = this.obstacle(now);
    const when = isBrief ? 'now' : `within ${maxWaitMs} ms`;
    if (obstacle !== undefined)
      return refusal(id, waitMs, 'no-answer', `${obstacle}, and it waited for ${maxWaitMs} ms. Wait longer, or try`);
    return this.#totalSpent(tokens, waitMs) ?? usedUp(id, waitMs, 'busy', `nothing was left for it ${when}`);
  }
}

const finiteMs = (waitMs: number): number => (waitMs === Infinity ? unknownRetryMs : Math.ceil(waitMs));

type RefusalReason = 'busy' | 'queue-full' | 'total-spent' | 'paused' | 'no-answer';

const usedUp = (id: string, waitMs: number, why: RefusalReason, text: string): QuorateError =>
  refusal(id, waitMs, why, `it is used up, and ${text}. Ask for less, raise the limit, or try`);

/** Creates a `RATE_LIMITED` error. "again in <time>" is appended to `text`. */
function refusal(id: string, waitMs: number, why: RefusalReason, text: string): QuorateError {
  const retryAfterMs = finiteMs(waitMs);
  return new QuorateError(
    'RATE_LIMITED',
    `The limit '${id}' did not let the request pass: ${text} again in ${duration(retryAfterMs)}.`,
    { limit: id, retryAfterMs, why },
  );
}

/**
 * A lane of a strict rate. It draws quotas from the validators: one amount for each waiting request, which is granted
 * whole or not at all, and for small requests some more ahead of need. What it does not use, it gives back.
 *
 * A quota's lifetime counts from before it was requested, so it never outlasts the same time counted from the grant.
 * If the validators need longer than that, the lane buys a longer lifetime (`quota-sizing.ts`).
 */

import { reportUnless } from '../../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { tolerance } from '../../coordination/primitives/quotas/draws.ts';
import type { Quota, QuotaRequest, Quotas } from '../../coordination/primitives/quotas/quotas.ts';
import { maxWants } from '../../coordination/primitives/quotas/totals.ts';
import { isExpected } from '../../store/store.ts';
import { HeldQuotas } from './held-quotas.ts';
import { healthyReplyMs, Lane, type WaitOptions } from './lane.ts';
import { limitKey } from './limit-entries.ts';
import { quotaSizing } from './quota-sizing.ts';

type Need = Pick<QuotaRequest, 'wants' | 'extra'>;

const nothing: Need = { wants: [], extra: 0 };
const sumOf = ({ wants, extra }: Need): number => wants.reduce((sum, want) => sum + want, 0) + extra;

/** The delay before the next request after a failure. */
const pauseAfterFailureMs = 500;
/** The approximate minimum response time of the validators. */
const shortestAnswerMs = 10;
/** The timeout of a draw. It is below the default timeout of `acquire`, so that callers learn the cause. */
const answerWithinMs = 2_000;
/** How long the level of the validators' bucket is trusted. Other nodes may give tokens back at any time. */
const trustedMs = 1_000;
/** After a slow answer, the next quota lasts this many times as long as that answer took. */
const slownessMargin = 1.5;

export class QuotaLane extends Lane {
  readonly #quota = quotaSizing(this.parts.config);
  /** The name of the bucket on the validators. */
  readonly #limit = limitKey(this.parts.config.id, this.parts.key);
  readonly #held = new HeldQuotas();
  readonly #ended = new AbortController();
  /** Fires when the next draw may be due. */
  readonly #alarm = new Alarm(this.parts.tools.clock, () => this.#plan(this.parts.tools.clock.now()));
  /** The draw in flight. */
  #asking: { readonly request: QuotaRequest; readonly at: number } | undefined;
  /** How the last draw ended. `late`: its quota had expired when it arrived. `unknown`: it may have taken tokens. */
  #outcome: 'answered' | 'late' | 'failed' | 'unknown' = 'answered';
  /** How long the last answer took. */
  #answerMs = 0;
  #notBefore = 0;
  /** The largest number of tokens that a rejected non-waiting request wanted. */
  #missed = 0;
  #hasMissed = false;
  /** The size of the first waiting request, or else of the latest one. */
  #nextTokens = 0;
  /** What the validators' bucket last held. */
  #level: { readonly tokens: number; readonly at: number } | undefined;

  override wait(options: WaitOptions): Promise<void> {
    if (this.parts.tools.quotas === undefined) return Promise.reject(noValidators());
    if (options.maxWaitMs > 0) this.#forgetOldLevel(this.parts.tools.clock.now());
    return super.wait(options);
  }

  refund(tokens: number, takenAt: number = this.parts.tools.clock.now()): void {
    this.#held.refund(tokens, takenAt);
    this.wake();
    this.#plan(this.parts.tools.clock.now());
  }

  /** Records usage beyond the reservation. Unused tokens are not refunded, because their quota has expired. */
  override settle(reserved: number, used: number): void {
    this.#held.owed += Math.max(0, used - reserved);
    this.#plan(this.parts.tools.clock.now());
  }

  protected take(tokens: number, now: number): boolean {
    this.#nextTokens = tokens;
    const atHand = this.atHand(now);
    if (atHand === 0 || atHand + tolerance < tokens) return false;
    this.#held.use(tokens, now);
    return true;
  }

  /** Returns an optimistic estimate: it assumes no demand from other nodes. */
  protected soonestMs(tokens: number, ahead: number, now: number): number {
    const missing = tokens + ahead - this.atHand(now) + this.#held.owed;
    if (missing <= 0) return 0;
    // Requests ahead of this one may still be withdrawn, so only the capacity counts against them.
    const behindMs = ((missing - this.#quota.capacity) * 1_000) / this.parts.config.rate;
    return Math.max(shortestAnswerMs, this.#notBefore - now, this.#refilledAt(missing - ahead, now) - now, behindMs);
  }

  protected waitMs(tokens: number, ahead: number, now: number): number {
    return this.soonestMs(tokens, ahead, now);
  }

  atHand(now: number): number {
    return this.#held.atHand(now);
  }

  protected override onAsked(missed: number, now: number): void {
    if (missed > 0) this.#forgetOldLevel(now);
    this.#hasMissed ||= missed > 0;
    this.#missed = Math.max(this.#missed, missed);
    this.#plan(now);
  }

  protected override obstacle(now: number): string | undefined {
    if (this.#outcome === 'late') return 'the validators that grant its quotas answer too slowly';
    const isOverdue = this.#asking !== undefined && now - this.#asking.at >= healthyReplyMs;
    return isOverdue || this.#isFailing ? 'the validators that grant its quotas do not answer' : undefined;
  }

  /** Stops the lane, and tries once to give back what it holds. */
  override stop(error: unknown): void {
    this.#ended.abort(error);
    this.#alarm.cancel();
    super.stop(error);
    const { quotas, onError } = this.parts.tools;
    if (this.#asking !== undefined) this.#writeOff(this.#asking.request);
    if (quotas === undefined || this.#held.unusedAt === Infinity) return;
    quotas
      .draw(this.#requestFor(quotas, nothing, Infinity), { timeoutMs: answerWithinMs })
      .catch(reportUnless(onError, `quotas of '${this.#limit}'`, isExpected, 'CONFLICT', 'LIMIT_EXCEEDED'));
  }

  protected isUnused(now: number): boolean {
    const isSettled = this.#asking === undefined && this.#held.unusedAt === Infinity && this.#held.owed === 0;
    return isSettled && now >= this.#refilledAt(this.#nextTokens, now);
  }

  get #isFailing(): boolean {
    return this.#outcome === 'failed' || this.#outcome === 'unknown';
  }

  /** Returns whether a request needs more tokens than are added in half the lifetime of a quota. */
  #isLarge(tokens: number): boolean {
    return tokens > Math.max(1, (this.parts.config.rate * this.#quota.lifetimeMs) / 2_000);
  }

  /** Returns when the validators' bucket can hold `tokens`, if no other node takes or gives back any. */
  #refilledAt(tokens: number, now: number): number {
    if (this.#level === undefined || tokens <= this.#level.tokens + tolerance) return now;
    return this.#level.at + Math.ceil(((tokens - this.#level.tokens) * 1_000) / this.parts.config.rate);
  }

  /** Lets the next request ask the validators. */
  #forgetOldLevel(now: number): void {
    if (this.#level !== undefined && now - this.#level.at >= trustedMs) this.#level = undefined;
  }

  /** Sends a draw if tokens are needed or unused. Only one is in flight. */
  #plan(now: number): void {
    const { quotas } = this.parts.tools;
    if (this.#asking !== undefined || quotas === undefined || this.#ended.signal.aborted) return;
    const atHand = this.atHand(now);
    const { owed, unusedAt } = this.#held;
    const soon = this.#soon;
    // Any whole token helps to pay a debt, and to fetch ahead.
    const first = this.firstWanted ?? this.#missed;
    const refilledAt = this.#refilledAt(owed > 0 || first === 0 ? 1 : first - atHand, now);
    // A caller that does not wait may not be back in time to use the quota, so its next try asks for it.
    if (now + this.#quota.lifetimeMs < refilledAt) this.#missed = 0;
    const isAwaited = this.waiting > 0 || this.#missed > 0 || owed > 0;
    const isRunningLow = soon > 0 && atHand * 2 <= soon && refilledAt <= now + this.#quota.lifetimeMs;
    const needAt = isAwaited || isRunningLow ? Math.max(this.#notBefore, refilledAt) : Infinity;
    const dueAt = Math.min(needAt, this.#isFailing ? Math.max(this.#notBefore, unusedAt) : unusedAt);
    if (now < dueAt) {
      // Look again soon, because the first request may be withdrawn, and the next one may be smaller.
      this.#alarm.set(this.waiting > 0 ? Math.min(dueAt, now + healthyReplyMs) : dueAt);
      return;
    }
    // A draw whose outcome is unknown is given back first, so that they do not pile up.
    const need = now < needAt || this.#outcome === 'unknown' ? nothing : this.#need(atHand, soon);
    if (sumOf(need) > 0 || unusedAt <= now) void this.#draw(quotas, need, now);
    else this.#alarm.set(unusedAt);
  }

  /** The tokens to fetch ahead. Other nodes lack them meanwhile, so waiting callers get no more than soon refills. */
  get #soon(): number {
    if (this.#isLarge(this.#nextTokens)) return 0;
    const { lifetimeMs } = this.#quota;
    const demanded = Math.ceil((this.meter.demand * lifetimeMs) / 1_000);
    return this.#hasMissed ? demanded : Math.min(demanded, Math.floor((this.parts.config.rate * lifetimeMs) / 1_000));
  }

  /** Returns the amounts to ask for, which never exceed the capacity together. */
  #need(atHand: number, soon: number): Need {
    const { capacity } = this.#quota;
    const missed = this.#missed;
    this.#missed = 0;
    if (this.#held.owed > 0) return { wants: [], extra: Math.min(capacity, Math.ceil(this.#held.owed)) };
    const wants: number[] = [];
    let sum = -atHand;
    for (const tokens of this.waiting > 0 ? this.wanted.slice(0, maxWants) : [missed]) {
      if (sum + tokens > capacity) return { wants, extra: 0 };
      sum += tokens;
      if (sum > tolerance) wants.push(Math.min(tokens, sum));
    }
    const more = Math.max(this.awaited + soon, missed) - atHand;
    return { wants, extra: Math.max(0, Math.floor(Math.min(capacity, more) - Math.max(0, sum))) };
  }

  #requestFor(quotas: Quotas, need: Need, now: number): QuotaRequest {
    const terms = { limit: this.#limit, rate: this.parts.config.rate, capacity: this.#quota.capacity };
    return { ...terms, number: quotas.nextNumber(), ...need, ...this.#held.statement(now) };
  }

  /** Returns the tokens that make a quota outlast an answer as slow as the last, as far as they fit. */
  #surchargeFor({ wants: [first] }: Need): number {
    const { lifetimeMs, capacity } = this.#quota;
    if (first === undefined || this.#answerMs < lifetimeMs) return 0;
    const tokens = ((slownessMargin * this.#answerMs - lifetimeMs) * this.parts.config.rate) / 1_000;
    return Math.min(tokens, capacity - first);
  }

  async #draw(quotas: Quotas, need: Need, askedAt: number): Promise<void> {
    const { clock } = this.parts.tools;
    const surcharge = this.#surchargeFor(need);
    const wants = need.wants.map((tokens, index) => (index === 0 ? tokens + surcharge : tokens));
    const request = this.#requestFor(quotas, { ...need, wants }, askedAt);
    this.#asking = { request, at: askedAt };
    try {
      const quota = await quotas.draw(request, { signal: this.#ended.signal, timeoutMs: answerWithinMs });
      this.#onAnswer(request, quota, surcharge, askedAt);
    } catch (error) {
      if (!this.#ended.signal.aborted) this.#onFailure(request, error);
    }
    this.#asking = undefined;
    this.wake();
    this.#plan(clock.now());
  }

  #onAnswer(request: QuotaRequest, { granted, retryAfterMs, level }: Quota, surcharge: number, askedAt: number): void {
    const now = this.parts.tools.clock.now();
    const until = askedAt + this.#quota.lifetimeMs + (surcharge * 1_000) / this.parts.config.rate;
    const tokens = granted - surcharge;
    const isLate = tokens > 0 && until <= now;
    this.#held.forget(request);
    if (tokens > 0) this.#held.add({ number: request.number, tokens, surcharge, from: now, until });
    // The tokens of a late answer go back with the next draw.
    this.#level = { tokens: level + (isLate ? granted : 0), at: now };
    this.#outcome = isLate ? 'late' : 'answered';
    // A request that is far too large must not delay a smaller one.
    const refused = granted === 0 ? (request.wants[0] ?? 0) - surcharge : 0;
    const isFarOff = this.#isLarge(refused) && this.#refilledAt(refused, now) > now + retryAfterMs;
    this.#notBefore = isFarOff ? now : now + retryAfterMs;
    if (sumOf(request) > 0) this.#answerMs = now - askedAt;
  }

  #onFailure(request: QuotaRequest, error: unknown): void {
    const { clock, onError } = this.parts.tools;
    const isUnknown = isQuorateError(error, 'UNKNOWN_OUTCOME');
    if (isUnknown) this.#writeOff(request);
    // The validators would refuse the tokens again.
    else if (!isExpected(error) || isQuorateError(error, 'STOPPED')) this.#held.forget(request);
    const failure = isUnknown ? this.#noQuorum(error) : error;
    this.#notBefore = clock.now() + pauseAfterFailureMs;
    this.#level = undefined;
    this.refuseAll(failure);
    // Report once per outage.
    if (!this.#isFailing) onError(failure, `quotas of '${this.#limit}'`);
    this.#outcome = this.#held.unusedAt === -Infinity ? 'unknown' : 'failed';
  }

  /** Lists all that a draw without an answer may have taken as unused. */
  #writeOff(request: QuotaRequest): void {
    const tokens = Math.min(sumOf(request), this.#quota.capacity);
    this.#held.add({ number: request.number, tokens, surcharge: 0, from: -Infinity, until: -Infinity });
  }

  /** Converts an unknown outcome to `NO_QUORUM`. The waiting callers got no tokens, and any grant is given back. */
  #noQuorum(cause: QuorateError): QuorateError {
    const text = `The limit '${this.parts.config.id}' got no quota: too few validators answered within ${answerWithinMs} ms. Nothing was taken; try again once a quorum of them is up.`;
    return new QuorateError('NO_QUORUM', text, cause.data, { cause });
  }
}

const noValidators = (): QuorateError =>
  new QuorateError(
    'NO_VALIDATORS',
    'A strict limit needs quotas from validators, but this mesh has no coordination. Add validators, or omit strict.',
  );

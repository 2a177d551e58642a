/**
 * A lane of a strict limit. It uses quotas granted by the validators, and requests more slightly ahead of need.
 *
 * A quota's lifetime counts from before it was requested, so it never outlasts the same time counted from the grant.
 * Unused tokens expire with the quota.
 *
 * So a large request cannot be pieced together from several quotas: they would expire first. Once the validators'
 * bucket is empty, the lane asks for nothing until the bucket can hold the whole request. If other nodes take the
 * tokens meanwhile, it waits longer each time, by a random factor.
 */

import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Quotas } from '../../coordination/primitives/quotas/quotas.ts';
import { healthyReplyMs, Lane, type WaitOptions } from './lane.ts';
import { limitKey } from './limit-entries.ts';
import { quotaSizing } from './quota-sizing.ts';

interface Batch {
  tokens: number;
  readonly until: number;
}

/** The delay before the next request after a failure. */
const pauseAfterFailureMs = 500;
/** The approximate minimum response time of the validators. */
const shortestAnswerMs = 10;
/**
 * The timeout of a quota request. A quota lasts at most 250 ms, so waiting longer gains nothing.
 * It is below the default timeout of `acquire`, so that callers learn the cause.
 */
const answerWithinMs = 2_000;
/** A large request that competes with other nodes waits up to this many times as long as it would alone. */
const maxStretch = 8;
/** The wait shrinks slowly. Otherwise the node that has just passed would always come first. */
const stretchDecay = 0.8;

export class QuotaLane extends Lane {
  readonly #quota = quotaSizing(this.parts.config);
  /** The name of the bucket on the validators. */
  readonly #limit = limitKey(this.parts.config.id, this.parts.key);
  /** Oldest first. */
  #batches: Batch[] = [];
  readonly #ended = new AbortController();
  /** Fires when the next request may be sent. */
  readonly #alarm = new Alarm(this.parts.tools.clock, () => this.#askAhead(this.parts.tools.clock.now()));
  #asking = false;
  #askedAt = 0;
  /** Whether the last request failed. */
  #failing = false;
  #notBefore = 0;
  /** The largest number of tokens that a rejected non-waiting request wanted. */
  #missed = 0;
  /** Tokens used beyond their reservation. They are deducted from the next quotas. */
  #owed = 0;
  /** The size of the first waiting request, or else of the latest one. */
  #nextTokens = 0;
  /** When a quota last emptied the validators' bucket. */
  #emptiedAt = Number.NEGATIVE_INFINITY;
  /** Whether a quota was too small for a large request, and no request has passed since. */
  #wasShort = false;
  /** The upper limit of `#stretch`. It doubles when a wait was in vain, and shrinks when a request passes. */
  #widestStretch = 1;
  /** The factor by which a large request waits longer than it would alone. */
  #stretch = 1;

  override wait(options: WaitOptions): Promise<void> {
    return this.parts.tools.quotas === undefined ? Promise.reject(noValidators()) : super.wait(options);
  }

  refund(tokens: number): void {
    const newest = this.#batches.at(-1);
    if (newest !== undefined) newest.tokens += tokens;
    this.wake();
  }

  /** Records usage beyond the reservation. Unused tokens are not refunded, because their quota has expired. */
  override settle(reserved: number, used: number): void {
    this.#owed += Math.max(0, used - reserved);
    this.#askAhead(this.parts.tools.clock.now());
  }

  protected take(tokens: number, now: number): boolean {
    this.#nextTokens = tokens;
    if (this.atHand(now) < tokens) return false;
    this.#wasShort = false;
    this.#widestStretch = Math.max(1, this.#widestStretch * stretchDecay);
    this.#use(tokens);
    return true;
  }

  #use(tokens: number): void {
    let missing = tokens;
    for (const batch of this.#batches) {
      const used = Math.min(missing, batch.tokens);
      batch.tokens -= used;
      missing -= used;
    }
  }

  /** Returns an optimistic estimate: it assumes no demand from other nodes. */
  protected soonestMs(tokens: number, ahead: number, now: number): number {
    const { rate } = this.parts.config;
    const missing = tokens + ahead - this.atHand(now) + this.#owed;
    if (missing <= 0) return 0;
    const askAt = Math.max(this.#notBefore, this.#refilledAt(tokens, 1));
    return Math.max(shortestAnswerMs, askAt - now, ((missing - this.#quota.capacity) * 1_000) / rate);
  }

  protected waitMs(tokens: number, ahead: number, now: number): number {
    const soonestMs = this.soonestMs(tokens, ahead, now);
    return soonestMs === 0 ? 0 : Math.max(soonestMs, this.#refilledAt(tokens, this.#stretch) - now);
  }

  /** Returns whether a request needs more tokens than are added in half the lifetime of a quota. */
  #isLarge(tokens: number): boolean {
    return tokens > Math.max(1, (this.parts.config.rate * this.#quota.lifetimeMs) / 2_000);
  }

  /** Returns when to ask for a large request. Small requests and owed tokens are asked for at once. */
  #refilledAt(tokens: number, stretch: number): number {
    if (!this.#isLarge(tokens) || this.#owed > 0) return Number.NEGATIVE_INFINITY;
    return this.#emptiedAt + shortestAnswerMs + (stretch * Math.ceil(tokens) * 1_000) / this.parts.config.rate;
  }

  atHand(now: number): number {
    this.#batches = this.#batches.filter(({ tokens, until }) => tokens > 0 && until > now);
    const held = this.#batches.reduce((sum, { tokens }) => sum + tokens, 0);
    const paid = Math.min(held, this.#owed);
    if (paid > 0) this.#use(paid);
    this.#owed -= paid;
    return held - paid;
  }

  protected override onAsked(missed: number, now: number): void {
    this.#missed = Math.max(this.#missed, missed);
    this.#askAhead(now);
  }

  protected override obstacle(now: number): string | undefined {
    if (!this.#failing && !(this.#asking && now - this.#askedAt >= healthyReplyMs)) return undefined;
    return 'the validators that grant its quotas do not answer';
  }

  override stop(error: unknown): void {
    this.#ended.abort(error);
    this.#alarm.cancel();
    super.stop(error);
  }

  protected isUnused(now: number): boolean {
    // A new lane would ask for a large request too early, and empty the validators' bucket again.
    const isRefilled = now >= this.#refilledAt(this.#nextTokens, maxStretch);
    return isRefilled && !this.#asking && this.atHand(now) === 0 && this.#owed === 0;
  }

  /** Requests a quota if the available tokens would not last half a lifetime. Only one request is in flight. */
  #askAhead(now: number): void {
    const { quotas } = this.parts.tools;
    if (this.#asking || quotas === undefined || this.#ended.signal.aborted) return;
    // Tokens fetched ahead for a large request would expire unused.
    const demand = this.#isLarge(this.#nextTokens) ? 0 : this.meter.demand;
    const soon = Math.ceil((demand * this.#quota.lifetimeMs) / 1_000);
    const atHand = this.atHand(now);
    const wanted = Math.max(this.awaited + soon, this.#missed);
    const need = wanted + this.#owed;
    if (need === 0 || (this.waiting === 0 && this.#missed === 0 && this.#owed === 0 && atHand * 2 > soon)) return;
    const refilledAt = this.#refilledAt(this.#nextTokens - atHand, this.#stretch);
    // A caller that does not wait may not be back in time to use the quota, so its next try asks for it.
    if (now < refilledAt) this.#missed = 0;
    if (now < Math.max(this.#notBefore, refilledAt)) {
      // Look again soon, because the large request may be withdrawn, and the next one may be small.
      this.#alarm.set(Math.max(this.#notBefore, Math.min(refilledAt, now + healthyReplyMs)));
      return;
    }
    void this.#ask(quotas, Math.min(this.#quota.capacity, Math.max(1, Math.ceil(need - atHand))));
  }

  async #ask(quotas: Quotas, want: number): Promise<void> {
    const { tools, config } = this.parts;
    const { clock } = tools;
    const askedAt = clock.now();
    this.#askedAt = askedAt;
    this.#asking = true;
    this.#missed = 0;
    try {
      const request = { limit: this.#limit, rate: config.rate, capacity: this.#quota.capacity, want };
      const options = { signal: this.#ended.signal, timeoutMs: answerWithinMs };
      const { granted, retryAfterMs } = await quotas.take(request, options);
      if (granted > 0) this.#batches.push({ tokens: granted, until: askedAt + this.#quota.lifetimeMs });
      if (granted < want) this.#onEmptied(clock.now());
      this.#notBefore = clock.now() + retryAfterMs;
      this.#failing = false;
    } catch (error) {
      this.#notBefore = clock.now() + pauseAfterFailureMs;
      if (!this.#ended.signal.aborted) {
        const failure = isQuorateError(error, 'UNKNOWN_OUTCOME') ? this.#noQuorum(error) : error;
        this.refuseAll(failure);
        // Report once per outage.
        if (!this.#failing) tools.onError(failure, `quotas of '${this.#limit}'`);
        this.#failing = true;
      }
    }
    this.#asking = false;
    this.wake();
    this.#askAhead(clock.now());
  }

  #onEmptied(now: number): void {
    const tokens = this.#nextTokens;
    this.#emptiedAt = now;
    if (!this.#isLarge(tokens) || this.#owed > 0) return;
    const hasWaited = this.#wasShort;
    this.#wasShort = this.atHand(now) < tokens;
    if (hasWaited && this.#wasShort) this.#widestStretch = Math.min(maxStretch, 2 * this.#widestStretch);
    this.#stretch = 1 + this.parts.tools.rng.float() * (this.#widestStretch - 1);
  }

  /** Converts an unknown outcome to `NO_QUORUM`. A lost quota is harmless, and the waiting callers got no tokens. */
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

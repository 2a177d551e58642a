/**
 * A lane of a strict limit. It uses quotas granted by the validators, and requests more slightly ahead of need.
 *
 * A quota's lifetime counts from before it was requested, so it never outlasts the same time counted from the grant.
 * Unused tokens expire with the quota.
 */
import { Alarm } from '../../../alarm.ts';
import { isQuorateError, QuorateError } from '../../../errors.ts';
import type { Quotas } from '../../coordination/quotas/quotas.ts';
import { Lane, type WaitOptions } from './lane.ts';
import { limitKey } from './limit-entries.ts';
import { quotaTerms } from './quota-terms.ts';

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
/** Healthy validators respond within this time. */
const patienceMs = 250;

export class QuotaLane extends Lane {
  readonly #quota = quotaTerms(this.parts.terms);
  /** The name of the bucket on the validators. */
  readonly #limit = limitKey(this.parts.terms.id, this.parts.key);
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
    if (this.atHand(now) < tokens) return false;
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

  /** Returns an optimistic estimate: it assumes a full bucket on the validators and no demand from other nodes. */
  protected waitMs(tokens: number, ahead: number, now: number): number {
    const { rate } = this.parts.terms;
    const missing = tokens + ahead - this.atHand(now) + this.#owed;
    if (missing <= 0) return 0;
    return Math.max(shortestAnswerMs, this.#notBefore - now, ((missing - this.#quota.capacity) * 1_000) / rate);
  }

  /** Returns `waitMs`, which already assumes the whole limit. */
  protected soonestMs(tokens: number, ahead: number, now: number): number {
    return this.waitMs(tokens, ahead, now);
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
    if (!this.#failing && !(this.#asking && now - this.#askedAt >= patienceMs)) return undefined;
    return 'the validators that grant its quotas do not answer';
  }

  override stop(error: unknown): void {
    this.#ended.abort(error);
    this.#alarm.cancel();
    super.stop(error);
  }

  protected isUnused(now: number): boolean {
    return !this.#asking && this.atHand(now) === 0 && this.#owed === 0;
  }

  /** Requests a quota if the available tokens would not last half a lifetime. Only one request is in flight. */
  #askAhead(now: number): void {
    const { quotas } = this.parts.tools;
    if (this.#asking || quotas === undefined || this.#ended.signal.aborted) return;
    const soon = Math.ceil((this.meter.demand * this.#quota.lifetimeMs) / 1_000);
    const atHand = this.atHand(now);
    const wanted = Math.max(this.awaited + soon, this.#missed);
    const need = wanted + this.#owed;
    if (need === 0 || (this.waiting === 0 && this.#missed === 0 && this.#owed === 0 && atHand * 2 > soon)) return;
    if (now < this.#notBefore) {
      this.#alarm.set(this.#notBefore);
      return;
    }
    void this.#ask(quotas, Math.min(this.#quota.capacity, Math.max(1, Math.ceil(need - atHand))));
  }

  async #ask(quotas: Quotas, want: number): Promise<void> {
    const { tools, terms } = this.parts;
    const { clock } = tools;
    const askedAt = clock.now();
    this.#askedAt = askedAt;
    this.#asking = true;
    this.#missed = 0;
    try {
      const request = { limit: this.#limit, rate: terms.rate, capacity: this.#quota.capacity, want };
      const options = { signal: this.#ended.signal, timeoutMs: answerWithinMs };
      const { granted, retryAfterMs } = await quotas.take(request, options);
      if (granted > 0) this.#batches.push({ tokens: granted, until: askedAt + this.#quota.lifetimeMs });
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

  /** Converts an unknown outcome to `NO_QUORUM`. A lost quota is harmless, and the waiting callers got no tokens. */
  #noQuorum(cause: QuorateError): QuorateError {
    const text = `The limit '${this.parts.terms.id}' got no quota: too few validators answered within ${answerWithinMs} ms. Nothing was taken; try again once a quorum of them is up.`;
    return new QuorateError('NO_QUORUM', text, cause.data, { cause });
  }
}

const noValidators = (): QuorateError =>
  new QuorateError(
    'NO_VALIDATORS',
    'A strict limit needs quotas from validators, but this mesh has no coordination. Add validators, or omit strict.',
  );

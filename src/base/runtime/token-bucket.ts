/**
 * One token bucket, whose rate may change while it runs.
 *
 * Intuition: tokens are added at `rate` per second up to `capacity`, and each request removes some. A node's share of a
 * limit can be so small that its bucket holds less than one token. So a request larger than the capacity is admitted
 * when the bucket is full, and leaves a debt that later tokens repay.
 *
 * Invariants: in any interval, at most `rate × time + max(capacity, the largest single take)` tokens are admitted. If
 * rate and capacity change, the bound is the tokens added at the rates in force, plus the largest capacity and the
 * largest take. A bucket with rate 0 admits nothing. A clock that goes backward adds no tokens. (Turner 1986, as the
 * leaky bucket. With debts it is the virtual scheduling of ITU-T I.371, annex A.)
 */

export interface BucketState {
  /** Tokens per second. */
  readonly rate: number;
  readonly capacity: number;
  readonly tokens: number;
  /** The time at which the bucket held `tokens`, in milliseconds. */
  readonly now: number;
}

export class TokenBucket {
  #tokens: number;
  #at: number;
  #rate: number;
  #capacity: number;

  constructor({ rate, capacity, tokens, now }: BucketState) {
    this.#rate = rate;
    this.#capacity = capacity;
    this.#tokens = Math.min(tokens, capacity);
    this.#at = now;
  }

  /** The state at the latest time passed in. A bucket constructed from it behaves identically. */
  get state(): BucketState {
    return { rate: this.#rate, capacity: this.#capacity, tokens: this.#tokens, now: this.#at };
  }

  /** Takes the tokens and returns true if they are available. Otherwise returns false and takes none. */
  take(tokens: number, now: number): boolean {
    this.#fill(now);
    if (this.#rate <= 0 || this.#tokens < Math.min(tokens, this.#capacity) - tolerance) return false;
    this.#tokens -= tokens;
    return true;
  }

  /** Takes the tokens even if they are not available, which leaves a debt. */
  spend(tokens: number, now: number): void {
    this.#fill(now);
    this.#tokens = Math.min(this.#capacity, this.#tokens - tokens);
  }

  /** Returns unused tokens to the bucket. */
  refund(tokens: number, now: number): void {
    this.spend(-tokens, now);
  }

  /**
   * Returns the milliseconds until `tokens` can be taken, after `ahead` tokens have gone to earlier requests. Returns
   * Infinity if the rate is 0. `rate` overrides the current rate for this estimate.
   */
  waitMs(tokens: number, ahead: number, now: number, rate = this.#rate): number {
    this.#fill(now);
    const missing = Math.min(tokens, this.#capacity) + ahead - this.#tokens;
    if (missing <= tolerance && rate > 0) return 0;
    return rate > 0 ? (missing * 1_000) / rate : Infinity;
  }

  /** Changes the rate and the capacity as of `now`. Tokens above the new capacity are discarded. */
  reshape(rate: number, capacity: number, now: number): void {
    this.#fill(now);
    this.#rate = rate;
    this.#capacity = capacity;
    this.#tokens = Math.min(this.#tokens, capacity);
  }

  /** Returns the current number of tokens, which is negative while there is a debt. */
  level(now: number): number {
    this.#fill(now);
    return this.#tokens;
  }

  isFull(now: number): boolean {
    return this.level(now) >= this.#capacity - tolerance;
  }

  #fill(now: number): void {
    if (now <= this.#at) return;
    const tokens = this.#tokens + ((now - this.#at) * this.#rate) / 1_000;
    this.#tokens = Math.min(tokens, this.#capacity);
    this.#at = now;
  }
}

/** Allowance for rounding errors, so that a bucket filled in many small steps is as full as one filled in one step. */
const tolerance = 1e-6;

/**
 * Limits retries to a fraction of all calls. Each call adds a fraction of a token, and each retry takes a whole one. If
 * a service fails for all callers, retries multiply its load by at most 1 + ratio, not by 1 + retries (Google SRE book,
 * chapter 21; Finagle's RetryBudget). Pure.
 */
import { TokenBucket } from '../../base/runtime/token-bucket.ts';

export class RetryBudget {
  readonly #bucket: TokenBucket;

  constructor(ratio: number, burst: number) {
    this.#bucket = new TokenBucket({ rate: 1_000 * ratio, capacity: burst, tokens: burst, now: 0 });
  }

  /** Takes a token for one retry, or returns false. The number of calls so far serves as the bucket's clock. */
  take(calls: number): boolean {
    return this.#bucket.take(1, calls);
  }
}

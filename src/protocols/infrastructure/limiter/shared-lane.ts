/** A lane with a local token bucket that fills at this node's share of the rate. */
import { TokenBucket } from '../../../base/runtime/token-bucket.ts';
import { Lane } from './lane.ts';
import type { SharedShare } from './shared-share.ts';

/** How late a retry may come and still be expected, in milliseconds. */
const retryGraceMs = 100;

export class SharedLane extends Lane {
  readonly #bucket = new TokenBucket({ rate: 0, capacity: 0, tokens: 0, now: this.parts.tools.clock.now() });
  #hasShare = false;
  /**
   * The request that last ran out of time in the queue. It counts as demand until its retry is due. Otherwise the node's
   * share would shrink meanwhile, and the tokens saved for a large request would be lost each time.
   */
  #expected = { tokens: 0, until: 0 };
  /** Divides the rate with other nodes. Undefined if the share does not depend on their demand. */
  share: SharedShare | undefined;

  protected take(tokens: number, now: number): boolean {
    return this.#bucket.take(tokens, now);
  }

  atHand(now: number): number {
    return Math.max(0, Math.floor(this.#bucket.level(now)));
  }

  protected waitMs(tokens: number, ahead: number, now: number): number {
    return this.#bucket.waitMs(tokens, ahead, now);
  }

  protected soonestMs(tokens: number, ahead: number, now: number): number {
    return this.#bucket.waitMs(tokens, ahead, now, this.parts.config.rate);
  }

  refund(tokens: number): void {
    this.#bucket.refund(tokens, this.parts.tools.clock.now());
    this.wake();
  }

  protected override onLate(tokens: number): void {
    const { tools, config } = this.parts;
    const now = tools.clock.now();
    const waitMs = Math.min(this.waitMs(tokens, 0, now), (config.burst * 1_000) / config.rate);
    this.#expected = { tokens, until: now + waitMs + retryGraceMs };
  }

  protected override backlog(now: number): number {
    return Math.max(this.awaited, now < this.#expected.until ? this.#expected.tokens : 0);
  }

  override tick(now: number): boolean {
    const isAwake = super.tick(now);
    this.share?.setDemand(this.demand);
    return isAwake;
  }

  override surroundingsChanged(): void {
    this.share?.lookSoon();
  }

  override stop(error: unknown): void {
    this.share?.stop();
    super.stop(error);
  }

  protected isUnused(now: number): boolean {
    return this.#bucket.isFull(now);
  }

  /**
   * Sets the rate, and a proportional part of the burst. Only the first share starts with a full bucket.
   * A later increase adds no tokens, because the node that held that share may have used them.
   */
  setShare(share: number): void {
    const { rate, burst } = this.parts.config;
    const now = this.parts.tools.clock.now();
    const capacity = burst * Math.min(1, share / rate);
    this.#bucket.reshape(share, capacity, now);
    if (this.#hasShare) this.wake();
    else this.#bucket.refund(capacity, now);
    this.#hasShare = true;
  }
}

/**
 * The health of this node itself (Lifeguard, section 4.1). A stalled process receives nothing, which is no evidence
 * against other nodes. So stalls and late timers raise a score that makes all timeouts up to eight times as long. The
 * score falls by one per second. The node also reports its lag to other nodes, which then wait longer for it.
 */
import { maxHealth, stallMs, tickMs } from './timings.ts';

/** A stall adds one point to the score for each such period. */
const stallPerPointMs = 500;
/**
 * A late timer raises the score to one point for each such period. On a saturated host the event loop may never stall,
 * and yet all answers are late.
 */
const latePerPointMs = 200;
const recoveryMs = 1_000;
const lagHalfLifeMs = 1_000;

export class LocalHealth {
  #score = 0;
  #scoreAt: number;
  #lagMs = 0;
  #lagAt = 0;

  constructor(now: number) {
    this.#scoreAt = now;
  }

  /** 0 is healthy. */
  get score(): number {
    return this.#score;
  }

  /**
   * Returns the worst recent lag, halved for every second since. A process that always lags keeps reporting it.
   * The lag of a single pause decays quickly, so that it does not excuse the next pause.
   */
  lagMs(now: number): number {
    return Math.floor(this.#lagMs * 2 ** ((this.#lagAt - now) / lagHalfLifeMs));
  }

  /** Notes how late a timer fired. */
  noticeLateness(lateMs: number, now: number): void {
    this.#rememberLag(lateMs, now);
    const score = Math.min(maxHealth, Math.floor(lateMs / latePerPointMs));
    if (score === 0 || score < this.#score) return;
    this.#score = score;
    this.#scoreAt = now;
  }

  #rememberLag(lagMs: number, now: number): void {
    if (lagMs < this.lagMs(now)) return;
    this.#lagMs = lagMs;
    this.#lagAt = now;
  }

  /** Updates the score. Returns true if the time since the last call, normally at most one tick, indicates a stall. */
  noticeStall(previous: number, now: number): boolean {
    const stalledMs = now - previous - tickMs;
    if (stalledMs >= stallMs) {
      this.#score = Math.min(maxHealth, this.#score + Math.ceil(stalledMs / stallPerPointMs));
      this.#scoreAt = now;
      this.#rememberLag(stalledMs, now);
      return true;
    }
    const recovered = Math.floor((now - this.#scoreAt) / recoveryMs);
    this.#score = Math.max(0, this.#score - recovered);
    this.#scoreAt += recovered * recoveryMs;
    return false;
  }
}

import { backoffDelay } from '../../../base/runtime/backoff.ts';
/**
 * The breaker of a single node, which opens on that node's own failures. With scope `node` it is the only breaker.
 * In a wider scope it stops calls to an agent that fails only for this node.
 *
 * Closed → open → half-open after the recovery time, with one probe at a time → closed, or open for twice as long
 * (Nygard, "Release It!", 2007). Pure.
 */
export interface RecoveryOptions {
  readonly recoveryTimeMs: number;
  readonly maxRecoveryTimeMs: number;
}

export function recoveryMs(round: number, { recoveryTimeMs, maxRecoveryTimeMs }: RecoveryOptions): number {
  return backoffDelay(Math.min(round, 64), recoveryTimeMs, maxRecoveryTimeMs);
}

/** Returns how long a half-open breaker may go without calls before it resets. */
export function forgottenAfterMs(options: RecoveryOptions): number {
  return 2 * Math.max(options.maxRecoveryTimeMs, longestProbeMs(options));
}

/** Returns the time after which an unfinished probe no longer blocks the next one. */
export function longestProbeMs({ recoveryTimeMs }: RecoveryOptions): number {
  return Math.max(recoveryTimeMs, 10_000);
}

export class NodeBreaker {
  readonly #options: RecoveryOptions;
  #round = 0;
  #recoversAt: number | undefined;
  #probeUntil = Number.NEGATIVE_INFINITY;

  constructor(options: RecoveryOptions) {
    this.#options = options;
  }

  get isOpen(): boolean {
    return this.#recoversAt !== undefined;
  }

  open(now: number): void {
    this.#round = this.#recoversAt === undefined ? 0 : this.#round + 1;
    this.#recoversAt = now + recoveryMs(this.#round, this.#options);
    this.#probeUntil = Number.NEGATIVE_INFINITY;
  }

  close(): void {
    this.#recoversAt = undefined;
    this.#probeUntil = Number.NEGATIVE_INFINITY;
  }

  isHalfOpen(now: number): boolean {
    return this.#recoversAt !== undefined && now >= this.#recoversAt;
  }

  /** Returns true if this call may pass as the probe. `endProbe`, `open` or `close` ends the probe. */
  takeProbe(now: number): boolean {
    if (!this.isHalfOpen(now) || now < this.#probeUntil) return false;
    this.#probeUntil = now + longestProbeMs(this.#options);
    return true;
  }

  /** Ends a probe whose outcome is ignored, so that another call may probe. */
  endProbe(): void {
    this.#probeUntil = Number.NEGATIVE_INFINITY;
  }

  /** Returns the milliseconds until a call may pass. While a probe is running, the estimate is at most one slot. */
  retryAfterMs(now: number): number {
    if (this.#recoversAt === undefined) return 0;
    return Math.max(0, this.#recoversAt - now, Math.min(this.#probeUntil - now, 500));
  }

  /** Returns the next time at which the breaker becomes half-open, or resets for lack of calls. */
  nextAt(now: number): number | undefined {
    if (this.#recoversAt === undefined) return undefined;
    return now < this.#recoversAt ? this.#recoversAt : this.#forgottenAt;
  }

  isForgotten(now: number): boolean {
    return now >= this.#forgottenAt;
  }

  get #forgottenAt(): number {
    const from = Math.max(this.#recoversAt ?? Number.POSITIVE_INFINITY, this.#probeUntil);
    return from + forgottenAfterMs(this.#options);
  }
}

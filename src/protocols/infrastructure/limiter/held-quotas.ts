/**
 * The tokens that the validators have granted to one lane of a strict rate. Pure.
 *
 * Invariant: each granted token is used within the lifetime of its quota, or else listed as unused until the
 * validators have heard of that.
 */
import { maxDraws, tolerance } from '../../coordination/primitives/quotas/draws.ts';
import type { QuotaRequest } from '../../coordination/primitives/quotas/quotas.ts';

export interface HeldQuota {
  /** The number of its draw. */
  readonly number: number;
  readonly tokens: number;
  /** Further tokens of the draw that have paid for a longer lifetime. They are spent once any other is. */
  readonly surcharge: number;
  /** When its tokens can be used, on the monotonic clock. */
  readonly from: number;
  readonly until: number;
}

interface Held extends HeldQuota {
  left: number;
}

export class HeldQuotas {
  /** Oldest first. */
  #held: Held[] = [];
  /** The quota that was used last. It stays open while it lasts, because `refund` may follow. */
  #latest: Held | undefined;
  /** Tokens used beyond their reservation. They are paid from the next quotas. */
  owed = 0;

  add(quota: HeldQuota): void {
    this.#held.push({ ...quota, left: quota.tokens });
  }

  /** Pays what is owed, and returns the tokens that can be used now. */
  atHand(now: number): number {
    const usable = this.#usable(now);
    if (this.owed > 0) this.owed = this.#spend(usable, this.owed);
    return usable.reduce((sum, { left }) => sum + left, 0);
  }

  use(tokens: number, now: number): void {
    this.#spend(this.#usable(now), tokens);
  }

  /** Undoes a `use`, as far as its quotas are still open. */
  refund(tokens: number, usedAt: number): void {
    let rest = tokens;
    for (const quota of this.#held.toReversed()) {
      if (usedAt < quota.from || usedAt >= quota.until) continue;
      const part = Math.min(rest, quota.tokens - quota.left);
      quota.left += part;
      rest -= part;
    }
  }

  /** When there will first be tokens to give back. */
  get unusedAt(): number {
    return Math.min(...this.#held.filter(({ left }) => left > tolerance).map(({ until }) => until));
  }

  /** Returns what the next draw says about the earlier ones. The tokens that it gives back can no longer be used. */
  statement(now: number): Pick<QuotaRequest, 'open' | 'unused'> {
    const isOpen = (quota: Held): boolean => quota.until > now && (quota.left > tolerance || quota === this.#latest);
    this.#held = this.#held.filter((quota) => isOpen(quota) || quota.left > tolerance).slice(-maxDraws);
    const { open = [], closed = [] } = Object.groupBy(this.#held, (quota) => (isOpen(quota) ? 'open' : 'closed'));
    return {
      open: open.map(({ number }) => number),
      unused: closed.map(({ number, left, tokens, surcharge }) => [number, left < tokens ? left : left + surcharge]),
    };
  }

  /** Forgets the quotas that a draw has given back. */
  forget({ unused }: Pick<QuotaRequest, 'unused'>): void {
    this.#held = this.#held.filter((quota) => !unused.some(([number]) => number === quota.number));
  }

  #usable(now: number): Held[] {
    return this.#held.filter(({ until }) => until > now);
  }

  /** Returns the tokens that were missing. */
  #spend(usable: readonly Held[], tokens: number): number {
    let missing = tokens;
    for (const quota of usable) {
      const part = Math.min(missing, quota.left);
      if (part > 0) this.#latest = quota;
      quota.left -= part;
      missing -= part;
    }
    return missing;
  }
}

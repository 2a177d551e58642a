/**
 * A lane that limits the total per hour, day or month across all nodes. The validators keep the count
 * (`coordination/quotas/totals.ts`).
 *
 * One report is in flight at a time. It batches all tokens reserved, wanted and spent since the previous report.
 * Without `strict`, a small request need not wait: together, nodes may use 5 % of the total in advance, if the last
 * response showed tokens left. For a larger request that does not wait, tokens are reserved until it retries.
 * With `strict`, a request passes only on a recent grant, and whatever is granted and not used is reported back.
 */

import { isQuorateError } from '../../../base/errors.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { TotalState } from '../../coordination/primitives/quotas/quotas.ts';
import {
  type Calendar,
  maxTotal,
  maxWants,
  type Period,
  reservedMs,
} from '../../coordination/primitives/quotas/totals.ts';
import { healthyReplyMs, Lane, type LaneParts } from './lane.ts';
import { limitKey } from './limit-entries.ts';

/** The fraction of the total that all nodes together may use in advance, without `strict`. */
const unaskedShare = 0.05;
/** The interval between reports of spent tokens. */
const reportEveryMs = 250;
/** The delay before tokens that were not granted are requested again. */
const askAgainMs = 500;
/** How long tokens stay reserved for a rejected non-waiting request, which should retry after `askAgainMs`. */
const keptMs = 4 * askAgainMs;
/** The allowance for rounding errors, in tokens. */
const tolerance = 1e-6;

export interface TotalConfig {
  readonly total: number;
  readonly per: Period;
  /** Undefined for UTC. */
  readonly calendar: Calendar | undefined;
}

export class TotalLane extends Lane {
  readonly #config: TotalConfig;
  readonly #limit = limitKey(this.parts.config.id, this.parts.key);
  readonly #alarm = new Alarm(this.parts.tools.clock, () => this.#report());
  /** Shared by the callers of `ask` that wait for the next report. */
  #asking: PromiseWithResolvers<void> | undefined;
  /** The number of running calls, and the tokens that they have reserved. */
  #calls = 0;
  #reserved = 0;
  /** Tokens spent but not yet reported. */
  #spent = 0;
  /** Tokens granted to this node beyond `#reserved` and `#spent`. Negative if it has used tokens in advance. */
  #spare = 0;
  /** The tokens that the latest rejected non-waiting request wanted, and how long they are kept for its retry. */
  #missed = { tokens: 0, until: 0 };
  #isReporting = false;
  #hasStopped = false;
  /** Whether the last report failed. */
  #isFailing = false;
  #reportedAt = Number.NEGATIVE_INFINITY;
  /** Whether a waiting caller has not yet been reported to the validators. */
  #hasNews = false;
  #known: TotalState | undefined;
  #answeredAt = Number.NEGATIVE_INFINITY;
  /** The validators keep the last grant for this node at least until then. */
  #grantedUntil = Number.NEGATIVE_INFINITY;
  /** Whether the validators may hold a reservation of this lane. */
  #mayHold = false;
  /** Whether a call of a strict total has ended since the last report. */
  #hasSettled = false;

  constructor(parts: LaneParts, config: TotalConfig) {
    super(parts);
    this.#config = config;
    this.#alarm.set(parts.tools.clock.now());
  }

  /** The last response of the validators. */
  get known(): TotalState | undefined {
    return this.#known;
  }

  /** Resolves when the next report has finished, and has updated `known` if it succeeded. */
  ask(): Promise<void> {
    this.#asking ??= Promise.withResolvers();
    this.#plan();
    return this.#asking.promise;
  }

  override get isNeeded(): boolean {
    return super.isNeeded || this.#calls > 0;
  }

  refund(tokens: number): void {
    this.settle(tokens, 0);
  }

  override settle(reserved: number, used: number): void {
    this.#calls -= 1;
    this.#reserved = this.#calls === 0 ? 0 : Math.max(0, this.#reserved - reserved);
    this.#spent += used;
    if (this.parts.config.strict) {
      // The reservation may have lapsed in an earlier period, so only the validators can grant its rest again.
      this.#spare -= Math.max(0, used - reserved);
      this.#hasSettled = true;
      this.#hasNews ||= used < reserved && this.waiting > 0;
    } else this.#spare += reserved - used;
    this.wake();
    this.#plan();
  }

  protected take(tokens: number, now: number): boolean {
    if (tokens > this.atHand(now) + tolerance) return false;
    this.#spare -= tokens;
    this.#reserved += tokens;
    this.#calls += 1;
    if (tokens >= this.#missed.tokens) this.#missed.tokens = 0;
    return true;
  }

  atHand(now: number): number {
    if (this.parts.config.strict && now >= this.#grantedUntil) return 0;
    return this.#spare + this.#unasked;
  }

  /** The tokens that this node may use in advance. 0 if the last response showed none left. */
  get #unasked(): number {
    const { tools, config } = this.parts;
    if (config.strict || this.#known === undefined || this.#left <= this.#known.reserved) return 0;
    return (this.#config.total * unaskedShare) / tools.entries.nodes().length;
  }

  /** The unspent tokens of this period, according to the last response. */
  get #left(): number {
    return this.#config.total - (this.#known?.spent ?? 0);
  }

  /** Estimates the wait. Reserved tokens may be freed at any time; spent tokens only when the period ends. */
  protected waitMs(tokens: number, ahead: number, now: number): number {
    if (tokens + ahead <= this.atHand(now)) return 0;
    return Math.max(askAgainMs, this.soonestMs(tokens, ahead, now));
  }

  protected soonestMs(tokens: number, _ahead: number, now: number): number {
    if (this.#known === undefined || tokens <= this.#left) return 0;
    const periodMs = Math.max(0, this.#known.endsAt - this.parts.tools.clock.wallNow());
    if (tokens > this.#left + this.#known.lapsed) return periodMs;
    // The owner of a lapsed reservation may report at any time, so only a fresh answer refuses a request.
    return now - this.#answeredAt < askAgainMs ? Math.min(periodMs, reservedMs) : 0;
  }

  protected override spentUp(tokens: number): string | undefined {
    if (this.#known === undefined || tokens <= this.#left) return undefined;
    const { per } = this.#config;
    const { lapsed } = this.#known;
    if (tokens <= this.#left + lapsed) {
      return `its total of this ${per} is used up, counting ${lapsed} tokens that silent nodes have reserved`;
    }
    return `its total of this ${per} is used up, and the next ${per} has not begun`;
  }

  protected override onAsked(missed: number, now: number): void {
    if (missed > 0) this.#missed = { tokens: missed, until: now + keptMs };
    this.#hasNews = this.waiting > 0;
    this.#plan();
  }

  protected override obstacle(now: number): string | undefined {
    if (!this.#isReporting || now - this.#reportedAt < healthyReplyMs) return undefined;
    return 'the validators that count its total do not answer';
  }

  /** Returns false until the period ends, because the last response lets the next request pass immediately. */
  protected isUnused(): boolean {
    const isSettled = !this.#isReporting && this.#calls === 0 && this.#spent === 0 && this.#spare === 0;
    return isSettled && !this.#hasSettled && (this.#known?.endsAt ?? 0) <= this.parts.tools.clock.wallNow();
  }

  /** Stops the lane. Unsettled reservations count as fully spent. */
  override stop(error: unknown): void {
    super.stop(error);
    this.#hasStopped = true;
    this.#alarm.cancel();
    this.#spent += this.#reserved;
    this.#reserved = 0;
    this.#calls = 0;
    this.#missed.tokens = 0;
    if (this.#spent > 0 || this.#mustRelease) void this.#report();
  }

  /** A strict reservation that is not released would count as spent. */
  get #mustRelease(): boolean {
    return this.parts.config.strict && this.#mayHold;
  }

  #plan(): void {
    if (this.#isReporting || this.#hasStopped) return;
    const now = this.parts.tools.clock.now();
    const again = Math.max(now, this.#reportedAt + askAgainMs);
    const notBefore = this.#isFailing ? again : now;
    if (this.#hasNews || this.#asking !== undefined) this.#alarm.setBy(notBefore);
    else if (this.waiting > 0) this.#alarm.setBy(now + askAgainMs);
    else if (this.#spent > 0 || this.#spare !== 0 || this.#hasSettled) {
      this.#alarm.setBy(Math.max(notBefore, this.#reportedAt + reportEveryMs));
    } else if (this.#missed.tokens > 0) this.#alarm.setBy(again);
    else if (this.#calls > 0) this.#alarm.setBy(this.#reportedAt + reservedMs / 3);
  }

  /**
   * Sends a report. Spare tokens are returned, unless a rejected request is about to retry.
   * Each request is granted in full or not at all, so no node holds tokens that it cannot use.
   */
  async #report(): Promise<void> {
    const { quotas, clock, onError } = this.parts.tools;
    if (quotas === undefined) return;
    const now = clock.now();
    if (now >= this.#missed.until) this.#missed.tokens = 0;
    const missed = this.#missed.tokens;
    const spent = Math.min(this.#spent, maxTotal);
    const unasked = Math.max(0, -this.#spare);
    const kept = this.waiting > 0 ? 0 : Math.min(missed, Math.max(0, this.#spare));
    this.#spent = 0;
    this.#spare = kept - unasked;
    this.#hasNews = false;
    this.#hasSettled = false;
    this.#isReporting = true;
    this.#reportedAt = now;
    this.#alarm.cancel();
    const wants = [...this.wanted, missed - kept].filter((tokens) => tokens > 0).slice(0, maxWants);
    const reserved = this.#reserved + kept;
    const brief = this.briefAmong(maxWants);
    const asking = this.#asking;
    this.#asking = undefined;
    const { strict } = this.parts.config;
    const [isLast, didHold] = [this.#hasStopped, this.#mayHold];
    this.#mayHold ||= wants.length > 0;
    // While the validators are away, the requests of evicted keys would pile up. The last report replaces the others.
    const isObsolete = (mayHaveRun: boolean): boolean => {
      if (!this.#hasStopped || spent > 0 || clock.now() - now < healthyReplyMs) return false;
      if (isLast) return !this.#mustRelease;
      this.#mayHold = didHold || (mayHaveRun && wants.length > 0);
      return true;
    };
    try {
      const report = { limit: this.#limit, ...this.#config, strict, spent, reserved, wants };
      this.#known = await quotas.report(report, isObsolete);
      this.#answeredAt = clock.now();
      this.#grantedUntil = now + reservedMs;
      this.#mayHold = reserved + this.#known.granted > 0;
      this.#spare += unasked + this.#known.granted;
      this.#isFailing = false;
    } catch (error) {
      if (isQuorateError(error, 'STOPPED')) return;
      this.#spent += spent;
      this.#mayHold = didHold;
      this.refuseAll(error);
      // Report once per outage.
      if (!this.#isFailing) onError(error, `reporting '${this.#limit}'`);
      this.#isFailing = true;
    }
    this.#isReporting = false;
    asking?.resolve();
    this.wake();
    this.refuse(brief);
    this.#plan();
  }
}

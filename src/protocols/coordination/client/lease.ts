/**
 * The holder's side of a lease. It is renewed while needed, and expires here before the validators can grant the
 * resource to another node.
 *
 * The holder counts from before it sent the renewal, and stops a tenth early, because agreed time can run that much
 * faster (`pbft/agreed-time.ts`). The monotonic clock stops while the machine is suspended, and the wall clock can be
 * set. So the lease ends as soon as either clock shows it expired. Fencing tokens protect against a malicious primary.
 */

import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { duration } from '../../../base/reporting/duration.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { isRetryable } from './client.ts';
import type { OrderingOptions } from './ordering.ts';
import type { CoordinationTools } from './tools.ts';

export interface Lease {
  /** On the monotonic clock, like `endsAt`. */
  readonly beganAt: number;
  readonly endsAt: number;
  readonly wallEndsAt: number;
}

const marginShare = 0.1;

export function leaseFromNow(clock: Clock, leaseMs: number): Lease {
  const usableMs = leaseMs * (1 - marginShare);
  const beganAt = clock.now();
  return { beganAt, endsAt: beganAt + usableMs, wallEndsAt: clock.wallNow() + usableMs };
}

export const isOver = (lease: Lease, clock: Clock): boolean => leftOf(lease, clock) <= 0;

function leftOf(lease: Lease, clock: Clock): number {
  return Math.min(lease.endsAt - clock.now(), lease.wallEndsAt - clock.wallNow());
}

export type LossReason = 'released' | 'lease-ended' | 'expired' | 'withdrawn' | 'waiting' | 'unknown' | 'stopped';

const lossTexts: Readonly<Record<LossReason, string>> = {
  released: 'it was released',
  'lease-ended': 'its lease ended before it could be renewed, perhaps because this process was paused',
  expired: 'its lease ran out in agreed time',
  withdrawn: 'it was withdrawn',
  waiting: 'it has since been granted again',
  unknown: 'the validators no longer have a record of it',
  stopped: 'the mesh has stopped, so that it cannot be renewed',
};

export const isLossReason = (reason: unknown): reason is LossReason =>
  typeof reason === 'string' && Object.hasOwn(lossTexts, reason);

export function grantLost(name: string, token: number, reason: LossReason): QuorateError {
  return new QuorateError(
    'GRANT_LOST',
    `'${name}' (token ${token}) is not held any more: ${lossTexts[reason]}. Stop what it protected, and acquire it again.`,
    { name, token, reason },
  );
}

/** Starts work under a lease. Calls `onBlocked` if it blocks the event loop, and so renewals, for half the lease. */
export function underLease<T>(
  work: () => T,
  what: string,
  leaseMs: number,
  { clock }: Pick<CoordinationTools, 'clock'>,
  onBlocked: (error: QuorateError) => void,
): T {
  const begunAt = clock.now();
  const working = work();
  const afterMs = clock.now() - begunAt;
  if (afterMs >= leaseMs / 2) {
    const text = `${what} blocked the event loop of its process for ${duration(afterMs)}. Other nodes may consider it dead, and repeat its work. Use a worker thread, or functions that do not block ('exec', not 'execSync').`;
    onBlocked(new QuorateError('TIMED_OUT', text, { afterMs }));
  }
  return working;
}

/** Renewals per lease period; twice as many while unanswered. So a renewal may take six tenths of the lease. */
export const renewals = 4;

export interface KeptLeaseParts {
  readonly tools: Pick<CoordinationTools, 'clock' | 'onError'>;
  readonly what: string;
  readonly leaseMs: number;
  /** The initial lease, counted from before the command that acquired it was sent. */
  readonly lease: Lease;
  /** Sends a renewal. Returns why the lease is lost, or undefined if it was renewed. Rejects like `Ordering.submit`. */
  renew(options: OrderingOptions): Promise<LossReason | undefined>;
  onLost(reason: LossReason): void;
}

/** Nobody sees it. Without a reason, each abort would capture a stack. */
const ended = new Error('The lease is not renewed any more.');

export class KeptLease {
  readonly #parts: KeptLeaseParts;
  readonly #ended = new AbortController();
  #lease: Lease;
  /** Fires when the lease expires, even if no caller checks. */
  readonly #ending: Alarm;
  readonly #renewing: Alarm;
  #askedAt = Number.NEGATIVE_INFINITY;

  constructor(parts: KeptLeaseParts) {
    const { clock } = parts.tools;
    this.#parts = parts;
    this.#ending = new Alarm(clock, () => this.check());
    this.#renewing = new Alarm(clock, () => this.#renew());
    this.#lease = parts.lease;
    this.#renewed(parts.lease);
  }

  /** Checks the clocks for expiry. In a process that was just resumed, no timer has fired yet. */
  check(): void {
    if (isOver(this.#lease, this.#parts.tools.clock)) this.#lose('lease-ended');
  }

  get leftMs(): number {
    return this.#ended.signal.aborted ? 0 : Math.max(0, leftOf(this.#lease, this.#parts.tools.clock));
  }

  /** Stops renewing, and aborts the renewals in flight. */
  end(): void {
    this.#ending.cancel();
    this.#renewing.cancel();
    this.#ended.abort(ended);
  }

  #lose(reason: LossReason): void {
    if (this.#ended.signal.aborted) return;
    this.end();
    this.#parts.onLost(reason);
  }

  #renewed(lease: Lease): void {
    const { leaseMs } = this.#parts;
    this.#lease = lease;
    this.#ending.set(lease.endsAt);
    this.#renewing.set(Math.max(lease.beganAt + leaseMs / renewals, this.#askedAt + leaseMs / (2 * renewals)));
  }

  /**
   * Sends one renewal. On a bad link an answer may take most of the lease and still be useful. So each renewal waits
   * until its answer would be too late, and further renewals are sent meanwhile.
   */
  async #renew(): Promise<void> {
    this.check();
    const { signal } = this.#ended;
    if (signal.aborted) return;
    const { tools, what, leaseMs, renew } = this.#parts;
    const lease = leaseFromNow(tools.clock, leaseMs);
    this.#askedAt = lease.beganAt;
    this.#renewing.set(lease.beganAt + leaseMs / (2 * renewals));
    try {
      const lost = await renew({ signal, timeoutMs: lease.endsAt - lease.beganAt });
      if (signal.aborted) return;
      if (lost !== undefined) this.#lose(lost);
      else if (lease.beganAt > this.#lease.beganAt) this.#renewed(lease);
    } catch (error) {
      if (signal.aborted) return; // The abort caused this error.
      if (isQuorateError(error, 'STOPPED')) this.#lose('stopped');
      else if (!isRetryable(error)) tools.onError(error, `renewing ${what}`);
    }
  }
}

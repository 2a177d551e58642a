/**
 * The holder's side of a lease. Its session renews it (`session.ts`). It expires here before the validators can grant the
 * resource to another node.
 *
 * The holder counts from before it sent the renewal, and stops a tenth early, because agreed time can run that much
 * faster (`pbft/agreed-time.ts`). The monotonic clock stops while the machine is suspended, and the wall clock can be
 * set. So the lease ends as soon as either clock shows it expired. Fencing tokens protect against a malicious primary.
 */

import { QuorateError } from '../../../base/errors.ts';
import { duration } from '../../../base/reporting/duration.ts';
import type { Clock } from '../../../base/runtime/clock.ts';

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

/** Returns an equally long lease that began `agreedMs` later in agreed time, and not after now. */
export function leaseAfter({ beganAt, endsAt, wallEndsAt }: Lease, agreedMs: number, clock: Clock): Lease {
  const ms = Math.min(agreedMs * (1 - marginShare), clock.now() - beganAt);
  return { beganAt: beganAt + ms, endsAt: endsAt + ms, wallEndsAt: wallEndsAt + ms };
}

export const isOver = (lease: Lease, clock: Clock): boolean => leftOf(lease, clock) <= 0;

export function leftOf(lease: Lease, clock: Clock): number {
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

export const lossReasonOf = (reason: unknown): LossReason =>
  typeof reason === 'string' && Object.hasOwn(lossTexts, reason) ? (reason as LossReason) : 'unknown';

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
  { clock }: { readonly clock: Clock },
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

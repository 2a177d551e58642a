/**
 * The holder's side of a lock: renews the lease, signals its loss, and releases it. `held` is false as soon as this
 * process's clocks show that the lease has expired, even if no timer has fired yet.
 */

import { reportUnless } from '../../../../base/catching.ts';
import { isQuorateError } from '../../../../base/errors.ts';
import { pause } from '../../../../base/runtime/clock.ts';
import type { Value } from '../../../../base/value.ts';
import { maxLeaseMs } from '../../../store/declare.ts';
import type { Following, KeptLease, Store } from '../../../store/store.ts';
import { grantLost, isRetryable, type LossReason, parseReply, unwrap } from '../../../store/store.ts';
import type { Acquired } from './acquisition.ts';
import { lockStatus } from './commands.ts';
import { graceMs, graceTopic } from './grace.ts';
import type { Leadership, Permit } from './locks.ts';

export interface HeldLockParts extends Acquired {
  readonly store: Store;
  readonly name: string;
  readonly count: number;
  readonly value: Value;
  readonly leaseMs: number;
  readonly onEnd: (lock: HeldLock) => void;
}

export class HeldLock implements Permit, Leadership {
  readonly name: string;
  readonly id: string;
  token: number;
  readonly count: number;
  readonly value: Value;
  readonly #parts: HeldLockParts;
  /** Made when it is first needed: its error would cost a short lock a tenth of its time. */
  #ended: AbortController | undefined;
  #loss: readonly [token: number, reason: LossReason] | undefined;
  readonly #lease: KeptLease;
  #release: Promise<void> | undefined;
  #following: Following | undefined;

  constructor(parts: HeldLockParts) {
    this.#parts = parts;
    this.name = parts.name;
    this.id = parts.id;
    this.token = parts.token;
    this.count = parts.count;
    this.value = parts.value;
    const { store, id, token, leaseMs, lease } = parts;
    this.#lease = store.sessions.keep({
      leaseMs,
      lease,
      what: `'${parts.name}'`,
      attaches: true,
      renewal: () => ({ kind: 'grant.renew', id, token }),
      onLost: (reason) => this.#lose(reason),
    });
  }

  get held(): boolean {
    this.#lease.check();
    return this.#loss === undefined;
  }

  get leaseLeftMs(): number {
    return this.held ? this.#lease.leftMs : 0;
  }

  get signal(): AbortSignal {
    this.#ended ??= new AbortController();
    this.#abortIfLost();
    return this.#ended.signal;
  }

  assertHeld(): void {
    if (!this.held) throw this.signal.reason;
  }

  release(): Promise<void> {
    if (this.#release === undefined && this.held) {
      // Set first, because a listener of `signal` may call this method again.
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#release = promise;
      this.#end('released');
      resolve(this.#giveBack());
    }
    return this.#release ?? Promise.resolve();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** A lease that outlasts the grace period of a restored group must not wait for its next renewal to find that out. */
  watchForRestore(): void {
    const { store, id, leaseMs } = this.#parts;
    if (leaseMs <= graceMs) return;
    this.#following = store.client.follow({
      topics: [graceTopic],
      key: id,
      everyMs: maxLeaseMs,
      read: async (signal) => {
        const answer = await store.client.query({ kind: 'grant.standing', node: store.self, id }, { signal });
        const status = parseReply(lockStatus, unwrap(answer));
        if (status.state !== 'granted' && this.held) this.#lose(status.state === 'ended' ? status.how : status.state);
      },
      onError: reportUnless(store.onError, `checking '${this.name}'`, 'STOPPED'),
    });
  }

  #lose(reason: LossReason): void {
    this.#end(reason);
    // The validators may keep the lock a little longer. The caller need not wait for that.
    this.#release = Promise.resolve();
    if (reason === 'lease-ended') void this.#giveBack();
  }

  #end(reason: LossReason): void {
    this.#lease.end();
    this.#following?.stop();
    this.#loss ??= [this.token, reason];
    this.#abortIfLost();
    this.#parts.onEnd(this);
  }

  #abortIfLost(): void {
    if (this.#loss !== undefined && this.#ended?.signal.aborted === false)
      this.#ended.abort(grantLost(this.name, ...this.#loss));
  }

  /** Resolves when the validators have answered, or the lease of the last renewal has run out. */
  async #giveBack(): Promise<void> {
    const { store, id, token, leaseMs } = this.#parts;
    const { client, clock } = store;
    // A renewal with an unknown outcome may have been ordered just now. The next one detaches the lock.
    const runsOutAt = clock.now() + leaseMs * 1.1;
    try {
      // A refusal means that the lock has already ended.
      await client.repeat({ kind: 'grant.release', id, token }, { withinMs: leaseMs * 1.1, retryUnsent: true });
    } catch (error) {
      if (isQuorateError(error, 'STOPPED')) return; // The release cannot be sent, so the lease will expire.
      if (!isRetryable(error)) store.onError(error, `releasing '${this.name}'`);
      await pause(clock, Math.max(0, runsOutAt - clock.now()));
    }
  }
}

/**
 * Acquires a lock: runs from the first command until the lock is held or the caller gives up.
 *
 * Each id is one entry in the queue. While a request's outcome is unknown, it is retried with the same id. If that
 * entry has expired, a new id starts at the end of the queue. A caller that leaves without the lock withdraws its id,
 * even if the request may never have arrived.
 */
import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { during, type Work } from '../../../../base/reporting/telemetry.ts';
import type { Answer } from '../../../store/declare.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import {
  asRenewal,
  isExpected,
  isOver,
  isRetryable,
  type Lease,
  leaseFromNow,
  newId,
  parseReply,
  type Store,
} from '../../../store/store.ts';
import {
  type AcquireCommand,
  type KnownHolder,
  type LockStatus,
  lockEvent,
  lockStatus,
  maxWaitMs,
  topicOf,
} from './commands.ts';
import { graceMs } from './grace.ts';
import { lockError, timedOut } from './lock-errors.ts';

export interface LockRequest extends Pick<AcquireCommand, 'name' | 'sort' | 'permits' | 'count' | 'leaseMs' | 'value'> {
  /** The name to use in errors. Default: `name`. */
  readonly title?: string;
  /** If false, fails unless the lock is free now. */
  readonly wait: boolean;
  /** If undefined, waits until `signal` aborts. */
  readonly timeoutMs: number | undefined;
  /** The caller has named no timeout, so the grace period after a restore does not count. */
  readonly isPatient?: boolean;
  readonly signal: AbortSignal;
}

export interface Acquired {
  readonly id: string;
  readonly token: number;
  readonly lease: Lease;
}

/** A waiter that does not repeat its request for this long is presumed dead. A guess. */
const waiterMs = 30_000;

export class Acquisition {
  readonly #store: Store;
  readonly #request: LockRequest;
  readonly #deadline: number;
  #graceMs = 0;
  #holder: KnownHolder | undefined;
  #entry: QueueEntry | undefined;

  constructor(store: Store, request: LockRequest) {
    this.#store = store;
    this.#request = request;
    this.#deadline = store.clock.now() + (request.timeoutMs ?? Number.POSITIVE_INFINITY);
  }

  run(): Promise<Acquired> {
    const { sort } = this.#request;
    const work = (): Work => ({ name: `wait for ${sort}`, kind: 'client', details: { 'quorate.name': this.#title } });
    // A candidate may wait for days, which is too long for a span.
    const telemetry = sort === 'election' ? undefined : this.#store.telemetry;
    return during(telemetry, work, () => this.#run());
  }

  async #run(): Promise<Acquired> {
    for (;;) {
      const id = newId(this.#store);
      const entry = new QueueEntry(this.#store, id);
      this.#entry = entry;
      const graceBefore = this.#graceMs;
      try {
        const acquired = await this.#attempt(entry);
        if (acquired !== undefined && !isOver(acquired.lease, this.#store.clock)) return acquired;
        // The lease expired before the answer came, or the entry was lost while waiting. Queue again.
        void entry.withdraw();
      } catch (error) {
        void entry.withdraw();
        if (this.#graceMs === graceBefore || !isRetryable(error)) throw error;
      }
    }
  }

  /** Withdraws from the queue; call it after `signal` has aborted. Resolves when that has succeeded or failed. */
  async withdraw(): Promise<void> {
    await this.#entry?.withdraw();
  }

  /** Waits for the lock under one id. Returns undefined if that entry has ended. */
  async #attempt(entry: QueueEntry): Promise<Acquired | undefined> {
    const { clock } = this.#store;
    const lease = leaseFromNow(clock, this.#request.leaseMs);
    let state = await this.#retry((within) => this.#submit(entry, within));
    // Only one command was sent, so the validators' lease began after the start of `lease`.
    if (state.state === 'granted' && entry.sent === 1) return { id: entry.id, token: state.token, lease };
    if (state.state === 'waiting') state = await this.#awaitLock(entry);
    if (state.state !== 'granted') return undefined;
    const { token } = state;
    // The lock may have been granted a while ago, and has only a short lease until it is confirmed.
    return this.#confirm(async (within) => {
      const confirmed = leaseFromNow(clock, this.#request.leaseMs);
      const answer = await this.#store.client.submit({ kind: 'grant.renew', id: entry.id, token }, within);
      if (answer.ok) return { id: entry.id, token, lease: confirmed };
      if (answer.code === 'GRANT_LOST') return undefined;
      throw lockError(this.#title, answer, this.#store.nameOf);
    });
  }

  /** Like `#retry`, but once the lock is granted: `NO_QUORUM` would wrongly imply that nothing was granted. */
  async #confirm<T>(attempt: (within: OrderingOptions) => Promise<T>): Promise<T> {
    try {
      return await this.#retry(attempt);
    } catch (error) {
      if (!isQuorateError(error, 'NO_QUORUM')) throw error;
      const name = this.#title;
      const why = `'${name}' was granted, and could not be confirmed in time: ${error.message} It will be released, or expire with its lease.`;
      throw new QuorateError('UNKNOWN_OUTCOME', why, { ...error.data, name, reason: 'unconfirmed' }, { cause: error });
    }
  }

  async #submit(entry: QueueEntry, within: OrderingOptions): Promise<LockStatus> {
    const { name, sort, permits, count, leaseMs, value, wait } = this.#request;
    const { epoch } = this.#store;
    const waitMs = wait ? Math.ceil(Math.min(maxWaitMs, waiterMs, this.#leftMs() * 1.1 + 1_000)) : 0;
    const command = { kind: 'grant.acquire', name, id: entry.id, sort, permits, count, leaseMs, waitMs, value, epoch };
    const answer = await entry.submit(command, within);
    if (!answer.ok && answer.data['stage'] === 'leases' && this.#request.isPatient) this.#graceMs = graceMs;
    return this.#statusIn(answer);
  }

  #awaitLock(entry: QueueEntry): Promise<LockStatus> {
    const { clock, client, self } = this.#store;
    const { name, signal, timeoutMs } = this.#request;
    let repeatedAt = clock.now();
    return client.until<LockStatus>({
      topic: topicOf(name),
      signal,
      deadline: timeoutMs === undefined ? undefined : { afterMs: this.#leftMs(), error: () => this.#timedOut() },
      fromEvent: (payload) => {
        const event = v.safeParse(lockEvent, payload);
        if (!event.success || event.output.type === 'vacant') return undefined;
        const { type, node, id } = event.output;
        if (node !== self || id !== entry.id) return undefined;
        return type === 'granted'
          ? { state: 'granted', token: event.output.token }
          : { state: 'ended', how: 'expired' };
      },
      renews: true,
      read: async (over) => {
        const now = clock.now();
        const isDue = now - repeatedAt >= waiterMs / 3 || clock.leaps?.aheadMs !== undefined;
        if (isDue) repeatedAt = now;
        const state = isDue ? await this.#submit(entry, asRenewal(over)) : await this.#readStatus(entry, over);
        // If the validators have no record of this id, the next repeat of the request restores it.
        return state.state === 'waiting' || state.state === 'unknown' ? undefined : state;
      },
    });
  }

  async #readStatus(entry: QueueEntry, signal: AbortSignal): Promise<LockStatus> {
    const { client, self } = this.#store;
    const answer = await client.query({ kind: 'grant.standing', node: self, id: entry.id }, { signal });
    return this.#statusIn(answer);
  }

  #statusIn(answer: Answer): LockStatus {
    if (!answer.ok) throw lockError(this.#title, answer, this.#store.nameOf);
    const state = parseReply(lockStatus, answer.value);
    if (state.state === 'waiting') this.#holder = state.holder;
    return state;
  }

  /** Retries until answered or out of time. Rejects with the ordering's error, which explains more than `TIMED_OUT`. */
  async #retry<T>(attempt: (within: OrderingOptions) => Promise<T>): Promise<T> {
    const { signal } = this.#request;
    const withinMs = this.#leftMs();
    if (withinMs <= 0) throw this.#timedOut();
    return this.#store.client.retry(attempt, { signal, withinMs, retryUnsent: true });
  }

  #timedOut(): Error {
    return timedOut(this.#title, this.#request.timeoutMs ?? 0, this.#holder, this.#store.nameOf);
  }

  get #title(): string {
    return this.#request.title ?? this.#request.name;
  }

  #leftMs(): number {
    return this.#deadline + this.#graceMs - this.#store.clock.now();
  }
}

/** An entry in the queue, identified by its id. */
class QueueEntry {
  readonly id: string;
  sent = 0;
  /** How many of the requests sent were accepted, or may yet be. */
  #outstanding = 0;
  #withdrawal: Promise<void> | undefined;
  readonly #store: Store;

  constructor(store: Store, id: string) {
    this.#store = store;
    this.id = id;
  }

  async submit(command: { readonly kind: string }, options: OrderingOptions): Promise<Answer> {
    this.sent += 1;
    this.#outstanding += 1;
    try {
      const answer = await this.#store.client.submit(command, options);
      if (!answer.ok) this.#outstanding -= 1;
      return answer;
    } catch (error) {
      if (isQuorateError(error, 'NO_QUORUM') || isQuorateError(error, 'NO_VALIDATORS')) this.#outstanding -= 1;
      throw error;
    }
  }

  /** Withdraws the entry. If that fails, it expires with its wait or its lease. Never rejects. */
  async withdraw(): Promise<void> {
    if (this.#outstanding > 0) this.#withdrawal ??= this.#sendWithdrawal();
    await this.#withdrawal;
  }

  async #sendWithdrawal(): Promise<void> {
    const { client, onError } = this.#store;
    try {
      await client.repeat({ kind: 'grant.withdraw', id: this.id }, { withinMs: waiterMs, retryUnsent: true });
    } catch (error) {
      if (!isExpected(error)) onError(error, 'withdrawing a request for a grant');
    }
  }
}

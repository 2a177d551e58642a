/**
 * One participant at one barrier, from its arrival to the end of the generation. Each arrival carries an attempt
 * number, so a duplicate counts only once. The participant renews its arrival while it waits. If the lease expires, it
 * arrives again with a higher number. A participant that gives up withdraws all its attempts, including those in
 * flight.
 */

import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { duration } from '../../../../base/reporting/figures.ts';
import { firstOf } from '../../../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import type { Store } from '../../../store/store.ts';
import { isRetryable } from '../../../store/store.ts';
import type { BarrierView } from './barrier-view.ts';
import {
  type Announcement,
  endedOf,
  type GenerationRef,
  keyOf,
  maxReports,
  type Outcome,
  type StepOfArrival,
} from './commands.ts';
import type { ArrivalAnswer, ArrivalState, GroupClient } from './group-client.ts';
import { Mailbox } from './mailbox.ts';
import type { ZoneParticipant } from './zone-participant.ts';

/** How long a participant that gives up waits for its withdrawal to be confirmed, in milliseconds. */
const withdrawMs = 1_000;

export interface WaiterParts {
  readonly store: Store;
  readonly group: GroupClient;
  readonly barrier: BarrierView;
  /** Undefined for a flat barrier. */
  readonly zone: ZoneParticipant | undefined;
  readonly as: string;
  readonly step?: StepOfArrival | undefined;
  readonly nextAttempt: (above: number) => number;
  /** Aborts when the mesh stops. */
  readonly stopping: AbortSignal;
}

export class BarrierWaiter {
  readonly #parts: WaiterParts;
  readonly #over = new AbortController();
  readonly #retryOptions = { signal: this.#over.signal, withinMs: Number.POSITIVE_INFINITY };
  readonly #current: { at: GenerationRef; attempt: number };
  /** The nonce that the barrier had when this node agreed with its locations. */
  #nonce: Uint8Array;
  /** The validators may have recorded an arrival of this participant. */
  #mayBeRecorded = false;

  constructor(parts: WaiterParts) {
    this.#parts = parts;
    this.#current = { at: parts.barrier.at, attempt: parts.nextAttempt(0) };
    this.#nonce = parts.barrier.nonce;
  }

  /** Arrives, waits, and returns the outcome of the generation. */
  async run(timeoutMs: number, cancelled: AbortSignal | undefined): Promise<Outcome> {
    const { barrier, as, store, stopping } = this.#parts;
    const signal = firstOf(stopping, cancelled);
    signal.throwIfAborted();
    const timedOut = new QuorateError(
      'TIMED_OUT',
      `The barrier '${barrier.id}' did not open for '${as}' within ${duration(timeoutMs)}. Raise timeoutMs, or call status() to see which participants are missing.`,
      { name: barrier.id, afterMs: timeoutMs },
    );
    const timer = store.clock.after(timeoutMs, () => this.#over.abort(timedOut));
    signal.addEventListener('abort', () => this.#over.abort(signal.reason), { signal: this.#over.signal });
    try {
      const outcome = await this.#wait();
      barrier.after({ ...this.#current.at, generation: outcome.generation });
      return outcome;
    } catch (error) {
      // After a timeout or abort, report that reason instead of the error that it caused.
      const reason: unknown = this.#over.signal.aborted ? this.#over.signal.reason : error;
      return await this.#giveUp(reason, reason === timedOut ? timedOut : undefined);
    } finally {
      timer.cancel();
      this.#over.abort();
    }
  }

  async #wait(): Promise<Outcome> {
    await this.#moveToCurrent();
    const stopWatching = this.#parts.barrier.watchLocations();
    try {
      for (;;) {
        const outcome = (await this.#throughZone()) ?? (await this.#direct());
        if (outcome !== undefined) return outcome;
        this.#current.attempt = this.#parts.nextAttempt(this.#current.attempt);
      }
    } finally {
      stopWatching();
    }
  }

  /** Chooses the current generation, once no other node can arrive there for an agent that this node knows. */
  async #moveToCurrent(): Promise<void> {
    const { barrier } = this.#parts;
    while (!barrier.isAgreed) await barrier.agreeOnLocations(this.#over.signal);
    this.#current.at = barrier.at;
    this.#nonce = barrier.nonce;
  }

  /**
   * Arrives through the zone's aggregator. Returns undefined if the participant must contact the validators directly.
   */
  async #throughZone(): Promise<Outcome | undefined> {
    const { zone, barrier, as, store } = this.#parts;
    if (zone === undefined) return undefined;
    this.#mayBeRecorded = true;
    const relayed = await zone.arrive({ ...this.#current, as, nonce: this.#nonce }, barrier, this.#over.signal);
    if (relayed === undefined) return undefined;
    try {
      for (;;) {
        const received = await relayed.mailbox.next(barrier.renewMs, this.#over.signal);
        if (received === 'bypass') return undefined;
        if (typeof received === 'object') return received;
        const status = await this.#renew();
        // By now the aggregator should have relayed the arrival, or forwarded the outcome.
        if (status?.state === 'absent') zone.distrust(relayed.by);
        if (status?.state === 'over') {
          zone.suspect(relayed.by);
          // It may never have relayed the arrival. The participant then belongs to a later generation.
          if (!(await store.client.retry((within) => this.#wasCounted(within), this.#retryOptions))) return undefined;
        }
        const outcome = this.#outcomeOf(status);
        if (outcome !== undefined) return outcome;
        if (status?.state !== 'gathering' || !zone.isAggregator(relayed.by, barrier.id)) return undefined;
      }
    } finally {
      zone.leave(relayed);
    }
  }

  /** Arrives directly at the validators. Returns undefined if the arrival expired and must be repeated. */
  async #direct(): Promise<Outcome | undefined> {
    const { group, barrier, zone } = this.#parts;
    // The relayed arrival may have been refused for its time.
    if (zone !== undefined) barrier.checkTime();
    const mailbox = new Mailbox<Announcement | 'gap'>(this.#parts.store.clock);
    // Subscribe before arriving, so that the outcome cannot be missed.
    const unsubscribe = group.subscribe(barrier.id, {
      onEnd: (ended) => mailbox.put(ended),
      onGap: () => mailbox.put('gap'),
    });
    try {
      let status: ArrivalState | undefined = await this.#submit();
      for (;;) {
        const outcome = this.#outcomeOf(status);
        if (outcome !== undefined) return outcome;
        if (status?.state === 'absent') return undefined;
        const received = await mailbox.next(barrier.renewMs, this.#over.signal);
        if (typeof received === 'object') {
          // The event may belong to an earlier generation.
          if (endedOf(received) === keyOf(this.#current.at)) return received.outcome;
          continue;
        }
        status = await this.#renew();
      }
    } finally {
      unsubscribe();
    }
  }

  /** Submits the arrival, and retries until the validators answer. */
  async #submit(): Promise<ArrivalState> {
    const { barrier, store, group } = this.#parts;
    group.counters.arrivedDirectly += 1;
    for (;;) {
      const answer = await store.client.retry((within) => this.#arrive(within), this.#retryOptions);
      if (answer.state === 'other-generation') {
        barrier.begin(answer.generation);
        await this.#moveToCurrent();
      } else if (answer.state === 'old-attempt') {
        this.#current.attempt = this.#parts.nextAttempt(answer.attempt);
      } else if (answer.state === 'unknown-barrier') {
        await barrier.reopen({ signal: this.#over.signal });
        await this.#moveToCurrent();
      } else if (answer.state === 'other-location') {
        barrier.invalidateLocations();
        await this.#moveToCurrent();
      } else return answer;
    }
  }

  async #arrive(options: OrderingOptions): Promise<ArrivalAnswer> {
    const { group, as, step, store } = this.#parts;
    const before = this.#mayBeRecorded;
    this.#mayBeRecorded = true;
    try {
      const ofStep = step && { step };
      return await group.arrive({ ...this.#current, as, zone: store.zone, nonce: this.#nonce, ...ofStep }, options);
    } catch (error) {
      const mayHaveRun = isQuorateError(error, 'UNKNOWN_OUTCOME') || this.#over.signal.aborted;
      if (!mayHaveRun) this.#mayBeRecorded = before;
      throw error;
    }
  }

  /** Returns whether the ended generation counted this attempt. An arrival at an ended generation changes nothing. */
  async #wasCounted(options: OrderingOptions): Promise<boolean> {
    return (await this.#arrive(options)).state === 'over';
  }

  /** Renews the arrival. Resolves with undefined if there was no reply; the next renewal tries again. */
  async #renew(): Promise<ArrivalState | undefined> {
    const { group, barrier, as } = this.#parts;
    const lost = barrier.vanished().slice(0, maxReports);
    try {
      const renewal = { ...this.#current, as, lost, nonce: barrier.nonce };
      const status = await group.renew(renewal, { signal: this.#over.signal, timeoutMs: barrier.renewMs });
      if (status.state === 'gathering' && status.moved) barrier.invalidateLocations();
      return status;
    } catch (error) {
      this.#over.signal.throwIfAborted();
      if (isRetryable(error)) return undefined;
      throw error;
    }
  }

  #outcomeOf(status: ArrivalState | undefined): Outcome | undefined {
    if (status?.state === 'over') return status.outcome;
    if (status?.state !== 'forgotten') return undefined;
    const { id } = this.#parts.barrier;
    const { generation } = this.#current.at;
    throw new QuorateError(
      'UNKNOWN_OUTCOME',
      `Generation ${generation} of the barrier '${id}' ended while this process was not watching, and its outcome is no longer stored. See the status of the barrier, and arrive again.`,
      { name: id, generation },
    );
  }

  /**
   * Withdraws the arrival and throws `reason`. After a timeout, returns the outcome instead if the generation had
   * already ended and counted this participant.
   */
  async #giveUp(reason: unknown, timedOut: QuorateError | undefined): Promise<Outcome> {
    // A participant whose mesh stops does not withdraw. Its lease expires, so that `onLost` applies.
    if (!this.#mayBeRecorded || this.#parts.stopping.aborted) throw reason;
    const withdrawal = this.#withdraw(timedOut !== undefined);
    // A caller that aborts does not wait. The withdrawal continues in the background.
    if (timedOut === undefined) throw reason;
    const status = await withdrawal;
    if (status?.state === 'over') {
      this.#parts.barrier.after(this.#current.at);
      return status.outcome;
    }
    throw new QuorateError(timedOut.code, timedOut.message, {
      ...timedOut.data,
      withdrawn: status !== undefined,
    });
  }

  /** Withdraws the arrival. With `confirm`, returns an outcome only if its generation counted this participant. */
  async #withdraw(confirm: boolean): Promise<ArrivalState | undefined> {
    const { group, as, store } = this.#parts;
    const options = { timeoutMs: Math.min(withdrawMs, store.timeoutMs) };
    try {
      const status = await group.withdraw({ ...this.#current, as }, options);
      const isUncounted = confirm && status.state === 'over' && !(await this.#wasCounted(options));
      return isUncounted ? { state: 'withdrawn' } : status;
    } catch (error) {
      // The arrival is no longer renewed, so its lease will expire.
      if (!(error instanceof QuorateError)) store.onError(error, 'withdrawing from a barrier');
      return undefined;
    }
  }
}

/**
 * One participant at one barrier, from its arrival to the end of the generation. Each arrival carries an attempt
 * number, so a duplicate counts only once. The participant renews its arrival while it waits. If the lease expires, it
 * arrives again with a higher number. A participant that gives up withdraws all its attempts, including those in
 * flight.
 */

import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { duration } from '../../../../base/reporting/duration.ts';
import { firstOf } from '../../../../base/runtime/waiting.ts';
import { isRetryable } from '../../client/client.ts';
import type { OrderingOptions } from '../../client/ordering.ts';
import type { CoordinationTools } from '../../client/tools.ts';
import type { Counting } from './barrier.ts';
import { type Announcement, endedOf, type GenerationRef, keyOf, maxReports, type Outcome } from './commands.ts';
import type { ArrivalAnswer, GroupClient, Standing } from './group-client.ts';
import type { KnownBarrier } from './known-barrier.ts';
import { Mailbox } from './mailbox.ts';
import type { ZoneParticipant } from './zone-participant.ts';

/** How long a participant that gives up waits for its withdrawal to be confirmed, in milliseconds. */
const withdrawMs = 1_000;

export interface AttendanceParts {
  readonly tools: CoordinationTools;
  readonly group: GroupClient;
  readonly barrier: KnownBarrier;
  /** Undefined for a flat barrier. */
  readonly zone: ZoneParticipant | undefined;
  readonly as: string;
  readonly nextAttempt: (above: number) => number;
  readonly counters: Counting;
  /** Aborts when the mesh stops. */
  readonly stopping: AbortSignal;
}

export class Attendance {
  readonly #parts: AttendanceParts;
  readonly #over = new AbortController();
  readonly #persistence = { signal: this.#over.signal, withinMs: Number.POSITIVE_INFINITY };
  readonly #place: { at: GenerationRef; attempt: number };
  /** The nonce that the barrier had when this node agreed with its homes. */
  #nonce: Uint8Array;
  /** The validators may have recorded an arrival of this participant. */
  #mayBeRecorded = false;

  constructor(parts: AttendanceParts) {
    this.#parts = parts;
    this.#place = { at: parts.barrier.at, attempt: parts.nextAttempt(0) };
    this.#nonce = parts.barrier.nonce;
  }

  /** Arrives, waits, and returns the outcome of the generation. */
  async run(timeoutMs: number, cancelled: AbortSignal | undefined): Promise<Outcome> {
    const { barrier, as, tools, stopping } = this.#parts;
    const signal = firstOf(stopping, cancelled);
    signal.throwIfAborted();
    const timedOut = new QuorateError(
      'TIMED_OUT',
      `The barrier '${barrier.id}' did not open for '${as}' within ${duration(timeoutMs)}. Raise timeoutMs, or call status() to see which participants are missing.`,
      { name: barrier.id, afterMs: timeoutMs },
    );
    const timer = tools.clock.after(timeoutMs, () => this.#over.abort(timedOut));
    signal.addEventListener('abort', () => this.#over.abort(signal.reason), { signal: this.#over.signal });
    try {
      const outcome = await this.#attend();
      barrier.after(this.#place.at);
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

  async #attend(): Promise<Outcome> {
    await this.#moveToCurrent();
    const stopWatching = this.#parts.barrier.watchHomes();
    try {
      for (;;) {
        const outcome = (await this.#throughZone()) ?? (await this.#direct());
        if (outcome !== undefined) return outcome;
        this.#place.attempt = this.#parts.nextAttempt(this.#place.attempt);
      }
    } finally {
      stopWatching();
    }
  }

  /** Chooses the current generation, once no other node can arrive there for an agent that this node knows. */
  async #moveToCurrent(): Promise<void> {
    const { barrier } = this.#parts;
    while (!barrier.isAgreed) await barrier.agreeOnHomes(this.#over.signal);
    this.#place.at = barrier.at;
    this.#nonce = barrier.nonce;
  }

  /**
   * Arrives through the zone's aggregator. Returns undefined if the participant must contact the validators directly.
   */
  async #throughZone(): Promise<Outcome | undefined> {
    const { zone, barrier, as, tools } = this.#parts;
    if (zone === undefined) return undefined;
    this.#mayBeRecorded = true;
    const relayed = await zone.arrive({ ...this.#place, as, nonce: this.#nonce }, barrier, this.#over.signal);
    if (relayed === undefined) return undefined;
    try {
      for (;;) {
        const heard = await relayed.mailbox.next(barrier.renewMs, this.#over.signal);
        if (heard === 'alone') return undefined;
        if (typeof heard === 'object') return heard;
        const standing = await this.#renew();
        // By now the aggregator should have relayed the arrival, or forwarded the outcome.
        if (standing?.state === 'absent') zone.distrust(relayed.by);
        if (standing?.state === 'over') {
          zone.doubt(relayed.by);
          // It may never have relayed the arrival. The participant then belongs to a later generation.
          if (!(await tools.client.retry((within) => this.#wasCounted(within), this.#persistence))) return undefined;
        }
        const outcome = this.#outcomeOf(standing);
        if (outcome !== undefined) return outcome;
        if (standing?.state !== 'gathering' || !zone.isAggregator(relayed.by, barrier.id)) return undefined;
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
    const mailbox = new Mailbox<Announcement | 'look'>(this.#parts.tools.clock);
    // Subscribe before arriving, so that the outcome cannot be missed.
    const unsubscribe = group.hear(barrier.id, {
      onEnd: (ended) => mailbox.put(ended),
      onDoubt: () => mailbox.put('look'),
    });
    try {
      let standing: Standing | undefined = await this.#submit();
      for (;;) {
        const outcome = this.#outcomeOf(standing);
        if (outcome !== undefined) return outcome;
        if (standing?.state === 'absent') return undefined;
        const heard = await mailbox.next(barrier.renewMs, this.#over.signal);
        if (typeof heard === 'object') {
          // The event may belong to an earlier generation.
          if (endedOf(heard) === keyOf(this.#place.at)) return heard.outcome;
          continue;
        }
        standing = await this.#renew();
      }
    } finally {
      unsubscribe();
    }
  }

  /** Submits the arrival, and retries until the validators answer. */
  async #submit(): Promise<Standing> {
    const { barrier, tools, counters } = this.#parts;
    counters.arrivedDirectly += 1;
    for (;;) {
      const answer = await tools.client.retry((within) => this.#arrive(within), this.#persistence);
      if (answer.state === 'other-generation') {
        barrier.begin(answer.generation);
        await this.#moveToCurrent();
      } else if (answer.state === 'old-attempt') {
        this.#place.attempt = this.#parts.nextAttempt(answer.attempt);
      } else if (answer.state === 'unknown-barrier') {
        await barrier.reopen({ signal: this.#over.signal });
        await this.#moveToCurrent();
      } else if (answer.state === 'other-home') {
        barrier.doubtHomes();
        await this.#moveToCurrent();
      } else return answer;
    }
  }

  async #arrive(options: OrderingOptions): Promise<ArrivalAnswer> {
    const { group, as, tools } = this.#parts;
    const before = this.#mayBeRecorded;
    this.#mayBeRecorded = true;
    try {
      return await group.arrive({ ...this.#place, as, zone: tools.zone, nonce: this.#nonce }, options);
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
  async #renew(): Promise<Standing | undefined> {
    const { group, barrier, as } = this.#parts;
    const lost = barrier.vanished().slice(0, maxReports);
    try {
      const renewal = { ...this.#place, as, lost, nonce: barrier.nonce };
      const standing = await group.renew(renewal, { signal: this.#over.signal, timeoutMs: barrier.renewMs });
      if (standing.state === 'gathering' && standing.moved) barrier.doubtHomes();
      return standing;
    } catch (error) {
      this.#over.signal.throwIfAborted();
      if (isRetryable(error)) return undefined;
      throw error;
    }
  }

  #outcomeOf(standing: Standing | undefined): Outcome | undefined {
    if (standing?.state === 'over') return standing.outcome;
    if (standing?.state !== 'forgotten') return undefined;
    const { id } = this.#parts.barrier;
    const { generation } = this.#place.at;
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
    const standing = await withdrawal;
    if (standing?.state === 'over') {
      this.#parts.barrier.after(this.#place.at);
      return standing.outcome;
    }
    throw new QuorateError(timedOut.code, timedOut.message, {
      ...timedOut.data,
      withdrawn: standing !== undefined,
    });
  }

  /** Withdraws the arrival. With `confirm`, returns an outcome only if its generation counted this participant. */
  async #withdraw(confirm: boolean): Promise<Standing | undefined> {
    const { group, as, tools } = this.#parts;
    const options = { timeoutMs: Math.min(withdrawMs, tools.timeoutMs) };
    try {
      const standing = await group.withdraw({ ...this.#place, as }, options);
      const isUncounted = confirm && standing.state === 'over' && !(await this.#wasCounted(options));
      return isUncounted ? { state: 'withdrawn' } : standing;
    } catch (error) {
      // The arrival is no longer renewed, so its lease will expire.
      if (!(error instanceof QuorateError)) tools.onError(error, 'withdrawing from a barrier');
      return undefined;
    }
  }
}

/** Runs the functions of one run's steps and undos: with retries and timeouts, when a slot is free and no pause holds. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { encodeLarge } from '../../base/encoding/codec.ts';
import { isQuorateError, limitedForMs, type QuorateError, stopped } from '../../base/errors.ts';
import { during, type Work } from '../../base/reporting/telemetry.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import { pause } from '../../base/runtime/clock.ts';
import { ignorePromise } from '../../base/runtime/emitter.ts';
import { Deadline, firstOf, hasLeft, untilAborted } from '../../base/runtime/waiting.ts';
import { underLease } from '../../protocols/coordination/client/lease.ts';
import type { CoordinationTools } from '../../protocols/coordination/client/tools.ts';
import type { StepContext, StepOptions } from './calls.ts';
import { encodeFailure, tooLate } from './failures.ts';
import type { OwnJournal } from './own-journal.ts';
import type { Slots } from './slots.ts';
import { WideAbort } from './wide-abort.ts';

export type Tries = Omit<StepOptions<never>, 'undo'>;

export interface AttemptParts {
  readonly tools: Pick<CoordinationTools, 'clock' | 'rng' | 'telemetry' | 'onError'>;
  readonly id: string;
  readonly workflow: string;
  readonly token: number;
  /** Limits the concurrent steps of all runs of this definition on this node. */
  readonly slots: Slots;
  /** How long this node keeps its runs without renewing its lease. */
  readonly leaseMs: number;
}

export interface Job extends Tries {
  readonly key: string;
  readonly name: string;
  readonly run: (context: StepContext) => unknown;
  /** It only waits for a child run. That takes no slot, because the child may need it. */
  readonly isChild: boolean;
}

export interface Tried {
  readonly kind: 'done' | 'failed';
  readonly value: Uint8Array;
  readonly tries: number;
  readonly error?: unknown;
}

const longestBackoffMs = 60_000;

/**
 * Says whose step is running. Calls inside a step are forbidden: a replay skips the step, and would number the later
 * calls differently.
 */
const inStep = new AsyncLocalStorage<Attempts>();

export class Attempts {
  readonly #parts: AttemptParts;
  readonly #journal: OwnJournal;
  /** Aborts when this node stops executing the run. */
  readonly #over: AbortSignal;
  /** Aborts at shutdown. A step that waits for a retry is left to another node. */
  readonly #leaving = new WideAbort();
  /** Each with `isChild`. */
  readonly #running = new Map<Promise<void>, boolean>();
  /** Resolved while steps may start. */
  #unpaused = Promise.withResolvers<void>();

  constructor(parts: AttemptParts, journal: OwnJournal, over: AbortSignal) {
    this.#parts = parts;
    this.#journal = journal;
    this.#over = over;
    this.#unpaused.resolve();
  }

  get isInStep(): boolean {
    return inStep.getStore() === this;
  }

  /** Blocks new steps until `resume`. */
  hold(): void {
    this.#unpaused = Promise.withResolvers();
    ignorePromise(this.#unpaused.promise);
  }

  resume(): void {
    this.#unpaused.resolve();
  }

  /** Starts no more steps, and resolves when the running ones have ended. Child runs continue without this node. */
  async drain(): Promise<void> {
    this.#leaving.abort(stopped());
    this.#unpaused.reject(stopped()); // The steps of a paused run are waiting on this promise.
    this.hold();
    this.#unpaused.reject(stopped());
    const steps = (): Promise<void>[] => [...this.#running].flatMap(([one, isChild]) => (isChild ? [] : [one]));
    for (let left = steps(); left.length > 0; left = steps()) await Promise.all(left);
  }

  /** Resolves when nothing is running. */
  async idle(): Promise<void> {
    while (this.#running.size > 0) await Promise.all(this.#running.keys());
  }

  /** Counts a step or an undo as running until it has settled. */
  track(work: Promise<void>, isChild = false): void {
    const running = work.catch(() => undefined).finally(() => this.#running.delete(running));
    this.#running.set(running, isChild);
  }

  /** Runs a job until it succeeds or has no attempts left. Rejects if it is abandoned. */
  async try(job: Job, unwanted: AbortSignal): Promise<Tried> {
    const { retries = 0, backoffMs = 1_000, timeoutMs, key, name, run } = job;
    const { tools, id, token, leaseMs } = this.#parts;
    const { clock, rng } = tools;
    const slots = job.isChild ? undefined : this.#parts.slots;
    const backoff = new Backoff(rng, backoffMs, Math.max(backoffMs, longestBackoffMs));
    for (let attempt = 1; ; attempt++) {
      await this.#enter(slots, unwanted);
      let blocked: QuorateError | undefined;
      let limitedMs: number | undefined;
      let hasReturned = false;
      try {
        using late = timeoutMs === undefined ? undefined : new Deadline(clock, timeoutMs, () => tooLate(timeoutMs));
        const signal = firstOf(unwanted, late?.signal);
        const work = (): Promise<unknown> =>
          inStep.run(this, () =>
            during(
              tools.telemetry,
              () => this.#workOn(name, key),
              async () => run({ key, token, attempt, signal }),
            ),
          );
        const running = underLease(work, `Step '${name}'`, leaseMs, tools, (error) => {
          blocked = error;
          tools.onError(error, `workflow run '${id}'`);
        });
        const tried = untilAborted(running, late?.signal);
        void hasLeft(clock, tried, unwanted).then(() => slots?.leave());
        const result = await tried;
        hasReturned = true; // The work is done. If its result cannot be stored, a retry would do it twice.
        return { kind: 'done', value: encodeLarge('The result of a step', result), tries: attempt };
      } catch (error) {
        // The step blocked the event loop until the lease was lost. A retry would do the same.
        if (blocked !== undefined && this.#over.aborted) {
          return { kind: 'failed', value: encodeFailure(blocked), tries: attempt };
        }
        unwanted.throwIfAborted();
        limitedMs = limitedForMs(error);
        if (limitedMs !== undefined) attempt -= 1;
        else if (attempt > retries || hasReturned || isQuorateError(error, 'PAYLOAD_TOO_LARGE')) {
          return { kind: 'failed', value: encodeFailure(error), tries: attempt, error };
        }
      }
      const waitMs = limitedMs === undefined ? backoff.next() : Math.max(limitedMs, backoffMs);
      await pause(clock, waitMs, firstOf(unwanted, this.#leaving.share()));
    }
  }

  #workOn(step: string, key: string): Work {
    const { workflow, id } = this.#parts;
    // The process that started the run may be gone, so the parent span comes from the journal.
    const { name: traceparent } = this.#journal.entries[0] ?? {};
    const labels = { 'quorate.workflow': workflow, 'quorate.step': step };
    return {
      name: `${workflow} ${step}`,
      kind: 'internal',
      parent: traceparent === undefined ? undefined : { traceparent },
      details: { 'quorate.run': id, 'quorate.key': key },
      duration: { metric: 'quorate.step.duration', labels },
    };
  }

  /** Waits until the run is not paused, a slot is free, and the results of earlier steps do not pile up. */
  async #enter(slots: Slots | undefined, unwanted: AbortSignal): Promise<void> {
    for (;;) {
      const going = this.#unpaused;
      await untilAborted(going.promise, unwanted);
      await slots?.enter(unwanted);
      while (this.#journal.isBehind && !this.#over.aborted) await this.#journal.written();
      if (going === this.#unpaused && !unwanted.aborted) return;
      slots?.leave(); // The run was paused or has ended meanwhile.
      unwanted.throwIfAborted();
    }
  }
}

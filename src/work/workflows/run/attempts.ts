/** Runs the functions of one run's steps and undos: with retries and timeouts, when a slot is free and no pause holds. */

import { encodeLarge } from '../../../base/encoding/codec.ts';
import { isQuorateError, limitedForMs, type QuorateError } from '../../../base/errors.ts';
import type { EagerPermit } from '../../../base/forwarding.ts';
import { during, type Work } from '../../../base/reporting/telemetry.ts';
import { Backoff } from '../../../base/runtime/backoff.ts';
import { pause } from '../../../base/runtime/clock.ts';
import { sharedGetter } from '../../../base/runtime/shared-getter.ts';
import { Deadline, firstOf, hasLeft, untilAborted } from '../../../base/runtime/waiting.ts';
import { isNonRetryable } from '../../../base/thrown.ts';
import { underLease } from '../../../protocols/store/store.ts';
import type { StepContext } from '../calls.ts';
import { encodeAbort, encodeFailure, tooLate } from '../failures.ts';
import { isCleanup, longestBackoffMs } from '../journal/commands.ts';
import type { Pending } from '../reporter.ts';
import type { Activity } from './core/parking.ts';
import type { OwnJournal } from './own-journal.ts';
import { parentSpanIn } from './spans.ts';
import { inRun, type Step, type Tenure } from './tenure.ts';
import { WideAbort } from './wide-abort.ts';

/** The default `timeoutMs` of a step in `onDelete`, where no caller would notice that it hangs. */
const cleanupStepMs = 600_000;

export interface Job extends Pick<Step, 'name' | 'options' | 'run' | 'isChild'> {
  readonly call: number;
  readonly key: string;
  readonly isUndo: boolean;
  /** Called before each attempt. The attempt waits for a promise that it returns. */
  readonly onBegin: () => Promise<void> | undefined;
}

export interface Tried {
  readonly kind: 'done' | 'failed';
  readonly value: Uint8Array;
  readonly tries: number;
  readonly error?: unknown;
}

export const abandoned = new Error('The job has no outcome on this node.');

/** A step that takes this long is noted while it runs, in milliseconds. A quicker one costs no second command. */
export const noteAfterMs = 1_000;

/** The most notes of what one attempt waits for, so that a link which comes and goes cannot fill the journal. */
const maxHoldUps = 16;

export class Attempts {
  /** The attempts that nothing but their own code will end. */
  readonly pending = new Set<Pending>();
  readonly #journal: OwnJournal;
  readonly #tenure: Tenure;
  /** Aborts when the run is handed over, or the tenure ends. */
  readonly #gone = new WideAbort();
  /** Aborts together with `#gone`, or earlier when the run starts to be undone. */
  readonly #halted = new WideAbort();
  /** The jobs that are running, each with the `isDetached` that `track` was given. */
  readonly #running = new Map<Promise<boolean>, boolean>();
  /** How many jobs wait for a slot, and how many hold one. */
  #queued = 0;
  #withSlot = 0;
  /** The jobs that wait for a retry, each with its date. */
  #retries: Map<Job, number> | undefined;
  /** The call whose first attempt a client has begun on a reserved slot, while that call is being made. */
  #eager: number | undefined;

  constructor(tenure: Tenure, journal: OwnJournal) {
    this.#journal = journal;
    this.#tenure = tenure;
  }

  get activity(): Activity['steps'] {
    if (this.hasSlot) return 'running';
    if (this.isResting) return 'resting';
    if (this.#isBackingOff) return 'retrying';
    return this.isQueued ? 'queued' : 'running';
  }

  get isQueued(): boolean {
    return this.#queued > 0 && this.#withSlot === 0;
  }

  get isIdle(): boolean {
    return this.#running.size === 0;
  }

  get hasSlot(): boolean {
    return this.#withSlot > 0;
  }

  /** Whether every running job only waits for a child. */
  get isWithChildren(): boolean {
    return this.#running.size > 0 && this.#steps().length === 0;
  }

  /** No step runs, or is about to. */
  get isResting(): boolean {
    return this.#tenure.state.isPaused ? this.#withSlot === 0 : this.#steps().length === 0;
  }

  /** Every step waits for its retry. */
  get #isBackingOff(): boolean {
    return this.#steps().length === this.#retries?.size;
  }

  /** The date at which a step that waits for a slot or a retry could begin. Infinite if there is none, or during a pause. */
  get nextAttemptAt(): number {
    if (this.isResting) return Number.POSITIVE_INFINITY;
    const dates = this.#isBackingOff ? this.#retries?.values() : undefined;
    return dates?.reduce((first, date) => Math.min(first, date)) ?? this.#tenure.clock.date;
  }

  /** Abandons the steps that wait for their turn. Undos and the waits for children go on. */
  halt(reason: unknown): void {
    this.#halted.abort(reason);
  }

  /** Abandons all jobs that wait for their turn. */
  stop(reason: unknown): void {
    this.#gone.abort(reason);
    this.halt(reason);
  }

  /** Like `stop`, at the end of the tenure. Running steps have a grace period in which their outcomes still count. */
  close(reason: unknown): void {
    this.stop(reason);
    if (!this.hasSlot) return;
    this.#journal.expectOutcomes(hasLeft(this.#tenure.run.store.clock, this.drained(), this.#gone.share()));
  }

  /** Resolves when the running steps have ended. Child runs continue without this node. */
  async drained(): Promise<void> {
    for (let left = this.#steps(); left.length > 0; left = this.#steps()) await Promise.all(left);
  }

  #steps(): Promise<boolean>[] {
    return [...this.#running].flatMap(([one, isDetached]) => (isDetached ? [] : [one]));
  }

  /** Resolves when nothing is running. */
  async idle(): Promise<void> {
    while (this.#running.size > 0) await Promise.all(this.#running.keys());
  }

  /**
   * Counts a step or an undo as running until it has settled. Resolves with false if it was abandoned. `drained` does not
   * wait for work that `isDetached`.
   */
  track(work: Promise<void>, isDetached = false): Promise<boolean> {
    const running: Promise<boolean> = work.then(
      () => this.#running.delete(running),
      (error: unknown) => {
        this.#running.delete(running);
        const isHalted = this.#gone.aborted || (this.#halted.aborted && error === this.#halted.share().reason);
        if (error !== abandoned && !isHalted) this.#tenure.warn(error);
        return false;
      },
    );
    this.#running.set(running, isDetached);
    return running;
  }

  /** Takes a slot for the first attempt of the next call, if that could begin now. */
  reserve(call: number): Omit<EagerPermit, 'keys'> | undefined {
    if (this.#journal.isBehind || !this.#tenure.run.slots.tryAcquire()) return undefined;
    this.#withSlot += 1;
    const reserved = Promise.withResolvers<void>();
    void this.track(reserved.promise);
    return {
      use: (make) => {
        this.#eager = call;
        make();
        if (this.isEager(call)) this.#freeSlot(); // The call was refused.
        this.#eager = undefined;
        reserved.resolve();
      },
      release: () => {
        this.#freeSlot();
        reserved.resolve();
      },
    };
  }

  isEager(call: number): boolean {
    return this.#eager === call;
  }

  #freeSlot(): void {
    this.#withSlot -= 1;
    this.#tenure.run.slots.release();
  }

  /** Runs a job until it succeeds or has no attempts left. Rejects if it is abandoned. */
  async try(job: Job, unwanted: WideAbort): Promise<Tried> {
    const { call, name } = job;
    const { state, clock } = this.#tenure;
    const earlier = state.calls.failuresOf(call, name);
    const { backoffMs = 1_000, signal } = job.options;
    const { store } = this.#tenure.run;
    let backoff: Backoff | undefined;
    const nextBackoffMs = (): number => {
      backoff ??= new Backoff(store.rng, backoffMs, Math.max(backoffMs, longestBackoffMs));
      return backoff.next();
    };
    const needless = job.isChild || job.isUndo ? this.#gone : this.#halted;
    let waitMs = 0;
    for (let past = Math.min(earlier?.tries ?? 0, 32); past > 0; past--) waitMs = nextBackoffMs();
    if (earlier !== undefined) waitMs = clock.endOf(earlier.at, waitMs) - clock.date;
    let isLimitShown = false;
    for (let attempt = (earlier?.tries ?? 0) + 1; ;) {
      try {
        if (waitMs > 0) {
          this.#retries ??= new Map();
          this.#retries.set(job, Math.ceil(clock.date + waitMs));
          await pause(store.clock, waitMs, firstOf(needless.share(), signal));
        }
      } catch (error) {
        if (signal === undefined || needless.aborted) throw error;
        return { kind: 'failed', value: encodeAbort(signal), tries: Math.max(1, attempt - 1) };
      } finally {
        this.#retries?.delete(job);
      }
      const tried = await this.#attempt(job, attempt, unwanted, needless);
      if (tried.isFinal) return tried;
      const { error, value } = tried;
      if (error === abandoned || (state.stay !== 'staying' && isShutdown(error))) throw error;
      const limitedMs = limitedForMs(error);
      if (!isRetried(job, attempt, error)) return tried;
      const counts = isCounted(error);
      if (counts) attempt += 1;
      waitMs = limitedMs === undefined ? nextBackoffMs() : Math.max(limitedMs, backoffMs);
      // A spent budget may hold a step for weeks. One note says so, however often the step asks.
      const showsLimit: boolean = limitedMs !== undefined && limitedMs >= noteAfterMs && !isLimitShown;
      if (counts || showsLimit) {
        isLimitShown = showsLimit;
        await this.#journal.write({ kind: 'retrying', call, name, tries: attempt - 1, value });
      }
      await tried.left; // An attempt that timed out may still be running.
    }
  }

  async #attempt(
    job: Job,
    attempt: number,
    unwanted: WideAbort,
    needless: WideAbort,
  ): Promise<Tried & { readonly isFinal: boolean; readonly left?: Promise<void> | undefined }> {
    const { call, key, name, run } = job;
    const isUnwatched = isCleanup(this.#tenure.run.workflow) && !job.isChild;
    const { timeoutMs = isUnwatched ? cleanupStepMs : undefined, signal } = job.options;
    const { store, reports, token, leaseMs, turns } = this.#tenure.run;
    const { clock, telemetry } = store;
    // An eager attempt is under way, so it is seen to its end even if the run has begun to pause or to leave.
    const isEager = this.isEager(call);
    if (isEager) this.#eager = undefined;
    const leave = isEager ? () => this.#freeSlot() : await this.#enter(job, needless);
    const noted = job.onBegin();
    if (noted !== undefined) await noted;
    for (let turn = turns.wait(), since = turn && clock.now(), ahead = 1; turn !== undefined; turn = turns.wait()) {
      await turn;
      if (this.#tenure.isOfAgent) store.load?.onWaited(clock.now() - (since as number), ahead++);
    }
    if (needless.aborted && !isEager) {
      leave();
      needless.throwIfAborted();
    }
    const late = timeoutMs === undefined ? undefined : new Deadline(clock, timeoutMs, () => tooLate(timeoutMs));
    const limit = signal ? firstOf(late?.signal, signal) : late?.signal;
    const context = new AttemptContext(key, token, attempt, unwanted, limit);
    const work = async (): Promise<unknown> => run(context);
    const traced = telemetry === undefined ? work : () => during(telemetry, () => this.#workOn(name, key), work);
    const pending: Pending = { sort: job.isUndo ? 'undo' : 'step', name };
    if (late === undefined && !job.isChild) this.pending.add(pending);
    let notes: string[] | undefined;
    const holdUp = (why: QuorateError): void => {
      context.signal.throwIfAborted();
      needless.throwIfAborted();
      this.pending.delete(pending); // It waits for a home or a host, which may well be off.
      notes ??= [];
      if (notes.at(-1) === why.message || notes.length === maxHoldUps) return;
      notes.push(why.message);
      void this.#journal.write({ kind: 'retrying', call, name, tries: attempt - 1, value: encodeFailure(why) });
    };
    const step = {
      call,
      key,
      holdUp,
      isUndo: job.isUndo,
      isRetried: (error: unknown) => isRetried(job, attempt, error),
    };
    let blocked: QuorateError | undefined;
    const running = underLease(
      () => inRun.run({ tenure: this.#tenure, step }, traced),
      `Step '${name}'`,
      leaseMs,
      store,
      (error) => {
        blocked = error;
        this.#tenure.warn(error);
      },
    );
    /** An aborted attempt keeps its slot until this resolves: when it ends, or after a grace period. */
    let left: Promise<void> | undefined;
    const linger = (): void => {
      left ??= hasLeft(clock, running, context.signal).then(leave);
    };
    unwanted.listen(linger);
    let hasReturned = false;
    try {
      const result = await untilAborted(running, late?.signal);
      hasReturned = true; // The work is done. If its result cannot be stored, a retry would do it twice.
      return { kind: 'done', value: encodeLarge('The result of a step', result), tries: attempt, isFinal: true };
    } catch (error) {
      if (late?.signal.aborted) {
        linger();
        void this.track(left as Promise<void>, true);
      }
      // The step blocked the event loop until the lease was lost. A retry would do the same.
      if (blocked !== undefined && this.#tenure.over.aborted) {
        return { kind: 'failed', value: encodeFailure(blocked), tries: attempt, isFinal: true };
      }
      unwanted.throwIfAborted();
      if (error !== abandoned) reports?.onThrown(this.#tenure, error, name);
      return { kind: 'failed', value: encodeFailure(error), tries: attempt, error, isFinal: hasReturned, left };
    } finally {
      this.pending.delete(pending);
      late?.[Symbol.dispose]();
      unwanted.unlisten(linger);
      if (left === undefined) leave();
    }
  }

  #workOn(step: string, key: string): Work {
    const { workflow, id } = this.#tenure.run;
    const labels = { 'quorate.workflow': workflow, 'quorate.step': step };
    return {
      name: `${workflow} ${step}`,
      kind: 'internal',
      parent: parentSpanIn(this.#tenure),
      details: { 'quorate.run': id, 'quorate.key': key },
      duration: { metric: 'quorate.step.duration', labels },
    };
  }

  /**
   * Waits until the run is not paused, a slot is free, and the results of earlier steps do not pile up. Returns a function
   * that frees the slot.
   */
  async #enter({ isChild }: Job, needless: WideAbort): Promise<() => void> {
    const { slots } = this.#tenure.run;
    const leave = (): void => {
      if (!isChild) this.#freeSlot();
    };
    for (;;) {
      needless.throwIfAborted();
      const resumed = this.#tenure.pass('attempt');
      if (resumed !== undefined) await untilAborted(resumed, needless.share());
      if (!isChild) {
        if (!slots.tryAcquire()) await this.#queue(needless);
        this.#withSlot += 1;
      }
      while (this.#journal.isBehind && !this.#tenure.over.aborted) await this.#journal.written();
      if (!this.#tenure.state.isPaused) return leave;
      leave();
    }
  }

  async #queue(needless: WideAbort): Promise<void> {
    this.#queued += 1;
    if (this.#queued === 1) this.#tenure.run.reports?.onQueued?.(this.#tenure, true);
    try {
      await this.#tenure.run.slots.acquire(needless.share(), this.#tenure.run.subject);
    } finally {
      this.#queued -= 1;
      if (this.#queued === 0) this.#tenure.run.reports?.onQueued?.(this.#tenure, false);
    }
  }
}

const isCounted = (error: unknown): boolean => limitedForMs(error) === undefined && !lacksQuorum(error);

const isRetried = ({ options: { retries = 0 } }: Job, attempt: number, error: unknown): boolean =>
  !isCounted(error) || (attempt <= retries && !isPermanent(error));

const isPermanent = (error: unknown): boolean =>
  isNonRetryable(error) ||
  (isQuorateError(error) && (error.code === 'PAYLOAD_TOO_LARGE' || error.data['reason'] === 'called-in-step'));

const isShutdown = (error: unknown): boolean =>
  isQuorateError(error) && (error.code === 'STOPPED' || error.data['reason'] === 'stopped');

const lacksQuorum = (error: unknown): boolean => isQuorateError(error, 'NO_QUORUM');

/** What the function of a step receives. Its signal is made only if the step reads it. */
class AttemptContext implements StepContext {
  /** The signal is an own property, so that a spread copies it. */
  static readonly #lazySignal = sharedGetter((context: AttemptContext) => {
    context.#signal ??= firstOf(context.#unwanted.share(), context.#late);
    return context.#signal;
  });

  readonly key: string;
  readonly token: number;
  readonly attempt: number;
  declare readonly signal: AbortSignal;
  readonly #unwanted: WideAbort;
  readonly #late: AbortSignal | undefined;
  #signal: AbortSignal | undefined;

  constructor(key: string, token: number, attempt: number, unwanted: WideAbort, late: AbortSignal | undefined) {
    this.key = key;
    this.token = token;
    this.attempt = attempt;
    this.#unwanted = unwanted;
    this.#late = late;
    Object.defineProperty(this, 'signal', AttemptContext.#lazySignal);
  }
}

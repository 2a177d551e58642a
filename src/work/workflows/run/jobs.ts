/** Performs the steps, child runs and undos of one run, and writes what comes of them. */

import { encodeLarge } from '../../../base/encoding/codec.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { StepContext } from '../calls.ts';
import { causeIn, codeHasChanged, crashedTooOften, decoded, encodeFailure, isUnstorable } from '../failures.ts';
import { unendedNote, type Written } from '../journal/commands.ts';
import type { UnendedCalls } from '../journal/replies.ts';
import { type Attempts, abandoned, type Job, noteAfterMs, type Tried } from './attempts.ts';
import { stepsToUndo } from './core/machine.ts';
import { mayPassOn } from './core/repeats.ts';
import type { CrashIsolation } from './crash-isolation.ts';
import type { OwnJournal } from './own-journal.ts';
import type { Step, Tenure, Undo } from './tenure.ts';

/** The value of a `began` note. */
export type Shown = NonNullable<Step['shown']> & { readonly agoMs: number; readonly until?: number };

/**
 * How long the undos of a run wait for the actions that it has called to be undone. A callee's home may be away for
 * weeks, and its undo may need the caller's agent.
 * @limit Workflows
 */
const calleesMs = 60_000;

export class Jobs {
  /** For code in a client: the marks of the calls that have no note yet (`client-control.ts`). */
  marks: Map<number, string> | undefined;
  readonly #tenure: Tenure;
  readonly #journal: OwnJournal;
  readonly #attempts: Attempts;
  readonly #isolation: CrashIsolation | undefined;
  #undos: Map<number, Undo> | undefined;
  /** The calls of the children whose notes are not due yet. */
  #unnotedChildren: Set<number> | undefined;

  constructor(tenure: Tenure, journal: OwnJournal, attempts: Attempts, isolation: CrashIsolation | undefined) {
    this.#tenure = tenure;
    this.#journal = journal;
    this.#attempts = attempts;
    this.#isolation = isolation;
  }

  /** A child is noted after a second. If the run were parked before, its steps would not list that child. */
  get owesNote(): boolean {
    return (this.#unnotedChildren?.size ?? 0) > 0;
  }

  addUndo(call: number, undo: Undo): void {
    this.#undos ??= new Map();
    this.#undos.set(call, undo);
  }

  /** Runs a step until it succeeds or has no attempts left, and tells the core its outcome. */
  perform(call: number, step: Step): void {
    // A rejection means that the step was abandoned. It failed or never started, so there is nothing to undo.
    void this.#attempts.track(this.#perform(call, step), step.isChild);
  }

  async #perform(call: number, step: Step): Promise<void> {
    const tenure = this.#tenure;
    const { name, isChild, frees } = step;
    // Only the journal leads a later owner to a child or an undo.
    const isFirm = isChild || this.#undos?.has(call) || frees !== undefined;
    for (const gate of isFirm ? (['step', 'firm'] as const) : (['step'] as const)) {
      const passing = tenure.pass(gate);
      if (passing !== undefined && !(await passing)) throw abandoned;
    }
    const { calls, entries } = tenure.state;
    if (!isChild && calls.isShown(call, name) && mayPassOn(entries, call) && tenure.run.passOn?.()) throw abandoned;
    const { kind, value, tries, error, tookMs, note } = await this.#try(call, step, false);
    note?.(); // The note is written in this tick, so that it shares a command with the outcome.
    // A child that cannot start for lack of room has not failed.
    if (isChild && isUnstorable(error))
      return tenure.tell({ type: 'refuse', why: { call: call + 1, was: name, cause: causeIn(error) } });
    const { run, clock } = tenure;
    const mayBeEarly = run.lead !== 'none' && !isFirm && clock.isTrusted && run.mayLookAhead?.() !== false;
    const outcome = { kind, value, tries, call, name, tookMs, ...(frees !== undefined && { frees }) };
    tenure.tell({ type: 'performed', outcome, date: mayBeEarly ? clock.date : undefined });
  }

  async #try(
    call: number,
    { name, options, isChild, run, shown }: Step,
    isUndo: boolean,
  ): Promise<Tried & { readonly tookMs: number; readonly note: (() => void) | undefined }> {
    const { calls } = this.#tenure.state;
    const { slowSteps, store } = this.#tenure.run;
    const unwanted = isUndo ? this.#tenure.over : this.#tenure.halted;
    const key = `${options.key ?? calls.stepKeyOf(call, name)}${isUndo ? '/undo' : ''}`;
    let since: number | undefined;
    const elapsedMs = (): number => Math.round(store.clock.now() - (since ?? 0));
    const note = (): void => {
      this.#unnotedChildren?.delete(call);
      if (!unwanted.aborted) void this.note(call, name, { ...shown, agoMs: elapsedMs() });
    };
    const onBegin: Job['onBegin'] = () => {
      if (since === undefined && !isUndo) slowSteps.watch(note);
      since ??= store.clock.now();
      if (!isChild) return this.#isolation?.onAttempt(call, name, isUndo);
      this.#unnotedChildren ??= new Set();
      if (isUndo) this.#isolation?.onChild();
      else if (!calls.isShown(call, name)) this.#unnotedChildren.add(call);
      return undefined;
    };
    try {
      const job = { options, call, key, name, run, isChild, isUndo, onBegin };
      const { kind, value, tries, error } = await this.#attempts.try(job, unwanted);
      const isDue = (shown !== undefined || this.marks?.has(call)) && slowSteps.forget(note);
      return { kind, value, tries, error, tookMs: elapsedMs(), note: isDue ? note : undefined };
    } finally {
      slowSteps.forget(note);
      this.#unnotedChildren?.delete(call);
    }
  }

  /** Records that a call has begun, unless the journal says so already. */
  note(call: number, name: string, shown: Shown): Promise<void> | undefined {
    const marks = this.marks?.get(call);
    this.marks?.delete(call);
    if (this.#tenure.state.calls.isShown(call, name)) return undefined;
    const value = encodeLarge('The input of a step', marks === undefined ? shown : { ...shown, marks });
    return this.#tenure.write({ kind: 'began', call, name, value });
  }

  /** Undoes the steps that are done, the latest first, and writes `end`. It stops short if another node must go on. */
  async undoAll(end: Written): Promise<void> {
    const { state } = this.#tenure;
    const journal = this.#journal;
    const hasCodeRun = state.now > 0;
    const unreached = hasCodeRun ? codeHasChanged() : crashedTooOften(state.crashes?.count ?? 0);
    await this.#attempts.idle();
    await journal.written();
    this.#noteUnended();
    const callees = this.#undos && this.#tenure.pass('undo');
    if (callees !== undefined) await within(this.#tenure.run.store.clock, calleesMs, callees);
    for (const { call, name, isReached, result } of stepsToUndo(state, [...journal.kept])) {
      if (!isReached) await journal.write({ kind: 'notUndone', call, name, value: encodeFailure(unreached) });
      const undo = this.#undos?.get(call);
      if (undo === undefined) continue;
      const undoing = this.#undo(call, name, undo, typeof result === 'number' ? await journal.valueAt(result) : result);
      if (!(await this.#attempts.track(undoing, undo.isChild))) return;
    }
    const hasFailed = end.kind === 'ended' && end.name === 'failed';
    const { retryOf } = this.#tenure.run;
    const retry = hasFailed && retryOf && (await retryOf(end.value));
    await journal.write(hasFailed && retry ? { ...end, retry } : end);
  }

  /** A rerun needs the names of all calls to tell which keys were undone, and the ids of all children. */
  #noteUnended(): void {
    const { calls, entries } = this.#tenure.state;
    if (calls.open.size === 0) return;
    const recorded = new Set(entries.map(({ call }) => call));
    const unended: UnendedCalls = [...calls.open]
      .filter(([number]) => !recorded.has(number))
      .map(([number, call]) => [number, calls.nameOf(number), call.shown?.(number)?.child]);
    if (unended.length === 0) return;
    void this.#journal.write({ kind: 'began', name: unendedNote, value: encodeLarge('The calls of a run', unended) });
  }

  async #undo(call: number, name: string, undo: Undo, result: Uint8Array | undefined): Promise<void> {
    const { crashes } = this.#tenure.state;
    const run = async (context: StepContext): Promise<void> => void (await undo.run(decoded(result), context));
    const { kind, value, tookMs } =
      crashes?.isPoison && !undo.isChild
        ? { kind: 'failed', value: encodeFailure(crashedTooOften(crashes.count)), tookMs: undefined }
        : await this.#try(call, { ...undo, name, run }, true);
    const outcome: Written = { kind: kind === 'done' ? 'undone' : 'notUndone', call, name, value, tookMs };
    this.#journal.keep(outcome);
    await this.#journal.write(outcome);
  }
}

/** Calls back for each step that has run for `noteAfterMs`. All steps of a node share its one timer. */
export class SlowSteps {
  readonly #clock: Clock;
  readonly #stopping: AbortSignal;
  readonly #alarm: Alarm;
  /** The callback of each step with the time at which it is due, the earliest first. */
  readonly #watched = new Map<() => void, number>();

  constructor(clock: Clock, stopping: AbortSignal) {
    this.#clock = clock;
    this.#stopping = stopping;
    this.#alarm = new Alarm(clock, () => this.#ring());
    stopping.addEventListener('abort', () => this.#alarm.cancel(), { once: true });
  }

  watch(onSlow: () => void): void {
    const at = this.#clock.now() + noteAfterMs;
    this.#watched.set(onSlow, at);
    if (at < this.#alarm.at && !this.#stopping.aborted) this.#alarm.set(at);
  }

  /** Returns false if the callback was not watched, or has been called already. */
  forget(onSlow: () => void): boolean {
    return this.#watched.delete(onSlow);
  }

  #ring(): void {
    for (const [onSlow, at] of this.#watched) {
      if (at > this.#clock.now()) {
        this.#alarm.set(at);
        return;
      }
      this.#watched.delete(onSlow);
      onSlow();
    }
  }
}

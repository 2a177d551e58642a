/** Performs the steps, child runs and undos of one run, and writes what comes of them. */

import { encodeLarge } from '../../../base/encoding/codec.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { StepContext } from '../calls.ts';
import {
  causeIn,
  codeHasChanged,
  crashedTooOften,
  decoded,
  encodeFailure,
  isUnstorable,
  type StuckReason,
} from '../failures.ts';
import type { Entry, Written } from '../journal/commands.ts';
import { type Attempts, abandoned, type Job, noteAfterMs, type Step, type Tried, type Undo } from './attempts.ts';
import type { CrashIsolation } from './crash-isolation.ts';
import type { Marks } from './marks.ts';
import type { OpenCalls } from './open-calls.ts';
import type { Outcome } from './optimism.ts';
import type { OwnJournal } from './own-journal.ts';
import type { Replay } from './replay.ts';
import type { StepKeys } from './step-keys.ts';
import type { OwnedRun, Tenure } from './tenure.ts';
import type { Outcomes } from './unwritten-outcomes.ts';
import type { WideAbort } from './wide-abort.ts';

/** The value of a `began` note. */
export type Shown = NonNullable<Step['shown']> & { readonly agoMs: number; readonly until?: number };

export interface RunParts extends OwnedRun {
  readonly slowSteps: SlowSteps;
  /** Returns this run's outcomes that are not in the journal yet. `startedAt` distinguishes runs that reuse an id. */
  readonly outcomesOf: (startedAt: number) => Outcomes;
}

interface JobsParts {
  readonly journal: OwnJournal;
  readonly attempts: Attempts;
  readonly calls: OpenCalls;
  readonly keys: StepKeys;
  readonly marks: Marks;
  readonly replay: Replay;
  readonly isolation: CrashIsolation;
  readonly refuse: (why: StuckReason) => void;
}

export class Jobs {
  readonly undos = new Map<number, Undo>();
  /** The calls of the children whose notes are not due yet. */
  readonly unnotedChildren = new Set<number>();
  readonly #run: RunParts;
  readonly #parts: JobsParts;
  readonly #tenure: Tenure;
  readonly #undone = new Set<number>();
  /** The outcomes that are not stored yet. The first entry replaces this map by that of `outcomesOf`. */
  #outcomes: Outcomes = new Map<string, Written>();

  constructor(run: RunParts, parts: JobsParts, tenure: Tenure) {
    this.#tenure = tenure;
    this.#run = run;
    this.#parts = parts;
  }

  onEntry({ kind, at, call = -1 }: Entry): void {
    if (kind === 'started') this.#outcomes = this.#run.outcomesOf(at);
    else if (kind === 'ended' || kind === 'continued') {
      for (const outcome of this.#outcomes.values()) this.#outcomes.delete(outcomeKeyOf(outcome));
    } else if (kind === 'done' || kind === 'failed') this.#outcomes.delete(outcomeKeyOf({ kind, call }));
    else if (kind === 'undone' || kind === 'notUndone') {
      this.#outcomes.delete(outcomeKeyOf({ kind, call }));
      this.#undone.add(call);
    }
  }

  /** Writes the outcomes that are left from an earlier ownership. */
  writeLeftovers(): void {
    for (const outcome of this.#outcomes.values()) void this.#parts.journal.write(outcome);
  }

  /** Runs a step until it succeeds or has no attempts left, and writes its outcome. */
  perform(call: number, step: Step, ending: WideAbort): void {
    const { attempts, keys, replay, refuse } = this.#parts;
    const { optimism, lookahead } = this.#tenure;
    const { name, isChild, frees } = step;
    // Only the journal leads a later owner to a child or an undo.
    const isFirm = isChild || this.undos.has(call) || frees !== undefined;
    const begin = () => this.#try(call, step, step.options.key ?? keys.of(call, name), false, ending);
    const storing = lookahead?.ready ?? (isFirm ? optimism?.stored : undefined);
    const trying = after(replay.ready, () => after(storing, begin));
    const performing = trying.then(({ kind, value, tries, error, tookMs, note }) => {
      note?.(); // The note is written in this tick, so that it shares a command with the outcome.
      // A child that cannot start for lack of room has not failed.
      if (isChild && isUnstorable(error)) refuse({ call: call + 1, was: name, cause: causeIn(error) });
      else this.#endStep({ kind, value, tries, call, name, tookMs, ...(frees !== undefined && { frees }) }, isFirm);
    });
    // A rejection means that the step was abandoned. It failed or never started, so there is nothing to undo.
    void attempts.track(performing, isChild);
  }

  async #try(
    call: number,
    { name, options, isChild, run, shown }: Step,
    key: string,
    isUndo: boolean,
    unwanted: WideAbort,
  ): Promise<Tried & { readonly tookMs: number; readonly note: (() => void) | undefined }> {
    const { attempts, calls, isolation, marks } = this.#parts;
    const { slowSteps } = this.#run;
    const { clock } = this.#run.store;
    let since: number | undefined;
    const elapsedMs = (): number => Math.round(clock.now() - (since ?? 0));
    const note = (): void => {
      this.unnotedChildren.delete(call);
      if (!unwanted.aborted) void this.note(call, name, { ...shown, agoMs: elapsedMs() });
    };
    const onBegin: Job['onBegin'] = () => {
      if (since === undefined && !isUndo) slowSteps.watch(note);
      if (isChild && !isUndo && !calls.isShown(call, name)) this.unnotedChildren.add(call);
      since ??= clock.now();
      if (isChild && isUndo) isolation.onChild();
      return isChild ? undefined : isolation.onAttempt(call, name, isUndo);
    };
    const earlier = calls.failuresOf(call, name);
    try {
      const job = { options, call, key, name, run, isChild, isUndo, earlier, onBegin };
      const { kind, value, tries, error } = await attempts.try(job, unwanted);
      const isDue = (shown !== undefined || marks.unwritten.has(call)) && slowSteps.forget(note);
      const tookMs = elapsedMs();
      return { kind, value, tries, error, tookMs, note: isDue ? note : undefined };
    } finally {
      slowSteps.forget(note);
      this.unnotedChildren.delete(call);
    }
  }

  noteSleep(call: number, ms: number, until: number): void {
    if (ms >= noteAfterMs) void this.note(call, 'sleep', { agoMs: 0, until });
  }

  /** Records that a call has begun, unless the journal says so already. */
  note(call: number, name: string, shown: Shown): Promise<void> | undefined {
    const { journal, calls, replay } = this.#parts;
    const marks = this.#parts.marks.take(call);
    if (calls.isShown(call, name)) return undefined;
    const value = encodeLarge('The input of a step', marks === undefined ? shown : { ...shown, marks });
    return replay.hold(() => journal.write({ kind: 'began', call, name, value }));
  }

  #endStep(outcome: Outcome, isFirm: boolean): void {
    const { optimism, lookahead } = this.#tenure;
    const early = isFirm ? undefined : (lookahead ?? optimism);
    // An outcome that builds on unstored results must not outlive them: another owner may store different ones.
    if (optimism?.stored === undefined) this.#outcomes.set(outcomeKeyOf(outcome), outcome);
    void this.#parts.journal.write(early?.offer(outcome) ?? outcome);
  }

  #writeOutcome(outcome: Written): Promise<void> {
    this.#outcomes.set(outcomeKeyOf(outcome), outcome);
    return this.#parts.journal.write(outcome);
  }

  /**
   * Undoes the steps that are done, the latest first. The code has made `made` calls. `unreached` says why it has not
   * made the others. Resolves with false if another node must go on with it.
   */
  async undoAll(made: number, unreached: Error = codeHasChanged()): Promise<boolean> {
    const { attempts, journal } = this.#parts;
    await attempts.idle();
    await journal.written();
    const { entries } = journal;
    const waits = new Set(entries.filter((entry) => entry.kind === 'waits').map(({ call }) => call));
    // The results that found no room are the latest.
    const unstored = [...this.#outcomes.values()].flatMap((one) => (one.kind === 'done' ? [one] : []));
    const stored = entries.length;
    for (let index = stored + unstored.length - 1; index >= 0; index--) {
      const held = unstored[index - stored];
      const { kind, call = -1, name = '' } = held ?? (entries[index] as Entry);
      if (kind !== 'done' || this.#undone.has(call)) continue;
      if (call >= made && !waits.has(call)) {
        await journal.write({ kind: 'notUndone', call, name, value: encodeFailure(unreached) });
      }
      const undo = this.undos.get(call);
      if (undo === undefined) continue;
      const undoing = this.#undo(call, name, undo, held === undefined ? await journal.valueAt(index) : held.value);
      if (!(await attempts.track(undoing, undo.isChild))) return false;
    }
    return true;
  }

  async #undo(call: number, name: string, undo: Undo, result: Uint8Array | undefined): Promise<void> {
    const { isolation, keys } = this.#parts;
    const run = async (context: StepContext): Promise<void> => void (await undo.run(decoded(result), context));
    const key = `${undo.options.key ?? keys.of(call, name)}/undo`;
    const { kind, value, tookMs } =
      isolation.crashes.isPoison && !undo.isChild
        ? { kind: 'failed', value: encodeFailure(crashedTooOften(isolation.crashes.count)), tookMs: undefined }
        : await this.#try(call, { ...undo, name, run }, key, true, this.#tenure.over);
    await this.#writeOutcome({ kind: kind === 'done' ? 'undone' : 'notUndone', call, name, value, tookMs });
  }
}

/** Begins work once a condition has resolved with true, and at once if there is none. */
const after = <T>(condition: Promise<boolean> | undefined, begin: () => Promise<T>): Promise<T> =>
  condition?.then((isMet) => (isMet ? begin() : Promise.reject(abandoned))) ?? begin();

/** Returns the key in `outcomes`. A step and its undo have separate keys. */
const outcomeKeyOf = ({ kind, call }: { readonly kind: string; readonly call?: number | undefined }): string =>
  `${kind === 'undone' || kind === 'notUndone' ? 'undo ' : ''}${call}`;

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

/**
 * Finds out whether a run is what crashes its processes, by the policy in the store's `suspects.ts`.
 *
 * A suspect notes in its journal when its code or a step begins, and a crash counts only after such a note. The
 * isolation is over when the run makes progress, or has only waited for `graceMs`.
 *
 * Invariants:
 * - Progress resets the count of the run. A step has its own, which the progress of steps beside it does not reset.
 * - A crash does not count while a suspect only waits: for a slot, a retry, a child, a time or a signal.
 */

import { defaultMaxCrashes, isPoison, isSuspect } from '../../../../protocols/store/store.ts';
import type { SuspectStep } from '../../failures.ts';
import type { Entry } from '../../journal/commands.ts';

/** The name of a `began` note without a call: the code has done its part, and no step is running. */
export const waitNote = 'wait';
/** The name of the note that says that the code ran in a client of the owner, and that the client is lost. */
export const lossNote = 'lost';
/** The crashes that count without a note. */
const firstCrashes = 2;
/** A poison run is replayed to find its undos. That may lose this many more processes. */
const replayCrashes = 4;

/** Entries that show that one call can get on. */
const progress: ReadonlySet<string> = new Set(['done', 'failed', 'retrying', 'undone', 'notUndone']);
/** Entries that show that the whole run can, or that give it a new chance. */
const resets: ReadonlySet<string> = new Set(['failing', 'idle', 'cancel', 'pause', 'resume']);

/** Counts the crashes of a run from its journal alone, so that each owner finds the same number. */
export class CrashCount {
  /** The last process ended while it ran the code between the steps. The beginning of the undoing does not change that. */
  isOnCode = false;
  /** The run has failed because it was poison. */
  #hasFailedAsPoison = false;
  /** The crashes since the run last made progress. */
  #sinceProgress = 0;
  /** The run has failed as poison, and no undo has begun yet. */
  #isReplaying = false;
  readonly #suspects = new Map<number, SuspectStep>();
  /** What the current owner has noted: that its code runs, and which steps. */
  #isInCode = false;
  readonly #running = new Map<number, string>();
  /** The highest call that any entry names: now, at the last crash, and at the one before. */
  #highest = -1;
  #highestAtLastCrash = -1;
  #highestAtCrashBefore = -1;
  /** The steps that have ended an attempt under the current owner. */
  readonly #retried = new Set<number>();

  constructor(entries: readonly Entry[]) {
    for (const entry of entries) this.onEntry(entry);
  }

  get count(): number {
    return Math.max(this.#sinceProgress, this.step?.crashes ?? 0);
  }

  get isSuspect(): boolean {
    return isSuspect(this.count);
  }

  get isPoison(): boolean {
    return isPoison(this.count);
  }

  /** Returns whether a failed run ends without its code: that has nothing to undo, or keeps ending its process. */
  barsCode(entries: readonly Entry[]): boolean {
    const isNeedless = this.#hasFailedAsPoison && !entries.some(({ kind }) => kind === 'done');
    return isNeedless || (this.isPoison && this.isOnCode);
  }

  /** The step that has lost the most processes. */
  get step(): SuspectStep | undefined {
    let worst: SuspectStep | undefined;
    for (const one of this.#suspects.values()) if (one.crashes > (worst?.crashes ?? 0)) worst = one;
    return worst;
  }

  /** True if the code has begun, and no later note says what it has led to. */
  get isInCode(): boolean {
    return this.#isInCode;
  }

  /** Returns true if a step that has no outcome was open in the last two processes that were lost. */
  isOverdue(call: number): boolean {
    return call <= this.#highestAtCrashBefore && !this.#retried.has(call);
  }

  isRunning(call: number): boolean {
    return this.#running.has(call);
  }

  onEntry({ kind, call, name = '', value }: Entry): void {
    this.#highest = Math.max(this.#highest, call ?? -1);
    if (kind === 'taken') this.#forgetNotes();
    else if (kind === 'lost' || (kind === 'began' && call === undefined && name === lossNote)) this.#onLost();
    // A note with a value only shows a step in the history.
    else if (kind === 'began' && value === undefined) this.#onBegan(call, name);
    else if (kind === 'left') {
      // These steps were still running when their process stopped in good order.
      for (const running of [...this.#running.keys()]) this.#onProgress(running);
    } else if (progress.has(kind) && call !== undefined) {
      this.#onProgress(call);
      if (kind === 'retrying' && call <= this.#highestAtCrashBefore) this.#retried.add(call);
    } else if (resets.has(kind)) this.#reset(kind);
  }

  #onBegan(call: number | undefined, name: string): void {
    this.#isInCode = call === undefined && name !== waitNote;
    if (call === undefined) return;
    this.#running.set(call, name);
    if (this.#isReplaying) this.#sinceProgress = 0;
    this.#isReplaying = false;
  }

  #onLost(): void {
    for (const [call, name] of this.#running) {
      const crashes = (this.#suspects.get(call)?.crashes ?? Math.max(this.#sinceProgress, firstCrashes)) + 1;
      this.#suspects.set(call, { call, name, crashes });
    }
    if (this.#isInCode || this.#running.size > 0 || !isSuspect(this.#sinceProgress)) {
      this.#sinceProgress += 1;
      this.isOnCode = this.#isInCode;
    }
    this.#highestAtCrashBefore = this.#highestAtLastCrash;
    this.#highestAtLastCrash = this.#highest;
    this.#forgetNotes();
  }

  #onProgress(call: number): void {
    this.#suspects.delete(call);
    this.#running.delete(call);
    this.#sinceProgress = 0;
    this.#isInCode = false;
    this.isOnCode = false;
  }

  #reset(kind: string): void {
    const failsAsPoison = kind === 'failing' && this.isPoison;
    this.#hasFailedAsPoison ||= failsAsPoison;
    this.#isReplaying = failsAsPoison;
    this.isOnCode &&= failsAsPoison || kind === 'cancel';
    this.#sinceProgress = failsAsPoison ? defaultMaxCrashes - replayCrashes : 0;
    this.#suspects.clear();
    this.#highestAtCrashBefore = -1;
    this.#highestAtLastCrash = -1;
    this.#forgetNotes();
  }

  #forgetNotes(): void {
    this.#isInCode = false;
    this.#running.clear();
    this.#retried.clear();
  }
}

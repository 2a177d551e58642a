/**
 * Counts the processes that a run may have ended. Pure: each owner reads the same from the journal.
 *
 * Nothing says which run has ended a process. So the first losses count without evidence, and make the run a suspect. A
 * suspect notes when its code or a step begins, and a further loss counts only after such a note.
 *
 * Invariants:
 * - Progress resets the count of the run. A step has its own, which the progress of steps beside it does not reset.
 * - A loss does not count while a suspect only waits: for a slot, a retry, a child, a time or a signal.
 */
import { isSuspect, usualMaxLosses } from '../../protocols/store/store.ts';
import type { Entry } from './journal/commands.ts';

/** The name of a `began` note without a call: the code has done its part, and no step is running. */
export const waitNote = 'wait';
/** The name of another: the code ran in a client of the owner, and that is lost. */
export const lossNote = 'lost';
/** The losses that count without a note. */
const firstLosses = 2;
/** A poison run is replayed to find its undos. That may lose this many more processes. */
const replayLosses = 4;

/** Entries that show that one call can get on. */
const progress: ReadonlySet<string> = new Set(['done', 'failed', 'retrying', 'undone', 'notUndone']);
/** Entries that show that the whole run can, or that give it a new chance. */
const resets: ReadonlySet<string> = new Set(['failing', 'idle', 'cancel', 'pause', 'resume']);

export interface SuspectStep {
  readonly call: number;
  readonly name: string;
  readonly losses: number;
}

export class CrashCount {
  /** The last process ended while it ran the code between the steps. The beginning of the undoing does not change that. */
  isOnCode = false;
  /** The run has failed because it was poison. */
  hasFailedAsPoison = false;
  /** Since the last progress. */
  #losses = 0;
  /** The run has failed as poison, and no undo has begun yet. */
  #isReplaying = false;
  readonly #suspects = new Map<number, SuspectStep>();
  /** What the current owner has noted: that its code runs, and which steps. */
  #isInCode = false;
  readonly #running = new Map<number, string>();
  /** The highest call that any entry names: now, at the last loss, and at the one before. */
  #highest = -1;
  #reached: readonly [before: number, last: number] = [-1, -1];
  /** The steps that have ended an attempt under the current owner. */
  readonly #retried = new Set<number>();

  get losses(): number {
    return Math.max(this.#losses, this.step?.losses ?? 0);
  }

  get isPoison(): boolean {
    return this.losses >= usualMaxLosses;
  }

  /** The step that has lost the most processes. */
  get step(): SuspectStep | undefined {
    let worst: SuspectStep | undefined;
    for (const one of this.#suspects.values()) if (one.losses > (worst?.losses ?? 0)) worst = one;
    return worst;
  }

  /** True if the code has begun, and no later note says what it has led to. */
  get isInCode(): boolean {
    return this.#isInCode;
  }

  /** Returns true if a step that has no outcome was open in the last two processes that were lost. */
  isOverdue(call: number): boolean {
    return call <= this.#reached[0] && !this.#retried.has(call);
  }

  isRunning(call: number): boolean {
    return this.#running.has(call);
  }

  onEntry({ kind, call, name = '', value }: Entry): void {
    this.#highest = Math.max(this.#highest, call ?? -1);
    if (kind === 'taken') this.#forgetNotes();
    else if (kind === 'lost' || (kind === 'began' && call === undefined && name === lossNote)) this.#onLost();
    // A note with a value is for people.
    else if (kind === 'began' && value === undefined) this.#onBegan(call, name);
    else if (kind === 'left') {
      // These steps were still running when their process stopped in good order.
      for (const running of [...this.#running.keys()]) this.#onProgress(running);
    } else if (progress.has(kind) && call !== undefined) {
      this.#onProgress(call);
      if (kind === 'retrying' && call <= this.#reached[0]) this.#retried.add(call);
    } else if (resets.has(kind)) this.#reset(kind);
  }

  #onBegan(call: number | undefined, name: string): void {
    this.#isInCode = call === undefined && name !== waitNote;
    if (call === undefined) return;
    this.#running.set(call, name);
    if (this.#isReplaying) this.#losses = 0;
    this.#isReplaying = false;
  }

  #onLost(): void {
    for (const [call, name] of this.#running) {
      const losses = (this.#suspects.get(call)?.losses ?? Math.max(this.#losses, firstLosses)) + 1;
      this.#suspects.set(call, { call, name, losses });
    }
    if (this.#isInCode || this.#running.size > 0 || !isSuspect(this.#losses)) {
      this.#losses += 1;
      this.isOnCode = this.#isInCode;
    }
    this.#reached = [this.#reached[1], this.#highest];
    this.#forgetNotes();
  }

  #onProgress(call: number): void {
    this.#suspects.delete(call);
    this.#running.delete(call);
    this.#losses = 0;
    this.#isInCode = false;
    this.isOnCode = false;
  }

  #reset(kind: string): void {
    const failsAsPoison = kind === 'failing' && this.isPoison;
    this.hasFailedAsPoison ||= failsAsPoison;
    this.#isReplaying = failsAsPoison;
    this.isOnCode &&= failsAsPoison || kind === 'cancel';
    this.#losses = failsAsPoison ? usualMaxLosses - replayLosses : 0;
    this.#suspects.clear();
    this.#reached = [-1, -1];
    this.#forgetNotes();
  }

  #forgetNotes(): void {
    this.#isInCode = false;
    this.#running.clear();
    this.#retried.clear();
  }
}

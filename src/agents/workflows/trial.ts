/**
 * Finds out whether a run is what ends its processes. A suspect runs apart from other suspects, and notes in its journal
 * when its code or a step begins. The trial is over when the run makes progress, or only waits.
 */
import { firstOf } from '../../base/runtime/waiting.ts';
import { isSuspect, type Suspects, usualMaxLosses } from '../../protocols/coordination/client/suspects.ts';
import type { Entry } from './journal/commands.ts';
import type { OwnJournal } from './own-journal.ts';
import type { WideAbort } from './wide-abort.ts';

/** Entries that show that the run can get on, or that give it a new chance. */
const acquittals: ReadonlySet<string> = new Set([
  ...['done', 'failed', 'retrying', 'undone', 'notUndone', 'failing'],
  ...['idle', 'cancel', 'pause', 'resume'],
]);

export class Trial {
  readonly #suspects: Suspects;
  readonly #journal: OwnJournal;
  /** The processes that the run has lost in a row, as far as it may be to blame. */
  #losses = 0;
  /** What the current owner has noted last. */
  #began: 'code' | 'step' | undefined;
  #blamesCode = false;
  /** Set from the beginning of a trial, which may wait for its turn, until its end. */
  #current: { readonly over: AbortController; turn?: Disposable } | undefined;

  constructor(suspects: Suspects, journal: OwnJournal) {
    this.#suspects = suspects;
    this.#journal = journal;
  }

  get losses(): number {
    return this.#losses;
  }

  get isGuilty(): boolean {
    return this.#losses >= usualMaxLosses;
  }

  /** The last process ended while it ran the code between the steps. A cancellation does not change that. */
  get blamesCode(): boolean {
    return this.#blamesCode;
  }

  get isOn(): boolean {
    return this.#current?.turn !== undefined;
  }

  onEntry({ kind, call, value }: Entry): void {
    if (kind === 'taken') this.#began = undefined;
    // A note with a value is for people.
    else if (kind === 'began' && value === undefined) this.#began = call === undefined ? 'code' : 'step';
    else if (kind === 'lost') {
      // Format 5 has no notes, so there each loss counts.
      if (this.#began === undefined && isSuspect(this.#losses) && this.#journal.isUpgraded) return;
      this.#losses += 1;
      this.#blamesCode = this.#began === 'code';
    } else if (acquittals.has(kind)) {
      this.#losses = 0;
      this.#began = undefined;
      this.#blamesCode &&= kind === 'cancel';
      this.end();
    }
  }

  /** Returns a promise if the run is a suspect. It resolves when the code may run, or `over` has aborted. */
  begin(over: WideAbort): Promise<void> | undefined {
    return isSuspect(this.#losses) && this.#journal.isUpgraded ? this.#begin(over.share()) : undefined;
  }

  async #begin(over: AbortSignal): Promise<void> {
    const current: { readonly over: AbortController; turn?: Disposable } = { over: new AbortController() };
    const signal = firstOf(over, current.over.signal);
    this.#current = current;
    try {
      current.turn = await this.#suspects.enter(this.#losses, usualMaxLosses, signal);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
    if (signal.aborted) current.turn?.[Symbol.dispose]();
    else await this.#journal.write({ kind: 'began' });
  }

  /** Notes that the run has survived, and waits for somebody else. */
  acquit(): void {
    if (this.isOn) void this.#journal.write({ kind: 'idle' });
    this.end();
  }

  end(): void {
    this.#current?.over.abort();
    this.#current?.turn?.[Symbol.dispose]();
    this.#current = undefined;
  }
}

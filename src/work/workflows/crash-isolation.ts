/**
 * Finds out whether a run is what ends its processes. A suspect runs apart from other suspects, and writes the notes by
 * which `crash-count.ts` counts. The isolation is over when the run makes progress, or only waits.
 */
import { pause } from '../../base/runtime/clock.ts';
import { firstOf } from '../../base/runtime/waiting.ts';
import type { Store } from '../../protocols/store/store.ts';
import { isSuspect, usualMaxLosses } from '../../protocols/store/store.ts';
import { CrashCount, waitNote } from './crash-count.ts';
import type { Entry } from './journal/commands.ts';
import type { OwnJournal } from './own-journal.ts';
import type { WideAbort } from './wide-abort.ts';

/**
 * Before its last chance, a suspect lets the process show that it can live without it. Processes may keep ending soon
 * after their start for another reason: a wrong setting, or new work, which is no suspect yet.
 */
const lastChanceAfterMs = 10_000;

type Tools = Pick<Store, 'clock' | 'suspects'>;

export class CrashIsolation {
  readonly crashes = new CrashCount();
  readonly #store: Tools;
  readonly #journal: OwnJournal;
  /** Set from the beginning of the isolation, which may wait for its turn, until its end. */
  #current: { readonly over: AbortController; turn?: Disposable } | undefined;
  /** This owner has noted a step or a wait since the code began. The journal may not show it yet. */
  #isPastCode = false;

  constructor(store: Tools, journal: OwnJournal) {
    this.#store = store;
    this.#journal = journal;
  }

  get isOn(): boolean {
    return this.#current?.turn !== undefined;
  }

  get #isSuspect(): boolean {
    return isSuspect(this.crashes.losses);
  }

  onEntry(entry: Entry): void {
    this.crashes.onEntry(entry);
    if (this.#current !== undefined && !this.#isSuspect && entry.kind !== 'began') this.end();
  }

  /** Returns a promise if the run is a suspect. It resolves when the code may run, or `over` has aborted. */
  begin(over: WideAbort): Promise<void> | undefined {
    return this.#isSuspect ? this.#begin(over.share()) : undefined;
  }

  async #begin(over: AbortSignal): Promise<void> {
    const current: { readonly over: AbortController; turn?: Disposable } = { over: new AbortController() };
    const signal = firstOf(over, current.over.signal);
    const { clock, suspects } = this.#store;
    const { losses } = this.crashes;
    this.#current = current;
    try {
      if (losses >= usualMaxLosses - 1) await pause(clock, lastChanceAfterMs, signal);
      current.turn = await suspects.enter(losses, usualMaxLosses, signal);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
    if (signal.aborted) current.turn?.[Symbol.dispose]();
    else await this.#journal.write({ kind: 'began' });
  }

  /** Call it before each attempt of a step or an undo. The attempt must wait for a promise that it returns. */
  onAttempt(call: number, name: string, isUndo: boolean): Promise<void> | undefined {
    const isOverdue = !isUndo && this.crashes.isOverdue(call);
    if (!(this.#isSuspect || isOverdue) || this.crashes.isRunning(call)) return undefined;
    this.#isPastCode = true;
    return this.#journal.write({ kind: 'began', call, name });
  }

  /** Notes that the code has survived, and that its steps cannot begin yet. They may still be the cause. */
  onQueued(): void {
    if (this.#isPastCode || !this.crashes.isInCode) return;
    this.#isPastCode = true;
    void this.#journal.write({ kind: 'began', name: waitNote });
  }

  /** The undoing waits for a child, which may need the turn. */
  onChild(): void {
    if (!this.isOn) return;
    this.onQueued();
    this.end();
  }

  /** Notes that the run has survived, and waits for somebody else. */
  onIdle(): void {
    if (this.isOn) void this.#journal.write({ kind: 'idle' });
    this.end();
  }

  end(): void {
    this.#current?.over.abort();
    this.#current?.turn?.[Symbol.dispose]();
    this.#current = undefined;
  }
}

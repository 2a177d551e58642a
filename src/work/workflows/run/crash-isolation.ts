/** Puts a run on trial that has lost owners, and writes the notes from which `core/crashes.ts` counts its crashes. */

import { delay, pause } from '../../../base/runtime/clock.ts';
import { firstOf } from '../../../base/runtime/waiting.ts';
import { defaultMaxCrashes, graceMs, type Trial } from '../../../protocols/store/store.ts';
import { encodeFailure, endsItsProcesses } from '../failures.ts';
import type { Entry } from '../journal/commands.ts';
import type { Attempts } from './attempts.ts';
import { type CrashCount, waitNote } from './core/crashes.ts';
import type { OwnJournal } from './own-journal.ts';
import type { Tenure } from './tenure.ts';

export class CrashIsolation {
  readonly #tenure: Tenure;
  readonly #journal: OwnJournal;
  readonly #attempts: Attempts;
  readonly #crashes: CrashCount;
  /** Aborts when the trial is over. */
  #over: AbortController | undefined;
  /** Set from when the node admits the suspect until its trial is over. */
  #trial: Trial | undefined;
  /** This owner has noted a step or a wait since the code began. The journal may not show it yet. */
  #isPastCode = false;

  constructor(tenure: Tenure, journal: OwnJournal, attempts: Attempts, crashes: CrashCount) {
    this.#tenure = tenure;
    this.#journal = journal;
    this.#attempts = attempts;
    this.#crashes = crashes;
  }

  onEntry({ kind }: Entry): void {
    if (!this.#crashes.isSuspect && kind !== 'began') this.end();
  }

  /** Fails a run that crashes its processes, and waits for the turn of a suspect. The code must not begin before. */
  async begin(): Promise<void> {
    const { id, state } = this.#tenure;
    const crashes = this.#crashes;
    if (crashes.isPoison && state.failure === undefined) {
      const error = endsItsProcesses(id, crashes.count, crashes.isOnCode ? undefined : crashes.step);
      await this.#journal.write({ kind: 'failing', value: encodeFailure(error) });
    }
    if (state.failure !== undefined && crashes.barsCode(state.entries))
      this.#tenure.tell({ type: 'poisoned', value: await this.#journal.valueAt(state.failure) });
    else if (crashes.isSuspect) await this.#beginTrial();
  }

  async #beginTrial(): Promise<void> {
    const { run, over } = this.#tenure;
    this.#over = new AbortController();
    const signal = firstOf(over.share(), this.#over.signal);
    try {
      this.#trial = await run.store.suspects.enterPatiently(this.#crashes.count, defaultMaxCrashes, signal);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
    if (signal.aborted) this.end();
    else await this.#journal.write({ kind: 'began' });
  }

  /** Call it before each attempt of a step or an undo. The attempt must wait for a promise that it returns. */
  onAttempt(call: number, name: string, isUndo: boolean): Promise<void> | undefined {
    const isOverdue = !isUndo && this.#crashes.isOverdue(call);
    if (!(this.#crashes.isSuspect || isOverdue) || this.#crashes.isRunning(call)) return undefined;
    this.#isPastCode = true;
    return this.#journal.write({ kind: 'began', call, name });
  }

  /** Call it when the code has reacted to the whole journal. A run that then only waits for its grace has passed. */
  async onRest(): Promise<void> {
    if (this.#trial === undefined) return;
    const { run, state, halted } = this.#tenure;
    const attempts = this.#attempts;
    // A rejection that nobody handles ends the process only after this tick.
    await pause(run.store.clock, 0);
    if (this.#tenure.isDelivering) return;
    if (state.phase === 'undoing' && attempts.isWithChildren) this.onChild();
    // Without an open call, the code is still at work, even if it awaits something.
    if (halted.aborted || state.calls.open.size === 0) return;
    const { made } = state.calls;
    if (attempts.isResting) this.#trial?.onRest();
    await delay(run.store.clock, graceMs, halted.share());
    if (this.#tenure.isDelivering || halted.aborted || state.calls.made !== made) return;
    if (attempts.isResting) {
      if (this.#trial !== undefined) void this.#journal.write({ kind: 'idle' });
      this.end();
    } else if (!attempts.hasSlot) this.#noteWait();
  }

  /** Notes that the code has survived, and that its steps cannot begin yet. They may still be the cause. */
  #noteWait(): void {
    if (this.#isPastCode || !this.#crashes.isInCode) return;
    this.#isPastCode = true;
    void this.#journal.write({ kind: 'began', name: waitNote });
  }

  /** Ends the trial while the undoing waits for a child, because the child may need a trial itself. */
  onChild(): void {
    if (this.#trial === undefined) return;
    this.#noteWait();
    this.end();
  }

  end(): void {
    this.#over?.abort();
    this.#trial?.[Symbol.dispose]();
    this.#trial = undefined;
  }
}

import { maxValueBytes } from '../../../protocols/store/declare.ts';
import type { Entry, Written } from '../journal/commands.ts';
import type { RunClock } from './run-clock.ts';

/**
 * Finished steps of an optimistic run whose results are not stored yet, and which a crash can therefore repeat.
 * @limit Workflows
 */
export const maxUnstored = 32;

export type Outcome = Extract<Written, { kind: 'done' | 'failed' }>;
export type EarlyOutcome = Outcome & { readonly at: number };

export interface OptimismParts {
  readonly calls: { readonly size: number; isOnly(call: number): boolean };
  readonly clock: Pick<RunClock, 'date' | 'isTrusted'>;
  readonly deliver: (outcome: EarlyOutcome) => void;
}

export class Optimism {
  readonly #parts: OptimismParts;
  readonly #unstored = new Set<number>();
  /** How many more steps wait for the journal in any case. */
  #cautious = Number.POSITIVE_INFINITY;
  #stored: PromiseWithResolvers<boolean> | undefined;

  constructor(parts: OptimismParts) {
    this.#parts = parts;
  }

  /** After a loss, it is cautious as far as the last owner can have got. One of those steps may have ended the process. */
  begin(wasLost: boolean): void {
    this.#cautious = wasLost ? maxUnstored + 1 : 0;
  }

  /** Undefined unless the code is ahead. Resolves with true when the journal has caught up, or false if it never will. */
  get stored(): Promise<boolean> | undefined {
    return this.#stored?.promise;
  }

  /** Delivers the outcome of a step, if that is safe. Returns the entry to write. */
  offer(outcome: Outcome): Outcome {
    const { calls, clock, deliver } = this.#parts;
    const fits = this.#unstored.size < maxUnstored && (outcome.value?.length ?? 0) <= maxValueBytes;
    if (this.#cautious-- > 0 || outcome.kind !== 'done' || !calls.isOnly(outcome.call) || !fits || !clock.isTrusted)
      return outcome;
    const early = { ...outcome, at: clock.date };
    this.#unstored.add(outcome.call);
    this.#stored ??= Promise.withResolvers();
    deliver(early);
    return early;
  }

  onEntry(entry: Entry): void {
    if (entry.kind !== 'done' || !this.#unstored.delete(entry.call ?? -1) || this.#unstored.size > 0) return;
    this.#stored?.resolve(true);
    this.#stored = undefined;
  }

  /** Call it when no more steps start. */
  end(): void {
    this.#cautious = Number.POSITIVE_INFINITY;
    this.#stored?.resolve(false);
  }
}

/**
 * Lets the last step of an action share a command with its end. Only the code can tell that a step was the last, so it
 * receives the result just before that is sent. If it returns at once, both go together.
 *
 * Invariants:
 * - The code is ahead of the journal by at most one result, and no step begins until that is stored.
 * - The result waits for no timer, no I/O and no upload, and needs no more room than its own.
 * - A command that the code sends between steps waits for the result, and ends the lookahead for this execution.
 */

import { ignorePromise } from '../../../base/catching.ts';
import { maxValueBytes } from '../../../protocols/store/declare.ts';
import { notOwner } from '../failures.ts';
import type { Entry, Written } from '../journal/commands.ts';
import type { OptimismParts, Outcome } from './optimism.ts';

interface Ahead {
  readonly outcome: Outcome;
  readonly reacted: PromiseWithResolvers<void>;
  ready?: PromiseWithResolvers<boolean>;
  stored?: PromiseWithResolvers<void>;
}

export class Lookahead {
  readonly #parts: OptimismParts;
  readonly #isAllowed: () => boolean;
  #isOn = true;
  #ahead: Ahead | undefined;
  #start: Promise<void> | undefined;

  constructor(parts: OptimismParts, isAllowed: () => boolean) {
    this.#parts = parts;
    this.#isAllowed = isAllowed;
  }

  get isOn(): boolean {
    return this.#isOn;
  }

  /** Holds back effects while the start of the run is not stored. */
  waitFor(start: Promise<void> | undefined): void {
    this.#start = start;
  }

  /** The result that the code has received before the journal. */
  get outcome(): Written | undefined {
    return this.#ahead?.outcome;
  }

  /** Resolves when the code has done all that it does at once with that result. */
  get reacted(): Promise<void> | undefined {
    return this.#ahead?.reacted.promise;
  }

  /** Returns a promise if no step may begin yet. It resolves with false if none ever may. */
  get ready(): Promise<boolean> | undefined {
    if (this.#ahead === undefined) return undefined;
    this.#ahead.ready ??= Promise.withResolvers();
    return this.#ahead.ready.promise;
  }

  /** Delivers the outcome of a step, if that is safe. Returns the entry to write. */
  offer(outcome: Outcome): Outcome {
    const { calls, clock, deliver } = this.#parts;
    const fits = outcome.kind === 'done' && (outcome.value?.length ?? 0) <= maxValueBytes;
    if (!this.#isOn || !fits || !clock.isTrusted || !calls.isOnly(outcome.call) || !this.#isAllowed()) return outcome;
    const early = { ...outcome, at: clock.date };
    this.#ahead = { outcome: early, reacted: Promise.withResolvers() };
    deliver(early);
    return early;
  }

  /** Whether the end must wait for the result. It would otherwise overtake what the code has begun and not awaited. */
  holdsBack(end: Written): boolean {
    return this.#ahead !== undefined && !(this.#isOn && end.kind === 'ended' && this.#parts.calls.size === 0);
  }

  /** From now on, a result is stored before the code receives it, and before the end is sent. */
  disable(): void {
    this.#isOn = false;
  }

  /** Returns a promise if the effect must wait. It rejects if this node loses the run first. */
  beforeEffect(): Promise<void> | undefined {
    this.disable();
    if (this.#ahead === undefined) return this.#start;
    this.#ahead.stored ??= Promise.withResolvers();
    ignorePromise(this.#ahead.stored.promise);
    return this.#ahead.stored.promise;
  }

  onRest(): void {
    this.#ahead?.reacted.resolve();
  }

  /** Call it where the code would have received the entry. */
  onDelivered({ kind, call }: Entry): void {
    const ahead = this.#ahead;
    if (ahead === undefined || kind !== 'done' || call !== ahead.outcome.call) return;
    this.#ahead = undefined;
    ahead.stored?.resolve();
    ahead.ready?.resolve(true);
  }

  /** Call it when no more steps start. */
  halt(): void {
    this.disable();
    if (this.#ahead === undefined) return;
    this.#ahead.ready ??= Promise.withResolvers();
    this.#ahead.ready.resolve(false);
  }

  /** Call it when the tenure ends. `hasEnded` says that the run has, so that no other owner can get another result. */
  stop(hasEnded: boolean): void {
    this.onRest();
    if (hasEnded) this.#ahead?.stored?.resolve();
    else this.#ahead?.stored?.reject(notOwner());
    this.#ahead = undefined;
  }
}

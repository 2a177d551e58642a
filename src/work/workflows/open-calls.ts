/** Numbers the calls of a run's code, and matches them with the entries of its journal. */
import type { Timer } from '../../base/runtime/clock.ts';
import type { Thrown } from '../../base/thrown.ts';
import type { Value } from '../../base/value.ts';
import { decoded, failureIn } from './failures.ts';
import type { Undo } from './jobs.ts';
import { type Entry, forEver } from './journal/commands.ts';

/** A call whose outcome the code has not received yet. */
export interface Call {
  /** Performs the call and writes its outcome. Not called if the journal has the outcome. */
  readonly begin: (number: number) => void;
  /** `index` is that of the outcome's entry. */
  readonly resolve: (value: Value, index: number) => void;
  readonly reject: (error: Error) => void;
  readonly errorOf: (failure: Thrown) => Error;
  /** It begins even in a run that is being undone, to find a child that an earlier owner has started. */
  readonly isChild?: boolean | undefined;
  readonly undo?: ((number: number) => Undo) | undefined;
}

export const isOutcome = ({ kind }: Entry): boolean => kind === 'done' || kind === 'failed';

export class OpenCalls {
  /** How many calls the code has made. */
  made = 0;
  /** The steps that the code has begun since it last received an outcome. */
  freshSteps: string[] = [];
  /** For each call that is in the journal and that the code has not made yet, its last entry. */
  readonly ahead = new Map<number, { readonly name: string; readonly isSettled: boolean }>();
  readonly #calls = new Map<number, Call>();
  readonly #timers = new Map<number, { readonly timer: Timer; readonly at: number }>();

  get size(): number {
    return this.#calls.size;
  }

  has(number: number): boolean {
    return this.#calls.has(number);
  }

  /** Whether no other call is open, in the code or in the journal. */
  isOnly(number: number): boolean {
    return this.size === 1 && this.has(number) && this.ahead.size === 0;
  }

  /** Gives the call the next number. */
  add(call: Call): void {
    this.ahead.delete(this.made);
    this.#calls.set(this.made++, call);
  }

  onEntry(entry: Entry): void {
    const { kind, call = -1, name = '' } = entry;
    if (call >= this.made && (isOutcome(entry) || kind === 'waits')) {
      this.ahead.set(call, { name, isSettled: kind !== 'waits' });
    }
  }

  /** The timer is cancelled when the call ends. */
  setTimer(number: number, timer: Timer, at: number): void {
    this.#timers.set(number, { timer, at });
  }

  /** The agreed time of the earliest timer, or `forEver`. */
  get nextTimerAt(): number {
    return this.#timers.values().reduce((first, { at }) => Math.min(first, Math.ceil(at)), forEver);
  }

  cancelTimers(): void {
    for (const { timer } of this.#timers.values()) timer.cancel();
    this.#timers.clear();
  }

  /** Gives an open call its outcome. `index` is that of the entry. */
  settle(
    { kind, call: number = -1 }: Pick<Entry, 'kind' | 'call'>,
    value: Uint8Array | undefined,
    index: number,
  ): void {
    const call = this.#calls.get(number) as Call;
    this.#calls.delete(number);
    this.#timers.get(number)?.timer.cancel();
    this.#timers.delete(number);
    this.freshSteps = [];
    try {
      if (kind === 'done') call.resolve(decoded(value), index);
      else call.reject(call.errorOf(failureIn(value)));
    } catch (error) {
      // The validators never read a large value, so any member may have stored one that cannot be decoded.
      call.reject(error as Error);
    }
  }
}

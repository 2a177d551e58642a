/**
 * The calls of a run that have not ended. It numbers those that the code makes, and keeps what the journal says about
 * them, so that a new owner continues each wait and retry where the last owner was.
 */

import type { Timer } from '../../../base/runtime/clock.ts';
import type { Thrown } from '../../../base/thrown.ts';
import type { Value } from '../../../base/value.ts';
import { decoded, failureIn } from '../failures.ts';
import type { Entry } from '../journal/commands.ts';
import type { Failures, Step, Undo } from './attempts.ts';

/** A call whose outcome the code has not received yet. */
export interface Call {
  /** Performs the call and writes its outcome. Not called if the journal has the outcome. */
  readonly begin: (number: number) => void;
  /** Gives the code its result. `index` is the position of the outcome in the journal. */
  readonly resolve: (value: Value, index: number) => void;
  readonly reject: (error: Error) => void;
  readonly errorOf: (failure: Thrown) => Error;
  /** A child's call begins even in a run that is being undone, to find a child that an earlier owner has started. */
  readonly isChild?: boolean | undefined;
  readonly undo?: ((number: number) => Undo) | undefined;
  /** The encoded question of an approval. */
  readonly question?: Uint8Array | undefined;
  /** Returns what the run's history shows of the call. */
  readonly shown?: ((number: number) => Step['shown']) | undefined;
}

export const isOutcome = ({ kind }: Entry): boolean => kind === 'done' || kind === 'failed';

export class OpenCalls {
  /** How many calls the code has made. */
  made = 0;
  /** The steps that the code has begun since it last received an outcome. */
  freshSteps: string[] = [];
  /** For each call that is in the journal and that the code has not made yet, how far it had come. */
  readonly ahead = new Map<number, { readonly name: string; readonly phase: 'begun' | 'waits' | 'settled' }>();
  readonly #calls = new Map<number, Call>();
  readonly #timers = new Map<number, Timer>();
  readonly #waits = new Map<number, number>();
  readonly #failures = new Map<number, Failures & { readonly name: string }>();
  /** The names under which a call has begun. A stored journal has several if its code was changed meanwhile. */
  readonly #names = new Map<number, string[]>();
  readonly #shown = new Map<number, string>();
  /** Maps each entry that was added while the run had no owner to the time at which the run got one. */
  readonly #heard = new Map<number, number>();
  #unheard: number[] | undefined = [];

  get size(): number {
    return this.#calls.size;
  }

  has(number: number): boolean {
    return this.#calls.has(number);
  }

  questionOf(number: number): Uint8Array | undefined {
    return this.#calls.get(number)?.question;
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

  /** Leaves the next number vacant. */
  skip(): void {
    this.ahead.delete(this.made++);
  }

  fill(vacant: number, call: Call): void {
    this.#calls.set(vacant, call);
  }

  onEntry({ kind, at, call = -1, name = '', tries = 0, value }: Entry, index: number): void {
    if (call >= this.made && this.ahead.get(call)?.phase !== 'settled') {
      const phase = kind === 'done' || kind === 'failed' ? 'settled' : kind === 'waits' ? kind : 'begun';
      this.ahead.set(call, { name, phase });
    }
    if (kind === 'taken') {
      for (const earlier of this.#unheard ?? []) this.#heard.set(earlier, at);
      this.#unheard = undefined;
    } else if (kind === 'lost' || kind === 'left' || kind === 'refused') this.#unheard ??= [];
    else if (kind === 'started' || kind === 'done' || kind === 'failed') this.#unheard?.push(index);
    if (kind === 'waits') this.#waits.set(call, at);
    else if (kind === 'began' || kind === 'retrying') {
      const names = this.#names.get(call) ?? [];
      if (!names.includes(name)) this.#names.set(call, [...names, name]);
      if (kind === 'retrying') this.#failures.set(call, { tries, at, name });
      else if (value !== undefined) this.#shown.set(call, name);
    } else {
      this.#waits.delete(call);
      this.#failures.delete(call);
      this.#shown.delete(call);
      if (this.#names.get(call)?.length === 1) this.#names.delete(call);
    }
  }

  /** Returns the earliest time at which the code could have received an entry. */
  heardAt(index: number, { at }: Entry): number {
    return this.#heard.get(index) ?? at;
  }

  waitingSince(call: number): number | undefined {
    return this.#waits.get(call);
  }

  /** Returns whether the journal has a note that shows this call in the run's history. */
  isShown(call: number, name: string): boolean {
    return this.#shown.get(call) === name;
  }

  /** Returns the failures of a step, or those of its undo once the step is done. */
  failuresOf(call: number, name: string): Failures | undefined {
    const failures = this.#failures.get(call);
    return failures?.name === name ? failures : undefined;
  }

  /** Returns how many other steps began in the place of this one, before the code was changed. */
  predecessorsOf(call: number, name: string): number {
    const names = this.#names.get(call) ?? [];
    return names.includes(name) ? names.indexOf(name) : names.length;
  }

  /** The timer is cancelled when the call ends. */
  setTimer(number: number, timer: Timer): void {
    this.#timers.set(number, timer);
  }

  cancelTimers(): void {
    for (const timer of this.#timers.values()) timer.cancel();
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
    this.#timers.get(number)?.cancel();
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

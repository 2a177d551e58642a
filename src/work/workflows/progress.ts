/** What a journal says about the calls that have not ended, so that the next owner goes on where the last one was. */
import type { Entry } from './journal/commands.ts';

/** The attempts that have failed, and the time of the last failure. */
export interface Failures {
  readonly tries: number;
  readonly at: number;
}

export class Progress {
  readonly #waits = new Map<number, number>();
  readonly #failures = new Map<number, Failures & { readonly name: string }>();
  /** The names under which a call has begun. There are several if the code was changed meanwhile. */
  readonly #names = new Map<number, string[]>();
  readonly #shown = new Map<number, string>();
  /** For each entry that was added while the run had no owner: when it got one. */
  readonly #heard = new Map<number, number>();
  #unheard: number[] | undefined = [];

  onEntry({ kind, at, call = -1, name = '', tries = 0, value }: Entry, index: number): void {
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

  /** Returns whether a note tells people of this call already. */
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
}

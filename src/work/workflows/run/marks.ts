/**
 * A call's name and position do not say what it works on. That matters in a language whose sets have no fixed order,
 * so its client gives each call *marks*: a text that only it can read. They are stored in the call's `began` note.
 */

import { decoded } from '../failures.ts';
import type { Entry } from '../journal/commands.ts';
import type { OwnJournal } from './own-journal.ts';

export class Marks {
  /** The marks of the calls that have no note yet. */
  readonly unwritten = new Map<number, string>();
  /** For each call of earlier owners, the index of its note. */
  readonly #notes = new Map<number, number>();
  readonly #journal: OwnJournal;

  constructor(journal: OwnJournal) {
    this.#journal = journal;
  }

  /** Call it for the entries that the journal has before the code starts. */
  learn({ kind, call, value }: Entry, index: number): void {
    if (kind === 'began' && call !== undefined && value !== undefined && !this.#notes.has(call))
      this.#notes.set(call, index);
  }

  take(call: number): string | undefined {
    const marks = this.unwritten.get(call);
    this.unwritten.delete(call);
    return marks;
  }

  async recorded(call: number): Promise<string | undefined> {
    const index = this.#notes.get(call);
    const { marks } = Object(index === undefined ? undefined : decoded(await this.#journal.valueAt(index)));
    return typeof marks === 'string' ? marks : undefined;
  }
}

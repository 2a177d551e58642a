/**
 * The prefixes of `documents.keep`. They are also on disk, because the node announces its copies before the application
 * can name them again. One that it does not name again lapses.
 */
import { reportUnless } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Timer } from '../../base/runtime/clock.ts';
import { below, type Names, outermost } from '../../crdt/documents/names.ts';
import { type Kept, nothingKept } from './copies/notes.ts';
import type { Holders } from './holders.ts';
import { maxKeptPrefixes } from './limits.ts';
import type { DocumentsParts } from './parts.ts';

/** How long an application may take after its start to call `keep` again. */
const lapseMs = 60_000;

export class Keeping {
  /** What the application keeps now. The sets do not overlap. */
  declared: readonly Names[] = [];
  readonly #parts: DocumentsParts;
  readonly #holders: Holders;
  readonly #onChange: () => void;
  readonly #calls = new Set<Names>();
  #ofLastProcess: readonly Names[] = [];
  #kept = nothingKept;
  #lapse: Timer | undefined;

  constructor(parts: DocumentsParts, holders: Holders, onChange: () => void) {
    this.#parts = parts;
    this.#holders = holders;
    this.#onChange = onChange;
  }

  async start(): Promise<void> {
    const { member, clock } = this.#parts;
    this.#kept = (await member?.store.readKept()) ?? nothingKept;
    if (this.#kept.prefixes.length === 0) return;
    this.#ofLastProcess = this.#kept.prefixes.map(below);
    this.#update();
    this.#lapse = clock.after(lapseMs, () => {
      this.#ofLastProcess = [];
      this.#update();
      this.#onChange();
    });
  }

  stop(): void {
    this.#lapse?.cancel();
  }

  /** Returns a function that takes the prefix back. */
  add(prefix: string): () => void {
    const call = below(prefix);
    if (outermost([...this.declared, call]).length > maxKeptPrefixes) {
      const text = `This node keeps documents under ${maxKeptPrefixes} prefixes, and cannot add '${prefix}'. Use one shorter prefix in place of several.`;
      throw new QuorateError('LIMIT_EXCEEDED', text, { limit: maxKeptPrefixes });
    }
    this.#calls.add(call);
    this.#update();
    this.#onChange();
    return () => {
      if (!this.#calls.delete(call)) return;
      this.#ofLastProcess = this.#ofLastProcess.filter(({ start }) => start !== prefix);
      this.#update();
      this.#onChange();
    };
  }

  declares(name: string): boolean {
    return this.declared.some(({ start }) => name.startsWith(start));
  }

  get kept(): Kept {
    return this.#kept;
  }

  /** Notes that the copies of `before` were checked against the deletions up to a number. */
  noteChecked(before: Kept, checkedThrough: number): void {
    if (before === this.#kept && checkedThrough !== before.checkedThrough) this.#store({ ...before, checkedThrough });
  }

  #update(): void {
    this.declared = outermost([...this.#calls]);
    const all = outermost([...this.declared, ...this.#ofLastProcess]).slice(0, maxKeptPrefixes);
    const prefixes = all.map(({ start }) => start).sort();
    const hasGrown = prefixes.some((prefix) => !this.#kept.prefixes.includes(prefix));
    if (hasGrown || prefixes.length < this.#kept.prefixes.length)
      this.#store({ prefixes, checkedThrough: hasGrown ? 0 : this.#kept.checkedThrough });
    this.#holders.keep(prefixes);
    this.#parts.member?.store.durable.leaveOut((key) => this.#holders.keeps(key));
  }

  #store(kept: Kept): void {
    const { member, onError } = this.#parts;
    this.#kept = kept;
    member?.store.writeKept(kept).catch(reportUnless(onError, 'storing what documents are kept', 'STOPPED'));
  }
}

/**
 * Reads the counters of one `Y.Doc`. It keeps their sums, and reads again only the sheets that have changed since it
 * was last asked. The sums are exact, so their order does not matter, and all copies have the same.
 */
import type * as Y from 'yjs';
import { addCount } from '../../../base/collections/maps.ts';
import { type Checkpoint, isTally, leadingCheckpoints } from './checkpoint.ts';

/** The name of the array that holds all checkpoints and sheets. */
export const rootName = 'quorate:counters';

/** Its first entry is its writer, and the others are tallies. */
export type Sheet = Y.Array<unknown>;

export class Totals {
  readonly root: Y.Array<unknown>;
  /** The `Y.Array` of the document's own build of Yjs. */
  readonly Sheet: new () => Sheet;
  /** The entries that are in the sums, by their sheet or checkpoint. */
  readonly #counted = new Map<Sheet | Checkpoint, readonly unknown[]>();
  readonly #sums = new Map<string, bigint>();
  /** The number of tallies of each counter. */
  readonly #tallies = new Map<string, number>();
  /** The sheets that have changed, and the root if it has. */
  readonly #stale = new Set<Y.Array<unknown>>();
  #leading = new Map<string, Checkpoint>();

  constructor(doc: Y.Doc) {
    this.root = doc.getArray(rootName);
    this.Sheet = this.root.constructor as new () => Sheet;
    this.#stale.add(this.root);
    // This event precedes all observers, so those of any type read the new values.
    doc.on('beforeObserverCalls', ({ changed }) => {
      for (const type of changed.keys()) if (type instanceof this.Sheet) this.noteChange(type);
    });
  }

  /** Yjs reports a change only when its transaction ends. Call this to read it sooner. */
  noteChange(array: Y.Array<unknown>): void {
    if (array === this.root || this.#counted.has(array)) this.#stale.add(array);
  }

  sumOf(counter: string): bigint {
    this.#refresh();
    return this.#sums.get(counter) ?? 0n;
  }

  names(): string[] {
    this.#refresh();
    return [...this.#tallies.keys()];
  }

  checkpointOf(writer: string): Checkpoint | undefined {
    this.#refresh();
    return this.#leading.get(writer);
  }

  /** Returns undefined if the sheet is no longer in the document. */
  entriesOf(sheet: Sheet): readonly unknown[] | undefined {
    this.#refresh();
    return this.#counted.get(sheet);
  }

  sheets(): Sheet[] {
    this.#refresh();
    return [...this.#counted.keys()].filter((source) => source instanceof this.Sheet);
  }

  #refresh(): void {
    if (this.#stale.delete(this.root)) this.#readRoot();
    for (const sheet of this.#stale) this.#count(sheet, sheet.toArray());
    this.#stale.clear();
  }

  #readRoot(): void {
    const entries = this.root.toArray();
    const sheets = entries.filter((entry) => entry instanceof this.Sheet);
    this.#leading = leadingCheckpoints(entries);
    const sources = new Set([...sheets, ...this.#leading.values()]);
    for (const source of this.#counted.keys()) {
      if (sources.has(source)) continue;
      this.#count(source, []);
      this.#counted.delete(source);
      if (source instanceof this.Sheet) this.#stale.delete(source);
    }
    for (const checkpoint of this.#leading.values()) {
      if (!this.#counted.has(checkpoint)) this.#count(checkpoint, checkpoint.tallies);
    }
    for (const sheet of sheets) if (!this.#counted.has(sheet)) this.#stale.add(sheet);
  }

  /** Replaces the entries of a source. An add removes one entry and appends one, so only those two are summed. */
  #count(source: Sheet | Checkpoint, entries: readonly unknown[]): void {
    let kept = 0;
    for (const entry of this.#counted.get(source) ?? []) {
      if (kept < entries.length && entry === entries[kept]) kept += 1;
      else this.#add(entry, -1);
    }
    for (const entry of entries.slice(kept)) this.#add(entry, 1);
    this.#counted.set(source, entries);
  }

  #add(entry: unknown, sign: 1 | -1): void {
    if (!isTally(entry)) return;
    const [counter, amount] = entry;
    if (addCount(this.#tallies, counter, sign) === 0) this.#sums.delete(counter);
    else this.#sums.set(counter, (this.#sums.get(counter) ?? 0n) + BigInt(sign * amount));
  }
}

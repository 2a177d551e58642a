/** Writes the counters of a document: it chooses the sheet of each `Y.Doc`, and adds to it. */
import * as Y from 'yjs';
import { isCheckpoint, isTally, nextCheckpoint, type Tally } from './checkpoint.ts';
import type { Sheet, Totals } from './totals.ts';

/** A sheet is written only while its writer's checkpoint stays at `level`, so its last add is long before its fold. */
interface Held {
  readonly sheet: Sheet;
  readonly level: number;
}

/** A sheet whose `Y.Doc` was destroyed. A copy with all changes of `client` before `clock` has its tallies. */
interface Free {
  readonly id: string;
  readonly level: number;
  readonly client: number;
  readonly clock: number;
}

/** The id of the change that has inserted a sheet. */
function idOf(sheet: Sheet): string {
  const { client, clock } = (sheet._item as Y.Item).id;
  return `${client}:${clock}`;
}

/**
 * One start of a writer in one document, such as one run of a node. Its `Y.Doc`s hand their sheets on, so opening the
 * document again needs neither a sheet nor a checkpoint. Losing this object only makes for another start.
 */
export class CounterWriter {
  readonly #id: string;
  readonly #held = new WeakMap<Y.Doc, Held>();
  #free: Free[] = [];
  #hasStarted = false;

  /** `id` stays the same across starts. Writers that may be apart for long must not share one. */
  constructor(id: string) {
    this.#id = id;
  }

  /** Call it within a transaction. */
  add(doc: Y.Doc, totals: Totals, counter: string, amount: number): void {
    if (!this.#hasStarted) this.#writeCheckpoint(totals);
    this.#hasStarted = true;
    const sheet = this.#sheetOf(doc, totals);
    const entries = totals.entriesOf(sheet) ?? [];
    const index = entries.findLastIndex((entry) => isTally(entry) && entry[0] === counter);
    const sum = amount + ((entries[index] as Tally | undefined)?.[1] ?? 0);
    const replaces = index >= 0 && Number.isSafeInteger(sum);
    // Yjs merges the tombstones of neighbours in an array. Those of alternating keys in a map would each stay.
    if (replaces) sheet.delete(index);
    sheet.push([[counter, replaces ? sum : amount]]);
    totals.noteChange(sheet);
  }

  /** Lets another `Y.Doc` go on with the sheet of one that is destroyed, and so adds no more. */
  #release(doc: Y.Doc): void {
    const held = this.#held.get(doc) as Held;
    const client = doc.clientID;
    this.#free.push({ id: idOf(held.sheet), level: held.level, client, clock: Y.getState(doc.store, client) });
  }

  #sheetOf(doc: Y.Doc, totals: Totals): Sheet {
    const level = totals.checkpointOf(this.#id)?.level ?? 0;
    const held = this.#held.get(doc);
    if (held?.level === level && totals.entriesOf(held.sheet) !== undefined) return held.sheet;
    const sheet = this.#takeFree(doc, totals, level) ?? this.#newSheet(totals);
    if (held === undefined) doc.on('destroy', () => this.#release(doc));
    this.#held.set(doc, { sheet, level });
    return sheet;
  }

  #takeFree(doc: Y.Doc, totals: Totals, level: number): Sheet | undefined {
    const taken = this.#free.find((free) => free.level === level && Y.getState(doc.store, free.client) >= free.clock);
    this.#free = this.#free.filter((free) => free !== taken && free.level >= level);
    return taken && totals.sheets().find((sheet) => idOf(sheet) === taken.id);
  }

  #newSheet(totals: Totals): Sheet {
    const sheet = new totals.Sheet();
    sheet.push([this.#id]);
    totals.root.push([sheet]);
    totals.noteChange(totals.root);
    return sheet;
  }

  #writeCheckpoint(totals: Totals): void {
    const { root } = totals;
    const own = totals.sheets().filter((sheet) => sheet.get(0) === this.#id);
    const sheets = new Map(own.map((sheet) => [idOf(sheet), sheet.toArray()]));
    const { checkpoint, folded } = nextCheckpoint(this.#id, totals.checkpointOf(this.#id), sheets);
    const isReplaced = (entry: unknown): boolean =>
      entry instanceof totals.Sheet
        ? sheets.has(idOf(entry)) && folded.has(idOf(entry))
        : isCheckpoint(entry) && entry.writer === this.#id;
    // Yjs caches positions, and forgets them too late for an observer of a remote change, which would delete amiss.
    root._searchMarker.length = 0;
    const entries = root.toArray();
    for (let index = entries.length - 1; index >= 0; index--) if (isReplaced(entries[index])) root.delete(index);
    root.push([checkpoint]);
    totals.noteChange(root);
  }
}

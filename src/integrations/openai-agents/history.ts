/**
 * The history of one conversation, as a log of changes in a map.
 *
 * A change is one row, created under the next number with `compareAndSet`. So it appears whole, and all writers agree on
 * the order. Keys sort from the newest row to the oldest, so the last items are read without the others. Rows never
 * change, and are deleted only below a row that begins a new history.
 */
import { randomUUID } from 'node:crypto';
import { QuorateError, type StrongMap } from '../../index.ts';
import { digest, inBatches, scan } from '../rows.ts';

/** The end of a history: the first `count` items of a row, or all of them. Row 0 is the empty history. */
interface End {
  readonly row: number;
  readonly count?: number;
}

/** The digests of a transaction's id, and of what it does. */
export interface Operation {
  readonly id: string;
  readonly content: string;
}

/** A change that depends on the history. */
export interface Revision {
  /** `replace` gets the whole history, and `add` none of it. */
  readonly kind: 'add' | 'replace';
  readonly operation?: Operation;
  /** Returns the items of the row, or undefined if none is needed. `earlier` is the operation with the same id. */
  readonly decide: (items: unknown[], earlier: Operation | undefined) => Promise<readonly unknown[] | undefined>;
}

type Change =
  | {
      readonly kind: 'add' | 'replace';
      readonly items: readonly unknown[];
      /** A `replace` that continues the history. The rows below stay, so that a late writer finds its number taken. */
      readonly isRevision?: boolean;
      readonly operation?: Operation;
    }
  | { readonly kind: 'pop'; readonly end: End };

export type Row = Change & { readonly id: string };

/** Makes a change safe to repeat: it is not made again if a row after `since` has this `id`. */
export interface Once {
  readonly id: string;
  readonly since: number;
}

const lastNumber = 36 ** 9 - 1;
/** A reader passes this many popped rows rather than begin another read. */
const maxSkipped = 16;

const beginsHistory = (change: Change): boolean => change.kind === 'replace' && change.isRevision !== true;

export class History {
  /** The start of all keys of this history. */
  readonly prefix: string;
  readonly #map: StrongMap<Row>;

  constructor(map: StrongMap<Row>, id: string) {
    this.#map = map;
    this.prefix = `${digest(id)}/`;
  }

  /** Returns the last `limit` items, and the number of the newest row. */
  async read(limit: number): Promise<{ readonly items: unknown[]; readonly newest: number }> {
    for (let newest = await this.#newest(); ; newest = await this.#afterLoss(newest)) {
      const found = await this.#below(newest, limit);
      if (found !== undefined) return { items: found.map(({ item }) => item).reverse(), newest };
    }
  }

  /** Returns the number of the new row. */
  async write(kind: 'add' | 'replace', items: readonly unknown[], once?: Once): Promise<number> {
    const id = once?.id ?? randomUUID();
    let last = await this.#newest();
    let made = await this.#find(once, last);
    while (made === undefined) if (await this.#create(++last, { kind, items, id })) made = last;
    if (kind === 'replace') await this.#deleteBelow(made);
    return made;
  }

  /** Decides again if another writer came first. Returns the number of the newest row. */
  async revise({ kind, operation, decide }: Revision, once?: Once): Promise<number> {
    const id = once?.id ?? randomUUID();
    for (;;) {
      const { items: before, newest } = await this.read(kind === 'add' ? 0 : Number.POSITIVE_INFINITY);
      if ((await this.#find(once, newest)) !== undefined) return newest;
      const items = await decide(before, operation && (await this.#operation(operation.id, newest)));
      if (items === undefined) return newest;
      const row = { kind, items, id, isRevision: true, ...(operation && { operation }) };
      if (await this.#create(newest + 1, row)) return newest + 1;
    }
  }

  async pop(once?: Once): Promise<unknown> {
    const id = once?.id ?? randomUUID();
    let last = await this.#newest();
    const made = await this.#find(once, last);
    if (made !== undefined) return (await this.#below(made - 1, 1))?.[0]?.item;
    for (;;) {
      const found = await this.#below(last, 2);
      if (found === undefined) {
        last = await this.#afterLoss(last);
        continue;
      }
      const [top, next] = found;
      if (top === undefined) return undefined;
      const isMade = await this.#create(++last, { kind: 'pop', end: next?.end ?? { row: 0 }, id });
      // The number may have been free only because its row was deleted, and that row may have popped the same item.
      if (isMade && !(await this.#isReplacedAfter(last))) return top.item;
      last = await this.#newest();
    }
  }

  #keyOf(row: number): string {
    return this.prefix + (lastNumber - row).toString(36).padStart(9, '0');
  }

  #numberOf(key: string): number {
    return lastNumber - Number.parseInt(key.slice(this.prefix.length), 36);
  }

  async #newest(): Promise<number> {
    for await (const { key } of this.#map.entries({ prefix: this.prefix, limit: 1, largeValues: false })) {
      return this.#numberOf(key);
    }
    return 0;
  }

  async #create(number: number, row: Row): Promise<boolean> {
    const swap = await this.#map.compareAndSet(this.#keyOf(number), 0, row);
    // A former owner of the run may have made the same change.
    return swap.ok || swap.value?.id === row.id;
  }

  async *#rowsFrom(row: number): AsyncGenerator<readonly [number, Row]> {
    for await (const { key, value } of scan(this.#map, this.prefix, this.#keyOf(row + 1))) {
      yield [this.#numberOf(key), value];
    }
  }

  async #find(once: Once | undefined, newest: number): Promise<number | undefined> {
    if (once === undefined || newest <= once.since) return undefined;
    for await (const [number, { id }] of this.#rowsFrom(newest)) {
      if (id === once.id) return number;
      if (number <= once.since + 1) break;
    }
    return undefined;
  }

  async #operation(id: string, newest: number): Promise<Operation | undefined> {
    for await (const [, row] of this.#rowsFrom(newest)) {
      if (row.kind !== 'pop' && row.operation?.id === id) return row.operation;
      if (beginsHistory(row)) break;
    }
    return undefined;
  }

  async #isReplacedAfter(row: number): Promise<boolean> {
    const newest = await this.#newest();
    if (newest <= row) return false;
    for await (const [number, change] of this.#rowsFrom(newest)) {
      if (number <= row) break;
      if (beginsHistory(change)) return true;
    }
    return false;
  }

  /** Returns up to `limit` items of the history as of this row, newest first. Undefined if a row is missing. */
  async #below(row: number, limit: number): Promise<{ readonly item: unknown; readonly end: End }[] | undefined> {
    const found: { item: unknown; end: End }[] = [];
    let end: End = { row };
    let rows = this.#rowsFrom(row);
    while (end.row > 0 && found.length < limit) {
      const next = await rows.next();
      if (next.done || next.value[0] < end.row) return undefined;
      const [number, change] = next.value;
      if (number > end.row) continue;
      if (change.kind === 'pop') {
        end = change.end;
        if (number - end.row > maxSkipped) rows = this.#rowsFrom(end.row);
        continue;
      }
      for (let count = end.count ?? change.items.length; count > 0 && found.length < limit; count--) {
        found.push({ item: change.items[count - 1], end: { row: number, count } });
      }
      end = { row: change.kind === 'replace' ? 0 : number - 1 };
    }
    return found;
  }

  /** A row is missing, so the history must have been replaced meanwhile. Returns the newest row. */
  async #afterLoss(read: number): Promise<number> {
    const newest = await this.#newest();
    if (newest !== read) return newest;
    const text = `Entries of a session are missing from the map '${this.#map.name}'. Call clearSession, and leave that map to MeshSession.`;
    throw new QuorateError('NOT_FOUND', text, { prefix: this.prefix });
  }

  async #deleteBelow(row: number): Promise<void> {
    const older = this.#map.entries({ prefix: this.prefix, after: this.#keyOf(row), largeValues: false });
    for await (const batch of inBatches(older)) await Promise.all(batch.map(({ key }) => this.#map.delete(key)));
  }
}

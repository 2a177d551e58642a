/**
 * The offset of one reader in a stream, and the entries that it has fetched. Pure: `feed.ts` gives it events and pages.
 *
 * Invariants:
 * - It takes only the entry that follows the last one, by number and by stamp. So lost, late and repeated events do no
 *   harm, nor do those of a mesh that was restored.
 * - Only a page, which is linearizable, tells which stream has the name, or that something is gone.
 * - Its memory is bounded. It drops the events that do not fit, and asks for a page when the reader has caught up.
 */
import { type Batch, type Caller, type Page, type ReadRequest, stampOf, type Update } from './commands.ts';
import { gone, removed, rolledBack } from './errors.ts';
import { formatOffset, type Offset } from './offsets.ts';
import { sizeOf } from './queries.ts';

/** Events are dropped while a cursor holds this much. */
export const maxCursorBytes = 128 * 1024;
/** The memory of an entry, besides its bytes. */
const entryBytes = 200;

export interface Fetched {
  readonly position: number;
  readonly stamp: number | undefined;
  readonly at: number;
  readonly entry: Batch[1][number];
  readonly caller?: Caller;
}

const weightOf = ([, entries]: Batch): number => entries.reduce((sum, entry) => sum + entryBytes + sizeOf(entry), 0);

export class Cursor {
  readonly name: string;
  /** Undefined until a page has shown the stream. */
  found: Pick<Page, 'id' | 'isTopic' | 'after' | 'last' | 'stamp'> | undefined;
  /** A page has shown that there was no such stream, and the reader has no offset that says otherwise. */
  wasMissing = false;
  /** The highest entry that is known to exist. */
  last = 0;
  #from: Offset | Exclude<ReadRequest[1], number>;
  /** The last entry that was fetched. */
  #position = 0;
  #stamp: number | undefined;
  /** What it knew when it last asked. Events may move it on before the page comes. */
  #asked: { readonly stamp: number | undefined; readonly last: number } = { stamp: undefined, last: 0 };
  #entries: Fetched[] = [];
  #taken = 0;
  #bytes = 0;
  /** Events that came before the page that they follow. Without them, a reader might never catch up with a writer. */
  #early: Update[] = [];
  #earlyBytes = 0;
  #isInDoubt = true;

  constructor(name: string, from: Offset | Exclude<ReadRequest[1], number>) {
    this.name = name;
    this.#from = from;
  }

  /** True if it needs a page, and the reader has taken all that it holds. */
  get isWanting(): boolean {
    return this.#bytes === 0 && (this.#isInDoubt || this.#position < this.last);
  }

  /** Events may have been lost. */
  doubt(): void {
    this.#isInDoubt = true;
  }

  /** Returns what to ask for. If no page comes, call `doubt`. */
  ask(): ReadRequest {
    this.#isInDoubt = false;
    this.#asked = { stamp: this.#stamp, last: this.last };
    if (this.found !== undefined) return [this.name, this.#position];
    return [this.name, typeof this.#from === 'string' ? this.#from : this.#from.position];
  }

  take(): Fetched | undefined {
    const next = this.#entries[this.#taken];
    if (next === undefined) return undefined;
    this.#bytes -= entryBytes + sizeOf(next.entry);
    if (++this.#taken * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(this.#taken);
      this.#taken = 0;
    }
    return next;
  }

  onUpdate(update: Update): void {
    const [, id, after, batch, stamp] = update;
    const isOwn = id === this.found?.id;
    if (!isOwn || batch === undefined) this.doubt();
    if (batch === undefined) return;
    if (isOwn) this.last = Math.max(this.last, after + batch[1].length);
    if (isOwn && after <= this.#position) {
      if (after === this.#position && stamp === this.#stamp) {
        if (this.#bytes < maxCursorBytes) this.#add(after, batch);
      } else if (after === this.#position || (stampOf(batch) ?? 0) > (this.#stamp ?? 0)) this.doubt();
    } else if (isOwn || this.found === undefined) {
      // The newest are kept, because a page will bring the others.
      if (this.#earlyBytes >= maxCursorBytes) [this.#early, this.#earlyBytes] = [[], 0];
      this.#early.push(update);
      this.#earlyBytes += weightOf(batch);
    }
  }

  /** Throws if the reader cannot go on. */
  onPage(page: Page | undefined): void {
    const from = this.#from;
    const id = this.found?.id ?? (typeof from === 'string' ? undefined : from.id);
    if (id !== undefined && id !== page?.id) throw gone(this.name);
    if (page === undefined) {
      this.wasMissing = true;
      // All of a stream that begins later is new.
      if (from === 'now') this.#from = 'oldest';
      return;
    }
    if (this.found === undefined) this.#begin(page);
    else if (this.#position < page.removed) throw this.#passedBy(page);
    else if (page.last < this.#asked.last) throw rolledBack(this.name, 'ahead');
    else if (page.after >= page.removed && page.stamp !== this.#asked.stamp) throw rolledBack(this.name, 'restored');
    this.last = Math.max(this.last, page.last);
    let { after } = page;
    for (const batch of page.batches) {
      const end = after + batch[1].length;
      const isKnown = after < this.#position && this.#position <= end;
      if (isKnown && stampOf(batch) !== this.#stamp) throw rolledBack(this.name, 'restored');
      this.#add(after, batch);
      after = end;
    }
    const early = this.#early;
    this.#early = [];
    this.#earlyBytes = 0;
    for (const update of early) this.onUpdate(update);
  }

  #begin(page: Page): void {
    const { id, isTopic, after, last, stamp } = page;
    const from = this.#from;
    // A reader that came before the stream is owed its beginning.
    if (after < page.removed || (this.wasMissing && after > 0 && after === page.removed)) throw this.#passedBy(page);
    if (after > last) throw rolledBack(this.name, 'ahead');
    // An offset may lack the stamp, also of an entry that has one.
    const claimed = typeof from === 'string' ? undefined : from.stamp;
    if (claimed !== undefined && claimed !== stamp) throw rolledBack(this.name, 'restored');
    // Behind the end of a stream, the page goes back by one entry. Its stamp is not known, and not needed.
    const isBack = typeof from !== 'string' && after < from.position;
    this.found = { id, isTopic, after, last, stamp: isBack ? undefined : stamp };
    this.#position = after;
    this.#stamp = stamp;
  }

  #passedBy({ id, removed: position, removedStamp: stamp }: Page): Error {
    return removed(this.name, formatOffset({ id, position, stamp }));
  }

  #add(after: number, batch: Batch): void {
    const [time, entries, , at = time, , caller] = batch;
    const stamp = stampOf(batch);
    for (const entry of entries.slice(this.#position - after)) {
      this.#entries.push({ position: ++this.#position, stamp, at, entry, ...(caller && { caller }) });
      this.#stamp = stamp;
      this.#bytes += entryBytes + sizeOf(entry);
    }
  }
}

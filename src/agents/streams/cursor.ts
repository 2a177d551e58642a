/**
 * The place of one reader in a stream, and the entries that it has fetched. Pure: `feed.ts` gives it events and pages.
 *
 * Invariants:
 * - It takes only the entry that follows the last one, so lost, late and repeated events do no harm.
 * - Only a page, which is linearizable, tells which stream has the name, or that something is gone.
 * - Its memory is bounded. It drops the events that do not fit, and asks for a page when the reader has caught up.
 */
import type { Batch, Page, Update, Want } from './commands.ts';
import { ahead, gone, removed } from './errors.ts';
import { offsetOf, type Place } from './offsets.ts';
import { sizeOf } from './queries.ts';

/** Events are dropped while a cursor holds this much. */
export const maxCursorBytes = 128 * 1024;
/** The memory of an entry, besides its bytes. */
const entryBytes = 200;

export interface Fetched {
  readonly position: number;
  readonly at: number;
  readonly entry: Batch[1][number];
}

const weightOf = ([, entries]: Batch): number => entries.reduce((sum, entry) => sum + entryBytes + sizeOf(entry), 0);

export class Cursor {
  readonly name: string;
  /** Undefined until a page has shown the stream. */
  found: Pick<Page, 'id' | 'isTopic' | 'after' | 'last'> | undefined;
  hasPage = false;
  /** The highest entry that is known to exist. */
  last = 0;
  #from: Place | Exclude<Want[1], number>;
  /** The last entry that was fetched. */
  #position = 0;
  #entries: Fetched[] = [];
  #taken = 0;
  #bytes = 0;
  /** Events that came before the page that they follow. Without them, a reader might never catch up with a writer. */
  #early: Update[] = [];
  #earlyBytes = 0;
  #isInDoubt = true;

  constructor(name: string, from: Place | Exclude<Want[1], number>) {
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
  ask(): Want {
    this.#isInDoubt = false;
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
    const [, id, after, batch] = update;
    const isOwn = id === this.found?.id;
    if (!isOwn || batch === undefined) this.doubt();
    if (batch === undefined) return;
    if (isOwn) this.last = Math.max(this.last, after + batch[1].length);
    if (isOwn && after <= this.#position) {
      if (this.#bytes < maxCursorBytes) this.#add(after, batch);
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
    this.hasPage = true;
    if (id !== undefined && id !== page?.id) throw gone(this.name);
    if (page === undefined) {
      // All of a stream that begins later is new.
      if (from === 'now') this.#from = 'oldest';
      return;
    }
    if (this.found === undefined) {
      if (page.after > page.last) throw ahead(this.name);
      this.found = { id: page.id, isTopic: page.isTopic, after: page.after, last: page.last };
      this.#position = page.after;
    }
    if (this.#position < page.removed) throw removed(this.name, offsetOf(page.id, page.removed));
    this.last = Math.max(this.last, page.last);
    let { after } = page;
    for (const batch of page.batches) {
      this.#add(after, batch);
      after += batch[1].length;
    }
    const early = this.#early;
    [this.#early, this.#earlyBytes] = [[], 0];
    for (const update of early) this.onUpdate(update);
  }

  #add(after: number, [at, entries]: Batch): void {
    for (const entry of entries.slice(this.#position - after)) {
      this.#entries.push({ position: ++this.#position, at, entry });
      this.#bytes += entryBytes + sizeOf(entry);
    }
  }
}

/**
 * Decides which rating of a trial counts. A receipt is a rating that the base has counted, kept whole so that it can
 * be retracted. Receipts are stored in a ring of pages, of which only the newest is ever rewritten.
 */

import { keepNewest } from '../../../../base/collections/maps.ts';
import { Capacity, type Page } from './codec.ts';
import { compareRatings, type Rated, type TrialEvent } from './events.ts';

export const pageSlots = 40;
/** As many as the pages hold. */
const maxUnsaved = pageSlots * 512;

export const slotOf = (page: Page): number => page.number % pageSlots;

export const isLater = (rating: Rated, other: Rated | undefined): boolean =>
  other === undefined || compareRatings(rating, other) > 0;

/** The ratings that count and are still known one by one, in no order. */
export interface RecentRatings {
  readonly ratings: readonly Rated[];
  /** Ratings that were given before this stamp have left the pages. It is 0 while none has. */
  readonly horizon: number;
}

export class Receipts {
  readonly #pages = new Map<number, Page>();
  readonly #saved = new Map<number, Rated>();
  /** Receipts that no page has yet. */
  readonly #unsaved = new Map<number, Rated>();
  /** The ratings that the base lacks, by id, the latest last. */
  readonly #pending = new Map<number, Rated[]>();
  /** Includes every id that has a pending rating and another one. */
  readonly #contested = new Set<number>();

  latest(id: number): Rated | undefined {
    const pending = this.#pending.get(id)?.at(-1);
    const receipt = this.#receipt(id);
    return pending !== undefined && isLater(pending, receipt) ? pending : receipt;
  }

  /** Leaves out the trials up to `since`. */
  recent(since: number): RecentRatings {
    const ratings: Rated[] = [];
    for (const id of this.#pending.keys()) ratings.push(this.latest(id) as Rated);
    for (const one of this.#unsaved.values()) if (!this.#pending.has(one.id)) ratings.push(one);
    for (const one of this.#saved.values())
      if (!this.#pending.has(one.id) && !this.#unsaved.has(one.id)) ratings.push(one);
    const [oldest] = [...this.#pages.values()].sort((a, b) => a.number - b.number);
    const horizon = oldest?.number ? (oldest.receipts[0]?.ratedAt ?? 0) : 0;
    return { ratings: ratings.filter(({ at }) => at > since), horizon };
  }

  addPending(rating: Rated): void {
    const { id } = rating;
    const all = this.#pending.getOrInsertComputed(id, () => []);
    all.splice(all.findLastIndex((other) => !isLater(other, rating)) + 1, 0, rating);
    if (all.length > 1 || this.#receipt(id) !== undefined) this.#contested.add(id);
  }

  removePending(rating: Rated): void {
    const all = this.#pending.get(rating.id) as Rated[];
    all.splice(all.indexOf(rating), 1);
    if (all.length > 0) return;
    this.#pending.delete(rating.id);
    this.#contested.delete(rating.id);
  }

  addCounted(rating: Rated): void {
    if (!isLater(rating, this.#receipt(rating.id))) return;
    keepNewest(this.#unsaved, rating.id, rating, maxUnsaved);
    if (this.#pending.has(rating.id)) this.#contested.add(rating.id);
  }

  /** Returns the ratings that a later one replaces: those that the base lacks, and those that it has counted. */
  replaced(): { pending: ReadonlySet<TrialEvent>; counted: readonly Rated[] } {
    const pending = new Set<TrialEvent>();
    const counted: Rated[] = [];
    for (const id of this.#contested) {
      const latest = this.latest(id);
      const receipt = this.#receipt(id);
      if (receipt !== undefined && receipt !== latest) counted.push(receipt);
      for (const rating of this.#pending.get(id) ?? []) if (rating !== latest) pending.add(rating);
    }
    return { pending, counted: counted.sort((a, b) => a.id - b.id) };
  }

  /** Replaces the page in a slot. Returns whether that concerns a pending rating. */
  takePage(slot: number, page: Page | undefined): boolean {
    const former = this.#pages.get(slot)?.receipts ?? [];
    const receipts = page?.receipts ?? [];
    if (page === undefined) this.#pages.delete(slot);
    else this.#pages.set(slot, page);
    for (const receipt of former) if (this.#saved.get(receipt.id) === receipt) this.#saved.delete(receipt.id);
    for (const receipt of receipts) {
      const { id } = receipt;
      const unsaved = this.#unsaved.get(id);
      if (unsaved !== undefined && !isLater(unsaved, receipt)) this.#unsaved.delete(id);
      if (isLater(receipt, this.#saved.get(id))) this.#saved.set(id, receipt);
      if (this.#pending.has(id)) this.#contested.add(id);
    }
    return [...former, ...receipts].some(({ id }) => this.#pending.has(id));
  }

  /** Returns the newest page with unsaved receipts added, or the page after it if it is full. */
  nextPage(): Page | undefined {
    if (this.#unsaved.size === 0) return undefined;
    const [newest = { number: 0, receipts: [] }] = [...this.#pages.values()].sort((a, b) => b.number - a.number);
    const filled = this.#fill(newest.receipts);
    if (filled.length > newest.receipts.length) return { number: newest.number, receipts: filled };
    // Only a hostile page can make the number wrap.
    return { number: (newest.number + 1) % Number.MAX_SAFE_INTEGER, receipts: this.#fill([]) };
  }

  #fill(first: readonly Rated[]): Rated[] {
    const capacity = new Capacity();
    const receipts = first.filter((receipt) => capacity.admits(receipt));
    for (const receipt of this.#unsaved.values()) {
      if (!capacity.admits(receipt)) break;
      receipts.push(receipt);
    }
    return receipts;
  }

  #receipt(id: number): Rated | undefined {
    return this.#unsaved.get(id) ?? this.#saved.get(id);
  }
}

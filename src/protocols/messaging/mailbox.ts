/**
 * The bounded queue of one agent, and the count of its running invocations. Pure.
 *
 * Invariants: no item starts beyond `concurrency`, and `queued <= capacity`. No item is queued while a slot is free,
 * unless the mailbox is held. Queued items run in order of arrival.
 */

/** The state that a mailbox stores on its items. An item is in at most one mailbox at a time. */
export interface MailboxItem {
  /** True if the item expired or was cancelled while queued. The mailbox then skips it. */
  withdrawn: boolean;
}

export class Mailbox<Item extends MailboxItem> {
  readonly capacity: number;
  /** While true, no item starts running. */
  isHeld = false;
  #concurrency: number;
  #waiting: Item[] = [];
  #first = 0;
  #queued = 0;
  #running = 0;

  constructor(concurrency: number, capacity: number) {
    this.#concurrency = concurrency;
    this.capacity = capacity;
  }

  get concurrency(): number {
    return this.#concurrency;
  }

  /** Changes the number of slots. Returns the queued items that run now. */
  resize(concurrency: number): Item[] {
    this.#concurrency = concurrency;
    const started: Item[] = [];
    while (!this.isHeld && this.#queued > 0 && this.#running < concurrency) {
      this.#running += 1;
      started.push(this.finish() as Item);
    }
    return started;
  }

  get running(): number {
    return this.#running;
  }

  /** The number of queued items, excluding withdrawn ones. */
  get queued(): number {
    return this.#queued;
  }

  get idle(): boolean {
    return this.#running === 0 && this.#queued === 0;
  }

  /** Accepts an item, and returns whether it runs now, is queued, or is rejected. */
  tryAdd(item: Item): 'run' | 'wait' | 'full' {
    if (!this.isHeld && this.#running < this.#concurrency) {
      this.#running += 1;
      return 'run';
    }
    if (this.#queued >= this.capacity) return 'full';
    item.withdrawn = false;
    this.#waiting.push(item);
    this.#queued += 1;
    return 'wait';
  }

  /** Records that an invocation has ended. Returns the queued item that takes its slot, if any. */
  finish(): Item | undefined {
    if (this.isHeld || this.#waiting.length === 0 || this.#running > this.#concurrency) {
      this.#running -= 1;
      return undefined;
    }
    while (this.#first < this.#waiting.length) {
      const item = this.#waiting[this.#first] as Item;
      this.#first += 1;
      if (item.withdrawn) continue;
      this.#queued -= 1;
      this.#compact();
      return item;
    }
    this.#compact();
    this.#running -= 1;
    return undefined;
  }

  /** Cancels a queued item. */
  withdraw(item: Item): void {
    if (item.withdrawn) return;
    item.withdrawn = true;
    this.#queued -= 1;
    // Withdrawn items are removed lazily, unless they outnumber the live ones.
    if (this.#waiting.length - this.#first > 2 * this.#queued + 32) {
      this.#waiting = this.#waiting.slice(this.#first).filter((waiting) => !waiting.withdrawn);
      this.#first = 0;
    }
  }

  /** Empties the queue, and returns the queued items in order. */
  clear(): Item[] {
    const waiting = this.#waiting.slice(this.#first).filter((item) => !item.withdrawn);
    this.#waiting = [];
    this.#first = 0;
    this.#queued = 0;
    for (const item of waiting) item.withdrawn = true;
    return waiting;
  }

  /** Discards the consumed front of the array occasionally, because removing items one by one takes linear time. */
  #compact(): void {
    if (this.#first === this.#waiting.length) {
      this.#waiting.length = 0;
      this.#first = 0;
    } else if (this.#first > 64 && this.#first * 2 > this.#waiting.length) {
      this.#waiting = this.#waiting.slice(this.#first);
      this.#first = 0;
    }
  }
}

/**
 * A stream that a policy must admit, and whose outcome is reported to that policy. It opens when the first item is
 * requested. Until that item arrives, the message may still be redirected to another agent.
 */
import { whenSettled } from '../../base/catching.ts';
import type { AgentId } from '../../base/value.ts';
import type { AttemptEnd } from './call-policy.ts';
import { notDelivered, unknownOutcome } from './outcome.ts';

/** A stream whose first item, or end, has arrived. */
export interface OpenedStream<Item> {
  readonly items: AsyncIterator<Item>;
  readonly first: IteratorResult<Item>;
  readonly end: AttemptEnd | undefined;
}

export class GuardedStream<Item> implements AsyncIterator<Item> {
  readonly #open: (opening: GuardedStream<Item>) => Promise<OpenedStream<Item>>;
  #last: Promise<unknown> = Promise.resolve();
  /** The iterator of the current attempt. */
  #items: AsyncIterator<Item> | undefined;
  #opened: OpenedStream<Item> | undefined;
  #left = false;
  #over = false;

  constructor(open: (opening: GuardedStream<Item>) => Promise<OpenedStream<Item>>) {
    this.#open = open;
  }

  next(): Promise<IteratorResult<Item>> {
    const step = this.#last.then(() => this.#step());
    this.#last = whenSettled(step);
    return step;
  }

  async return(): Promise<IteratorResult<Item>> {
    const opened = this.#opened;
    this.#left = true;
    if (opened !== undefined && !this.#over) {
      this.#over = true;
      // The stream has produced an item, so stopping early counts as success.
      opened.end?.(undefined);
    }
    await this.#items?.return?.();
    return { done: true, value: undefined };
  }

  /** Lets an attempt open the stream and wait for its first item. */
  async first(
    open: () => AsyncIterator<Item>,
    agent: AgentId,
    end: AttemptEnd | undefined,
  ): Promise<OpenedStream<Item>> {
    if (this.#left) throw notDelivered(agent, 'cancelled');
    const items = open();
    this.#items = items;
    const first = await items.next();
    // The reader stopped before the first item arrived, so it is unknown what the handler has done.
    if (this.#left) throw unknownOutcome(agent, 'cancelled');
    return { items, first, end };
  }

  async #step(): Promise<IteratorResult<Item>> {
    if (this.#left || this.#over) return { done: true, value: undefined };
    if (this.#opened === undefined) {
      const opened = await this.#opening();
      return opened === undefined ? { done: true, value: undefined } : this.#took(opened, opened.first);
    }
    const opened = this.#opened;
    try {
      return this.#took(opened, await opened.items.next());
    } catch (error) {
      this.#ended(opened, error);
      throw error;
    }
  }

  async #opening(): Promise<OpenedStream<Item> | undefined> {
    try {
      this.#opened = await this.#open(this);
      return this.#opened;
    } catch (error) {
      this.#over = true;
      if (this.#left) return undefined;
      throw error;
    }
  }

  #took(opened: OpenedStream<Item>, result: IteratorResult<Item>): IteratorResult<Item> {
    if (result.done === true) this.#ended(opened, undefined);
    return result;
  }

  #ended(opened: OpenedStream<Item>, error: unknown): void {
    if (this.#over) return;
    this.#over = true;
    opened.end?.(error);
  }
}

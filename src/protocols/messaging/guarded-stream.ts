/**
 * A stream that a policy must admit, and whose outcome is reported to that policy. It opens when the first item is
 * requested. Until that item arrives, the message may still be redirected to another agent.
 */
import { whenSettled } from '../../base/catching.ts';
import type { AgentId } from '../../base/value.ts';
import type { AttemptEnd } from './call-policy.ts';
import { notDelivered, unknownOutcome } from './outcome.ts';

/** Makes attempts until one has the stream's first item, or its end. */
type Open<Item> = (opening: GuardedStream<Item>) => Promise<IteratorResult<Item>>;

export class GuardedStream<Item> implements AsyncIterator<Item> {
  readonly #open: Open<Item>;
  #last: Promise<unknown> = Promise.resolve();
  /** The iterator of the current attempt. */
  #items: AsyncIterator<Item> | undefined;
  /** The policy's callback is set once the first item has arrived. The router reports an attempt that fails earlier. */
  #end: AttemptEnd | undefined;
  #over = false;

  constructor(open: Open<Item>) {
    this.#open = open;
  }

  next(): Promise<IteratorResult<Item>> {
    const step = this.#last.then(() => this.#step());
    this.#last = whenSettled(step);
    return step;
  }

  async return(): Promise<IteratorResult<Item>> {
    // Once the stream has produced an item, stopping early counts as success.
    this.#finish(undefined);
    await this.#items?.return?.();
    return { done: true, value: undefined };
  }

  /** Lets an attempt open the stream and wait for its first item. */
  async first(
    open: () => AsyncIterator<Item>,
    agent: AgentId,
    end: AttemptEnd | undefined,
  ): Promise<IteratorResult<Item>> {
    if (this.#over) throw notDelivered(agent, 'cancelled');
    this.#items = open();
    const first = await this.#items.next();
    // The reader stopped before the first item arrived, so it is unknown what the handler has done.
    if (this.#over) throw unknownOutcome(agent, 'cancelled');
    this.#end = end;
    return first;
  }

  async #step(): Promise<IteratorResult<Item>> {
    if (this.#over) return { done: true, value: undefined };
    const items = this.#items;
    try {
      const result = await (items === undefined ? this.#open(this) : items.next());
      if (result.done === true) this.#finish(undefined);
      return result;
    } catch (error) {
      // A reader that has left does not hear that the stream could not be opened.
      if (items === undefined && this.#over) return { done: true, value: undefined };
      this.#finish(error);
      throw error;
    }
  }

  #finish(error: unknown): void {
    if (this.#over) return;
    this.#over = true;
    this.#end?.(error);
  }
}

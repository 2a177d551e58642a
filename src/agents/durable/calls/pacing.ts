/**
 * Keeps an agent from storing calls faster than it finishes them, while its node has a backlog. Storing would otherwise
 * take most of the node, for callers who wait for the results anyway. A call that is stored when its agent is free also
 * begins with the answer, and needs no read.
 *
 * A pause lasts a few commits at most, so no call depends on the end of another to be stored.
 */
import type { Clock } from '../../../base/runtime/clock.ts';
import { within } from '../../../base/runtime/waiting.ts';

/** Enough for an action of a few short steps. */
const commitsPerPause = 8;

export class Pacing {
  readonly #clock: Pick<Clock, 'after'>;
  /** The run that was stored last, until it is over. */
  #last: { readonly id: string; readonly commitMs: number; over?: PromiseWithResolvers<void> } | undefined;
  #running: string | undefined;
  /** A run that has outlasted a pause. It waits for something other than this node, so further pauses gain nothing. */
  #slow: string | undefined;

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock;
  }

  onStored(id: string, commitMs: number): void {
    this.#last?.over?.resolve();
    this.#last = { id, commitMs };
  }

  onBegun(id: string): void {
    this.#running = id;
  }

  onOver(id: string): void {
    if (this.#running === id) this.#running = undefined;
    if (this.#last?.id !== id) return;
    this.#last.over?.resolve();
    this.#last = undefined;
  }

  /** Resolves when the next call should be stored. */
  async pause(): Promise<void> {
    const [last, running] = [this.#last, this.#running];
    if (last === undefined || (running !== undefined && running === this.#slow)) return;
    last.over ??= Promise.withResolvers();
    await within(this.#clock, commitsPerPause * last.commitMs, last.over.promise);
    this.#slow = running;
  }
}

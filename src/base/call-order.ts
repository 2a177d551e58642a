/**
 * Keeps one caller's calls to one agent in order, although any of them may have to be sent again.
 *
 * Each call has a *place* in its lane until it ends. It may be sent while the call before it is on its way, so calls are
 * pipelined. A lost connection returns them all, and they leave again from the first one on, as in go-back-N.
 */

import { addCount, keepNewest } from './collections/maps.ts';
import { isQuorateError, QuorateError } from './errors.ts';

/** The `reason` of the `NOT_DELIVERED` that refuses a call because the one before it has not been taken. */
export const outOfTurn = 'out-of-turn';

/** Returns the name by which the next call names this one, in the field `after` of `agents/call`. */
export const nameOfCall = (method = '', key = ''): string => `${method} ${key}`;

interface Lane {
  last: Place | undefined;
  /** The highest number of a place that has been sent. */
  highestSent: number;
  readonly close: () => void;
}

export class Place {
  /** See `nameOfCall`. */
  readonly name: string | undefined;
  previous: Place | undefined;
  /** Called a moment after the call may have become due, or the first. */
  onChange: (() => void) | undefined;
  readonly #number: number;
  #lane: Lane | undefined;
  #next: Place | undefined;
  #isSent = false;

  constructor(lane: Lane, name: string | undefined) {
    this.name = name;
    this.#lane = lane;
    this.previous = lane.last;
    this.#number = (lane.last === undefined ? 0 : Math.max(lane.last.#number, lane.highestSent)) + 1;
    if (lane.last !== undefined) lane.last.#next = this;
    lane.last = this;
  }

  /** Whether the call may be sent. */
  get isDue(): boolean {
    return this.previous === undefined || this.previous.#isSent;
  }

  get isFirst(): boolean {
    return this.previous === undefined;
  }

  /** Whether a later call has been sent. */
  get isFollowed(): boolean {
    return this.#lane !== undefined && this.#lane.highestSent > this.#number;
  }

  onSent(): void {
    if (this.#lane === undefined) return;
    this.#isSent = true;
    this.#lane.highestSent = Math.max(this.#lane.highestSent, this.#number);
    this.#tellNext();
  }

  /** Call it as soon as an attempt has failed. */
  onReturned(): void {
    this.#isSent = false;
  }

  /** Resolves when the call is due or the first, or the signal aborts. */
  until(state: 'isDue' | 'isFirst', signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const look = (): void => {
        if (!this[state] && !signal?.aborted) return;
        this.onChange = undefined;
        signal?.removeEventListener('abort', look);
        resolve();
      };
      this.onChange = look;
      signal?.addEventListener('abort', look);
      look();
    });
  }

  /** Call it when the call has ended or is stored. It then holds up no other, and no other holds it up. */
  leave(): void {
    const lane = this.#lane;
    if (lane === undefined) return;
    const { previous } = this;
    if (previous !== undefined) previous.#next = this.#next;
    if (this.#next === undefined) lane.last = previous;
    else this.#next.previous = previous;
    if (lane.last === undefined) lane.close();
    this.#tellNext();
    this.#lane = undefined;
    this.#next = undefined;
    this.previous = undefined;
  }

  /** A direct call would recurse through the whole lane. */
  #tellNext(): void {
    const next = this.#next;
    if (next?.onChange !== undefined) queueMicrotask(() => next.onChange?.());
  }
}

export class CallOrder {
  /** A lane exists only while it has a place. */
  readonly #lanes = new Map<string, Lane>();

  /** Returns a place at the end of the lane. */
  join(id: string, name?: string): Place {
    const lane = this.#lanes.get(id) ?? { last: undefined, highestSent: 0, close: () => this.#lanes.delete(id) };
    this.#lanes.set(id, lane);
    return new Place(lane, name);
  }
}

/** A sender names a call until the answer reaches it. So many answered calls are remembered for that. */
const maxAnswered = 4_096;

/**
 * The receiving side of a hop that can reorder or refuse single calls. It refuses a call unless the one that it names as
 * `after` has been taken. To forget a call is safe, since that only makes the next one wait for its end.
 */
export class CallTurns {
  readonly #open = new Map<string, number>();
  readonly #answered = new Map<string, true>();

  /** Calls `send` at once, or throws `NOT_DELIVERED`. The names must tell callers and agents apart. */
  async take<Reply>(name: string, after: string | undefined, send: () => Promise<Reply>): Promise<Reply> {
    if (after !== undefined && !this.#open.has(after) && !this.#answered.has(after)) {
      const text = "This call was not sent, because the one that it names as 'after' is not here. Send that one first.";
      throw new QuorateError('NOT_DELIVERED', text, { reason: outOfTurn });
    }
    addCount(this.#open, name, 1);
    try {
      const reply = await send();
      keepNewest(this.#answered, name, true, maxAnswered);
      return reply;
    } catch (error) {
      if (isQuorateError(error, 'HANDLER_FAILED')) keepNewest(this.#answered, name, true, maxAnswered);
      throw error;
    } finally {
      addCount(this.#open, name, -1);
    }
  }
}

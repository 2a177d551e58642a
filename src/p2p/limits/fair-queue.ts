/**
 * Decides which stream of a full connection sends next: weighted fair queueing (Demers, Keshav and Shenker, 1989). Pure.
 *
 * Intuition. Virtual time counts the bytes that each waiting stream would have sent, if all sent at once. The stream
 * whose next piece would be complete first has the turn. So a small frame goes ahead of bulk, and bulk is shared evenly.
 * A stream that has sent less than its share need not wait for a turn at all, if it has little to send.
 *
 * Invariants. Every turn advances virtual time, so no stream starves. Between two turns, a stream sends at most
 * `leadBytes` times its weight out of turn.
 */

/** The share of an urgent stream, as a multiple of that of another. */
const urgentWeight = 16;
/** How far a stream may run ahead of its share. With the weight of an urgent stream, that is dozens of votes. */
const leadBytes = 512;

export interface Flow {
  readonly isUrgent: boolean;
}

const weightOf = ({ isUrgent }: Flow): number => (isUrgent ? urgentWeight : 1);

export class FairQueue<F extends Flow> {
  /** The bytes that each waiting flow wants to send. */
  readonly #waiting = new Map<F, number>();
  /** The virtual time up to which each flow has had its share. */
  readonly #servedTo = new WeakMap<F, number>();
  #now = 0;
  #latest = 0;

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /** Returns true if the flow may send these bytes out of turn. Otherwise it waits for `next`. */
  ask(flow: F, bytes: number): boolean {
    if (!this.#waiting.has(flow)) {
      // A flow saves nothing up while it is idle.
      this.#servedTo.set(flow, Math.max(this.#servedTo.get(flow) ?? 0, this.#now));
      if (this.#endOf(flow, bytes) <= this.#now + leadBytes) {
        this.#charge(flow, bytes);
        return true;
      }
    }
    this.#waiting.set(flow, bytes);
    return false;
  }

  /** Returns the flow whose turn it is, and how much it may send. It must ask again for the rest. */
  next(stepBytes: number): { readonly flow: F; readonly bytes: number } | undefined {
    let first: { readonly flow: F; readonly bytes: number; readonly end: number } | undefined;
    let weights = 0;
    for (const [flow, wanted] of this.#waiting) {
      const bytes = Math.min(wanted, stepBytes);
      const end = this.#endOf(flow, bytes);
      if (first === undefined || end < first.end) first = { flow, bytes, end };
      weights += weightOf(flow);
    }
    if (first === undefined) return undefined;
    this.#waiting.delete(first.flow);
    this.#charge(first.flow, first.bytes);
    // When nobody else waits, nobody is owed anything.
    this.#now = this.isEmpty ? this.#latest : this.#now + first.bytes / weights;
    return first;
  }

  remove(flow: F): void {
    this.#waiting.delete(flow);
  }

  #endOf(flow: F, bytes: number): number {
    return (this.#servedTo.get(flow) ?? 0) + bytes / weightOf(flow);
  }

  #charge(flow: F, bytes: number): void {
    const end = this.#endOf(flow, bytes);
    this.#servedTo.set(flow, end);
    this.#latest = Math.max(this.#latest, this.#now, end);
  }
}

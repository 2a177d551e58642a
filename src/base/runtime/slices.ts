/**
 * Shares the processor among running work in round robin, a slice in each turn of the event loop.
 *
 * A turn otherwise does all that has become ready during the one before, so under overload each is longer than the
 * last. The renewal of a lease needs several turns, and a living node would lose all that it holds.
 */

interface Share {
  /** A slice is as long as the rest of its turn, within these bounds. So other code cannot starve the work. */
  readonly shortestMs: number;
  readonly longestMs: number;
  /** So many pieces pass before a turn is timed, which makes a light load free. */
  readonly untimed: number;
}

/** What each sort of work may take of one turn. The shares are apart, so that a crowd of one sort cannot stall another. */
export const turnBudget = {
  /** The tokens of models, and the starts of agents. */
  agents: { shortestMs: 20, longestMs: 200, untimed: 32 },
  /** Hashing, reading and checking large data. A commit takes several turns, so this share is small. */
  bulk: { shortestMs: 3, longestMs: 12, untimed: 0 },
  /** The requests of peers that have had their fair share (`deferred-requests.ts`). Load does not lengthen it. */
  spareMs: 2,
} as const;

const leastQuantumMs = 0.25;
/** A waiter rarely needs less, so a slice has room for no more of them. */
const leastUseMs = 0.05;

/** As much of a `Clock` as sliced work needs. */
export interface WorkClock {
  now(): number;
  /** The time that long computations share (`inSlices`). Without it, as on virtual time, they run at once. */
  readonly bulk?: Slices | undefined;
}

export interface SlicesParts {
  readonly clock: WorkClock;
  /** Like `setImmediate`: I/O comes before the functions of a turn, and microtasks run between them. */
  readonly defer: (run: () => void) => void;
}

export class Slices {
  readonly #parts: SlicesParts;
  readonly #share: Share;
  readonly #waiting: (() => void)[] = [];
  #pieces = 0;
  /** Work may go on until then. Undefined while no turn is timed. */
  #until: number | undefined;

  constructor(parts: SlicesParts, share: Share) {
    this.#parts = parts;
    this.#share = share;
  }

  get waiting(): number {
    return this.#waiting.length;
  }

  /**
   * Returns undefined if a piece of work may be done now, and otherwise a promise of its turn. `costMs` is a guess. It is
   * charged at once, because pieces that one event wakes all ask before any of them has used time.
   */
  next(costMs = leastUseMs): Promise<void> | undefined {
    if (++this.#pieces < this.#share.untimed) return undefined;
    const now = this.#parts.clock.now();
    if (this.#until === undefined) {
      this.#until = now + this.#share.shortestMs;
      this.#parts.defer(() => this.#plan());
    }
    if (now >= this.#until) return new Promise((resolve) => this.#waiting.push(resolve));
    this.#until -= costMs;
    return undefined;
  }

  /** Each waiter gets a deferred call of its own, so that all its microtasks have run when the next looks at the time. */
  #plan(): void {
    const { clock, defer } = this.#parts;
    const { shortestMs, longestMs } = this.#share;
    const count = Math.min(this.#waiting.length, shortestMs / leastUseMs);
    if (count === 0) {
      this.#pieces = 0;
      this.#until = undefined;
      return;
    }
    const plannedAt = clock.now();
    this.#until = plannedAt;
    let endsAt: number | undefined;
    let left = count;
    const serve = (): void => {
      const now = clock.now();
      endsAt ??= now + Math.min(Math.max(shortestMs, now - plannedAt), longestMs);
      if (now >= endsAt) return;
      this.#until = now + Math.max(leastQuantumMs, (endsAt - now) / left--);
      this.#waiting.shift()?.();
    };
    for (let n = 0; n < count; n++) defer(serve);
    defer(() => this.#plan());
  }
}

/** Returns a real clock with a share of its own for long computations. Each node has one, as has each backup or restore. */
export const withBulkShare = <Real extends WorkClock>(clock: Real): Real => ({
  ...clock,
  bulk: new Slices({ clock, defer: (run) => void setImmediate(run) }, turnBudget.bulk),
});

/**
 * A long computation that yields regularly, so that its caller can let the event loop run. It must not depend on state
 * that can change while it is suspended. A step should take well under a millisecond.
 */
export type Sliced<T> = Generator<undefined, T, undefined>;

/** Runs the computation to completion synchronously. */
export function atOnce<T>(work: Sliced<T>): T {
  let step = work.next();
  while (step.done !== true) step = work.next();
  return step.value;
}

/** Runs the computation within the clock's share for bulk. Its first steps may run before this returns. */
export async function inSlices<T>(clock: WorkClock, work: Sliced<T>, signal?: AbortSignal): Promise<T> {
  for (;;) {
    const slice = clock.bulk?.next(0);
    if (slice !== undefined) await slice;
    signal?.throwIfAborted();
    const step = work.next();
    if (step.done === true) return step.value;
  }
}

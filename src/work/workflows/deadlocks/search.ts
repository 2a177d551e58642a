/**
 * The search of a wait-for graph, in the AND-OR model (Knapp, ACM Computing Surveys 19(4), 1987). A waiter is *free* if
 * it can go on once any, all or a number of those that it waits for are free. The others are deadlocked.
 *
 * The graph is spread over nodes and homes, so the search yields each waiter that its driver must read. Those reads see
 * different moments. So it reads a deadlock a second time, and counts only the waits that have lasted.
 *
 * Invariants:
 * - Every waiter in a result was deadlocked at the moment between the two passes.
 * - A waiter that cannot be read, or lies beyond the limit, counts as free.
 */

export interface Waiter {
  /** Identifies the waiter in the graph. */
  readonly key: string;
}

export interface Waiting<W extends Waiter> {
  /** Whether the waiter goes on when any of its waits has ended, when so many have, or only when all have. */
  readonly needs: 'any' | number | 'all';
  readonly on: readonly W[];
  /** Changes whenever the waiter has gone on, even if it then waits for the same again. */
  readonly stamp?: string;
}

export interface Read<W extends Waiter> {
  readonly waiter: W;
  /** The first pass may read an earlier state. The second must read the present one. */
  readonly pass: 'first' | 'second';
}

/** Deadlocked waiters by their keys. Each waits for at least one of them. */
export type Deadlocked<W extends Waiter> = ReadonlyMap<string, Waiting<W> & { readonly waiter: W }>;

/** The driver answers each read, with undefined for a waiter that is free. */
export type Search<W extends Waiter> = Generator<Read<W>, Deadlocked<W> | undefined, Waiting<W> | undefined>;

/** Returns `start` and the deadlocked waiters that it waits for, or undefined if it is free. */
export function* search<W extends Waiter>(start: W, limit: number): Search<W> {
  const first = yield* explore(start, limit);
  return first && (yield* explore(start, limit, first));
}

/** Makes one pass. It stops as soon as `start` is free, which usually takes a single path. */
function* explore<W extends Waiter>(start: W, limit: number, first?: Deadlocked<W>): Search<W> {
  const reduction = new Reduction<W>();
  const unread = [start];
  let readsLeft = limit;
  for (let waiter = unread.pop(); waiter !== undefined; waiter = unread.pop()) {
    if (reduction.has(waiter)) continue;
    const isRead = first?.has(waiter.key) !== false && readsLeft > 0;
    if (isRead) readsLeft -= 1;
    const found = isRead ? yield { waiter, pass: first ? 'second' : 'first' } : undefined;
    const waiting = first ? lasting(first.get(waiter.key), found) : found;
    reduction.add(waiter, waiting);
    if (!reduction.blocked.has(start.key)) return undefined;
    // One free path decides `any`, so that goes deep. One short cycle decides `all`, so that goes wide.
    for (const next of reduction.blocked.get(waiter.key)?.on ?? []) {
      if (waiting?.needs === 'any') unread.push(next);
      else unread.unshift(next);
    }
  }
  return reachable(reduction.blocked, start.key);
}

/** Returns the waits that were open during all the time between two reads. */
function lasting<W extends Waiter>(before?: Waiting<W>, now?: Waiting<W>): Waiting<W> | undefined {
  if (before === undefined || now === undefined || before.stamp !== now.stamp) return undefined;
  const earlier = new Set(before.on.map(({ key }) => key));
  const on = now.on.filter(({ key }) => earlier.has(key));
  const isSame = on.length === now.on.length && on.length === before.on.length && now.needs === before.needs;
  return isSame || (before.needs === 'all' && now.needs === 'all') ? { ...now, on } : undefined;
}

/** Frees waiters as they are read, in time that is linear in the number of waits. */
class Reduction<W extends Waiter> {
  /** The waiters that were read and are not known to be free. Each `lacks` so many free ones to go on. */
  readonly blocked = new Map<string, Waiting<W> & { readonly waiter: W; lacks: number }>();
  readonly #free = new Set<string>();
  readonly #awaitedBy = new Map<string, string[]>();

  has({ key }: W): boolean {
    return this.#free.has(key) || this.blocked.has(key);
  }

  add(waiter: W, waiting: Waiting<W> = { needs: 'all', on: [] }): void {
    const { needs, on } = waiting;
    const open = on.filter(({ key }) => !this.#free.has(key));
    const needed = typeof needs === 'number' ? Math.min(needs, on.length) : { any: 1, all: on.length }[needs];
    const lacks = needed - (on.length - open.length);
    if (open.length === 0 || lacks <= 0) {
      this.#release(waiter.key);
      return;
    }
    this.blocked.set(waiter.key, { ...waiting, waiter, lacks });
    for (const { key } of open) this.#awaitedBy.getOrInsertComputed(key, () => []).push(waiter.key);
  }

  #release(first: string): void {
    const released = [first];
    for (const key of released) {
      this.#free.add(key);
      this.blocked.delete(key);
      for (const other of this.#awaitedBy.get(key) ?? []) {
        const waiting = this.blocked.get(other);
        if (waiting === undefined) continue;
        waiting.lacks -= 1;
        if (waiting.lacks === 0) released.push(other);
      }
    }
  }
}

function reachable<W extends Waiter>(all: Deadlocked<W>, start: string): Deadlocked<W> {
  const keys = new Set([start]);
  for (const key of keys) for (const next of all.get(key)?.on ?? []) keys.add(next.key);
  return new Map(all.entries().filter(([key]) => keys.has(key)));
}

/**
 * Returns a *knot*: waiters that all wait for each other, and for no other deadlocked one. They are the cause, and the
 * others may go on once the knot is cut. A search from any of its members finds the same knot.
 */
export function knotIn<W extends Waiter>(all: Deadlocked<W>): Deadlocked<W> {
  const awaitedBy = new Map<string, string[]>();
  for (const [key, { on }] of all) for (const next of on) awaitedBy.getOrInsertComputed(next.key, () => []).push(key);
  // Each round takes away a waiter with all that wait for it. So the last one waits only for those that wait for it.
  const left = new Set(all.keys());
  let last = '';
  for (last of left) {
    const taken = [last];
    for (const key of taken) {
      if (left.delete(key)) for (const other of awaitedBy.get(key) ?? []) taken.push(other);
    }
  }
  return reachable(all, last);
}

/** Returns a shortest cycle that begins with `start`, or undefined if that lies on none. */
export function cycleThrough<W extends Waiter>(all: Deadlocked<W>, start: W): W[] | undefined {
  const cameFrom = new Map<string, W>();
  const queue = [start];
  for (const waiter of queue) {
    for (const next of all.get(waiter.key)?.on ?? []) {
      if (next.key === start.key) {
        const cycle: W[] = [];
        for (let at: W | undefined = waiter; at !== undefined; at = cameFrom.get(at.key)) cycle.push(at);
        return cycle.reverse();
      }
      if (cameFrom.has(next.key)) continue;
      cameFrom.set(next.key, waiter);
      queue.push(next);
    }
  }
  return undefined;
}

/**
 * Time and randomness enter the library only through these two interfaces, so that the same code runs on
 * real time and on a simulator's virtual time. Only `realClock` and `realRng` touch the real ones.
 */
import { randomBytes } from 'node:crypto';
import type { WorkClock } from './slices.ts';

/** A pending timer. Calling `cancel` after it has fired has no effect. */
export interface Timer {
  cancel(): void;
}

export interface Clock extends WorkClock {
  /** Returns monotonic time in milliseconds. Only differences are meaningful. */
  now(): number;
  /** Returns this machine's wall-clock time in milliseconds since 1970. It may jump forward or backward. */
  wallNow(): number;
  /**
   * Runs `fire` once, at least `delayMs` from now. The timer does not keep the process alive. In a mesh, if `fire`
   * throws or its promise rejects, `FaultBoundary` runs it again.
   */
  after(delayMs: number, fire: () => unknown): Timer;
  /** Keeps virtual time still for work that goes on in the next tick, which a simulation cannot see. */
  readonly hold?: (() => void) | undefined;
  /** Only a simulation has it, which leaps over idle time (`testing/idle-time.ts`). */
  readonly leaps?: Leaps | undefined;
  /** Only a node with `stopWithinMs` has it. Use it through `drainClockOf`. */
  readonly drain?: Pick<Clock, 'now' | 'after'> | undefined;
  /** How long the node has been stopping. Use it through `leftOfStop`. */
  readonly stoppingMs?: (() => number) | undefined;
}

export interface Leaps {
  /** The length of all leaps so far. */
  readonly skippedMs: number;
  /** The length of the leap that is being prepared. Renewals must last that much longer. */
  readonly aheadMs: number | undefined;
  /** Says that the mesh is not idle. */
  noteWork(): void;
  /** Returns the function that leaves again. */
  join(party: LeapParty): () => void;
}

/** A holder of leases, which must outlast a leap, or of deadlines that have no timer, which a leap must not pass. */
export interface LeapParty {
  renew?(): void;
  isRenewing?(): boolean;
  hasRenewed?(since: number): boolean;
  onLeap?(ms: number): void;
  dueInMs?(): number;
}

/** Returns monotonic time without a simulation's leaps. It measures silence and lateness, of which a leap is neither. */
export const steadyNow = (clock: Pick<Clock, 'now' | 'leaps'>): number => clock.now() - (clock.leaps?.skippedMs ?? 0);

/** A latency that is uniformly distributed between two bounds, in milliseconds. */
export interface Latency {
  readonly minMs: number;
  readonly maxMs: number;
}

export interface Rng {
  /** Returns a uniformly distributed number in [0, 1). */
  float(): number;
  /** Returns a uniformly distributed integer in [0, bound). */
  below(bound: number): number;
  /** Returns `length` random bytes. */
  bytes(length: number): Uint8Array;
}

/** Node.js treats any longer timeout as 1 ms. */
const longestTimeoutMs = 2 ** 31 - 1;
/** Node's timers count whole milliseconds, so they fire up to this much too early, and must then be set again. */
const earlyMs = 2;
/** From this delay on, a timer rather fires `earlyMs` late than wakes the process twice. */
const longWaitMs = 100;

export const realClock: Clock = {
  now: () => performance.now(),
  wallNow: () => Date.now(),
  after(delayMs, fire) {
    const due = performance.now() + delayMs;
    const look = (): void => {
      const leftMs = due - performance.now();
      if (leftMs > 0) set(leftMs);
      else fire();
    };
    let timer: NodeJS.Timeout;
    const set = (waitMs: number): void => {
      timer = setTimeout(look, Math.min(waitMs, longestTimeoutMs));
      timer.unref?.(); // In a browser the timer is a number.
    };
    // The delay is negative if the timer became due while the process was paused. Node warns about negative delays.
    set(delayMs >= longWaitMs ? delayMs + earlyMs : Math.max(0, delayMs));
    return { cancel: () => clearTimeout(timer) };
  },
};

/** Calls `run` periodically until the returned function is called. `run` receives how late it is, in milliseconds. */
export function every(
  clock: Pick<Clock, 'now' | 'after' | 'leaps'>,
  periodMs: number,
  run: (lateMs: number) => unknown,
): () => void {
  let timer: Timer;
  const arm = (): void => {
    const dueAt = steadyNow(clock) + periodMs;
    timer = clock.after(periodMs, () => {
      arm();
      return run(Math.max(0, steadyNow(clock) - dueAt));
    });
  };
  arm();
  return () => timer.cancel();
}

/** Resolves after `ms`. Rejects with the reason of `signal` if it aborts first. */
export function pause(clock: Pick<Clock, 'after'>, ms: number, signal?: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const onAbort = (): void => {
      timer.cancel();
      reject(signal?.reason);
    };
    const timer = clock.after(ms, () => {
      signal?.removeEventListener('abort', onAbort);
      resolve();
    });
    signal?.addEventListener('abort', onAbort, { once: true });
  });
}

/** Resolves after `ms`, or as soon as `signal` aborts. */
export function delay(clock: Pick<Clock, 'after'>, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return pause(clock, ms, signal).catch((error: unknown) => {
    if (!signal?.aborted) throw error;
  });
}

export const realRng: Rng = {
  float: () => Math.random(),
  below: (bound) => Math.floor(Math.random() * bound),
  bytes: (length) => new Uint8Array(randomBytes(length)),
};

const poolBytes = 2_048;

/** Returns `realRng` with a stock of bytes of its own. Asking the system costs as much for 16 bytes as for 2,000. */
export function pooledRng(): Rng {
  let pool = new Uint8Array(0);
  const bytes = (length: number): Uint8Array => {
    if (pool.length < length) pool = new Uint8Array(randomBytes(Math.max(length, poolBytes)));
    const taken = pool.slice(0, length);
    pool = pool.fill(0, 0, length).subarray(length);
    return taken;
  };
  return { ...realRng, bytes };
}

/** Returns a seeded generator (sfc32) for simulations and property tests. The same seed gives the same sequence. */
export function seededRng(seed: number): Rng {
  let a = seed >>> 0;
  let b = 0x9e3779b9;
  let c = 0x243f6a88;
  let counter = 1;
  const next = (): number => {
    const t = (((a + b) >>> 0) + counter) >>> 0;
    counter = (counter + 1) >>> 0;
    a = b ^ (b >>> 9);
    b = (c + (c << 3)) >>> 0;
    c = ((c << 21) | (c >>> 11)) >>> 0;
    c = (c + t) >>> 0;
    return t;
  };
  for (let round = 0; round < 12; round++) next();
  const float = (): number => next() / 0x1_0000_0000;
  return {
    float,
    below: (bound) => Math.floor(float() * bound),
    bytes: (length) => new Uint8Array(length).map(next),
  };
}

/** A moment on both clocks. The monotonic one stands still while a virtual machine is suspended. */
export interface Moment {
  readonly now: number;
  readonly wall: number;
}

export const momentOf = (clock: Clock): Moment => ({ now: clock.now(), wall: clock.wallNow() });

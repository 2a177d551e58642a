/**
 * Tracks each reducer's size in a snapshot. No command adds more than a few times its own length to the state.
 * So the command lengths since the last measurement give an upper bound, and the state is measured again only when
 * that bound reaches the limit. These numbers decide whether commands are refused, so they are part of the snapshot.
 */
import { byKey } from '../../../base/collections/sorted.ts';

interface Weight {
  measured: number;
  /** An upper bound on the current size, in bytes. */
  atMost: number;
  at: number;
}

/** Returns the most that a command of this length adds. Its names recur in several records and deadlines. */
export const growthOf = (commandBytes: number): number => 8 * commandBytes + 1_024;
/** A reducer counts as full at this fraction of its limit. Otherwise it would be measured constantly near the limit. */
const fullShare = 15 / 16;
/** The minimum interval between measurements of a full reducer, in milliseconds of agreed time. */
const againMs = 5_000;

export class Fullness {
  readonly #weights = new Map<string, Weight>();

  /** Returns true if the reducer is full. Call it before each of the reducer's commands. */
  isFull(part: string, maxBytes: number, time: number, measure: () => number): boolean {
    const weight = this.#weights.get(part);
    const most = maxBytes * fullShare;
    if (weight === undefined || (weight.measured <= most && weight.atMost <= maxBytes)) return false;
    if (weight.measured <= most || time >= weight.at + againMs) {
      const measured = measure();
      Object.assign(weight, { measured, atMost: measured, at: time });
    }
    return weight.measured > most;
  }

  /** Records that a command added at most this many bytes. */
  grew(part: string, bytes: number): void {
    const weight = this.#weights.get(part);
    if (weight === undefined) this.#weights.set(part, { measured: 0, atMost: bytes, at: 0 });
    else weight.atMost += bytes;
  }

  snapshot(): [part: string, measured: number, atMost: number, at: number][] {
    const sorted = [...this.#weights].sort(byKey);
    return sorted.map(([part, { measured, atMost, at }]) => [part, measured, atMost, at]);
  }

  restore(weights: ReturnType<Fullness['snapshot']>): void {
    this.#weights.clear();
    for (const [part, measured, atMost, at] of weights) this.#weights.set(part, { measured, atMost, at });
  }
}

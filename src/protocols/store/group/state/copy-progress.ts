/**
 * Follows one node's copy of a state that keeps changing. Pure: `now` is monotonic time, in milliseconds.
 *
 * The node copies in rounds (Ongaro's thesis on Raft, section 4.2.1). A round has a fixed goal, the state at its start,
 * so it can end while writes go on. What the node lacks afterwards was written during that round.
 */
import type { Readiness } from './readiness.ts';

/** After a round of this length, a node lacks so little that it can become a validator. */
export const shortRoundMs = 3_000;
/** A round that takes this share of the one before shows that further rounds gain nothing. */
const levelShare = 0.75;
const sampleMs = 1_000;
/** Stores hold more than the state: pages with room, and what was just deleted. */
const storeOverhead = 2;
/** Fewer writes than this hold back no copy. A guess: half a megabit per second. */
const littleBytesPerMs = 64;
/** A copy that neither gains nor ends a round for this long is not held back by the writes. */
const noGainMs = 60_000;

/** `gaining`: it copies at least twice as fast as the group writes, or the group writes little. */
type Pace = 'gaining' | 'outpaced' | 'stuck';

interface Sample {
  readonly at: number;
  readonly copiedBytes: number;
  readonly writtenBytes: number;
}

export class CopyProgress {
  /** The goal of the last round that has ended. */
  held = -1;
  askedAt: number;
  #round: { readonly seq: number; readonly beganAt: number } | undefined;
  #last: { readonly tookMs: number; readonly endedAt: number; readonly hasGained: boolean } | undefined;
  #sample: Sample | undefined;
  #executed = 0;
  #advancedAt: number;
  #isOutpaced = false;

  constructor(now: number) {
    this.askedAt = now;
    this.#advancedAt = now;
  }

  /** Returns the sequence to ask for. Between rounds, it starts the next one. */
  goal(now: number, executed: number): number {
    this.askedAt = now;
    this.#round ??= { seq: executed, beganAt: now };
    return this.#round.seq;
  }

  onAnswer(
    now: number,
    seq: number,
    { isReady, bytes, executed = 0 }: Readiness,
    { stateBytes, writtenBytes }: { readonly stateBytes: number; readonly writtenBytes: number },
  ): void {
    this.#executed = executed;
    if (isReady && this.#round?.seq === seq) {
      const tookMs = now - this.#round.beganAt;
      const hasGained = tookMs < levelShare * (this.#last?.tookMs ?? Number.POSITIVE_INFINITY);
      this.#last = { tookMs, endedAt: now, hasGained };
      this.#round = undefined;
      this.#advancedAt = now;
      this.held = seq;
    }
    const before = this.#sample;
    if (before !== undefined && now < before.at + sampleMs) return;
    this.#sample = { at: now, copiedBytes: bytes, writtenBytes };
    if (before === undefined) return;
    const written = writtenBytes - before.writtenBytes;
    const isGaining = bytes < storeOverhead * stateBytes && bytes - before.copiedBytes > 2 * written;
    if (isGaining) this.#advancedAt = now;
    this.#isOutpaced = !isGaining && written >= littleBytesPerMs * (now - before.at);
  }

  pace(now: number): Pace {
    if (now >= this.#advancedAt + noGainMs) return 'stuck';
    return this.#isOutpaced ? 'outpaced' : 'gaining';
  }

  /**
   * Returns true if the node is as close to the state as it will get, and has not fallen back since.
   * After a long round, it must also have executed `seq`.
   */
  isLevel(now: number, seq: number): boolean {
    if (this.#last === undefined) return false;
    const { tookMs, endedAt, hasGained } = this.#last;
    if (now > endedAt + 2 * Math.max(shortRoundMs, tookMs)) return false;
    return tookMs <= shortRoundMs || (!hasGained && this.#executed >= seq);
  }
}

/** Reads a validator's large values again and again, so that damage is found while other validators have a copy. */
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import { inSlices, type Sliced } from '../../../base/runtime/slices.ts';

/** About 4 MiB a second, which is 14 GiB an hour. */
const stepBytes = 256 << 10;
const stepMs = 60;
/** The rest after a round is ten times as long as the round, within these bounds. Milliseconds. */
const leastRestMs = 60_000;
const mostRestMs = 86_400_000;

/** Checks a store, and yields the bytes that each step has read. */
export type Round = Generator<number, void>;

/** Runs rounds at a bounded pace. Rejects when `signal` aborts, or if a round throws. */
export async function scrubForEver(clock: Clock, begin: () => Round, signal: AbortSignal): Promise<never> {
  for (;;) {
    const [round, began] = [begin(), clock.now()];
    while (await inSlices(clock, step(round), signal)) await pause(clock, stepMs, signal);
    await pause(clock, Math.min(Math.max(leastRestMs, 10 * (clock.now() - began)), mostRestMs), signal);
  }
}

/** Returns false at the end of the round. */
function* step(round: Round): Sliced<boolean> {
  for (let bytes = 0; bytes < stepBytes; yield) {
    const next = round.next();
    if (next.done === true) return false;
    bytes += next.value;
  }
  return true;
}

/**
 * Tells trouble from routine. Pure. An application refuses requests by throwing, so a failed run alone proves nothing.
 * The thresholds are guesses: a person should hear of an outage within seconds, and never of a few declined cards.
 */
import { stepMs } from '../../base/reporting/activity.ts';
import { type Bucket, sumOf } from './report.ts';

/** The failures of one group of errors in one step of a series. */
export interface Failed {
  readonly step: number;
  all: number;
  /** Those that are not declared as refusals. */
  errors: number;
  /** Those of which no caller and no other finding has told anybody. */
  unheard: number;
}

/** Health looks back this far. */
export const windowMs = 300_000;
/** Fewer failures than this are no outage. */
export const many = 10;
const outageShare = 0.5;
export const unheardShare = 0.1;

/** Returns the buckets of the last `ms`. */
export const inLast = <Counted extends Pick<Bucket, 'step'>>(
  ms: number,
  now: number,
  all: readonly Counted[],
): Counted[] => all.filter(({ step }) => step > (now - ms) / stepMs);

/** `ended` are all runs of the same action or workflow. `isFault` says that the error is never routine. */
export function isTrouble(failed: readonly Failed[], ended: readonly Bucket[], isFault: boolean, now: number): boolean {
  // In the shorter spans, an outage shows before it outweighs the successes that came before it.
  return [windowMs, 60_000, 2 * stepMs].some((ms) => {
    const recent = inLast(ms, now, failed);
    const calls = sumOf(inLast(ms, now, ended), (one) => one.calls);
    const errors = sumOf(recent, (one) => one.errors);
    if (errors >= many && (isFault || errors >= calls * outageShare)) return true;
    const unheard = sumOf(recent, (one) => one.unheard);
    return ms === windowMs && unheard > 0 && unheard >= calls * unheardShare;
  });
}

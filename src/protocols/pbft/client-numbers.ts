/**
 * The numbers that tell a client from the earlier processes of its node.
 *
 * A reply names its request only by numbers, and a repeated `open` gets the session that it has opened. So a process
 * that repeated the numbers of an earlier one would get its replies. Clocks repeat at boot, and so does a counter on a
 * copied disk. So all of these numbers are random.
 *
 * An incarnation must also rise, which leaves room for 26 random bits in each of 90 million sessions. If two still
 * coincide, the numbers of their requests differ by another 27 bits.
 */
import type { Rng } from '../../base/runtime/clock.ts';

export interface ClientNumbers {
  /** The first incarnation to try. */
  readonly incarnation: number;
  /** How far a further try is above the incarnations that are taken. */
  readonly stride: number;
  readonly firstRequest: number;
  readonly firstRead: number;
}

const span = 2 ** 26;

/** The wall clock is only a first guess at the last incarnation, which 0.4.0 took from it. */
export function drawNumbers(wallMs: number, rng: Pick<Rng, 'below'>): ClientNumbers {
  const stride = span + rng.below(span);
  return {
    incarnation: Math.floor(wallMs) + stride,
    stride,
    firstRequest: 1 + rng.below(2 * span),
    firstRead: 1 + rng.below(span) * span + rng.below(span),
  };
}

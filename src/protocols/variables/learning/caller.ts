/** Keeps the code of a run from using a learning variable in a way that a replay would not repeat. */

import { QuorateError } from '../../../base/errors.ts';

interface Step {
  /** The agent or the run. */
  readonly by: string;
  /** The client for which the run works. */
  readonly subject: string | undefined;
  /** Returns a key for the next call, which is the same in every attempt of the step. */
  nextKey(): string;
}

/** Where the calling code runs. In a run it is `replayed` outside of a step. */
export type Caller = 'replayed' | Step | undefined;

/** Throws `NOT_PERMITTED` in a run outside of a step. */
export function refuseReplayed(variable: string, caller: Caller): asserts caller is Step | undefined {
  if (caller !== 'replayed') return;
  throw new QuorateError(
    'NOT_PERMITTED',
    `Variable "${variable}" learns, so a replay of this run would read another value, or report twice. Use flow.variable('${variable}'), or move this into a step.`,
    { variable },
  );
}

/** Finds the changes of an agent's state that a replay would lose. */

import { isDeepStrictEqual } from 'node:util';
import { attempt } from '../../base/catching.ts';
import { copyPayload } from '../../base/encoding/payload-copy.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { Flow, StepContext } from '../../work/workflows/calls.ts';
import type { Execution } from '../../work/workflows/execution.ts';
import type { Draft } from '../memory.ts';

/**
 * A step sees a frozen state, but may hold a reference into the draft from before. A replay would lose what it changes
 * there. That is only logged, because the method's own code could have made the change by such a reference too.
 */
export function withCheckedSteps(flow: Flow, draft: Draft, execution: Execution): Flow {
  const copy = (): unknown => attempt(() => copyPayload(draft.state), isQuorateError);
  const progress = (): number => draft.uses + execution.delivered;
  const checked = (name: string, work: (context: StepContext) => unknown) => async (context: StepContext) => {
    const [before, began] = [copy(), progress()];
    const result = await work(context);
    if (progress() === began && !isDeepStrictEqual(before, copy())) {
      const text = `Step '${name}' seems to have changed the state of its agent. A replay skips the step, and loses that. Return its result, and make the change after the step.`;
      execution.warn(new QuorateError('NOT_PERMITTED', text, { reason: 'called-in-step' }));
    }
    return result;
  };
  const { step } = flow;
  flow.step = (name, work, options) =>
    step(name, draft.state && typeof work === 'function' ? (checked(name, work) as typeof work) : work, options);
  return flow;
}

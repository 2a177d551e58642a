/** The draft in which one execution of a durable call changes its agent, and the check that its steps leave it alone. */

import { isDeepStrictEqual } from 'node:util';
import { attempt } from '../../../base/catching.ts';
import { isChangeOfFrozen } from '../../../base/collections/frozen.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { NonRetryableError } from '../../../base/thrown.ts';
import type { Value } from '../../../base/value.ts';
import type { StepContext } from '../../../work/workflows/calls.ts';
import type { MeshFlow } from '../../../work/workflows/mesh-flow.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import { copyOfChanges } from '../../shared/lists/list-changes.ts';
import { lostChange } from '../memory/lost-changes.ts';
import type { Commit, Draft, Memory } from '../memory/memory.ts';

/** The execution runs in the context of its draft, so it is made afterwards. */
export const newDraft = (memory: Memory, execution: () => Execution | undefined, after?: Commit): Draft => ({
  memory,
  after,
  lists: after === undefined ? new Map() : copyOfChanges(after.changes),
  uses: 0,
  step: () => execution()?.currentStep,
  isRunning: () => execution()?.isOver === false,
});

/** Returns what a draft would commit, for comparing it with another. */
export function changesIn({ state, lists }: Draft): Value {
  const added = [...lists].map(([name, { from, items }]) => [name, { from, items: items.flat() }]);
  return { state: state?.fields, lists: Object.fromEntries(added) } as Value;
}

/**
 * A step sees a frozen state, but may hold a reference into the draft from before. A replay would lose what it changes
 * there, so such a step fails.
 */
export function withCheckedSteps(flow: MeshFlow, draft: Draft, execution: Execution): MeshFlow {
  const copy = (): unknown => attempt(() => draft.state?.snapshot(), isQuorateError);
  const progress = (): number => draft.uses + execution.state.delivered;
  const { memory } = draft;
  const explained = async (work: (context: StepContext) => unknown, context: StepContext): Promise<unknown> => {
    try {
      return await work(context);
    } catch (error) {
      throw isChangeOfFrozen(error) ? lostChange(memory.id, 'step', error) : error;
    }
  };
  const checked = (name: string, work: (context: StepContext) => unknown) => async (context: StepContext) => {
    const before = copy();
    const began = progress();
    const result = await explained(work, context);
    if (progress() === began && !isDeepStrictEqual(before, copy())) {
      throw new NonRetryableError(
        `Step '${name}' seems to have changed the state of its agent. A replay skips the step, and loses that. Return its result, and make the change after the step. Code that runs beside a step must begin each change with 'state.'.`,
      );
    }
    return result;
  };
  const { step } = flow;
  const checkedStep: MeshFlow['step'] = (name, work, options) =>
    step(name, typeof work === 'function' ? (checked(name, work) as typeof work) : work, options);
  // V8 allocates a function in the old generation if it is written in place here, and it would keep the whole run there.
  flow.step = checkedStep;
  return flow;
}

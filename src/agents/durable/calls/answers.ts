/**
 * How an agent answers the question of a round. The question is a message, whose run goes on beside the agent's actions,
 * as that of an invitation does. It has not passed this host, so its input lacks the state that a replay must see. That
 * state is the run's premise, which is stored with its first call. So an answer without calls stores only its end.
 */

import { isDeepStrictEqual } from 'node:util';
import { didYouMean } from '../../../base/checks/known-names.ts';
import { rootCause } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';
import { type AskingRound, answersPrefix } from '../../../work/workflows/journal/rows/asked.ts';
import type { MeshFlow } from '../../../work/workflows/mesh-flow.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import { premiseOf, setPremise } from '../../../work/workflows/run/premise.ts';
import { isNewerState } from '../../shared/states/stored-form.ts';
import type { Draft } from '../memory/memory.ts';
import { admit, type Receiver } from './admission.ts';
import type { AwakeAgent } from './awake-agent.ts';

export interface Asked extends Receiver {
  readonly awake: AwakeAgent;
  readonly round: AskingRound;
  readonly draft: Draft;
  readonly execution: Execution;
}

/** Resolves with the code of the run. It never settles if the question must wait for other code or for a limit. */
export async function admitQuestion(asked: Asked, flow: MeshFlow): Promise<(question: Value) => Promise<unknown>> {
  const { definition, awake, method, round, execution } = asked;
  const name = method.slice(answersPrefix.length);
  const code = awake.answerTo(name);
  if (code === undefined) {
    const hint = didYouMean(name, Object.keys(definition.answers));
    return execution.lacksCode(method, `The kind '${definition.name}' has no '${name}' in its answers.${hint}`);
  }
  if (execution.run.terms !== undefined) await admit(asked, execution, flow, undefined);
  await showState(asked);
  const { id, deadlineAt, terms } = round;
  const sealed = terms?.keys && { keys: terms.keys, holdMs: deadlineAt - terms.openedAt };
  return async (question) => {
    try {
      return await code(flow, question, { id, name, deadlineAt, ...(sealed && { sealed }) });
    } catch (error) {
      // A dry run needs the wrapper to tell a recorded failure from a fault of the code.
      throw execution.run.isDry ? error : rootCause(error);
    }
  };
}

/** An empty state is not recorded, which saves a commit. */
async function showState({ draft, execution, method }: Asked): Promise<void> {
  const { memory } = draft;
  const recorded = (await premiseOf(execution)) ?? (execution.state.calls.nextRecorded && {});
  if (recorded === undefined) {
    const { stored } = memory;
    memory.showOnly(draft, 'answer');
    if (!isDeepStrictEqual(stored, {})) setPremise(execution, stored);
    return;
  }
  try {
    memory.showOnly(draft, 'answer', recorded);
  } catch (error) {
    if (!isNewerState(error)) throw error;
    await execution.lacksCode(method, error.message);
  }
}

/**
 * How an agent answers the question of a round. The question is a message, whose run goes on beside the agent's actions,
 * as that of an invitation does. It has not passed this host, so its input lacks the state that a replay must see. That
 * state is the run's premise, which is stored with its first call. So an answer without calls stores only its end.
 */

import { isDeepStrictEqual } from 'node:util';
import { didYouMean } from '../../../base/checks/known-names.ts';
import { QuorateError, rootCause } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';
import type { AgentHandler, MethodHandler } from '../../../protocols/messaging/messaging.ts';
import { findMethod } from '../../../protocols/messaging/methods.ts';
import { type AskingRound, answersPrefix } from '../../../work/workflows/journal/rows/asked.ts';
import type { MeshFlow } from '../../../work/workflows/mesh-flow.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import { premiseOf, setPremise } from '../../../work/workflows/run/premise.ts';
import { durable } from '../../api/durable.ts';
import type { Draft } from '../../shared/instance/memory.ts';
import { isNewerState } from '../../shared/states/stored-form.ts';
import { admit, type Receiver } from './admission.ts';

/** By the name of a round. */
export type Answers = Readonly<Record<string, (flow: MeshFlow, question: Value, round: object) => unknown>>;

/** The hidden method that carries an agent's answers. They are not methods themselves, so no call can reach them. */
export const answersMethod = '$answers';
const carried = Symbol('answers');

export function refuseCallOfAnswers(): never {
  throw new QuorateError('NOT_PERMITTED', "Only a round can ask for an agent's answers. Use flow.ask.");
}

export const carrierOf = (answers: Answers): MethodHandler =>
  Object.assign(durable(refuseCallOfAnswers), { [carried]: answers }) as MethodHandler;

export const answersIn = (method: unknown): Answers | undefined =>
  (method as { [carried]?: Answers } | undefined)?.[carried];

export interface Asked extends Receiver {
  readonly handler: AgentHandler;
  readonly round: AskingRound;
  readonly draft: Draft;
  readonly execution: Execution;
}

/** Resolves with the code of the run. It never settles if the question must wait for other code or for a limit. */
export async function admitQuestion(asked: Asked, flow: MeshFlow): Promise<(question: Value) => Promise<unknown>> {
  const { config, handler, method, round, execution } = asked;
  const name = method.slice(answersPrefix.length);
  const answers = answersIn(findMethod(handler, answersMethod)) ?? {};
  const code = Object.hasOwn(answers, name) ? answers[name] : undefined;
  if (code === undefined) {
    const hint = didYouMean(name, Object.keys(answers));
    return execution.lacksCode(method, `The kind '${config.name}' has no '${name}' in its answers.${hint}`);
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

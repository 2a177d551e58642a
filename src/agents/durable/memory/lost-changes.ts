/** The errors for a change of an agent's state or lists that would be lost. Each says what to write instead. */

import { QuorateError } from '../../../base/errors.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';

const texts = {
  query: (agent: AgentId) =>
    `Only a running action can change the state or lists of agent '${agent}', and a query only reads. Move this code to actions, or work on a copy: structuredClone(state.field).`,
  invited: (agent: AgentId) =>
    `A vote or bid of agent '${agent}' only reads its state. Make the change in an action, which the proposer can call with the outcome.`,
  answer: (agent: AgentId) =>
    `An answer of agent '${agent}' only reads its state. Make the change in an action, which the asker can call with the outcome.`,
  step: (agent: AgentId) =>
    `A step cannot change the state or lists of agent '${agent}', because a replay skips it. Return its result, and make the change after the step: state.field = await flow.step(name, work).`,
  // Many agents may make this mistake, and a warning is logged once for each text.
  late: (kind: string) =>
    `A call of '${kind}' changed its state or lists after it had returned, when they were stored already. Write await before the work that makes the change.`,
};

export function lostChange(agent: AgentId, where: keyof typeof texts, cause?: TypeError): QuorateError {
  const text = (cause ? `${cause.message}. ` : '') + texts[where](where === 'late' ? kindOfId(agent) : agent);
  const data = { agent, ...(where === 'step' && { reason: 'called-in-step' }) };
  return new QuorateError('NOT_PERMITTED', text, data, cause && { cause });
}

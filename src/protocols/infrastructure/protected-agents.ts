/** The agents that a breaker or a limit protects: one agent by id, or all agents that match criteria. */
import * as v from 'valibot';
import { custom, text } from '../../base/checks/arguments.ts';
import { isQuorateError } from '../../base/errors.ts';
import type { AgentId } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import { compileCriteria } from '../../crdt/registry/criteria.ts';
import type { AgentRecord } from '../../crdt/registry/record.ts';

export const agents = custom<AgentId | Criteria>((given) => {
  if (typeof given === 'string' && v.is(text(256), given)) return undefined;
  if (typeof given !== 'object' || given === null) return 'must be an agent id, or criteria';
  try {
    compileCriteria(given);
    return undefined;
  } catch (error) {
    if (isQuorateError(error)) return error.message;
    throw error;
  }
});

export interface ProtectedAgents {
  /** Undefined if the agents are selected by criteria. */
  readonly id: AgentId | undefined;
  /** Reports whether the agent is protected. */
  includes(record: AgentRecord): boolean;
}

export function protectedAgents(given: AgentId | Criteria): ProtectedAgents {
  if (typeof given === 'string') return { id: given, includes: ({ id }) => id === given };
  const tests = compileCriteria(given);
  return { id: undefined, includes: (record) => tests.every((test) => test.holds(record)) };
}

/** The agents that a breaker or a limit protects: one agent by id, or all agents that match criteria. */
import * as v from 'valibot';
import { calledMethod } from '../../base/access/owned-ids.ts';
import { custom, text } from '../../base/checks/arguments.ts';
import { isQuorateError } from '../../base/errors.ts';
import type { AgentId } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import { compileCriteria } from '../../crdt/registry/criteria.ts';
import type { AgentRecord } from '../../crdt/registry/record.ts';
import type { AttemptInfo } from '../messaging/call-policy.ts';
import type { InfrastructureTools } from './tools.ts';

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

type Known = Partial<AgentRecord> | undefined;

export interface ProtectedAgents {
  /** Undefined if the agents are selected by criteria. */
  readonly id: AgentId | undefined;
  /** Reports whether the agent is protected. Returns undefined if that depends on a field which is not known. */
  includes(known: Known): boolean | undefined;
}

export function protectedAgents(given: AgentId | Criteria): ProtectedAgents {
  const tests = compileCriteria(typeof given === 'string' ? { id: given } : given);
  const includes = (known: Known): boolean | undefined => {
    if (known === undefined) return undefined;
    let isCertain = true;
    for (const test of tests) {
      if (!Object.hasOwn(known, test.path[0] ?? '')) isCertain = false;
      else if (!test.holds(known)) return false;
    }
    return isCertain || undefined;
  };
  return { id: typeof given === 'string' ? given : undefined, includes };
}

/** Returns an agent's record, or the part of it that is known while the agent sleeps. */
export const knownOf = ({ registry, sleeping }: InfrastructureTools, agent: AgentId): Known =>
  registry.lookup(agent) ?? sleeping?.(agent);

/** Reports whether a rule for a method, or for all, applies. A rule for `NAME` also applies to `NAME.start`. */
export const coversMethod = (method: string | undefined, attempt: AttemptInfo): boolean =>
  method === undefined || method === attempt.method || method === calledMethod(attempt);

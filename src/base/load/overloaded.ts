/** The refusal of new work by a node that has too much. */
import { isQuorateError, QuorateError } from '../errors.ts';

export function overloaded(agent: string, retryAfterMs: number): QuorateError {
  const text = `The call to agent ${agent} was refused before it was stored: the agent or its node is overloaded. Try again after data.retryAfterMs, or spread the calls over more agents and hosts.`;
  // A stack would be the largest cost of a refusal, and shows only frames of this library.
  const { stackTraceLimit } = Error;
  Reflect.set(Error, 'stackTraceLimit', 0);
  const error = new QuorateError('REJECTED', text, { agent, reason: 'overloaded', retryAfterMs });
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return error;
}

/** Returns the milliseconds after which to try again if the error tells of overload. A full connection names none. */
export function overloadedForMs(error: unknown): number | undefined {
  const isOverload = isQuorateError(error, 'REJECTED') && error.data['reason'] === 'overloaded';
  return isOverload ? Number(error.data['retryAfterMs']) || 1_000 : undefined;
}

/**
 * Asks this node's policy whether an attempt may be made, and tries the fallback agents if a breaker is open.
 *
 * An open breaker sends nothing, so another agent can be tried immediately. The same holds if a fallback never received
 * the message. Once a fallback has run, or may have run, its result is final, even if it is a failure.
 */

import { calledMethod } from '../../base/access/owned-ids.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { firstOf } from '../../base/runtime/waiting.ts';
import type { AgentId } from '../../base/value.ts';
import type { CallPolicy } from './call-policy.ts';
import { isLibraryId, type Outgoing } from './outgoing.ts';
import { readTicket } from './receipts.ts';

/** Maximum number of fallback agents tried for one open breaker. */
const maxFallbacks = 16;

/** Asks the policy to admit an attempt. Throws, or rejects, with the policy's error if it does not. */
export function admit(
  policy: CallPolicy,
  outgoing: Outgoing,
  insteadOf: unknown,
  isRepeat: boolean,
): ReturnType<CallPolicy['admit']> {
  const { agent, method, deadlineAt, signal, scope } = outgoing;
  if (scope === undefined && insteadOf === undefined && !isRepeat) return policy.admit(outgoing);
  return policy.admit({
    agent,
    method,
    deadlineAt,
    insteadOf,
    isRepeat,
    // Aborting the enclosing handler also ends the wait for the policy. The signal is lazy because it is rarely read.
    get signal() {
      return scope === undefined ? signal : firstOf(scope.signal, signal);
    },
  });
}

/**
 * Reports whether no other agent can replace the one that a message names:
 * - The receipt for a message of an outbox names its agent, so another agent could run it a second time.
 * - An alarm is the agent's own. Its sender has a name that no agent can have.
 * - An action whose name begins with `$` asks for the agent's own vote or bid.
 */
export function isPersonal(outgoing: Outgoing): boolean {
  const { idempotencyKey, callerAgent, method } = outgoing;
  if (readTicket(idempotencyKey) !== undefined || isLibraryId(callerAgent)) return true;
  return method.startsWith('$') && calledMethod(outgoing) !== method;
}

/**
 * Returns the fallback agents named by a `circuit-open` error, possibly none. Returns undefined for any other error.
 */
export function fallbacksOf(error: unknown): readonly AgentId[] | undefined {
  if (!isQuorateError(error, 'REJECTED') || error.data['reason'] !== 'circuit-open') return undefined;
  const { fallbacks } = error.data;
  if (!Array.isArray(fallbacks)) return [];
  return fallbacks.filter((agent) => typeof agent === 'string').slice(0, maxFallbacks);
}

/**
 * Reports whether another agent may take the message: it reached no handler, and the caller did not cause the failure.
 */
function leavesItToOthers(error: unknown): boolean {
  if (!isQuorateError(error)) return false;
  if (error.code === 'REJECTED') return true;
  const reason = error.data['reason'];
  return error.code === 'NOT_DELIVERED' && (reason === 'unreachable' || reason === 'connection-lost');
}

/**
 * Tries the fallbacks in order. If none accepts the message, throws the breaker's error together with each fallback's
 * error.
 */
export async function tryFallbacks<Result>(
  refusal: unknown,
  fallbacks: readonly AgentId[],
  attempt: (agent: AgentId) => Promise<Result>,
): Promise<Result> {
  const errors: { readonly agent: AgentId; readonly error: unknown }[] = [];
  for (const agent of fallbacks) {
    try {
      return await attempt(agent);
    } catch (error) {
      if (!leavesItToOthers(error)) throw error;
      errors.push({ agent, error });
    }
  }
  if (errors.length === 0 || !(refusal instanceof QuorateError)) throw refusal;
  const tried = errors.map(({ agent }) => agent).join(', ');
  throw new QuorateError(
    refusal.code,
    `${refusal.message} Its fallbacks could not take the message either (${tried}).`,
    { ...refusal.data, fallbackErrors: errors },
    { cause: refusal },
  );
}

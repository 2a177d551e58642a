/**
 * The errors that a client with a grant gets. Those of members suggest similar names, and say who holds a lock or fills
 * the storage. So a client's error is built anew, and has only what is listed here.
 */

import { warnUnless } from '../catching.ts';
import { type ErrorCode, isQuorateError, QuorateError } from '../errors.ts';
import { isPublic, PublicError } from '../thrown.ts';
import { isLimitReached, limitReached } from './limit-reached.ts';
import { calledMethod } from './owned-ids.ts';

/** Their messages speak only of the request, and of the thing that it names. */
const ofTheRequest: ReadonlySet<string> = new Set([
  ...['INVALID_ARGUMENT', 'INVALID_CRITERIA', 'UNSUPPORTED_VALUE', 'PAYLOAD_TOO_LARGE', 'OUT_OF_RANGE', 'GRANT_LOST'],
  ...['not-granted', 'token', 'expired', 'revoked', 'client-limit', 'no-such-method', 'invalid-message', 'ended'],
  ...['streamed-reply', 'TOO_FEW_PARTICIPANTS', 'NOT_SETTLED', 'BARRIER_BROKEN'],
  ...[
    'voted-already',
    'answered-already',
    'decided',
    'bidding-is-over',
    'serves-too-many',
    'link-backlog',
    'link-storage',
  ],
]);
const keptData = ['reason', 'retryAfterMs', 'afterMs', 'state', 'version'];
const ofApplication: ReadonlySet<ErrorCode> = new Set(['HANDLER_FAILED', 'WORKFLOW_FAILED']);

const texts: Partial<Record<ErrorCode, string>> = {
  NOT_FOUND: 'That does not exist, or no longer does. Check the name.',
  NO_MATCH: 'No agent matches. Check the criteria.',
  ALREADY_EXISTS: 'That key or id was used with another input. Use a new one.',
  CONFLICT: 'That has changed meanwhile. Read it again, and repeat the request.',
  NOT_PERMITTED: 'That is not possible in its present state. Read its status.',
  NOT_DELIVERED: 'The agent was not reached, so nothing was done. Check its id, or try again.',
  REJECTED: 'The agent did not take the message, so nothing was done. Check its id, or try again.',
  TIMED_OUT: 'That did not happen in time. Ask again, or raise timeoutMs.',
  UNKNOWN_OUTCOME: 'No answer came, and the request may have had its effect. Find out before you repeat it.',
  RATE_LIMITED: 'There are too many requests, so nothing was done. Try again later.',
  LIMIT_EXCEEDED: "The server has no room for this. Tell the server's operator.",
  HANDLER_FAILED: "It failed on the server. The server's log has the cause.",
  WORKFLOW_FAILED: 'The run has failed, or was cancelled. Read its status.',
};
const otherwise = "The server cannot do this now. Try again later, or tell the server's operator.";

/** Of what the application has thrown, a client gets only a `PublicError`. */
export const errorForClient = (error: unknown): Error => redacted(error, meantForUser);

/** Returns what the application has thrown, if `errorForClient` leaves it out. */
export function hiddenCause(error: unknown): unknown {
  const thrown = behind(error);
  return thrown === error || isPublic(thrown) || isLimitReached(thrown) ? undefined : thrown;
}

/** Without `shownOf`, this is for the peer of a link, which gets what the application has thrown. */
export function redacted(error: unknown, shownOf = thrownByApplication): Error {
  if (!isQuorateError(error)) {
    warnUnless("a client's request", DOMException)(error);
    return new Error(texts.HANDLER_FAILED);
  }
  const ofLimit = limitBehind(error);
  if (ofLimit !== undefined) return ofLimit;
  const { code, data, message } = error;
  const isBidTooLow = code === 'CONFLICT' && 'minimum' in data;
  const isSafe = isBidTooLow || ofTheRequest.has(code) || ofTheRequest.has(`${data['reason']}`);
  if (isSafe) return new QuorateError(code, message, data);
  const kept = Object.fromEntries(keptData.flatMap((name) => (data[name] === undefined ? [] : [[name, data[name]]])));
  // It decides the status of HTTP.
  if (data['holder'] !== undefined) kept['holder'] = true;
  const cause = ofApplication.has(code) ? shownOf(error.cause) : undefined;
  // Only the operator can end a conflict over an agent's home.
  const text = data['reason'] === 'home' ? undefined : texts[code];
  return new QuorateError(code, cause?.message ?? text ?? otherwise, kept, cause && { cause });
}

/** Looks through the failures of the calls, steps and runs that have passed an error on. */
function behind(error: unknown): unknown {
  let inner = error;
  while (isQuorateError(inner) && ofApplication.has(inner.code)) inner = inner.cause;
  return inner;
}

/** Returns the error for a limit of a subject, without the subject: a handler may have worked for another. */
function limitBehind(error: QuorateError): QuorateError | undefined {
  const reached = behind(error);
  if (!isLimitReached(reached)) return undefined;
  const { limit, most, agent, method } = reached.data;
  const cause = limitReached({ limit, most });
  const called = { agent: `${error.data['agent']}`, method: `${error.data['method']}` };
  const hasNotRun =
    reached === error || (reached === error.cause && agent === called.agent && method === calledMethod(called));
  return hasNotRun ? cause : new QuorateError(error.code, cause.message, cause.data, { cause });
}

/** Keeps the name, message and code. An error of the mesh may be about any agent that the application has called. */
function thrownByApplication(thrown: unknown): Error | undefined {
  if (isQuorateError(thrown))
    return new QuorateError(thrown.code, texts[thrown.code] ?? (texts.HANDLER_FAILED as string));
  if (!(thrown instanceof Error)) return undefined;
  const { name, message, code } = thrown as Error & { readonly code?: unknown };
  const copy = isPublic(thrown) ? new PublicError(message) : new Error(message);
  return Object.assign(copy, { name }, typeof code === 'string' && { code });
}

function meantForUser(thrown: unknown): Error | undefined {
  const inner = behind(thrown);
  if (isPublic(inner)) return thrownByApplication(inner);
  return isQuorateError(thrown) ? thrownByApplication(thrown) : undefined;
}

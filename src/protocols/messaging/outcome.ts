/** The errors with which a call can fail. They are created here so that all code paths use the same wording. */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import { pathOf } from '../../base/checks/schema-issues.ts';
import { type ErrorCode, type ErrorData, isQuorateError, QuorateError } from '../../base/errors.ts';
import { HostLost } from '../../base/forwarding.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { duration } from '../../base/reporting/figures.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import { describeThrown } from '../../base/thrown.ts';
import type { AgentId } from '../../base/value.ts';

/** `data.reason` of `NOT_DELIVERED`: why the message never reached the handler, although it was not rejected. */
export type NotDeliveredReason = 'unreachable' | 'connection-lost' | 'cancelled' | 'deadline' | 'stopped';
/** `data.reason` of `REJECTED`: why the message was refused. */
export type RejectedReason =
  | 'no-such-agent'
  | 'no-such-method'
  | 'invalid-message'
  | 'mailbox-full'
  | 'overloaded'
  | 'draining'
  | 'stream-limit'
  | 'agent-gone'
  | 'agent-deleted'
  | 'circuit-open'
  | 'rate-limited';
/** `data.reason` of `UNKNOWN_OUTCOME`: what went wrong after the message was sent. */
export type UnknownReason =
  | 'deadline'
  | 'connection-lost'
  | 'cancelled'
  | 'unreachable'
  | 'agent-gone'
  | 'moved'
  | 'stopped'
  | 'reply-lost'
  | 'stalled'
  | 'overloaded';

const notDeliveredText: Record<NotDeliveredReason, string> = {
  unreachable: 'its node cannot be reached',
  'connection-lost': 'the connection was lost before the message left this node',
  cancelled: 'the call was cancelled before the message left',
  deadline: 'the deadline passed before its turn came',
  stopped: 'this node is stopping',
};

export function notDelivered(agent: AgentId, reason: NotDeliveredReason, node?: NodeId, cause?: unknown): QuorateError {
  const message = `The message to agent ${agent} was not delivered: ${notDeliveredText[reason]}. Its handler never saw it, so sending again is safe.`;
  return new QuorateError('NOT_DELIVERED', message, factsOf(agent, reason, node), { cause });
}

/** Reports whether the agent was unregistered while the message was queued, so that the handler never saw it. */
export const isGone = ({ code, data }: QuorateError): boolean => code === 'REJECTED' && data['reason'] === 'agent-gone';

/** Reports whether the handler certainly never saw the message, because the agent was absent or unreachable. */
export function isUndelivered({ code, data }: QuorateError): boolean {
  const { reason } = data;
  if (code === 'NOT_DELIVERED') return reason === 'unreachable' || reason === 'connection-lost';
  return code === 'REJECTED' && (reason === 'agent-gone' || reason === 'no-such-agent' || reason === 'draining');
}

/** Reports whether a call has an unknown outcome because of its host, and not because its caller has given up. */
export const isHostLost = (error: unknown): boolean =>
  isQuorateError(error, 'UNKNOWN_OUTCOME') && !['deadline', 'cancelled'].includes(error.data['reason'] as string);

/** Creates the error for a deadline that passed while the agent was down. `late` explains why it was down. */
export function notBack(agent: AgentId, late: QuorateError): QuorateError {
  const message = `${late.message} Its handler never saw the message, so sending again is safe.`;
  return new QuorateError('NOT_DELIVERED', message, { ...late.data, agent, reason: 'deadline' }, { cause: late });
}

/** Creates the error for a managed agent that failed permanently while the message waited. `failure` explains why. */
export function givenUp(agent: AgentId, failure: QuorateError): QuorateError {
  const message = `${failure.message} Its handler never saw the message.`;
  return new QuorateError('REJECTED', message, { ...failure.data, agent, reason: 'no-such-agent' }, { cause: failure });
}

const factsOf = (agent: AgentId, reason: string, node: NodeId | undefined): ErrorData => ({
  agent,
  reason,
  ...(node === undefined ? {} : { node }),
});

/** Creates the error for a call that timed out. If `isSent`, the handler may have run. */
export function noAnswer(agent: AgentId, isSent: boolean, afterMs: number, node?: NodeId): QuorateError {
  const advice = isSent
    ? 'The handler may have run; repeat the call only with an idempotency key.'
    : 'Its handler never saw the message, so sending again is safe.';
  const message = `No answer from '${agent}' within ${duration(afterMs)}. Raise timeoutMs if it needs longer. ${advice}`;
  const facts = { ...factsOf(agent, 'deadline', node), afterMs: Math.round(afterMs) };
  return new QuorateError(isSent ? 'UNKNOWN_OUTCOME' : 'NOT_DELIVERED', message, facts);
}

const rejectedText: Record<Exclude<RejectedReason, 'no-such-method' | 'invalid-message'>, string> = {
  'no-such-agent':
    'no agent has this id; look for the right one with registry.query, or wait for it with registry.watch',
  'mailbox-full': 'its mailbox is full; call more slowly, raise its limits, or start more agents of its kind',
  overloaded: 'too much is under way between the two nodes; call more slowly',
  draining: 'its node is shutting down; another agent may take the call',
  'stream-limit': 'too many streams are open; close some first',
  'agent-gone': 'it was unregistered while the message waited',
  'agent-deleted': 'it was deleted while the message waited; sending again starts a new agent',
  'circuit-open': 'its circuit breaker is open; try again after data.retryAfterMs, or name fallback agents',
  'rate-limited': 'a rate limit of this node is used up; try again after data.retryAfterMs',
};

export function rejected(
  agent: AgentId,
  reason: keyof typeof rejectedText,
  extra: Readonly<Record<string, unknown>> = {},
): QuorateError {
  return new QuorateError('REJECTED', `The message to agent ${agent} was refused: ${rejectedText[reason]}.`, {
    agent,
    reason,
    ...extra,
  });
}

/** Creates the error for an unknown method. It does not list the agent's other methods, which are not public. */
export function noSuchMethod(agent: AgentId, method: string): QuorateError {
  const why = method === '' ? "it has methods, so name one with the option 'method'" : `it has no method '${method}'`;
  return new QuorateError('REJECTED', cut(`The message to agent ${agent} was refused: ${why}.`), {
    agent,
    reason: 'no-such-method',
    method,
  });
}

/** Limits on the number of reported issues and the length of their texts, so that the error fits into its frame. */
const maxIssues = 8;
const maxIssueText = 200;

/** Creates the error for a message that failed the agent's schema. */
export function invalidMessage(agent: AgentId, method: string, found: readonly StandardSchemaV1.Issue[]): QuorateError {
  const short = (text: string): string => text.slice(0, maxIssueText).toWellFormed();
  const issues = found
    .slice(0, maxIssues)
    .map((issue) => ({ path: short(pathOf(issue)), message: short(issue.message) }));
  const why = issues.map(({ path, message }) => (path === '' ? message : `${path}: ${message}`)).join('; ');
  const target = method === '' ? agent : `${agent}.${method}`;
  return new QuorateError('REJECTED', cut(`The message to ${target} was refused: ${why}`), {
    agent,
    reason: 'invalid-message',
    method,
    issues,
  });
}

const unknownText: Record<UnknownReason, string> = {
  deadline: 'the deadline passed',
  'connection-lost': 'the connection to its node was lost',
  cancelled: 'the call was cancelled',
  unreachable: 'its node became unreachable',
  'agent-gone': 'it was unregistered',
  moved: 'it moved away from a node whose state is now unknown',
  stopped: 'this node stopped',
  'reply-lost': 'its reply could not be sent back',
  stalled: 'nobody read the stream',
  overloaded: 'more of its items waited than this side keeps in memory',
};

export function unknownOutcome(agent: AgentId, reason: UnknownReason, node?: NodeId, cause?: unknown): QuorateError {
  const message = `The outcome of the message to agent ${agent} is unknown: ${unknownText[reason]} after it was sent. The handler may have run; repeat it only with an idempotency key.`;
  return new QuorateError('UNKNOWN_OUTCOME', message, factsOf(agent, reason, node), { cause });
}

/** Returns the error of a call whose last attempt has failed with `error`, while an earlier copy may be stored. */
export function inDoubt(agent: AgentId, error: QuorateError): QuorateError {
  if (!isQuorateError(error) || error.code === 'HANDLER_FAILED' || error.code === 'UNKNOWN_OUTCOME') return error;
  const reason = (['deadline', 'cancelled', 'stopped'] as const).find((one) => one === error.data['reason']);
  const { message, data } = unknownOutcome(agent, reason ?? 'agent-gone');
  const why = isQuorateError(error.cause) ? `${error.cause.message} ` : '';
  return new QuorateError('UNKNOWN_OUTCOME', why + message, { ...error.data, ...data }, { cause: error.cause });
}

const maxText = 1_024;
const cut = (text: string): string => (text.length <= maxText ? text : `${text.slice(0, maxText - 1)}…`).toWellFormed();

/** Wraps what a handler threw. It is the `cause`, which a remote caller receives without its stack. */
export function handlerFailed(agent: AgentId, method: string, thrown: unknown): QuorateError {
  if (thrown instanceof HostLost) return (thrown.mayHaveRun ? unknownOutcome : rejected)(agent, 'agent-gone');
  const { name, message, code } = describeThrown(thrown);
  const failure = {
    name,
    message: cut(message),
    ...(code !== undefined && { code }),
    ...(isQuorateError(thrown) && { data: thrown.data }),
  };
  const target = method === '' ? agent : `${agent}.${method}`;
  return new QuorateError(
    'HANDLER_FAILED',
    cut(`The handler of ${nameOfWorkflow(target)} failed: ${failure.message}`),
    { agent, method, ...failure },
    { cause: thrown },
  );
}

/** Creates the error for a plain call to a handler that returns a stream. */
export function streamedReply(agent: AgentId, method: string): QuorateError {
  const target = method === '' ? agent : `${agent}.${method}`;
  return new QuorateError(
    'HANDLER_FAILED',
    `The handler of ${target} answers with a stream; use stream() instead of call().`,
    { agent, method, reason: 'streamed-reply' },
  );
}

const retryableRejections: ReadonlySet<unknown> = new Set<RejectedReason>([
  'no-such-agent',
  'mailbox-full',
  'overloaded',
  'draining',
  'stream-limit',
  'agent-gone',
]);

/** Reports whether a failure is retryable. An unknown outcome is retryable only with an idempotency key. */
export function invitesRetry(error: unknown, hasKey: boolean): boolean {
  if (!isQuorateError(error)) return false;
  const reason = error.data['reason'];
  if (error.code === 'NOT_DELIVERED') return reason === 'unreachable' || reason === 'connection-lost';
  if (error.code === 'REJECTED') return retryableRejections.has(reason);
  if (error.code !== 'UNKNOWN_OUTCOME' || !hasKey) return false;
  return reason === 'connection-lost' || reason === 'unreachable' || reason === 'reply-lost';
}

/** Error codes by wire number. Append only. */
export const wireCodes: readonly ErrorCode[] = [
  'NOT_DELIVERED',
  'REJECTED',
  'UNKNOWN_OUTCOME',
  'HANDLER_FAILED',
  'PAYLOAD_TOO_LARGE',
  'UNSUPPORTED_VALUE',
];

/** Errors as problem details (RFC 9457), with our codes. */

import { errorForClient } from '../../base/access/redact.ts';
import { type ErrorCode, type ErrorData, isQuorateError, type QuorateError } from '../../base/errors.ts';
import { describeThrown, type Thrown } from '../../base/thrown.ts';
import { writeValue } from '../../control/json-form.ts';

export interface Problem {
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  readonly code: ErrorCode | 'INTERNAL';
  readonly data: ErrorData;
  readonly cause?: Thrown | undefined;
}

/** An error whose problem is decided already: a refusal of the API itself, or a stored problem. */
export class Refusal extends Error {
  readonly problem: Problem;

  constructor(problem: Problem) {
    super(problem.detail);
    this.problem = problem;
  }
}

export const refusal = (status: number, code: ErrorCode, detail: string, data: ErrorData = {}): Refusal =>
  new Refusal(problem(status, code, detail, data));

function problem(status: number, code: Problem['code'], detail: string, data: ErrorData): Problem {
  const title = code.charAt(0) + code.slice(1).toLowerCase().replaceAll('_', ' ');
  return { type: `urn:quorate:error:${code}`, title, status, detail, code, data };
}

/** A failure of the application's code is 424, because clients and proxies repeat requests that end with 5xx. */
export const statuses: Readonly<Record<ErrorCode, number>> = {
  INVALID_OPTIONS: 400,
  INVALID_ARGUMENT: 400,
  INVALID_CRITERIA: 400,
  INVALID_METADATA: 400,
  UNSUPPORTED_VALUE: 400,
  CERTIFICATE_INVALID: 400,
  TOO_FEW_PARTICIPANTS: 400,
  OUT_OF_RANGE: 400,
  NOT_FOUND: 404,
  NO_MATCH: 404,
  NOT_REGISTERED: 404,
  ALREADY_REGISTERED: 409,
  ALREADY_EXISTS: 409,
  NOT_PERMITTED: 409,
  NOT_SETTLED: 409,
  GRANT_LOST: 409,
  STALE_TOKEN: 409,
  CONFLICT: 409,
  DEFINITION_CONFLICT: 409,
  BARRIER_BROKEN: 409,
  PAYLOAD_TOO_LARGE: 413,
  HANDLER_FAILED: 424,
  AGENT_FAILED: 424,
  WORKFLOW_FAILED: 424,
  UNDECIDED: 424,
  RATE_LIMITED: 429,
  PORT_IN_USE: 500,
  DATA_DIR_LOCKED: 500,
  DATA_DIR_UNUSABLE: 500,
  KEY_INVALID: 500,
  IDENTITY_IN_USE: 500,
  WRONG_MESH: 500,
  WRONG_NETWORK_KEY: 500,
  CONTROL_UNAVAILABLE: 500,
  WRONG_VERSION: 503,
  NOT_ALLOWED: 503,
  PEER_UNREACHABLE: 503,
  STOPPED: 503,
  NOT_DELIVERED: 503,
  REJECTED: 503,
  NO_VALIDATORS: 503,
  NO_QUORUM: 503,
  ARCHIVE_UNAVAILABLE: 503,
  VALIDATOR_FAILED: 503,
  STATE_MACHINE_MISSING: 503,
  UNKNOWN_OUTCOME: 504,
  TIMED_OUT: 504,
  LIMIT_EXCEEDED: 507,
};

const rejections: ReadonlyMap<unknown, number> = new Map([
  ['no-such-agent', 404],
  ['agent-deleted', 404],
  ['no-such-method', 404],
  ['invalid-message', 400],
  ['rate-limited', 429],
  ['mailbox-full', 429],
  ['overloaded', 429],
  ['stream-limit', 429],
]);

function statusOf({ code, data }: QuorateError): number {
  if (code === 'NOT_PERMITTED' && data['reason'] === 'not-granted') return 403;
  if (code === 'NOT_PERMITTED' && ['token', 'expired', 'revoked'].includes(`${data['reason']}`)) return 401;
  if (code === 'TIMED_OUT' && data['holder'] !== undefined) return 409;
  if (code === 'NOT_DELIVERED' && data['reason'] === 'out-of-turn') return 409;
  return (code === 'REJECTED' ? rejections.get(data['reason']) : undefined) ?? statuses[code] ?? 500;
}

/** Describes an error. `reword` adapts a message that was written for the command line. */
export function problemOf(error: unknown, reword: (message: string) => string = String): Problem {
  if (error instanceof Refusal) return error.problem;
  // The description is bounded, and has no credentials.
  const { message, data = {}, cause } = describeThrown(error);
  if (!isQuorateError(error)) return { ...problem(500, 'INTERNAL', message, {}), cause };
  const status = statusOf(error);
  return { ...problem(status, error.code, status === 424 ? message : reword(message), data), cause };
}

/** Describes an error to a stranger, or to a client with a grant. */
export const problemForClients: typeof problemOf = (error, reword) =>
  problemOf(error instanceof Refusal ? error : errorForClient(error), reword);

export function problemResponse(found: Problem): Response {
  const { status, data } = found;
  const headers = new Headers({ 'content-type': 'application/problem+json' });
  const { retryAfterMs = status === 429 || status === 503 ? 1_000 : undefined, allow } = data;
  if (Number.isFinite(retryAfterMs)) headers.set('retry-after', String(Math.ceil(Number(retryAfterMs) / 1_000) || 1));
  if (status === 401) headers.set('www-authenticate', 'Bearer');
  if (status === 405) headers.set('allow', String(allow));
  return new Response(writeValue(found), { status, headers });
}

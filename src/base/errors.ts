/**
 * Every expected failure of Quorate is a `QuorateError` with a stable `code`.
 *
 * Expected failures include an unreachable peer, a name that is taken and an invalid option. Their message states what
 * happened, why, and what to do. A violated internal invariant is instead an `AssertionError` from `assert`, and stops
 * the core in which it occurred. Invalid bytes from the network cause neither: they are rejected at the boundary.
 */
import type { ErrorCode } from './error-codes.ts';
import { withReadableIds } from './reporting/run-names.ts';

export type { ErrorCode };

/** Plain, loggable details of a failure. The keys depend on the code, and are listed with each `ErrorCode`. */
export type ErrorData = Readonly<Record<string, unknown>>;

const brand = Symbol.for('quorate.error');

/**
 * Quorate throws a `QuorateError` for every expected failure. Branch on its `code`, which does not change between
 * versions. The message says what to do, `data` holds the details that are known, and `cause` holds the underlying
 * error, if there is one.
 *
 * @example
 * import { isQuorateError } from 'quorate';
 *
 * try {
 *   await mesh.call('planner', 'Plan a trip');
 * } catch (error) {
 *   if (!isQuorateError(error, 'HANDLER_FAILED')) throw error;
 *   console.log('The planner threw', error.cause);
 * }
 */
export class QuorateError extends Error {
  override readonly name = 'QuorateError';
  readonly code: ErrorCode;
  readonly data: ErrorData;

  constructor(code: ErrorCode, message: string, data: ErrorData = {}, options: { cause?: unknown } = {}) {
    super(withReadableIds(String(message)), options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.data = data;
  }

  /** A reused node throws the errors of the copy of this module that has started it. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: a subclass keeps the usual test.
    if (this !== QuorateError) return Function.prototype[Symbol.hasInstance].call(this, value);
    return typeof value === 'object' && value !== null && brand in value;
  }

  static {
    Object.defineProperty(QuorateError.prototype, brand, { value: true });
  }

  toJSON(): { name: string; code: ErrorCode; message: string; data: ErrorData } {
    return { name: this.name, code: this.code, message: this.message, data: this.data };
  }
}

/**
 * Returns `read()`, or undefined if it throws. Applications can throw anything: `instanceof` fails for a revoked proxy,
 * `String` for an object without a prototype, and any field may be a getter.
 */
export function readable<T>(read: () => T): T | undefined {
  // biome-ignore lint/plugin/no-swallowed-errors: a getter or a proxy of the application may throw anything.
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Reports whether `error` is a `QuorateError` and, if `code` is given, whether it has that code. */
export function isQuorateError(error: unknown, code?: ErrorCode): error is QuorateError {
  return readable(() => error instanceof QuorateError && (code === undefined || error.code === code)) ?? false;
}

/** Returns the message of any thrown value, even one that is not an `Error`. */
export function messageOf(thrown: unknown): string {
  // Node reports a refused connection to a host with several addresses like this.
  const read = (): string =>
    thrown instanceof AggregateError && thrown.message === ''
      ? thrown.errors.map(ownMessageOf).join('; ')
      : ownMessageOf(thrown);
  return readable(read) ?? 'something that cannot be read';
}

/** Also true for errors of other realms, such as those that Node.js throws inside Jest. */
export const isError = (value: unknown): value is Error =>
  readable(() => value instanceof Error || Object.prototype.toString.call(value) === '[object Error]') === true;

/** Returns the stack of any thrown value, if it has one that can be read. */
export function stackOf(thrown: unknown): string | undefined {
  return readable(() => (isError(thrown) ? thrown.stack : undefined));
}

/** The fields of a thrown object that are shown. Others may hold secrets, and messages reach logs and other nodes. */
const reasonFields = ['name', 'type', 'code', 'status', 'statusCode', 'statusText', 'message', 'reason', 'error'];

function ownMessageOf(thrown: unknown): string {
  if (isError(thrown)) return String(thrown.message);
  const text = String(thrown);
  return text === '[object Object]' ? String(JSON.stringify(thrown, reasonFields)) : text;
}

export const stopped = (): QuorateError => new QuorateError('STOPPED', 'This mesh has stopped; create another.');

/** Converts any thrown value to an `Error`. */
export function asError(thrown: unknown): Error {
  return isError(thrown) ? thrown : new Error(messageOf(thrown));
}

/** How many calls within calls `innermost` looks through. It ends the search if causes form a cycle. */
const maxNestedCalls = 1_000;
/** An open breaker may name no wait while another call probes. Milliseconds. */
const leastBreakerWaitMs = 100;

/** Returns what the last handler in a chain of failed calls threw, or `error` itself if it is no failed call. */
function innermost(error: unknown): unknown {
  const isFailedCall = (link: unknown): link is QuorateError =>
    isQuorateError(link, 'HANDLER_FAILED') && 'agent' in link.data && 'method' in link.data;
  let inner = error;
  for (let depth = 0; depth < maxNestedCalls && isFailedCall(inner); depth++) inner = inner.cause;
  return inner;
}

/** Returns what the user's code threw, without the errors of the steps and calls around it, which name their runs. */
export function rootCause(error: unknown): unknown {
  let inner = error;
  for (let depth = 0; depth < maxNestedCalls && isQuorateError(inner, 'HANDLER_FAILED') && inner.cause; depth++)
    inner = inner.cause;
  return inner;
}

/** Reports whether a rate limit or a spent budget caused the error, here or inside a called agent. */
export function isRateLimited(error: unknown): boolean {
  const inner = innermost(error);
  return isQuorateError(inner, 'RATE_LIMITED') || isRejected(inner, 'rate-limited');
}

/** Reports whether the called agent, or one that it called, works but will not do what the message asks. */
export const isDeclined = (error: unknown): boolean => isRejected(innermost(error), 'declined');

const isRejected = (error: unknown, reason: string): boolean =>
  isQuorateError(error, 'REJECTED') && error.data['reason'] === reason;

/** How long work that needs a cold value waits for the archive before it tries again, in milliseconds. */
export const archiveWaitMs = 3_000;

/**
 * Returns the milliseconds to wait if a rate limit, an open breaker or the archive held the work back, here or inside a
 * called agent, and otherwise undefined. Such work was not tried, so it does not count as an attempt. The stored failure
 * of a task or run is never limited: waiting does not change it.
 */
export function limitedForMs(error: unknown): number | undefined {
  const inner = innermost(error);
  if (!isQuorateError(inner)) return undefined;
  if (inner.code === 'ARCHIVE_UNAVAILABLE') return archiveWaitMs;
  const ms = inner.data['retryAfterMs'];
  if (typeof ms !== 'number' || !(ms >= 0)) return undefined;
  if (isRejected(inner, 'circuit-open')) return Math.max(ms, leastBreakerWaitMs);
  return isRateLimited(inner) || inner.code === 'UNDECIDED' ? ms : undefined;
}

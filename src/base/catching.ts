/**
 * The short forms of a catch that names what it expects. The linter refuses a handler that drops its error.
 *
 * - A promise: `await stat(file).catch(ignoring('ENOENT'))`. Anything else is rethrown.
 * - Work that nobody awaits must not rethrow, which would end the process: `reportUnless`, or `warnUnless`.
 * - A call: `attempt(() => JSON.parse(text), SyntaxError)`.
 * - A promise whose rejection somebody else receives: `whenSettled(promise)`.
 * - A pause that a signal may cut short: `delay` in `runtime/clock.ts`.
 *
 * Rarely, any error is expected: a library reads hostile input, or clean-up follows a failure that is being reported.
 * Then say why in a `biome-ignore` comment for `lint/plugin/no-swallowed-errors`, above the `try` or the handler.
 */
import { type ErrorCode, messageOf, readable, stackOf } from './errors.ts';

/** A code of Quorate or of Node.js, a class of errors, or a test. */
export type Expected =
  ErrorCode | `E${string}` | 'ABORT_ERR' | (new (...args: never[]) => Error) | ((error: unknown) => boolean);

export function codeOf(error: unknown): string | undefined {
  const { code } = (error ?? {}) as { readonly code?: unknown };
  return typeof code === 'string' ? code : undefined;
}

/**
 * Reports whether the operating system refused a call on a file, a socket or a process, for whatever reason.
 * `instanceof` would fail in Jest, where the errors of Node.js come from another realm.
 */
export const isSystemError = (error: unknown): boolean =>
  typeof error === 'object' && error !== null && 'syscall' in error;

/** Reports whether the error is one of those expected. */
export function isOneOf(error: unknown, ...expected: readonly Expected[]): boolean {
  const matches = (one: Expected): boolean => {
    if (typeof one === 'string') return codeOf(error) === one;
    return one.prototype instanceof Error ? error instanceof one : (one as (error: unknown) => boolean)(error);
  };
  return readable(() => expected.some(matches)) ?? false;
}

/** Returns a handler that turns an expected error into undefined, and rethrows any other. */
export function ignoring(...expected: readonly [Expected, ...Expected[]]): (error: unknown) => undefined {
  return (error) => {
    if (!isOneOf(error, ...expected)) throw error;
  };
}

/** Returns a handler that turns any error into undefined, and reports it unless it is expected. */
export function reportUnless(
  onError: (error: unknown, where: string) => void,
  where: string,
  ...expected: readonly Expected[]
): (error: unknown) => undefined {
  return (error) => {
    if (!isOneOf(error, ...expected)) onError(error, where);
  };
}

/** Like `reportUnless`, for the layers above a node, which have no log. It emits a warning of the process. */
export function warnUnless(where: string, ...expected: readonly Expected[]): (error: unknown) => undefined {
  const warn = (error: unknown): void =>
    process.emitWarning(`${where}: ${messageOf(error)}`, { type: 'QuorateWarning', detail: stackOf(error) });
  return reportUnless(warn, where, ...expected);
}

/** Returns the result of `run`, or undefined if it throws an expected error. */
export function attempt<T>(run: () => T, ...expected: readonly [Expected, ...Expected[]]): T | undefined {
  try {
    return run();
  } catch (error) {
    return ignoring(...expected)(error);
  }
}

/**
 * Resolves when the promise has settled either way, and keeps its rejection from counting as unhandled. It is only for
 * a promise whose rejection somebody else receives, such as the last job of a queue, which its caller awaits.
 */
export function whenSettled(promise: PromiseLike<unknown> | undefined): Promise<void> {
  // biome-ignore lint/plugin/no-swallowed-errors: somebody else receives the rejection.
  return Promise.resolve(promise).then(nothing, nothing);
}

const nothing = (): void => {};

/** Like `whenSettled`, without the wait. It takes any value, such as the answer of a callback that should be synchronous. */
export function ignorePromise(answer: unknown): void {
  if (isThenable(answer)) void whenSettled(answer);
}

/** Wraps an async function so that callers need not await it: its promise never causes an unhandled rejection. */
export function neverUnhandled<Call extends (...given: never[]) => Promise<unknown>>(call: Call): Call {
  const calling = (...given: Parameters<Call>): Promise<unknown> => {
    const promise = call(...given);
    ignorePromise(promise);
    return promise;
  };
  return calling as Call;
}

/** Reports whether the value is a promise or another object with a `then` method. */
export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && typeof (value as { then?: unknown }).then === 'function';
}

/** Runs a callback. What it throws is uncaught, as with a listener of any event, and the caller goes on. */
export function callUncaught(call: () => void): void {
  try {
    call();
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}

/** Decides what an error of a handler means for its task. */
import { encodePayload } from '../../../../base/encoding/codec.ts';
import { limitedForMs, messageOf } from '../../../../base/errors.ts';
import { describeThrown, isNonRetryable, maxThrownBytes, type Thrown } from '../../../../base/thrown.ts';
import { type CommandOf, maxPauseMs, maxTextLength } from './commands.ts';

/** How long a task waits at least after trouble of the mesh. */
const troubleMs = 1_000;

export interface Circumstances {
  readonly retry: boolean;
  /** Whether the worker's own mesh is stopping. Otherwise `STOPPED` is about another one, which stays stopped. */
  readonly isStopping: boolean;
}

const chainOf = (thrown: Thrown | undefined): Thrown[] =>
  thrown === undefined ? [] : [thrown, ...chainOf(thrown.cause)];

/** Returns the errors of Quorate that led to `error`, up to a stored outcome, which waiting would not change. */
function troublesIn(error: unknown): Thrown[] {
  const own = chainOf(describeThrown(error)).filter(({ name }) => name === 'QuorateError');
  const stored = own.findIndex(
    ({ code, data }) => code === 'WORKFLOW_FAILED' || (code === 'HANDLER_FAILED' && data?.['agent'] === undefined),
  );
  return stored < 0 ? own : own.slice(0, stored);
}

function isOfMesh({ code, data }: Thrown, isStopping: boolean): boolean {
  if (code === 'STOPPED') return isStopping;
  // A call to an agent can end so too, and the agent may be to blame.
  if (code === 'UNKNOWN_OUTCOME') return data?.['agent'] === undefined;
  return code === 'NO_QUORUM' || code === 'NO_VALIDATORS' || code === 'ARCHIVE_UNAVAILABLE';
}

/** Returns whether the error only says that the worker has lost the task with this token. */
export const isLossOf = (error: unknown, token: number): boolean =>
  troublesIn(error).some(({ code, data }) => code === 'GRANT_LOST' && data?.['token'] === token);

export function failureOf(
  error: unknown,
  { retry: mayRetry, isStopping }: Circumstances,
): Pick<CommandOf<'fail'>, 'error' | 'failure' | 'retry' | 'pauseMs'> {
  const retry = mayRetry && !isNonRetryable(error);
  const isTrouble = troublesIn(error).some((one) => isOfMesh(one, isStopping));
  const pauseMs = retry ? (limitedForMs(error) ?? (isTrouble ? troubleMs : undefined)) : undefined;
  return {
    error: messageOf(error).toWellFormed().slice(0, maxTextLength).toWellFormed(),
    failure: encodePayload(describeThrown(error), maxThrownBytes),
    retry,
    ...(pauseMs !== undefined && { pauseMs: Math.min(Math.ceil(pauseMs), maxPauseMs) }),
  };
}

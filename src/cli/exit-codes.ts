/** The exit codes, as the help of each command lists them. Append only: scripts rely on the numbers. */
import { type ErrorCode, isQuorateError } from '../base/errors.ts';

export const exitCodes = {
  ok: 0,
  failure: 1,
  usage: 2,
  noNode: 3,
  noMatch: 4,
  unknownOutcome: 5,
  notInTime: 6,
  notAccepted: 7,
  lost: 8,
  interrupted: 130,
} as const;

/** For `quorate help exit-codes`. */
export const exitMeanings: Readonly<Record<keyof typeof exitCodes, string>> = {
  ok: 'The command succeeded.',
  failure: 'The command failed. The message includes the error code.',
  usage: 'The arguments are not valid, so nothing was attempted.',
  noNode: 'No node is running on this machine, or you must choose one with `--node`.',
  noMatch: 'Nothing matches: the thing does not exist, no agent meets the criteria, or the lock is free.',
  unknownOutcome: 'The request was sent, but its outcome is unknown. A retry may do the work twice.',
  notInTime:
    'The command timed out, for example because a lock was not free. After `variables set` or `variables coordinate`, the value is set, but some agents have not acknowledged it. After a change of brakes, it is stored, but some nodes or sites cannot honour a brake.',
  notAccepted: 'The proposal was rejected, or the auction sold nothing.',
  lost: 'A lock was lost while its command ran, or a barrier broke. Check the work that was done meanwhile.',
  interrupted: 'The command was interrupted by Ctrl-C.',
};

export const exitCodesHelp = `
Exit codes: 0 done · 1 failed · 2 wrong usage · 3 no node, or --node needed
  4 nothing matches · 5 outcome unknown (it may have run) · 6 timed out
  7 not accepted · 8 lock lost or barrier broken · 130 interrupted`;

const byCode: Partial<Record<ErrorCode, number>> = {
  INVALID_OPTIONS: exitCodes.usage,
  INVALID_ARGUMENT: exitCodes.usage,
  INVALID_CRITERIA: exitCodes.usage,
  CONTROL_UNAVAILABLE: exitCodes.noNode,
  NO_MATCH: exitCodes.noMatch,
  NOT_REGISTERED: exitCodes.noMatch,
  NOT_FOUND: exitCodes.noMatch,
  UNKNOWN_OUTCOME: exitCodes.unknownOutcome,
  TIMED_OUT: exitCodes.notInTime,
  NOT_SETTLED: exitCodes.notInTime,
  GRANT_LOST: exitCodes.lost,
  BARRIER_BROKEN: exitCodes.lost,
};

export function exitCodeOf(error: unknown): number {
  if (!isQuorateError(error)) return exitCodes.failure;
  if (error.code === 'REJECTED' && error.data['reason'] === 'no-such-agent') return exitCodes.noMatch;
  return byCode[error.code] ?? exitCodes.failure;
}

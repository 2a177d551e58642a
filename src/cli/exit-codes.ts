/** The exit codes, as `quorate --help` lists them. Append only: scripts rely on the numbers. */
import { type ErrorCode, isQuorateError } from '../base/errors.ts';

export const exitCodes = {
  ok: 0,
  /** The operation failed. The message includes the error code. */
  failure: 1,
  /** The command line is not valid. Nothing was attempted. */
  usage: 2,
  /** No node is running on this machine, or several are and none was selected. */
  noNode: 3,
  /** Nothing matches: no such agent, member or result. */
  noMatch: 4,
  /** The request was sent, but its outcome is unknown. A retry may do the work twice. */
  unknownOutcome: 5,
  /**
   * The operation timed out: the lock was not free, barrier participants were missing, or the auction had not ended.
   * Nothing is held. Also used when a value was agreed but some affected agents have not acknowledged it.
   */
  notInTime: 6,
  /** The proposal was rejected, or the auction sold nothing. */
  notAccepted: 7,
  /** A lock was lost while its command ran, or a barrier broke. The work done in the meantime should be checked. */
  lost: 8,
  /** Interrupted by Ctrl-C. Shells use the same code. */
  interrupted: 130,
} as const;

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

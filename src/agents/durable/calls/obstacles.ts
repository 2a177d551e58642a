/** Tells which errors of a keyed call will pass, so that a step of another home waits them out (`patient-steps.ts`). */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import { ignoring } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { isHostLost } from '../../../protocols/messaging/outcome.ts';
import { isUnstorable } from '../../../work/workflows/failures.ts';
import { noRoomFor, stuckMessageIn } from '../../../work/workflows/patient-steps.ts';
import type { WorkflowRun } from '../../../work/workflows/workflows.ts';

export interface KeyedCall {
  readonly run: Pick<WorkflowRun, 'id' | 'status'>;
  readonly message: unknown;
  /** The method is known to be durable, so the call may be repeated even if it has run. */
  readonly isDurable: boolean;
  /** What the caller's own definition says of the action, if it has one. */
  readonly action: { readonly input?: StandardSchemaV1 | undefined } | undefined;
}

/** See `KeyedRequest.obstacleIn`. */
export async function obstacleIn(call: KeyedCall, error: unknown, earlier?: string): Promise<string | undefined> {
  if (!isQuorateError(error)) return undefined;
  const { run, isDurable } = call;
  const { reason } = error.data;
  switch (error.code) {
    case 'REJECTED':
      if (reason === 'invalid-message') return (await fitsOwnCode(call)) ? otherCode(error) : undefined;
      if (reason === 'no-such-method') return otherCode(error);
      if (isQuorateError(error.cause, 'AGENT_FAILED') && isUnstorable(error.cause.cause)) return noRoomFor(run.id);
      return reason === 'overloaded' ? error.message : undefined;
    case 'NOT_DELIVERED':
      // The hosts are away during the very deploy that the step waits for.
      return earlier;
    case 'UNKNOWN_OUTCOME': {
      if (!isDurable) return undefined;
      // The next host may have refused the repeat. Only a fresh call brings its reason.
      if (isHostLost(error)) return earlier ?? `The host of run '${run.id}' was lost.`;
      // The call may have run out of time behind one that is stuck.
      const status = await run.status().catch(ignoring(isQuorateError));
      return status?.delay?.needsRepair ? `Run '${run.id}' cannot go on. ${status.delay.message}` : undefined;
    }
    default: {
      const cause = error.code === 'HANDLER_FAILED' ? error.cause : error;
      // An action may itself have failed for lack of room, and that outcome is stored for good.
      const isRefused = isUnstorable(cause) && (cause === error || cause.data['id'] === run.id);
      return stuckMessageIn(cause, run.id) ?? (isRefused ? noRoomFor(run.id) : undefined);
    }
  }
}

const otherCode = ({ message }: Error): string => `Deploy code that takes this call, or cancel the run. ${message}`;

/** Only the caller's definition can show that the code differs. Otherwise the message is wrong, and no deploy mends it. */
async function fitsOwnCode({ action, message }: KeyedCall): Promise<boolean> {
  return action !== undefined && (await action.input?.['~standard'].validate(message))?.issues === undefined;
}

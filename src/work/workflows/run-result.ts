/** What `result` says about a run that has ended or is stuck. */
import { QuorateError } from '../../base/errors.ts';
import { reviveThrown, thrownIn } from '../../base/thrown.ts';
import type { Value } from '../../base/value.ts';
import type { StuckReason } from './failures.ts';
import type { Head } from './journal/commands.ts';

type Ended = Pick<Head, 'id' | 'workflow' | 'state' | 'rerunAs'>;

/** How a run has ended, with its encoded result or error. */
export interface RunEnd {
  readonly head: Ended;
  readonly outcome: Uint8Array | undefined;
}

/** Waits for the end of a run that this node executes. Without an end, ask the validators. */
export type EndOf = (id: string, signal: AbortSignal | undefined) => Promise<RunEnd | undefined> | undefined;

/** Returns the result of a run, or throws an error that explains why there is none. */
export function resultOf(head: Ended, outcome: Value): Value {
  const { id, workflow, state, rerunAs } = head;
  if (state === 'done') return outcome;
  if (state === 'stuck') throw stuckError(head, outcome);
  const about = `Run '${id}' of workflow '${workflow}'`;
  if (state === 'cancelled') {
    const text = `${about} was cancelled${rerunAs === undefined ? '' : `, and runs again as '${rerunAs}'`}`;
    throw new QuorateError('WORKFLOW_FAILED', text, {
      id,
      workflow,
      state,
      error: undefined,
      ...(rerunAs !== undefined && { rerunAs }),
    });
  }
  const thrown = thrownIn(outcome);
  const { name, message, code } = thrown;
  const data = { id, workflow, state, error: { name, message, ...(code !== undefined && { code }) } };
  throw new QuorateError('WORKFLOW_FAILED', `${about} failed: ${message}`, data, { cause: reviveThrown(thrown) });
}

export function stuckError({ id, workflow, state }: Ended, reason: Value): QuorateError {
  const { call, was, is, losses, cause } = { ...(reason as object) } as Partial<StuckReason>;
  if (cause !== undefined) {
    const { what, message } = { ...cause };
    const place = call === 0 ? 'its result' : `its step ${call}, '${was}',`;
    const text = `Run '${id}' is stuck, because ${place} cannot be stored. Resume it when there is room, or cancel it. ${message}`;
    const data = { id, workflow, state, call, was };
    if (what === undefined) return new QuorateError('WRONG_VERSION', text, { ...data, reason: 'not-upgraded' });
    return new QuorateError('LIMIT_EXCEEDED', text, { ...data, what });
  }
  if (losses !== undefined) {
    const [place, culprit] =
      call === 0 ? ['its own code, outside of any step', 'code'] : [`its step ${call}, '${was}'`, 'step'];
    const text = `Run '${id}' cannot continue: ${losses} processes in a row have ended while they worked on ${place}. Fix the ${culprit}, or give it more memory, and resume the run.`;
    return new QuorateError('WORKFLOW_FAILED', text, { id, workflow, state, call, was, losses });
  }
  if (call === 0) {
    const text = `Run '${id}' cannot continue: its agent has no durable method '${was}' any more. Bring that back and resume the run, or cancel it.`;
    return new QuorateError('DEFINITION_CONFLICT', text, { id, workflow, was });
  }
  const now = is === undefined ? 'the code has no such step any more' : `the code has '${is}' there`;
  const text = `Run '${id}' cannot continue: its step ${call} was '${was}', and ${now}. Define workflow '${workflow}' as it was, or the new code under another version, and resume the run.`;
  return new QuorateError('DEFINITION_CONFLICT', text, { id, workflow, call, was, is });
}

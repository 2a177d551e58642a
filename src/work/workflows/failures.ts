/** Failures of a run: their form in the journal, and the errors that its code and the callers of `result` get. */

import * as v from 'valibot';
import { isMessageId } from '../../base/access/owned-ids.ts';
import { decodeLarge, encodePayload } from '../../base/encoding/codec.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { duration } from '../../base/reporting/figures.ts';
import { isRefusalReason, refusals } from '../../base/reporting/link-refusals.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import {
  describeThrown,
  explainThrown,
  maxThrownBytes,
  reviveThrown,
  type Thrown,
  thrownIn,
} from '../../base/thrown.ts';
import type { Value } from '../../base/value.ts';
import { otherVersion } from '../../protocols/store/store.ts';
import type { Approval } from './calls.ts';
import { maxCalls, maxUnread } from './journal/commands.ts';
import type { Head } from './journal/replies.ts';
import { bounceReasons } from './journal/rows/message.ts';
import { describeConflict, type PatchConflict } from './patches.ts';

/** Returns the error in an entry. Tolerates any shape, because another node may have written the entry. */
export const failureIn = (value: Uint8Array | undefined): Thrown => failureOf(decoded(value));

/** The validators write these failures themselves, and their state holds no sentences. */
const deadlockSchema = v.strictObject({ deadlock: v.array(v.string()) });
const lostLockSchema = v.object({ lostLock: v.string() });
const lostCalleeSchema = v.object({
  callee: v.string(),
  state: v.picklist(['cancelled', 'deleted', ...bounceReasons]),
  isUnbegun: v.optional(v.boolean()),
});

const howLost = {
  discarded: 'discarded by an operator',
  restored: 'lost in the restore of a home',
  replaced: 'lost with a device that has been replaced',
};

function lostCallee({ callee: id, state, isUnbegun }: v.InferOutput<typeof lostCalleeSchema>): QuorateError {
  if (isUnbegun) {
    const text = `Run '${id}' was cancelled, because it had not begun in time.`;
    return new QuorateError('WORKFLOW_FAILED', text, { id, state, reason: 'unbegun' });
  }
  if (state === 'cancelled') return new QuorateError('WORKFLOW_FAILED', `Run '${id}' was cancelled.`, { id, state });
  if (isRefusalReason(state)) {
    const { code, text } = refusals[state];
    const orResult = code === 'NOT_PERMITTED' ? '' : ' or its result';
    return new QuorateError(code, `A link has refused the call '${id}'${orResult}. ${text}`, { id, reason: state });
  }
  if (state === 'discarded' || state === 'restored' || state === 'replaced') {
    const text = `The call '${id}' or its result was ${howLost[state]}. Check whether it has taken effect before you repeat it.`;
    return new QuorateError('UNKNOWN_OUTCOME', text, { id, reason: state });
  }
  const what = state === 'forgotten' ? 'home' : 'agent';
  const text = `The ${what} of run '${id}' was ${state} before that run had answered.`;
  return new QuorateError('NOT_FOUND', text, { id, reason: `${what}-${state}` });
}

export function callCycle(cycle: readonly string[], advice: string): QuorateError {
  const text = `These calls wait for each other in a cycle: ${cycle.join(' → ')}. Each agent runs one of them at a time. ${advice}`;
  return new QuorateError('CONFLICT', text, { reason: 'call-cycle', cycle });
}

const wayOutOfCycle = 'Use send or flow.send for one of them, and hold no lock that the callee needs.';

const notAHostSchema = v.object({ notAHostOf: v.string() });

const wrongTermsSchema = v.object({ wrongTerms: v.literal(true) });

function wrongTerms(): QuorateError {
  const text = "The terms of the round do not fit this site's key or hub, as when its device was replaced. Ask again.";
  return new QuorateError('NOT_PERMITTED', text, { reason: 'wrong-terms' });
}

function unprovedSubject(kind: string): QuorateError {
  const text = `Only the hosts of the kind '${kind}' may send it a message for a subject, and not from a home. Call it in a step, on one of its hosts.`;
  return new QuorateError('NOT_PERMITTED', text, { reason: 'not-a-host', kind });
}

export function failureOf(value: Value): Thrown {
  if (v.is(notAHostSchema, value)) return describeThrown(unprovedSubject(value.notAHostOf));
  if (v.is(wrongTermsSchema, value)) return describeThrown(wrongTerms());
  if (v.is(deadlockSchema, value)) return describeThrown(callCycle(value.deadlock, wayOutOfCycle));
  if (v.is(lostCalleeSchema, value)) return describeThrown(lostCallee(value));
  if (!v.is(lostLockSchema, value)) return thrownIn(value);
  const text = `The run has lost the lock '${value.lostLock}', as in a restore, and cannot take it again. Rerun it.`;
  return describeThrown(new QuorateError('GRANT_LOST', text, { name: value.lostLock }));
}

export function decoded(bytes: Uint8Array | undefined): Value {
  if (bytes === undefined) return undefined;
  const result = decodeLarge(bytes);
  if (result.ok) return result.value;
  throw otherVersion();
}

export const encodeFailure = (thrown: unknown): Uint8Array => encodePayload(describeThrown(thrown), maxThrownBytes);

/** The reason why a run is stuck. `call` counts from 1, and is 0 for the run's own code or result. */
export interface StuckReason {
  readonly call: number;
  /** The name of this call in the journal. */
  readonly was: string;
  /** The name of this call in the code. */
  readonly is?: string | undefined;
  /** The call has the same name in the code, but asks another question. */
  readonly asksOther?: true;
  /** The call has the same name in the code, but works on another item of the same collection. */
  readonly hasOtherItem?: true;
  /** The code runs in a client, so advice must not be in JavaScript. */
  readonly isServed?: true;
  /** Why the code does not take the input of a message. */
  readonly misfit?: string;
  /** The message of what the code threw before it made this call. */
  readonly threw?: string;
  /** A patch that the run has taken, and that the code does not ask for. Or that of the `conflict`. */
  readonly patch?: string;
  readonly conflict?: PatchConflict;
  /** The crash count of this call. It is read from stored journals, and never written. */
  readonly losses?: number;
  /** Why the validators did not store the outcome. */
  readonly cause?: Cause;
}

interface Cause {
  /** The limit that was reached. A stored journal may lack it. */
  readonly what: string | undefined;
  readonly message: string;
}

/** Returns whether the validators have no room for something. */
export const isUnstorable = (error: unknown): error is QuorateError =>
  isQuorateError(error, 'LIMIT_EXCEEDED') && error.data['what'] === 'storage';

export const causeIn = (error: QuorateError): Cause => ({
  what: error.data['what'] as string | undefined,
  message: describeThrown(error).message,
});

export const notOwner = (): QuorateError =>
  new QuorateError(
    'STALE_TOKEN',
    'This node no longer owns the run. Stop working on it; another node will continue it.',
  );

export const crashedTooOften = (crashes: number): Error =>
  new Error(`${crashes} processes in a row have ended while they worked on it.`);

/** A step that was running in each of this many crashes. */
export interface SuspectStep {
  readonly call: number;
  readonly name: string;
  readonly crashes: number;
}

export function endsItsProcesses(id: string, crashes: number, step: SuspectStep | undefined): QuorateError {
  const [call, was] = step === undefined ? [0, ''] : [step.call + 1, step.name];
  const place = step === undefined ? 'its own code, outside of any step' : `its step ${call}, '${was}'`;
  const text = `${crashes} processes in a row exited, were killed, ran out of memory or stopped answering while they worked on ${place}. A restart without mesh.stop(), as under node --watch, counts too. Find the cause in their logs, fix it, and go on with 'resume' or 'rerun'.`;
  return new QuorateError('WORKFLOW_FAILED', text, { id, reason: 'crashes', losses: crashes, call, was });
}

export const codeHasChanged = (): Error => new Error('The code has changed: it no longer reaches this step.');

export const tooLate = (afterMs: number): QuorateError =>
  new QuorateError('TIMED_OUT', `The step timed out after ${duration(afterMs)}.`, { afterMs });

export const calledInStep = (id: string, name: string): QuorateError =>
  new QuorateError('INVALID_ARGUMENT', `'${name}' was called inside of a step. Call it before or after the step.`, {
    id,
    name,
    reason: 'called-in-step',
  });

export const tooManyCalls = (id: string): QuorateError =>
  new QuorateError(
    'LIMIT_EXCEEDED',
    `Run '${id}' has ${maxCalls} steps already. Go on with flow.continueAsNew, or put parts of the work into workflows of their own, with flow.child.`,
    { id, limit: maxCalls },
  );

export function stepFailed(id: string, step: string, failure: Thrown): QuorateError {
  const { name, message, code } = failure;
  const text = `Step '${step}' of run '${id}' failed: ${explainThrown(failure)}`;
  const data = { id, step, name, message, ...(code !== undefined && { code }) };
  return new QuorateError('HANDLER_FAILED', text, data, { cause: reviveThrown(failure) });
}

export const waitedTooLong = (id: string, name: string, afterMs: number): QuorateError =>
  new QuorateError('TIMED_OUT', `Run '${id}' has waited ${duration(afterMs)} for the ${name}.`, { id, name, afterMs });

/** The code of the error with which Node.js ends its own waits. */
export const abortCode = 'ABORT_ERR';

export const encodeAbort = ({ reason: cause }: AbortSignal): Uint8Array =>
  encodeFailure(Object.assign(new Error('The wait was aborted.', { cause }), { name: 'AbortError', code: abortCode }));

export const replaysForever = (id: string): QuorateError =>
  new QuorateError(
    'INVALID_ARGUMENT',
    `Run '${id}' called flow.replay although no step has run since its last replay, so it would never end. Call it only after a step that ran in this process.`,
    { id },
  );

export const withdrawn = (id: string, name: string): QuorateError =>
  new QuorateError(
    'INVALID_ARGUMENT',
    `The wait of run '${id}' for the ${name} was withdrawn, because it lost a race. Begin a new wait instead of using this one again.`,
    { id, name, reason: 'withdrawn' },
  );

export const locksAbandoned = (id: string, names: readonly string[]): QuorateError =>
  new QuorateError(
    'GRANT_LOST',
    `Run '${id}' has stopped here while its code held '${names.join("', '")}' from coordination, which is now released. Write flow.lock or flow.semaphore, which stay with the run.`,
    { id, reason: 'released' },
  );

export const waitsOverlap = (id: string, name: string): QuorateError =>
  new QuorateError(
    'INVALID_ARGUMENT',
    `Run '${id}' waits for the ${name} again while an earlier wait is open, which will take the next signal. If the earlier one has lost a Promise.race, use flow.race.`,
    { id, name },
  );

export const tooManyUnread = (id: string): QuorateError =>
  new QuorateError(
    'LIMIT_EXCEEDED',
    `Run '${id}' cannot continue as new: more than ${maxUnread} of its waits have received a signal that the code has not read. Await them first.`,
    { id, limit: maxUnread },
  );

export const notAwaited = (id: string, names: readonly string[]): QuorateError =>
  new QuorateError(
    'INVALID_ARGUMENT',
    `Run '${id}' returned without waiting for ${names.length} of its steps, such as '${names[0]}'. They are aborted. Await each step; for a list, use flow.map instead of forEach.`,
    { id, steps: names.slice(0, 10) },
  );

export function notApproved(id: string, name: string, { by, note }: Approval): QuorateError {
  const text = `'${name}' was not approved${by === undefined ? '' : ` by ${by}`}${note === undefined ? '' : `: ${note}`}`;
  return new QuorateError('NOT_PERMITTED', `${text}.`, { id, name, reason: 'not-approved', by, note });
}

export function waitsForItself(id: string, child: string): QuorateError {
  const text = `Run '${id}' would wait for itself through its child '${child}'. Pass another id to flow.child.`;
  return new QuorateError('INVALID_ARGUMENT', text, { id, child });
}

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
  const about = `Run '${id}' of workflow '${nameOfWorkflow(workflow)}'`;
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
  const thrown = failureOf(outcome);
  const { name, message, code } = thrown;
  const data = { id, workflow, state, error: { name, message, ...(code !== undefined && { code }) } };
  throw new QuorateError('WORKFLOW_FAILED', `${about} failed: ${message}`, data, { cause: reviveThrown(thrown) });
}

export function stuckError({ id, workflow, state }: Ended, reason: Value): QuorateError {
  const { call, was, is, asksOther, hasOtherItem, isServed, threw, misfit, patch, conflict, losses, cause } = {
    ...(reason as object),
  } as Partial<StuckReason>;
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
  if (conflict !== undefined) {
    const text = `Run '${id}' cannot continue: ${describeConflict({ ...conflict })} The run then goes on by itself.`;
    return new QuorateError('DEFINITION_CONFLICT', text, { id, workflow, patch });
  }
  if (misfit !== undefined || (call === 0 && isMessageId(id))) {
    const why = misfit ?? `Its agent has no action '${was}'.`;
    const text = `Deploy code that takes the message '${id}', and it goes on. Or cancel it. ${why}`;
    return new QuorateError('DEFINITION_CONFLICT', text, { id, workflow, reason: 'invalid-message' });
  }
  if (call === 0) {
    const text = `Run '${id}' cannot continue: its agent has no action '${nameOfWorkflow(`${was}`)}' any more. Bring that back, and the run goes on. Or cancel it.`;
    return new QuorateError('DEFINITION_CONFLICT', text, { id, workflow, was });
  }
  if (hasOtherItem) {
    const text = `Run '${id}' cannot continue: its step ${call}, '${was}', has worked on another item than the code has there now, so their results would be swapped. If a deploy has changed the order, keep the old one behind flow.patched. If the code goes through a set, sort it. This run goes on under code with its recorded order, or you can cancel it.`;
    return new QuorateError('DEFINITION_CONFLICT', text, { id, workflow, call, was, is });
  }
  const missing = threw === undefined ? 'has no such step any more' : `throws before it (${threw})`;
  const other = `the code ${is === undefined ? missing : `has '${is}' there`}`;
  const now = asksOther ? 'the code asks another question there' : other;
  const text = `Run '${id}' cannot continue: its step ${call} was '${was}', and ${now}. ${remedy({ was, is, isServed, asksOther, threw, patch })} The run then goes on by itself.`;
  const data = { id, workflow, call, was, is, ...(patch !== undefined && { patch }) };
  return new QuorateError('DEFINITION_CONFLICT', text, data);
}

/** Returns the change of the code that lets a run go on. */
function remedy({
  was = '',
  is,
  isServed,
  asksOther,
  threw,
  patch,
}: { [Name in keyof StuckReason]?: StuckReason[Name] | undefined }): string {
  if (patch !== undefined) return `It has taken the patch '${patch}', which this code lacks. Deploy code that has it.`;
  if (threw !== undefined) return 'Deploy code that can use the results of its earlier steps.';
  const guard = (name: string): string => `flow.patched(${quoted(name.replace(/^(approval|event|run) /, ''))})`;
  if (isServed) return `Keep the old code for the runs in which ${guard(`${is ?? was} changed`)} is false.`;
  if (asksOther) return `Keep the question that was shown, as in: ${guard(`${was} reworded`)} ? NEW : OLD.`;
  if (is === undefined) return `Keep the step for open runs, as in: if (!${guard(`${was} removed`)}) OLD.`;
  return `Keep the old steps for open runs, as in: if (${guard(is)}) { NEW } else { OLD }.`;
}

const quoted = (text: string): string => `'${JSON.stringify(text).slice(1, -1).replaceAll("'", "\\'")}'`;

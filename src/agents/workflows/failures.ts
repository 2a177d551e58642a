/** Failures of a run: their form in the journal, and the errors that report them. */
import * as v from 'valibot';
import { decodeLarge, encodeValue } from '../../base/encoding/codec.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { duration } from '../../base/reporting/duration.ts';
import { describeThrown } from '../../base/thrown.ts';
import type { Value } from '../../base/value.ts';
import { otherVersion } from '../../protocols/coordination/client/answers.ts';
import { maxCalls } from './journal/commands.ts';

/** A thrown error, as stored in the journal. */
export interface Failure {
  readonly name: string;
  readonly message: string;
  readonly code?: string;
}

/** Returns the failure in an entry. Tolerates other shapes, because another node may have written the entry. */
export function failureIn(value: Uint8Array | undefined): Failure {
  const found = v.safeParse(failureSchema, decoded(value));
  return found.success ? found.output : { name: 'Error', message: '' };
}
const failureSchema = v.object({ name: v.string(), message: v.string(), code: v.exactOptional(v.string()) });

export function decoded(bytes: Uint8Array | undefined): Value {
  if (bytes === undefined) return undefined;
  const result = decodeLarge(bytes);
  if (result.ok) return result.value;
  throw otherVersion();
}

export function encodeFailure(thrown: unknown): Uint8Array {
  const { name, message, code } = describeThrown(thrown);
  return encodeValue({ name, message, ...(code !== undefined && { code }) });
}

/** The reason why a run is stuck. `call` counts from 1, and is 0 for the result of the run. */
export interface Obstacle {
  readonly call: number;
  /** The name of this call in the journal. */
  readonly was: string;
  /** Its name in the code. */
  readonly is?: string | undefined;
  /** The number of consecutive processes that exited while running this call. */
  readonly losses?: number;
  /** Why the validators did not store the outcome. */
  readonly cause?: Cause;
}

interface Cause {
  /** The limit that was reached. Undefined if the validators must be upgraded. */
  readonly what: string | undefined;
  readonly message: string;
}

const roomLimits: readonly unknown[] = ['storage', 'run-bytes', 'runs'];

/** Returns whether the validators have no room for something, or cannot hold its size until they are upgraded. */
export const isUnstorable = (error: unknown): error is QuorateError =>
  isQuorateError(error) &&
  (error.code === 'LIMIT_EXCEEDED' ? roomLimits.includes(error.data['what']) : error.data['reason'] === 'not-upgraded');

export const causeIn = (error: QuorateError): Cause => ({
  what: error.data['what'] as string | undefined,
  message: describeThrown(error).message,
});

export const notOwner = (): QuorateError =>
  new QuorateError(
    'STALE_TOKEN',
    'This node no longer owns the run. Stop working on it; another node will continue it.',
  );

export const lostTooMany = (losses: number): Error =>
  new Error(`${losses} processes in a row have ended while they worked on it.`);

export const codeHasChanged = (): Error => new Error('The code has changed: it no longer reaches this step.');

export const tooLate = (afterMs: number): QuorateError =>
  new QuorateError('TIMED_OUT', `It was not done within ${duration(afterMs)}.`, { afterMs });

export const calledInStep = (id: string, name: string): QuorateError =>
  new QuorateError('INVALID_ARGUMENT', `'${name}' was called inside of a step. Call it before or after the step.`, {
    id,
    name,
  });

export const tooManyCalls = (id: string): QuorateError =>
  new QuorateError(
    'LIMIT_EXCEEDED',
    `Run '${id}' has ${maxCalls} steps already. Put parts of the work into workflows of their own, with flow.child.`,
    { id, limit: maxCalls },
  );

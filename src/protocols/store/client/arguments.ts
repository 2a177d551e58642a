/** Schemas and checks for the arguments that many coordination calls share. */

import * as v from 'valibot';
import { checked, oneOf } from '../../../base/checks/arguments.ts';
import { encodeLarge, encodeValue } from '../../../base/encoding/codec.ts';
import { digestOfStored } from '../../../base/encoding/same-value.ts';
import { digests } from '../../../base/encoding/value-reference.ts';
import { QuorateError } from '../../../base/errors.ts';
import { causeFor, isInRunOf } from '../../../base/run-scope.ts';
import { maxNameLength, maxValueBytes } from '../machine/limits.ts';

const above0 = (text: string) => v.optional(v.pipe(v.number(text), v.gtValue(0, text)));
const signal = v.optional(v.instance(AbortSignal, 'must be an AbortSignal'));
/** The options of every call to the validators. */
export const orderingOptions = { timeoutMs: above0('must be a number above 0'), signal };
export const readOptions = { ...orderingOptions, consistency: v.optional(oneOf('linearizable', 'local')) };
/** Schemas for calls that have no other options. */
export const orderingArguments = v.object(orderingOptions);
export const readArguments = v.object(readOptions);
export const signalArguments = v.object({ signal });
export const waitingOptions = {
  timeoutMs: above0('must be a number above 0; to ask without waiting: wait: false'),
  signal,
  wait: v.optional(v.boolean('must be true or false')),
};

/** Returns the names of the options that the schemas check, for `refuseUnknown`. */
export const namesIn = (...schemas: readonly { readonly entries: object }[]): Readonly<Record<string, true>> =>
  Object.fromEntries(schemas.flatMap(({ entries }) => Object.keys(entries).map((name) => [name, true] as const)));

const nameText = `must be text of 1 to ${maxNameLength} characters`;
export const givenName = v.pipe(
  v.string(nameText),
  v.minLength(1, nameText),
  v.maxLength(maxNameLength, nameText),
  v.check((name) => name.isWellFormed(), nameText),
);

export const subjectOption = { subject: v.optional(givenName) };

/** Returns the field of a command. It is absent without a subject. */
export const subjectField = (subject: string | undefined): { readonly subject: string } | undefined =>
  subject === undefined ? undefined : { subject };

/** Like `subjectField`, for a command that the subject's limits may refuse. Call it in the context of the caller. */
export const workFields = (
  subject: string | undefined,
): { readonly subject?: string; readonly hasBegun?: true } | undefined =>
  isInRunOf(subject) ? { ...subjectField(subject), hasBegun: true } : subjectField(subject);

/** Like `workFields`, for a command that starts a run or a task. */
export function startFields(subject: string | undefined): ReturnType<typeof workFields> & { readonly cause?: string } {
  const cause = causeFor(subject);
  return { ...workFields(subject), ...(cause !== undefined && { cause }) };
}

const names = v.record(v.string(), givenName);

/** Throws `INVALID_ARGUMENT` unless every field of `given` is a valid name. */
export function checkNames(given: Readonly<Record<string, unknown>>): void {
  checked(names, given);
}

/** Like `encodeLarge`, for an input that validators compare with an earlier one. Of a large one they get a digest. */
export function encodeInput(subject: string, value: unknown): Uint8Array {
  const bytes = encodeLarge(subject, value);
  if (bytes.length > maxValueBytes) digests.set(bytes, digestOfStored(bytes));
  return bytes;
}

/** Encodes a caller's value. Above `limit` bytes, throws `PAYLOAD_TOO_LARGE` with a message starting with `subject`. */
export function encodedWithin(
  limit: number,
  subject: string,
  value: unknown,
  encode: (value: unknown, limit: number) => Uint8Array = encodeValue,
): Uint8Array {
  const bytes = encode(value, Number.POSITIVE_INFINITY);
  if (bytes.length <= limit) return bytes;
  throw new QuorateError(
    'PAYLOAD_TOO_LARGE',
    `${subject} can have at most ${limit} bytes, encoded; this has ${bytes.length}. Put large data into a map entry, and pass its key.`,
    { bytes: bytes.length, limit },
  );
}

/** The arguments of the methods of a task queue. */
import * as v from 'valibot';
import { functionOf, numberFrom, oneOf, wholeFrom } from '../../../../base/checks/arguments.ts';
import { attributionOptions } from '../../../../base/checks/attribution.ts';
import { maxLeaseMs, minLeaseMs } from '../../../store/declare.ts';
import { givenName, orderingOptions, readOptions, waitingOptions } from '../../../store/store.ts';
import { endedStates, maxKeepMs, maxRate, minRate, taskStates } from './commands.ts';

export const takeArguments = v.object({
  as: v.optional(givenName),
  leaseMs: v.optional(wholeFrom(minLeaseMs, maxLeaseMs)),
  ...waitingOptions,
});
export const workerArguments = v.object({
  ...v.pick(takeArguments, ['as', 'leaseMs', 'signal']).entries,
  concurrency: v.optional(wholeFrom(1, 10_000)),
});
export const workArguments = v.object({ ...workerArguments.entries, handler: functionOf() });
export const getArguments = v.object({ key: givenName, ...readOptions });
export const manageArguments = v.object({ key: givenName, ...orderingOptions });
export const listArguments = v.object({
  ...readOptions,
  state: v.optional(oneOf(...taskStates)),
  largeValues: v.optional(v.boolean('must be true or false')),
});
export const deleteArguments = v.object({ ...orderingOptions, state: v.optional(oneOf(...endedStates)) });
const keepMs = v.optional(
  v.custom<number>(
    (ms) => ms === Number.POSITIVE_INFINITY || v.is(wholeFrom(0, maxKeepMs), ms),
    'must be whole milliseconds from 0 to a hundred years, or Infinity',
  ),
);
export const queueArguments = v.object({ keepDoneMs: keepMs, keepFailedMs: keepMs });
const orNone = (limit: v.GenericSchema<number>, problem: string) =>
  v.optional(v.custom<number>((given) => given === Number.POSITIVE_INFINITY || v.is(limit, given), problem));
export const limitsArguments = v.object({
  concurrency: orNone(wholeFrom(1, maxRate), 'must be a whole number from 1 to a billion, or Infinity'),
  requestsPerSecond: orNone(numberFrom(minRate, maxRate), `must be a number from ${minRate} to a billion, or Infinity`),
  burst: v.optional(numberFrom(1, maxRate)),
});
export const setLimitsArguments = v.object({
  ...orderingOptions,
  group: v.optional(givenName),
  limits: v.object({}, 'must be an object; {} removes the limits'),
});
export const answerArguments = v.object({
  ...manageArguments.entries,
  question: v.optional(
    v.custom<string>(
      (id) => typeof id === 'string' && /^q\d{1,16}$/.test(id),
      "must be a question's id, such as 'q12'",
    ),
  ),
});
export const pauseArguments = v.object({ ...orderingOptions, ...attributionOptions });

/** The handle of a run. It works on any node. */

import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { checkCall, checked, invalid, wholeFrom } from '../../../base/checks/arguments.ts';
import { encodeLarge, encodeValue } from '../../../base/encoding/codec.ts';
import { type ErrorData, isQuorateError, QuorateError } from '../../../base/errors.ts';
import { duration } from '../../../base/reporting/figures.ts';
import { closable, endsNormally } from '../../../base/runtime/closable.ts';
import { Deadline, firstOf } from '../../../base/runtime/waiting.ts';
import { thrownIn } from '../../../base/thrown.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import type { Value } from '../../../base/value.ts';
import type { ForSubject, OrderingOptions } from '../../../protocols/store/options.ts';
import {
  checkNames,
  type ErrorMessages,
  givenName,
  orderingArguments,
  orderingOptions,
  type Store,
  signalArguments,
  subjectOption,
  workFields,
} from '../../../protocols/store/store.ts';
import { unitOf } from '../../homes/names.ts';
import type { Approval } from '../calls.ts';
import { decoded, type EndOf, resultOf } from '../failures.ts';
import { type Control, isCleanup, runTopic } from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';
import type { Head } from '../journal/replies.ts';
import { hasHome, untilStored } from '../run/tenure.ts';
import type { RerunOptions, WorkflowRun, WorkflowStatus } from '../workflows.ts';
import { eventsIn } from './history.ts';
import { entriesOf, type ReadPage, readJournal, valueAt } from './journal-pages.ts';
import { RerunPlan } from './rerun.ts';
import { RerunKeys } from './rerun-keys.ts';
import { answerQuestion } from './run-approval.ts';
import { isQueued, noSuchRun, type RunReader } from './run-reader.ts';
import { stepsArguments, stepsIn } from './steps.ts';

export interface HandleParts {
  readonly store: Store;
  readonly reader: RunReader;
  readonly stopping: AbortSignal;
  readonly newId: (workflow: string) => string;
  readonly endOf: EndOf;
}

/** A caller of `result` is warned when no node has had the run for this long, in milliseconds. */
const unservedMs = 10_000;

const messages: ErrorMessages = {
  NOT_FOUND: ({ id }) => noSuchRun(id),
  NOT_PERMITTED: ({ id, reason, state, parent }) => {
    if (reason === 'open') return `Run '${id}' has not ended. Cancel it, or wait for its result, and then delete it.`;
    if (reason === 'ended') return `Run '${id}' has already ended: ${state}.`;
    if (reason === 'copying') return `The results of run '${id}' are being copied for a rerun. Try again in a moment.`;
    return `Run '${id}' is a child of '${parent}', which may still need its result. Delete it when that run has ended.`;
  },
};

const yesOrNo = v.optional(v.boolean('must be true or false'));
const positive = wholeFrom(1, Number.MAX_SAFE_INTEGER);
export const statusArguments = v.object({ largeValues: yesOrNo, ...orderingOptions });
const rerunArguments = v.object({
  askAgain: v.optional(v.boolean('must be true or false')),
  from: v.optional(v.union([v.string(), positive], 'must be the name of a step, or its number counted from 1')),
  id: v.optional(givenName),
  newKeys: yesOrNo,
  version: v.optional(positive),
  ...orderingOptions,
});
const historyArguments = v.object({
  first: v.optional(positive),
  last: v.optional(positive),
  largeValues: yesOrNo,
  ...orderingOptions,
});
const optional = v.optional(v.string('must be text'));
export const sendArguments = v.object({ ...subjectOption, ...orderingOptions });
export const approvalSchema = v.strictObject({
  approved: v.boolean('must be true or false'),
  by: optional,
  note: optional,
});

export function runHandle<Result>(parts: HandleParts, id: string): WorkflowRun<Result> {
  checkNames({ id });
  const { reader } = parts;
  const { client } = parts.store;

  async function control(what: Control, options?: OrderingOptions & ForSubject, name?: string, value?: unknown) {
    if (what === 'signal') checkCall(what, sendArguments, options);
    else checkCall(what, orderingArguments, options as OrderingOptions);
    const bytes = value === undefined ? undefined : encodeLarge('The value of a signal or approval', value);
    const payload = {
      ...(name !== undefined && { name }),
      ...(bytes !== undefined && { value: bytes }),
      ...workFields(what === 'signal' ? options?.subject : undefined),
    };
    // Signals keep their order, even if one must be uploaded first. A cancellation need not wait for that.
    const how = what === 'signal' ? { lane: runTopic(id) } : { need: 'open' as const };
    const storing = untilStored();
    if (storing !== undefined) await storing;
    accepted(await client.submit({ kind: 'journal.tell', id, what, ...payload }, { ...options, ...how }), messages);
  }

  const readPages = <T>({ signal, timeoutMs }: OrderingOptions, use: (read: ReadPage) => Promise<T>): Promise<T> =>
    readJournal(client, { id, messages, options: { signal, timeoutMs } }, use);

  return {
    id,
    async result(options) {
      if (options !== undefined) checkCall('result', orderingArguments, options);
      return (await awaitResult(parts, id, options ?? {})) as Result;
    },
    async status(options) {
      const { largeValues = true, ...waiting } = checkCall('status', statusArguments, options);
      return reader.statusOf(await reader.find(id, waiting), largeValues, waiting);
    },
    watch(options = {}) {
      checkCall('watch', signalArguments, options);
      client.assertRunning();
      return closable(options.signal, (signal) => statusesOf(parts, id, signal));
    },
    async history(options = {}) {
      checkCall('history', historyArguments, options);
      return readPages(options, (read) => eventsIn(client, read, options));
    },
    async steps(options = {}) {
      const wanted = checkCall('steps', stepsArguments, options);
      return readPages(options, (read) => stepsIn(client, reader.kinds, read, wanted));
    },
    pause: (options) => control('pause', options),
    async resume(options = {}) {
      try {
        await control('resume', options);
      } catch (error) {
        const hasFailed = isQuorateError(error, 'NOT_PERMITTED') && error.data['state'] === 'failed';
        if (hasFailed && (await hasCrashed(parts, id, options))) await rerun(parts, id, { ...options, id }, true);
        // A deploy of matching code resumes a stuck run, so the run may have ended before this call.
        else if (!isQuorateError(error, 'NOT_PERMITTED') || !(await wasResumed(parts, id, options))) throw error;
      }
    },
    cancel: (options) => control('cancel', options),
    async delete(options) {
      checkCall('delete', orderingArguments, options);
      accepted(await client.submit({ kind: 'journal.delete', id }, options), messages);
    },
    async signal(event, value, options) {
      checkNames({ event });
      await control('signal', options, event, value);
    },
    async approve(question, decision, options) {
      const name = typeof question === 'object' && question !== null ? question.id : question;
      checkNames({ name });
      checkCall('approve', orderingArguments, options);
      const approval: Approval = typeof decision === 'boolean' ? { approved: decision } : decision;
      const value = checked(approvalSchema, approval);
      const send = (): Promise<void> => control('approve', options, name, value);
      await answerQuestion(reader, { id, name, send }, options);
    },
    async rerun(options = {}) {
      checkCall('rerun', rerunArguments, options);
      return runHandle(parts, await rerun(parts, id, options));
    },
  };
}

async function awaitResult(parts: HandleParts, id: string, { signal, timeoutMs }: OrderingOptions): Promise<Value> {
  const { store, reader, stopping } = parts;
  const { client, clock } = store;
  let unserved: { readonly since: number; reason?: string | undefined } | undefined;
  let isPaused = false;
  let lacksPatchSince: number | undefined;
  const late = (): Error => {
    const advice = isPaused
      ? 'It is paused, and its status says how it goes on.'
      : (unserved?.reason ?? 'Raise timeoutMs, or check its status.');
    const text = `Run '${id}' has not ended within ${duration(timeoutMs ?? 0)}. ${advice}`;
    return new QuorateError('TIMED_OUT', text, { id, afterMs: timeoutMs });
  };
  using deadline = timeoutMs === undefined ? undefined : new Deadline(clock, timeoutMs, late);
  const unwanted = deadline === undefined ? signal : firstOf(signal, deadline.signal);
  const here = parts.endOf(id, unwanted);
  const end = here && (await here);
  if (end !== undefined) return resultOf(end.head, decoded(end.outcome));
  const found = await client.until({
    topic: runTopic(id),
    signal: firstOf(stopping, unwanted),
    needsArchive: true,
    async read(within) {
      const { head, outcome } = await reader.find(id, { signal: within });
      isPaused = head.state === 'paused';
      const lacksPatch = head.state === 'stuck' && fieldOf(decoded(outcome), 'patch') !== undefined;
      const now = clock.now();
      lacksPatchSince = lacksPatch ? (lacksPatchSince ?? now) : undefined;
      // During a deploy, a host that has the patch takes the run over.
      if (lacksPatchSince !== undefined && now < lacksPatchSince + unservedMs) return undefined;
      if (head.endedAt !== undefined || head.state === 'stuck') {
        return { head, outcome: outcome && (await client.load(outcome, { signal: within })) };
      }
      unserved =
        head.state === 'waiting' && !isQueued({ head, outcome }) ? (unserved ?? { since: clock.now() }) : undefined;
      if (unserved === undefined) return undefined;
      const isLong = clock.now() - unserved.since >= unservedMs;
      if (isLong || timeoutMs !== undefined)
        unserved.reason ??= await reader.reasonFor({ head, outcome }, { signal: within });
      if (isLong && unserved.reason !== undefined) reader.warn(id, unserved.reason);
      return undefined;
    },
  });
  return resultOf(found.head, decoded(found.outcome));
}

async function* statusesOf(parts: HandleParts, id: string, signal: AbortSignal): AsyncGenerator<WorkflowStatus, void> {
  const { reader } = parts;
  const { client } = parts.store;
  const states = client.watch({
    topic: runTopic(id),
    read: (within) => reader.find(id, { signal: within }),
    isNews: (now, last) => Buffer.compare(newsIn(now.head), newsIn(last.head)) !== 0,
    signal,
  });
  for await (const found of states) {
    const retryForever = { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true };
    const status = await client
      .retry((within) => reader.statusOf(found, true, within), retryForever)
      .catch((error) => {
        if (!endsNormally(error, signal)) throw error;
      });
    if (status === undefined) return;
    yield status;
    if (status.endedAt !== undefined) return;
  }
}

const newsIn = ({ version, state, node, startedAt, continued = 0, asks = [] }: Head): Uint8Array =>
  encodeValue([version, state, node, startedAt, continued, asks.map(([id]) => id)]);

/** Returns whether a run has failed because it ended its own processes. */
async function hasCrashed({ reader, store }: HandleParts, id: string, options: OrderingOptions): Promise<boolean> {
  const { outcome } = await reader.find(id, options);
  const data = outcome && thrownIn(await store.client.loadValue(outcome, options)).data;
  return data?.['reason'] === 'crashes' && data['id'] === id;
}

/** Returns whether a run has been stuck, and was resumed. */
async function wasResumed({ store }: HandleParts, id: string, options: OrderingOptions): Promise<boolean> {
  let isStuck = false;
  for await (const { kind } of entriesOf(store.client, { kind: 'journal.outline', id }, messages, options)) {
    if (isStuck && kind === 'resume') return true;
    isStuck ||= kind === 'refused';
  }
  return false;
}

/** A rerun is in the journal of its original. The names decide, so that a single process refuses what a mesh would. */
function idOfRerun({ store, newId }: HandleParts, { id, workflow }: Head, given: string | undefined): string {
  if (isCleanup(workflow)) {
    const below = id.slice(0, id.lastIndexOf('/') + 1);
    if (given === undefined || given.startsWith(below)) return given ?? below + newId('onDelete');
    throw invalid(`Run '${id}' cannot be run again as '${given}'`, { id: `must begin with '${below}', its agent` });
  }
  const start = `${id.split('/', 2).join('/').slice(0, 100).toWellFormed()}/`;
  if (given === undefined) return hasHome(store, id) ? start + newId(workflow.slice(0, 100)) : newId(workflow);
  if (unitOf(id) === unitOf(given) || !(hasHome(store, id) || hasHome(store, given))) return given;
  const problem = hasHome(store, id) ? `must begin with '${start}', which says where it lives` : 'names another home';
  throw invalid(`Run '${id}' cannot be run again as '${given}'`, { id: problem });
}

/** Returns the id of the new run. With `resumes`, it takes the place of the original. */
async function rerun(parts: HandleParts, id: string, options: RerunOptions, resumes = false): Promise<string> {
  const { askAgain, from, id: given, newKeys, version, ...waiting } = options;
  if (askAgain && from !== undefined)
    throw invalid(`Run '${id}' cannot be run again`, { askAgain: 'cannot be combined with from' });
  const { client } = parts.store;
  const { head, outcome } = await parts.reader.find(id, waiting);
  const isNeeded = outcome !== undefined && head.state !== 'done';
  const plan = new RerunPlan(parts.reader.kinds, head, isNeeded ? await client.loadValue(outcome, waiting) : undefined);
  const outline = { kind: 'journal.outline', id, details: true };
  for await (const entry of entriesOf(client, outline, messages, waiting)) plan.learn(entry);
  if (askAgain) await plan.findOutage('partial', (index) => valueAt(client, { id, index }, messages, waiting));
  const as = idOfRerun(parts, head, given);
  // The validators refuse an open run, whatever the step.
  const isOpen = head.endedAt === undefined && head.state !== 'stuck';
  const reused = isOpen ? 0 : askAgain ? plan.reusedBeforeOutage() : plan.reusedBefore(from);
  const keys =
    newKeys || isOpen
      ? undefined
      : await new RerunKeys(parts.store, parts.reader.kinds, waiting).after(id, {
          reused,
          repeatsDone: from !== undefined,
        });
  const command = {
    kind: 'journal.rerun',
    id,
    as,
    reused,
    version,
    generated: given === undefined || undefined,
    ...(resumes && { resumes }),
    ...(keys && { keys }),
  };
  const whyNot = ({ reason, parent, step }: ErrorData): string => {
    if (reason === 'open')
      return `Run '${id}' has not ended, and is not stuck. Wait for its result, or cancel it, and then run it again.`;
    if (reason === 'ended')
      return `Run '${id}' has ended, and was run again already or belongs to an agent. Use 'rerun'.`;
    if (reason === 'of-round')
      return `Run '${id}' answers a round or an award, which takes one answer from each agent. Ask or allocate again.`;
    if (reason === 'awaited')
      return `Run '${id}' is a child of '${parent}', which still depends on it. Resume the child, or run the parent again.`;
    return `The result of step ${step} of run '${id}', '${plan.nameOf(Number(step))}', cannot be reused: the step was undone, or its result was not kept. Run it again too, with from: ${step}.`;
  };
  const answer = await client.repeat(command, waiting);
  if (!answer.ok && answer.data['reason'] === 'was-rerun') return followRerun(parts, id, options);
  accepted(answer, {
    ...messages,
    NOT_PERMITTED: whyNot,
    ALREADY_EXISTS: () => `Run '${as}' already exists, and is not a rerun of '${id}'. Use another id.`,
  });
  return as;
}

/** The debt of a message has passed to its rerun. Returns the id of that, or runs it again if it has had no effect. */
async function followRerun(parts: HandleParts, id: string, options: RerunOptions): Promise<string> {
  const { askAgain: _, from, id: given, newKeys, version, ...waiting } = options;
  const { rerunAs = '' } = (await parts.reader.find(id, waiting)).head;
  const next = (await parts.reader.find(rerunAs, waiting).catch(ignoring('NOT_FOUND')))?.head;
  if (next?.rerunOf === id) {
    if (next.state === 'failed' || next.state === 'cancelled') return rerun(parts, next.id, options);
    if ((from ?? given ?? version) === undefined && !newKeys) return next.id;
  }
  const text = `Message '${id}' was run again already, and takes effect only once. Its status names that run.`;
  throw new QuorateError('NOT_PERMITTED', text, { id, reason: 'was-rerun' });
}

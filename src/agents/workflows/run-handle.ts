/** The handle of a run. It works on any node. */

import * as v from 'valibot';
import { checkCall, checked, wholeFrom } from '../../base/checks/arguments.ts';
import { encodeLarge, encodeValue } from '../../base/encoding/codec.ts';
import { maxLargeValueBytes, valueBytes } from '../../base/encoding/value-reference.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { duration } from '../../base/reporting/duration.ts';
import { closable, endsNormally } from '../../base/runtime/closable.ts';
import { firstOf } from '../../base/runtime/waiting.ts';
import type { Value } from '../../base/value.ts';
import { type Sentences, understood } from '../../protocols/coordination/client/answers.ts';
import {
  checkNames,
  orderingArguments,
  orderingOptions,
  signalArguments,
} from '../../protocols/coordination/client/arguments.ts';
import type { OrderingOptions } from '../../protocols/coordination/client/ordering.ts';
import type { CoordinationTools } from '../../protocols/coordination/client/tools.ts';
import type { Approval } from './calls.ts';
import { decoded, type Failure, type Obstacle } from './failures.ts';
import { historyOf, loadIfKept } from './history.ts';
import { type Control, foundSchema, type Head, questionSchema, runTopic } from './journal/commands.ts';
import { accepted } from './journal/refusals.ts';
import type { WorkflowRun, WorkflowStatus } from './workflows.ts';

const sentences: Sentences = {
  NOT_FOUND: ({ id, name, open }) =>
    name === undefined
      ? `There is no run '${id}'. Check the id. An ended run is kept for the 'keepMs' of its workflow: by default a week, or less when storage is short.`
      : `Run '${id}' is not waiting for the approval '${name}'. Pending approvals: ${(open as string[]).join(', ') || 'nothing'}.`,
  NOT_PERMITTED: ({ id, reason, state, parent }) => {
    if (reason === 'open') return `Run '${id}' has not ended. Cancel it, or wait for its result, and then delete it.`;
    if (reason === 'ended') return `Run '${id}' has already ended: ${state}.`;
    return `Run '${id}' is a child of '${parent}', which may still need its result. Delete it when that run has ended.`;
  },
};

const historyArguments = v.object({
  last: v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER)),
  largeValues: v.optional(v.boolean('must be true or false')),
  ...orderingOptions,
});
const optional = v.optional(v.string('must be text'));
const approvalSchema = v.strictObject({ approved: v.boolean('must be true or false'), by: optional, note: optional });

export function runHandle<Result>(
  { client }: Pick<CoordinationTools, 'client'>,
  id: string,
  stopping: AbortSignal,
): WorkflowRun<Result> {
  checkNames({ id });
  const find = async (options: OrderingOptions | undefined): Promise<v.InferOutput<typeof foundSchema>> =>
    understood(foundSchema, accepted(await client.query({ kind: 'journal.get', id }, options), sentences));

  async function control(what: Control, options: OrderingOptions | undefined, name?: string, value?: unknown) {
    checkCall(what, orderingArguments, options);
    const bytes = value === undefined ? undefined : encodeLarge('The value of a signal or approval', value);
    const payload = { ...(name !== undefined && { name }), ...(bytes !== undefined && { value: bytes }) };
    // Signals keep their order, even if one must be uploaded first. A cancellation need not wait for that.
    const how = what === 'signal' ? { lane: runTopic(id) } : { need: 'open' as const };
    accepted(await client.submit({ kind: 'journal.tell', id, what, ...payload }, { ...options, ...how }), sentences);
  }

  /** Returns a copy of a head with the questions that did not fit into it, up to the size of one value in all. */
  async function withQuestions(head: Head, options: OrderingOptions | undefined): Promise<Head> {
    const waits = [...head.waits];
    let room = maxLargeValueBytes;
    for (const [index, [name, since, question]] of head.waits.entries()) {
      if (question !== undefined || !name.startsWith('approval ') || !(await client.isUpgraded(options))) continue;
      const answer = await client.query({ kind: 'journal.question', id, wait: index, name }, options);
      const stored = understood(questionSchema, accepted(answer, sentences));
      if (stored === undefined || valueBytes(stored) > room) continue;
      room -= valueBytes(stored);
      waits[index] = [name, since, await loadIfKept(client, stored, options)];
    }
    return { ...head, waits };
  }

  return {
    id,
    async result(options = {}) {
      checkCall('result', orderingArguments, options);
      const { signal, timeoutMs } = options;
      const late = (): Error =>
        new QuorateError(
          'TIMED_OUT',
          `Run '${id}' has not ended within ${duration(timeoutMs ?? 0)}. Raise timeoutMs, or check its status.`,
          {
            id,
            afterMs: timeoutMs,
          },
        );
      const found = await client.until({
        topic: runTopic(id),
        signal: firstOf(stopping, signal),
        deadline: timeoutMs === undefined ? undefined : { afterMs: timeoutMs, error: late },
        async read(within) {
          const { head, outcome } = await find({ signal: within });
          if (head.endedAt === undefined && head.state !== 'stuck') return undefined;
          return { head, outcome: outcome && (await client.load(outcome, { signal: within })) };
        },
      });
      return resultOf(found.head, decoded(found.outcome)) as Result;
    },
    async status(options) {
      checkCall('status', orderingArguments, options);
      return statusOf(await withQuestions((await find(options)).head, options));
    },
    watch(options = {}) {
      checkCall('watch', signalArguments, options);
      client.assertRunning();
      return closable(options.signal, async function* (signal) {
        const states = client.watch({
          topic: runTopic(id),
          read: async (within) => (await find({ signal: within })).head,
          isNews: (now, last) => isUnlike({ ...now, done: 0 }, { ...last, done: 0 }),
          signal,
        });
        for await (const head of states) {
          const patience = { signal, withinMs: Number.POSITIVE_INFINITY, isPatient: true };
          const whole = await client
            .retry((within) => withQuestions(head, within), patience)
            .catch((error) => {
              if (!endsNormally(error, signal)) throw error;
            });
          if (whole === undefined) return;
          yield statusOf(whole);
          if (head.endedAt !== undefined) return;
        }
      });
    },
    async history(options = {}) {
      checkCall('history', historyArguments, options);
      return historyOf(client, id, sentences, options);
    },
    pause: (options) => control('pause', options),
    resume: (options) => control('resume', options),
    cancel: (options) => control('cancel', options),
    async delete(options) {
      checkCall('delete', orderingArguments, options);
      accepted(await client.submit({ kind: 'journal.delete', id }, options), sentences);
    },
    async signal(event, value, options) {
      checkNames({ event });
      await control('signal', options, event, value);
    },
    async approve(name, decision, options) {
      checkNames({ name });
      const approval: Approval = typeof decision === 'boolean' ? { approved: decision } : decision;
      await control('approve', options, name, checked(approvalSchema, approval));
    },
  };
}

const isUnlike = (a: Head, b: Head): boolean => Buffer.compare(encodeValue(a), encodeValue(b)) !== 0;

export function statusOf({
  id,
  workflow,
  version,
  state,
  node,
  startedAt,
  endedAt,
  done,
  waits,
}: Head): WorkflowStatus {
  const waitsFor = waits.map(([label, since, question]) => {
    const [kind, name] = [label.split(' ', 1)[0], label.slice(label.indexOf(' ') + 1)];
    return { kind: kind as 'event' | 'approval', name, since, question: decoded(question) };
  });
  return { id, workflow, version, state, node: node as NodeId | undefined, startedAt, endedAt, steps: done, waitsFor };
}

/** Returns the result of a run, or throws an error that explains why there is none. */
function resultOf({ id, workflow, state }: Head, outcome: Value): Value {
  if (state === 'done') return outcome;
  if (state === 'stuck') {
    const { call, was, is, losses, cause } = { ...(outcome as object) } as Partial<Obstacle>;
    if (cause !== undefined) {
      const { what, message } = { ...cause };
      const place = call === 0 ? 'its result' : `its step ${call}, '${was}',`;
      const text = `Run '${id}' is stuck, because ${place} cannot be stored. Resume it when there is room, or cancel it. ${message}`;
      const data = { id, workflow, state, call, was };
      if (what === undefined) throw new QuorateError('WRONG_VERSION', text, { ...data, reason: 'not-upgraded' });
      throw new QuorateError('LIMIT_EXCEEDED', text, { ...data, what });
    }
    if (losses !== undefined) {
      const text = `Run '${id}' cannot continue: ${losses} processes in a row have ended while they worked on its step ${call}, '${was}'. Fix the step, or give it more memory, and resume the run.`;
      throw new QuorateError('WORKFLOW_FAILED', text, { id, workflow, state, call, was, losses });
    }
    const now = is === undefined ? 'the code has no such step any more' : `the code has '${is}' there`;
    const text = `Run '${id}' cannot continue: its step ${call} was '${was}', and ${now}. Define workflow '${workflow}' as it was, or the new code under another version, and resume the run.`;
    throw new QuorateError('DEFINITION_CONFLICT', text, { id, workflow, call, was, is });
  }
  const failure = outcome as unknown as Failure | undefined;
  const why = state === 'cancelled' ? 'was cancelled' : `failed: ${failure?.message}`;
  throw new QuorateError('WORKFLOW_FAILED', `Run '${id}' of workflow '${workflow}' ${why}`, {
    id,
    workflow,
    state,
    error: failure,
  });
}

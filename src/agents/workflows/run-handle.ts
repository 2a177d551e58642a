/** The handle of a run. It works on any node. */

import * as v from 'valibot';
import { checkCall, checked } from '../../base/checks/arguments.ts';
import { encodeValue } from '../../base/encoding/codec.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { duration } from '../../base/reporting/duration.ts';
import { closable } from '../../base/runtime/closable.ts';
import { firstOf } from '../../base/runtime/waiting.ts';
import type { Value } from '../../base/value.ts';
import { type Sentences, understood } from '../../protocols/coordination/client/answers.ts';
import {
  checkNames,
  encodedWithin,
  orderingArguments,
  signalArguments,
} from '../../protocols/coordination/client/arguments.ts';
import type { OrderingOptions } from '../../protocols/coordination/client/ordering.ts';
import type { CoordinationTools } from '../../protocols/coordination/client/tools.ts';
import { maxValueBytes } from '../../protocols/coordination/machine/limits.ts';
import { decoded, type Failure, type Obstacle } from './failures.ts';
import { type Control, entriesSchema, foundSchema, type Head, runTopic } from './journal/commands.ts';
import { accepted } from './journal/refusals.ts';
import type { Approval, WorkflowRun, WorkflowStatus } from './workflows.ts';

const sentences: Sentences = {
  NOT_FOUND: ({ id, name, open }) =>
    name === undefined
      ? `There is no run '${id}'. Check the id. Ended runs are kept for up to a day.`
      : `Run '${id}' is not waiting for the approval '${name}'. Pending approvals: ${(open as string[]).join(', ') || 'nothing'}.`,
  NOT_PERMITTED: ({ id, state }) => `Run '${id}' has already ended: ${state}.`,
};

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
    const bytes =
      value === undefined ? undefined : encodedWithin(maxValueBytes, 'The value of a signal or approval', value);
    const payload = { ...(name !== undefined && { name }), ...(bytes !== undefined && { value: bytes }) };
    accepted(await client.submit({ kind: 'journal.tell', id, what, ...payload }, options), sentences);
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
          const now = await find({ signal: within });
          return now.head.endedAt !== undefined || now.head.state === 'stuck' ? now : undefined;
        },
      });
      return resultOf(found.head, decoded(found.outcome)) as Result;
    },
    async status(options) {
      checkCall('status', orderingArguments, options);
      return statusOf((await find(options)).head);
    },
    watch(options = {}) {
      checkCall('watch', signalArguments, options);
      client.assertRunning();
      return closable(options.signal, async function* (signal) {
        const states = client.watch({
          topic: runTopic(id),
          read: async (within) => statusOf((await find({ signal: within })).head),
          isNews: (now, last) => isUnlike({ ...now, steps: 0 }, { ...last, steps: 0 }),
          signal,
        });
        for await (const status of states) {
          yield status;
          if (status.endedAt !== undefined) return;
        }
      });
    },
    async history(options) {
      checkCall('history', orderingArguments, options);
      await find(options); // Throws a helpful error if the id is unknown.
      const pages = client.pages({ kind: 'journal.read', id }, entriesSchema, ({ next }) => next, options);
      const entries = [];
      for await (const page of pages) entries.push(...page.entries);
      return entries.map(({ kind, at, node, name, tries, value }) => {
        const named = kind === 'started' ? undefined : name;
        return { at, what: kind, node: node as NodeId, name: named, tries, value: decoded(value) };
      });
    },
    pause: (options) => control('pause', options),
    resume: (options) => control('resume', options),
    cancel: (options) => control('cancel', options),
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

const isUnlike = (a: WorkflowStatus, b: WorkflowStatus): boolean =>
  Buffer.compare(encodeValue(a), encodeValue(b)) !== 0;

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
    const { call, was, is, losses } = { ...(outcome as object) } as Partial<Obstacle>;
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

/** Implements `Flow`, the API of workflow code, on top of an execution. */
import * as v from 'valibot';
import { checkCall, checked, functionOf, wholeFrom } from '../../base/checks/arguments.ts';
import { encodeLarge } from '../../base/encoding/codec.ts';
import { copyPayload } from '../../base/encoding/payload-copy.ts';
import { QuorateError } from '../../base/errors.ts';
import { duration } from '../../base/reporting/duration.ts';
import { neverUnhandled } from '../../base/runtime/emitter.ts';
import type { Value } from '../../base/value.ts';
import { givenName } from '../../protocols/coordination/client/arguments.ts';
import { maxNameLength } from '../../protocols/coordination/machine/limits.ts';
import type { Approval, Flow, StepOptions } from './calls.ts';
import type { Execution } from './execution.ts';
import type { Failure } from './failures.ts';
import type { WorkflowRun } from './workflows.ts';

const isFunction = (given: unknown): boolean => typeof given === 'function';
const longestMs = 10 * 365 * 24 * 3_600_000;
const span = wholeFrom(1, longestMs);
const stepArguments = v.object({
  name: givenName,
  run: functionOf(),
  timeoutMs: v.optional(span),
  retries: v.optional(wholeFrom(0, 1_000_000)),
  backoffMs: v.optional(span),
  key: v.optional(givenName),
  undo: v.optional(functionOf()),
});
const waitArguments = v.object({ name: givenName, timeoutMs: v.optional(span) });
const list = v.custom<readonly unknown[]>(Array.isArray, 'must be an array');
const mapArguments = v.object({
  items: list,
  each: functionOf(),
  concurrency: v.optional(wholeFrom(1, 10_000), 10),
});
const allArguments = v.object({
  tasks: v.pipe(list, v.everyItem(isFunction, 'must be functions that begin the work')),
});
const childArguments = v.object({ workflow: givenName, id: v.optional(givenName) });

export interface FlowParts {
  readonly version: number;
  readonly startChild: (
    workflow: string,
    input: unknown,
    options: { readonly id: string; readonly signal: AbortSignal },
  ) => Promise<WorkflowRun<Value>>;
  /** Returns the execution of a run, if this node has it. */
  readonly executionOf: (id: string) => Execution | undefined;
}

export function flowOver(execution: Execution, { version, startChild, executionOf }: FlowParts): Flow {
  const { id } = execution;

  function step<T>(
    name: string,
    run: Parameters<Flow['step']>[1],
    given: StepOptions<T>,
    isChild = false,
  ): Promise<Value> {
    const { undo, ...options } = given;
    return execution.call(name, {
      begin: (number) => execution.perform(number, name, run, options, isChild),
      errorOf: (failure) => stepFailed(id, name, failure),
      undo: undo as StepOptions<Value>['undo'],
      options,
    });
  }

  /** Waits for an event or an approval. `question` is shown to the approver. */
  function wait(label: string, question: Uint8Array | undefined, timeoutMs: number | undefined): Promise<Value> {
    const since = execution.now;
    return execution.call(label, {
      begin(call, isKnown) {
        if (!isKnown) void execution.write({ kind: 'waits', call, name: label, value: question });
        if (timeoutMs !== undefined) {
          execution.at(since + timeoutMs, () => void execution.write({ kind: 'failed', call, name: label }));
        }
      },
      errorOf: () =>
        new QuorateError('TIMED_OUT', `Run '${id}' has waited ${duration(timeoutMs ?? 0)} for the ${label}.`, {
          id,
          name: label,
          afterMs: timeoutMs,
        }),
    });
  }

  const map: Flow['map'] = neverUnhandled(async (items, each, options = {}) => {
    const { concurrency } = checkCall('flow.map', mapArguments, options, { items, each });
    const results: Awaited<ReturnType<typeof each>>[] = [];
    const left = [...items].entries(); // The code may change its list meanwhile.
    let hasFailed = false;
    const work = async (): Promise<void> => {
      try {
        for (const [index, item] of left) {
          if (hasFailed) return;
          results[index] = await each(item, index);
        }
      } catch (error) {
        hasFailed = true;
        throw error;
      }
    };
    await Promise.all(Array.from({ length: Math.min(concurrency, items.length) }, work));
    return results;
  });

  // A promise may reject before the code awaits it, especially when the failure is replayed from the journal.
  return {
    id,
    version,
    get now() {
      return execution.now;
    },
    step: neverUnhandled(async (name, run, options = {}) => {
      checkCall('flow.step', stepArguments, options, { name, run });
      return (await step(name, run, options)) as never;
    }),
    map,
    all: neverUnhandled(async (tasks, options) => {
      checked(allArguments, { tasks });
      return (await map(tasks, (task) => task(), options)) as never;
    }),
    sleep: neverUnhandled(async (ms) => {
      checked(v.object({ ms: wholeFrom(0, longestMs) }), { ms });
      const until = execution.now + ms;
      await execution.call('sleep', {
        begin: (call) => execution.at(until, () => void execution.write({ kind: 'done', call, name: 'sleep' })),
        errorOf: (failure) => stepFailed(id, 'sleep', failure),
      });
    }),
    event: neverUnhandled(async (name, options = {}) => {
      checkCall('flow.event', waitArguments, options, { name });
      return (await wait(`event ${name}`, undefined, options.timeoutMs)) as never;
    }),
    approve: neverUnhandled(async (name, question, options = {}) => {
      checkCall('flow.approve', waitArguments, options, { name });
      const asked = encodeLarge('A question', question);
      const answer = await wait(`approval ${name}`, asked, options.timeoutMs);
      const approval = { ...(answer as object) } as Approval;
      if (approval.approved !== true) throw notApproved(id, name, approval);
      return approval;
    }),
    child: neverUnhandled(async (workflow, input, options = {}) => {
      checkCall('flow.child', childArguments, options, { workflow });
      const copy = copyPayload(input); // The code may change it before the child starts.
      const { id: givenId } = options;
      const run: Parameters<Flow['step']>[1] = async ({ key, signal }) => {
        const childId = givenId ?? key;
        if (childId.length > maxNameLength) throw childIdTooLong();
        execution.awaited.add(childId);
        try {
          const child = await startChild(workflow, copy, { id: childId, signal });
          if (withAwaited(childId, executionOf).has(id)) throw waitsForItself(id, childId);
          return await child.result({ signal });
        } finally {
          execution.awaited.delete(childId);
        }
      };
      return (await step(`run ${workflow}`, run, {}, true)) as never;
    }),
  };
}

/** Returns `id`, and the ids of all runs that it waits for through runs of this node. */
function withAwaited(id: string, executionOf: FlowParts['executionOf']): ReadonlySet<string> {
  const found = new Set([id]);
  for (const run of found) for (const child of executionOf(run)?.awaited ?? []) found.add(child);
  return found;
}

function waitsForItself(id: string, child: string): QuorateError {
  const text = `Run '${id}' would wait for itself through its child '${child}'. Pass another id to flow.child.`;
  return new QuorateError('INVALID_ARGUMENT', text, { id, child });
}

function stepFailed(id: string, step: string, { name, message, code }: Failure): QuorateError {
  const text = `Step '${step}' of run '${id}' failed: ${name}${message === '' ? '' : `: ${message}`}`;
  return new QuorateError('HANDLER_FAILED', text, { id, step, name, message, ...(code !== undefined && { code }) });
}

function childIdTooLong(): QuorateError {
  const text = `The id of a child begins with that of its parent, and would exceed ${maxNameLength} characters. Pass a shorter id to flow.child.`;
  return new QuorateError('INVALID_ARGUMENT', text, { limit: maxNameLength });
}

function notApproved(id: string, name: string, { by, note }: Approval): QuorateError {
  const text = `'${name}' was not approved${by === undefined ? '' : ` by ${by}`}${note === undefined ? '' : `: ${note}`}`;
  return new QuorateError('NOT_PERMITTED', `${text}.`, { id, name, reason: 'not-approved', by, note });
}

/** Durable methods: calls of an agent that survive its process. Each is a run, like that of a workflow. */

import * as v from 'valibot';
import type { Arrived } from '../../base/arrived.ts';
import { checkCall, invalid } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import { durableCode } from '../../base/forwarding.ts';
import type { CallOptions } from '../../protocols/messaging/call-options.ts';
import type { MeshFlow } from '../../work/workflows/mesh-flow.ts';
import type { WorkflowOptions, WorkflowRun } from '../../work/workflows/workflows.ts';

export interface DurableMethod<Input, Result> {
  (message: Input): Promise<Result>;
  readonly isDurable: true;
}

export type StartCallOptions = Pick<CallOptions, 'idempotencyKey' | 'subject' | 'signal' | 'timeoutMs'>;

/** What a durable method has in the reference of `agents.get`, besides being called. */
export interface DurableCalls<Input, Result> {
  /**
   * Resolves as soon as the call is stored. It can then no longer be lost. The same `idempotencyKey` gives the same run
   * for as long as that is kept, and `ALREADY_EXISTS` with another message.
   * Each subject has its own keys. Over HTTP, `agents/call` with the method `NAME.start` and a `key` returns the run's
   * id, and `agents/attach` finds it again.
   */
  start(
    ...given: undefined extends Input
      ? [message?: Input, options?: StartCallOptions]
      : [message: Input, options?: StartCallOptions]
  ): Promise<WorkflowRun<Arrived<Result>>>;
  /** Returns the run of the call with this key, without checking that it exists. */
  attach(idempotencyKey: string): WorkflowRun<Arrived<Result>>;
}

export type DurableRef<Api> = {
  readonly [Name in keyof Api as Api[Name] extends { readonly isDurable: true }
    ? Name
    : never]: Api[Name] extends DurableMethod<infer Input, infer Result> ? DurableCalls<Input, Result> : never;
};

const durableArguments = v.object({ optimistic: v.optional(v.boolean('must be true or false')) });

/**
 * Makes a method of an agent durable. Its kind needs `idleMs` and `initialState`. The calls of one agent run one at a
 * time, in order, and go on elsewhere after a crash. What a call changes in `state` and `lists` is stored with its end,
 * or not at all. As in a workflow, all side effects belong in steps.
 *
 * @remarks
 * - The host cannot be a browser.
 * - Calls run in the order in which they were stored, unless the kind's `order` lets users take turns. The calls that one
 *   node or client makes for one subject are stored in the order in which they were made, also through a crash.
 * - To pass options without a message, write `start(undefined, options)`.
 * - Outside durable methods, and inside steps, changing the state throws a `TypeError` or `NOT_PERMITTED`. A step that
 *   changes it through an older reference is logged.
 * - The agent can sleep while a call waits for an approval, an event, a time or a child.
 * - A rerun and `continueAsNew` go to the end of the queue. A rerun sees the current state with the old results of its
 *   steps, so compute from the state outside of steps.
 * - A call that waits for itself, directly or through other agents or a child workflow, fails with `CONFLICT` after
 *   about 0.2 s. A cycle of plain methods with `concurrency: 1` is logged, and ends at its timeout.
 * - When a host stops, running steps get 40 s to finish, and the call continues elsewhere. It is stuck if its method no
 *   longer exists there.
 *
 * @example
 * mesh.agents.define('account', ({ state }) => ({
 *   pay: durable(async (flow, order: Order) => {
 *     state.paid.push(await flow.step('charge', () => charge(order)));
 *   }),
 * }), { idleMs: 30_000, initialState: { paid: [] as string[] } });
 */
export function durable<Input, Result>(
  code: (flow: MeshFlow, message: Input) => Result | Promise<Result>,
  options?: Pick<WorkflowOptions, 'optimistic'>,
): NoInfer<DurableMethod<Input, Result>> {
  if (typeof code !== 'function') throw invalid('Invalid arguments', { code: 'must be a function' });
  const { optimistic } = checkCall('durable', durableArguments, options);
  const direct = async (): Promise<never> => {
    const text =
      'A durable method runs only as a method of a kind, called through agents.get(kind, key). To share its code, move that into a function which takes the flow.';
    throw new QuorateError('NOT_PERMITTED', text);
  };
  return Object.assign(direct, { isDurable: true as const, optimistic, [durableCode]: code });
}

/** Actions, as their callers see them. Each call survives its process, and is a run like that of a workflow. */

import type { Arrived } from '../../base/arrived.ts';
import type { CallOptions } from '../../protocols/messaging/call-options.ts';
import type { WorkflowRun } from '../../work/workflows/workflows.ts';

export interface DurableMethod<Input, Result> {
  (message: Input): Promise<Result>;
  readonly isDurable: true;
}

export type StartCallOptions = Pick<CallOptions, 'idempotencyKey' | 'subject' | 'signal' | 'timeoutMs'>;

/** What an action has in the reference of `agents.get`, besides being called. */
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

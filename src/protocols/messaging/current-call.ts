/** Tells the context of an agent for which call it is used, so that it can clean up after a handler that throws. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { AgentId } from '../../base/value.ts';

/** What is needed of an `Invocation`. */
interface Call {
  readonly agent: AgentId;
  readonly confirmedSender: string | undefined;
  readonly idempotencyKey: string | undefined;
  readonly phase: string;
  readonly queue: { readonly isOfKind: boolean; readonly mailbox: { readonly concurrency: number } } | undefined;
  onThrow: Set<() => void> | undefined;
}

const current = new AsyncLocalStorage<Call>();

export const currentCall = (): Call | undefined => current.getStore();

/** Runs code of a handler. Only agents of a kind have a context, so the others do not pay for the tracking. */
export const asCall = <Result>(invocation: Call, run: () => Result): Result =>
  invocation.queue?.isOfKind === true ? current.run(invocation, run) : run();

/**
 * Calls the listener if the handler that is running now throws, before the agent's next message begins. Does nothing
 * outside the handlers of this agent.
 */
export function ifHandlerThrows(agent: AgentId, listener: () => void): void {
  const invocation = current.getStore();
  if (invocation?.agent !== agent || invocation.phase !== 'running') return;
  invocation.onThrow ??= new Set();
  invocation.onThrow.add(listener);
}

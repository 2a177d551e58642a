/** Acquires a lock, a claim or a task through a node. The node holds it for as long as the request stays open. */

import type { Value } from '../../base/value.ts';
import type { ControlClient } from '../client.ts';

/** An operation that replies once when it has acquired the resource, and ends when the resource is released. */
export interface AcquireRequest {
  readonly operation: string;
  readonly input: Readonly<Record<string, Value>>;
}

export interface Acquired<Answer> {
  readonly answer: Answer;
  /** Resolves when the hold ends: with the error if the resource was lost, or with undefined if it was released. */
  readonly over: Promise<unknown>;
}

/** Acquires the resource. Returns undefined if the node had nothing to hand out, or if the wait was interrupted. */
export async function acquire<Answer>(
  client: ControlClient,
  { operation, input }: AcquireRequest,
  interrupted?: AbortSignal,
): Promise<Acquired<Answer> | undefined> {
  const waiting = new AbortController();
  const onInterrupt = (): void => waiting.abort();
  interrupted?.addEventListener('abort', onInterrupt, { once: true });
  if (interrupted?.aborted) onInterrupt();
  const stream = client.stream(operation, input, waiting.signal)[Symbol.asyncIterator]();
  const first = await stream.next().finally(() => interrupted?.removeEventListener('abort', onInterrupt));
  if (first.done === true) return undefined;
  if (interrupted?.aborted) {
    await stream.return?.(); // The reply and the interrupt arrived together.
    return undefined;
  }
  const over = stream.next().then(
    () => undefined,
    (error: unknown) => error,
  );
  return { answer: first.value as Answer, over };
}

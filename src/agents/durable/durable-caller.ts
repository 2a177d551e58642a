/** The caller's side of durable methods. A start with a key is safe to repeat, so it outlasts the loss of a host. */

import * as v from 'valibot';
import { offeredKey, runIdOf, startSuffix } from '../../base/access/owned-ids.ts';
import { checkCall, checked, text } from '../../base/checks/arguments.ts';
import { copyPayload } from '../../base/encoding/payload-copy.ts';
import { isQuorateError } from '../../base/errors.ts';
import { pause } from '../../base/runtime/clock.ts';
import type { AgentId } from '../../base/value.ts';
import type { CallOptions } from '../../protocols/messaging/call-options.ts';
import { maxKeyBytes } from '../../protocols/messaging/limits.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import { newId, orderingArguments, orderingOptions, type Store } from '../../protocols/store/store.ts';
import type { WorkflowRun, Workflows } from '../../work/workflows/workflows.ts';
import type { DurableCalls } from './durable.ts';

export interface CallerParts {
  readonly store: Store;
  readonly workflows: Pick<Workflows, 'get'>;
  readonly messaging: Pick<LocalMessaging, 'watchCall'>;
  readonly agent: AgentId;
  readonly send: (message: unknown, options: CallOptions) => Promise<unknown>;
  readonly mayBeDurable: () => boolean;
  readonly defaultTimeoutMs: () => number;
}

const againMs = 50;
const keyArgument = v.object({ idempotencyKey: text(maxKeyBytes) });
const startArguments = v.object({
  idempotencyKey: v.optional(text(maxKeyBytes)),
  subject: v.optional(text(256)),
  ...orderingOptions,
});

const isHostLost = (error: unknown): boolean =>
  isQuorateError(error, 'UNKNOWN_OUTCOME') && !['deadline', 'cancelled'].includes(error.data['reason'] as string);

export function durableCalls(parts: CallerParts, method: string): DurableCalls<unknown, unknown> {
  const attach = (idempotencyKey: string): WorkflowRun<never> => {
    checked(keyArgument, { idempotencyKey });
    const run = parts.workflows.get<never>(runIdOf(parts.agent, method, idempotencyKey));
    // Waiting for the result can close a cycle, like a call.
    const result: typeof run.result = async (options) => {
      const { signal } = checkCall('result', orderingArguments, options);
      const call = { method, idempotencyKey, ...(signal && { signal }) };
      const wait = (watched?: CallOptions): Promise<never> => run.result({ ...options, signal: watched?.signal });
      return parts.messaging.watchCall?.(parts.agent, call, wait) ?? wait(call);
    };
    return { ...run, result };
  };
  return {
    attach,
    async start(message, options) {
      const { idempotencyKey = newId(parts.store) } = checkCall('start', startArguments, options);
      const sent = { ...options, idempotencyKey, method: method + startSuffix };
      await callMaybeDurable(parts, message, sent);
      return attach(idempotencyKey);
    },
  };
}

/** Calls a method that may be durable. Only a durable one can be started, so a start shows that it may be sent again. */
export function callMaybeDurable(parts: CallerParts, message: unknown, options: CallOptions): Promise<unknown> {
  const offer = options.idempotencyKey === undefined && { idempotencyKey: offeredKey(newId(parts.store)) };
  const { method = '' } = options;
  const sent = { ...options, ...offer };
  if (!method.endsWith(startSuffix)) return resent(parts, message, sent, [method + startSuffix]);
  return resent(parts, message, sent, []).catch((error: unknown) => {
    // No code of the method has run, so the validators have refused it.
    throw isQuorateError(error, 'HANDLER_FAILED') && isQuorateError(error.cause) ? error.cause : error;
  });
}

/** Sends a call again whenever its host is lost, after calling the methods `first` with the same message. */
async function resent(parts: CallerParts, given: unknown, options: CallOptions, first: string[]): Promise<unknown> {
  const { send, store } = parts;
  const message = copyPayload(given);
  const beganAt = store.clock.now();
  const leftMs = (): number => beganAt + (options.timeoutMs ?? parts.defaultTimeoutMs()) - store.clock.now();
  const rest = (): CallOptions => ({ ...options, timeoutMs: Math.max(1, leftMs()) });
  for (let unknown: unknown; ; await pause(store.clock, againMs)) {
    try {
      if (unknown === undefined) return await send(message, options);
      for (const method of first) await send(message, { ...rest(), method });
      return await send(message, rest());
    } catch (error) {
      if (isQuorateError(error, 'HANDLER_FAILED')) throw error;
      // A later attempt that was not delivered says nothing about the first.
      unknown ??= error;
      if (!isHostLost(error) || !parts.mayBeDurable() || leftMs() <= againMs) throw unknown;
    }
  }
}

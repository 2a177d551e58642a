/** The reference of `agents.get`. Each message starts or wakes its agent, if that is needed. */

import { copyPayload } from '../base/encoding/payload-copy.ts';
import { openedLater } from '../base/runtime/closable.ts';
import { neverUnhandled } from '../base/runtime/emitter.ts';
import type { AgentId } from '../base/value.ts';
import type { CallOptions, CastOptions, StreamOptions } from '../protocols/messaging/call-options.ts';
import type { LocalMessaging } from '../protocols/messaging/local.ts';
import { copyOptions } from '../protocols/messaging/outgoing.ts';
import { type AgentRef, createRef, type RefTarget } from '../protocols/messaging/ref.ts';
import type { MeshWorkflows } from '../work/workflows/mesh-workflows.ts';
import type { KeyedMessaging, StartedAgent } from './agents.ts';
import { type CallerParts, callMaybeDurable, durableCalls } from './durable/durable-caller.ts';
import type { SleepingKinds } from './sleep/kinds.ts';
import type { SupervisedAgents } from './supervision/supervised-agents.ts';

export interface RefParts {
  readonly messaging: LocalMessaging;
  readonly workflows: MeshWorkflows;
  readonly supervised: SupervisedAgents;
  readonly kinds: SleepingKinds;
}

export const keyedRef = <Api>(parts: RefParts, kind: string, id: AgentId): StartedAgent<Api> =>
  withId(createRef<Api>(keyedTarget(parts, kind, id), id), id);

export function keyedTarget(
  { messaging, workflows, supervised, kinds }: RefParts,
  kind: string,
  id: AgentId,
): RefTarget & KeyedMessaging {
  const send = <Options extends CastOptions, Result>(
    message: unknown,
    options: Options | undefined,
    deliver: (message: unknown, options: Options | undefined) => Promise<Result>,
  ): Promise<Result> =>
    messaging.sendQueues.takes(id)
      ? deliver(message, options)
      : supervised.startAndSend(kind, id, message, options, deliver);
  const caller: CallerParts = {
    messaging,
    workflows,
    store: workflows.worker.store,
    agent: id,
    send: (message, options) => send(message, options, (...sent) => messaging.call(id, ...sent)),
    mayBeDurable: () => kinds.mayBeDurable(kind),
    defaultTimeoutMs: () => kinds.timeoutOf(id) ?? messaging.limits.defaultTimeoutMs,
  };
  const target: RefTarget & KeyedMessaging = {
    mayBeDurable: kinds.mayBeDurable(kind),
    membersOf: (method) => durableCalls(caller, method),
    call: <Reply>(_: unknown, message: unknown, options: CallOptions = {}) =>
      // A kind without a known host may turn out to be durable while the call waits for one.
      (kinds.mayBeDurable(kind) || kinds.hosts.of(kind).length === 0
        ? callMaybeDurable(caller, message, options)
        : caller.send(message, options)) as Promise<Reply>,
    cast: neverUnhandled((_, message, options) => send(message, options, (...sent) => messaging.cast(id, ...sent))),
    stream: <Item>(_: unknown, message: unknown, options?: StreamOptions) => {
      const copies = [copyPayload(message), copyOptions(options)] as const; // The stream opens when it is read.
      return openedLater(async () => (await open<Item>(...copies))[Symbol.asyncIterator]());
    },
  };
  const open = <Item>(message: unknown, options?: StreamOptions) =>
    send(message, options, async (sent) => messaging.stream<Item>(id, sent, options));
  return target;
}

/** Returns the reference with its id as a property. */
export function withId<Api>(ref: AgentRef<Api>, id: AgentId): StartedAgent<Api> {
  return Object.assign(Object.create(ref as object), { id }) as StartedAgent<Api>;
}

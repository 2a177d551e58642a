/**
 * The reference of `agents.get`. Each message starts or wakes its agent, if that is needed. A durable call has a key
 * that makes it safe to repeat, so the reference sends it again when its host is lost. In a step, it also
 * waits for as long as the agent's home cannot be reached, or no node hosts its kind. Through all that, it keeps its
 * place among this node's calls for its subject.
 */

import * as v from 'valibot';
import {
  calledMethod,
  generatedKey,
  generatedTentativeKey,
  isGeneratedKey,
  runIdOf,
  startSuffix,
} from '../../base/access/owned-ids.ts';
import { nameOfCall, type Place } from '../../base/call-order.ts';
import { neverUnhandled, whenSettled } from '../../base/catching.ts';
import { checkCall, checked, text } from '../../base/checks/arguments.ts';
import { copyToStore } from '../../base/encoding/codec.ts';
import { copyPayload } from '../../base/encoding/payload-copy.ts';
import { isQuorateError } from '../../base/errors.ts';
import { extraArgument, hasExtraArgument } from '../../base/extra-argument.ts';
import { placed } from '../../base/forwarding.ts';
import { heldCopyOf } from '../../base/run-scope.ts';
import { pause } from '../../base/runtime/clock.ts';
import { openedLater } from '../../base/runtime/closable.ts';
import { firstOf, untilAborted, within } from '../../base/runtime/waiting.ts';
import type { AgentId } from '../../base/value.ts';
import type { CallOptions, CastOptions, StreamOptions } from '../../protocols/messaging/call-options.ts';
import type { AnsweredBy } from '../../protocols/messaging/call-policy.ts';
import { maxKeyBytes } from '../../protocols/messaging/limits.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import { isHostLost } from '../../protocols/messaging/outcome.ts';
import { copyOptions } from '../../protocols/messaging/outgoing.ts';
import {
  type AgentRef,
  createRef,
  type HasMethod,
  type RefTarget,
  type SendCheck,
} from '../../protocols/messaging/ref.ts';
import { newAscendingId, orderingArguments, orderingOptions } from '../../protocols/store/store.ts';
import type { HomeWorkflows } from '../../work/workflows/home-workflows.ts';
import { inRun } from '../../work/workflows/run/tenure.ts';
import type { WorkflowRun } from '../../work/workflows/workflows.ts';
import type { KeyedMessaging } from '../api/agents.ts';
import type { DurableCalls, StartCallOptions } from '../api/durable.ts';
import type { StartedAgent } from '../api/starting.ts';
import { type KeyedCall, obstacleIn } from './calls/obstacles.ts';
import type { DefinedFacts } from './definition/define-agent.ts';
import type { LinkedAgents } from './linked-agents.ts';
import type { AgentPlugin } from './plugins.ts';
import { HeldUp } from './sleep/held-up.ts';
import { mayBeDurableMethod, type SleepingKinds } from './sleep/kinds.ts';

export interface RefParts {
  readonly messaging: LocalMessaging;
  readonly workflows: HomeWorkflows;
  readonly kinds: SleepingKinds;
  readonly plugins: readonly AgentPlugin[];
  /** Set once this mesh has a link. */
  links?: LinkedAgents;
  /** Starts an agent that no message wakes, because its kind is supervised, and then calls `send`. */
  readonly startAndSend: <Options extends CastOptions, Result>(
    kind: string,
    id: AgentId,
    message: unknown,
    options: Options | undefined,
    send: (message: unknown, options: Options | undefined) => Promise<Result>,
  ) => Promise<Result>;
}

/** The agent behind a reference. `send` makes one attempt to call it. */
interface Callee {
  readonly parts: RefParts;
  readonly kind: string;
  readonly id: AgentId;
  readonly defined: DefinedFacts | undefined;
  readonly checkSend: SendCheck;
  /** Lets the message wait for a kind without a live host. Call it before each message. */
  readonly expect: () => void;
  readonly send: (message: unknown, options: CallOptions) => Promise<unknown>;
}

/** `defined` is set if the kind comes from `defineAgent`, which its hosts may not have told this node yet. */
export const keyedRef = <Api>(
  parts: RefParts,
  kind: string,
  id: AgentId,
  defined?: DefinedFacts,
  hasMethod?: HasMethod,
): StartedAgent<Api> => withId(createRef<Api>(keyedTarget(parts, kind, id, defined), id, hasMethod), id);

export function keyedTarget(
  parts: RefParts,
  kind: string,
  id: AgentId,
  defined?: DefinedFacts,
): RefTarget & KeyedMessaging {
  const { messaging, kinds } = parts;
  const expect = (): void => kinds.expect(kind, defined);
  const isLinked = (): boolean => parts.links?.peerOf(id) !== undefined;
  const send = <Options extends CastOptions, Result>(
    message: unknown,
    options: Options | undefined,
    deliver: (message: unknown, options: Options | undefined) => Promise<Result>,
  ): Promise<Result> => {
    expect();
    return messaging.sendQueues.takes(id) || isLinked()
      ? deliver(message, options)
      : parts.startAndSend(kind, id, message, options, deliver);
  };
  const checkSend: SendCheck = (target, options, hasExtra) => {
    if (hasExtra && defined) throw extraArgument(options?.method ?? '');
    messaging.checkSend?.(target, options, hasExtra);
  };
  const callee: Callee = {
    checkSend,
    expect,
    parts,
    kind,
    id,
    defined,
    send: (message, options) => send(message, options, (...sent) => messaging.call(id, ...sent)),
  };
  const target: RefTarget & KeyedMessaging = {
    checkSend,
    mayBeDurable: kinds.mayBeDurable(kind) || isLinked(),
    isLinked: isLinked(),
    runIdOf: (method, key) => runIdAt(callee, id, method, key),
    isDefined: kinds.hosts.definitionOf(kind) !== undefined,
    isRepeatable: (method) => messaging.sendQueues.isRepeatable(id, method),
    membersOf: (method) => durableCalls(callee, method),
    call: <Reply>(_: unknown, message: unknown, options: CallOptions = {}) =>
      // A kind without a known host may turn out to be durable while the call waits for one.
      (kinds.mayBeDurable(kind) || kinds.hosts.of(kind).length === 0 || isLinked()
        ? callPatiently(callee, message, options)
        : callee.send(message, options)) as Promise<Reply>,
    cast: neverUnhandled((_, message, options = {}) =>
      inOrder(callee, options, (asked) => send(message, asked, (...sent) => messaging.cast(id, ...sent))),
    ),
    stream: <Item>(_: unknown, message: unknown, options?: StreamOptions) => {
      const copies = [copyPayload(message), copyOptions(options)] as const; // The stream opens when it is read.
      return openedLater(async () => (await open<Item>(...copies))[Symbol.asyncIterator]());
    },
  };
  const open = <Item>(message: unknown, options?: StreamOptions) =>
    send(message, options, async (sent) => messaging.stream<Item>(id, sent, options));
  return target;
}

const methodsKey = Symbol('methods');
/** All references share this prototype. With one each, V8 would keep them until a full collection. */
const withMethods: object = new Proxy(Object.freeze({}), {
  get: (_target, name, ref) => (name === methodsKey ? undefined : (ref[methodsKey] ?? Object.prototype)[name]),
});

/** Returns the reference with its id as a property. */
export function withId<Api>(ref: AgentRef<Api>, id: AgentId): StartedAgent<Api> {
  return Object.create(withMethods, {
    id: { value: id, enumerable: true, writable: true, configurable: true },
    [methodsKey]: { value: ref, configurable: true },
  });
}

const againMs = 50;
const keyArgument = v.object({ idempotencyKey: text(maxKeyBytes) });
const startArguments = v.object({
  idempotencyKey: v.optional(text(maxKeyBytes)),
  subject: v.optional(text(256)),
  ...orderingOptions,
});

const newKey = ({ parts }: Callee): string => newAscendingId(parts.workflows.root.worker.store);

/** The peer of a link keeps the keys of this mesh apart from all others. */
function runIdAt({ parts: { links }, expect }: Callee, agent: AgentId, method: string, key: string): string {
  if (links !== undefined) expect();
  return links?.peerOf(agent) === undefined ? runIdOf(agent, method, key) : links.runIdOf(agent, method, key);
}

function durableCalls(callee: Callee, method: string): DurableCalls<unknown, unknown> {
  const runAt = (agent: AgentId, idempotencyKey: string): WorkflowRun<never> => {
    const run = callee.parts.workflows.get<never>(runIdAt(callee, agent, method, idempotencyKey));
    // Waiting for the result can close a cycle, like a call.
    const result: typeof run.result = async (options) => {
      const { signal } = checkCall('result', orderingArguments, options);
      const call = { method, idempotencyKey, ...(signal && { signal }) };
      const wait = (watched?: CallOptions): Promise<never> => run.result({ ...options, signal: watched?.signal });
      return callee.parts.messaging.watchCall?.(agent, call, wait) ?? wait(call);
    };
    return { ...run, result };
  };
  const start = async (given: unknown, options: StartCallOptions | undefined): Promise<WorkflowRun<never>> => {
    const { idempotencyKey = generatedKey(newKey(callee)) } = checkCall('start', startArguments, options);
    const held = heldCopyOf(given);
    const message = held === undefined ? given : await held;
    // The fallback of a breaker may take the call, and the run then belongs to that agent.
    let taker = callee.id;
    const onAnswered = ({ agent }: AnsweredBy): void => {
      taker = agent;
    };
    await callPatiently(callee, message, { ...options, idempotencyKey, onAnswered, method: method + startSuffix });
    return runAt(taker, idempotencyKey);
  };
  return {
    attach: (idempotencyKey) => runAt(callee.id, checked(keyArgument, { idempotencyKey }).idempotencyKey),
    start(message, options, ...further: unknown[]) {
      const sent = { ...options, method: method + startSuffix, awaitsJournal: true };
      callee.checkSend(callee.id, sent, hasExtraArgument(options, further));
      return start(message, options);
    },
  };
}

/** Only the message of a durable call has the limits of a stored value. */
function copyOfMessage({ parts, kind, defined }: Callee, method: string, message: unknown): unknown {
  const { actions } = parts.kinds.factsOf(kind) ?? defined ?? {};
  const isStored = method.endsWith(startSuffix) || actions?.includes(method);
  return isStored ? copyToStore('The message of a durable call', message) : copyPayload(message);
}

/** In a step, a call with a key also waits while another home refuses it for now. */
function callPatiently(callee: Callee, message: unknown, options: CallOptions): Promise<unknown> {
  const { idempotencyKey: key } = options;
  const isOfStep = typeof key === 'string' && !isGeneratedKey(key) && inRun.getStore()?.step !== undefined;
  return isOfStep ? callInStep(callee, message, copyOptions(options), key) : callMaybeDurable(callee, message, options);
}

async function callInStep(callee: Callee, message: unknown, options: CallOptions, key: string): Promise<unknown> {
  const { method: sent = '' } = options;
  const { parts, kind, id: agent, defined } = callee;
  const method = calledMethod({ agent, method: sent });
  const action = defined?.actions?.includes(method) ? { input: defined.methods?.[method]?.input } : undefined;
  const call: KeyedCall = {
    run: parts.workflows.get(runIdAt(callee, agent, method, key)),
    message: copyOfMessage(callee, sent, message),
    isDurable: method !== sent || action !== undefined || parts.kinds.factsOf(kind)?.actions?.includes(method) === true,
    action,
  };
  return parts.workflows.patientSteps.send({
    id: call.run.id,
    options,
    send: () => callMaybeDurable(callee, call.message, options),
    obstacleIn: (error, earlier) => obstacleIn(call, error, earlier),
  });
}

/**
 * Hosts hash a tentative key, so its stamp does not reach the id of the run. An action is known to be durable, and gets
 * a binding key instead. That must not make the router repeat a call which it would not repeat without a key.
 */
function withGeneratedKey(callee: Callee, method: string, options: CallOptions): CallOptions {
  const isAction = callee.parts.kinds.factsOf(callee.kind)?.actions?.includes(method);
  return isAction && options.retries === undefined
    ? { ...options, idempotencyKey: generatedKey(newKey(callee)), retries: 0 }
    : { ...options, idempotencyKey: generatedTentativeKey(newKey(callee)) };
}

/** Calls a method that may be durable. Only a durable one can be started, so a start shows that it may be sent again. */
function callMaybeDurable(callee: Callee, message: unknown, options: CallOptions): Promise<unknown> {
  const { method = '' } = options;
  const sent = options.idempotencyKey === undefined ? withGeneratedKey(callee, method, options) : { ...options };
  const first = method.endsWith(startSuffix) ? [] : [method + startSuffix];
  const calling = inOrder(callee, sent, (asked, place) => resent(callee, message, asked, first, place));
  if (first.length > 0) return calling;
  return calling.catch((error: unknown) => {
    // No code of the method has run, so the cause is a refusal by the validators.
    throw isQuorateError(error, 'HANDLER_FAILED') && isQuorateError(error.cause) ? error.cause : error;
  });
}

/** Gives a message a place behind the open ones of its subject, unless its method is known not to be durable. */
function inOrder<Result>(
  { parts, kind, id, defined }: Callee,
  options: CallOptions,
  send: (options: CallOptions, place?: Place) => Promise<Result>,
): Promise<Result> {
  const { method = '', subject = '', idempotencyKey, signal } = options;
  const facts = parts.kinds.factsOf(kind) ?? defined;
  // A node that is just learning of the kind, or whose peer has it, knows nothing of its methods.
  if (facts !== undefined && !mayBeDurableMethod(facts, `${method}`)) return send(options);
  const place = parts.messaging.sendQueues.order.join(`${id}\t${subject}`, nameOfCall(method, idempotencyKey));
  const asked = { ...options, ...(signal && { signal }), [placed]: place };
  return send(asked, place).finally(() => place.leave());
}

/** Sends a call again whenever its host is lost, after calling the methods `first` with the same message. */
async function resent(
  callee: Callee,
  given: unknown,
  asked: CallOptions,
  first: string[],
  place: Place | undefined,
): Promise<unknown> {
  const { parts, kind, id, send } = callee;
  const { store } = parts.workflows.root.worker;
  const message = copyOfMessage(callee, asked.method ?? '', given);
  const beganAt = store.clock.now();
  // If the caller cancels meanwhile, the first attempt below throws the fitting error.
  const briefly = (wait: Promise<void>) =>
    whenSettled(untilAborted(within(store.clock, asked.timeoutMs ?? store.timeoutMs, wait), asked.signal));
  callee.expect();
  const routing = parts.links?.whenRouted(id);
  if (routing !== undefined) await briefly(routing);
  const peer = parts.links?.peerOf(id);
  if (peer !== undefined) {
    const facts = callee.defined ?? parts.kinds.factsOf(kind);
    return parts.links?.call(peer, { agent: id, options: asked, facts, send: (options) => send(message, options) });
  }
  const learning = parts.kinds.has(kind) ? undefined : parts.messaging.unheard?.learnInRun(id);
  if (learning !== undefined) await briefly(learning);
  const isPlain =
    !mayBeDurableMethod(parts.kinds.factsOf(kind) ?? {}, asked.method ?? '') && parts.kinds.mayCrossHomes(kind);
  const isPatient = parts.kinds.has(kind) && !isPlain && asked.timeoutMs === undefined;
  const step = isPatient ? inRun.getStore()?.step : undefined;
  using held = step && new HeldUp(store.clock, parts.messaging.sendQueues, id, step);
  const options = held ? { ...asked, signal: firstOf(held.signal, asked.signal) } : asked;
  const leftMs = (): number =>
    (held?.lastAt ?? beganAt) +
    (options.timeoutMs ?? parts.kinds.timeoutOf(id) ?? parts.messaging.limits.defaultTimeoutMs) -
    store.clock.now();
  const rest = (): CallOptions => ({ ...options, timeoutMs: Math.max(1, leftMs()) });
  for (let unknown: unknown; ; await pause(store.clock, againMs)) {
    try {
      if (unknown === undefined) return await send(message, options);
      for (const method of first) await send(message, { ...rest(), method });
      if (first.length > 0) place?.leave(); // The call is stored, so only its result is missing.
      return await send(message, rest());
    } catch (error) {
      if (isQuorateError(error, 'HANDLER_FAILED')) throw error;
      held?.signal.throwIfAborted();
      const isExcused = held?.excuses(error) === true;
      if (isExcused && isQuorateError(error, 'NOT_DELIVERED')) continue;
      // A later attempt that was not delivered says nothing about the first.
      unknown ??= error;
      if ((isExcused || isHostLost(error)) && !isPlain && parts.kinds.mayBeDurable(kind) && leftMs() > againMs)
        continue;
      place?.leave();
      throw mayBeDurableMethod(parts.kinds.factsOf(kind) ?? {}, asked.method ?? '')
        ? await explained(parts, id, unknown)
        : unknown;
    }
  }
}

async function explained({ plugins }: RefParts, id: AgentId, failure: unknown): Promise<unknown> {
  let error = failure;
  for (const { explainFailure } of plugins) if (explainFailure) error = await explainFailure(id, error);
  return error;
}

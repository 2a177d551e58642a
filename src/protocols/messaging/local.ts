/**
 * Messaging within one process. It checks and copies a message, sets its deadline, and gives it to the `Router`.
 * `ClusterMessaging` adds delivery to agents on other nodes.
 *
 * A message is copied before the method that takes it returns. It may be sent much later, or more than once, and the
 * caller is free to change its object meanwhile. The same holds for options and criteria.
 */

import { ignoring, neverUnhandled } from '../../base/catching.ts';
import { copyPayload, defensiveCopy } from '../../base/encoding/payload-copy.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { OnThrown } from '../../base/reporting/log.ts';
import { during, type Telemetry } from '../../base/reporting/telemetry.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { openedLater } from '../../base/runtime/closable.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import { untilAborted, within } from '../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../base/value.ts';
import { kindOfId } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { MailboxProgress } from './agent-queues.ts';
import type { CallAllOptions, CallOptions, CastAllOptions, CastOptions, StreamOptions } from './call-options.ts';
import type { CallPolicy } from './call-policy.ts';
import { clientSpan, serverSpan, tracedStream, withTrace } from './call-spans.ts';
import { Dispatcher } from './dispatcher.ts';
import type { Invocation } from './invocation.ts';
import { type AgentLimits, defaultMessagingLimits, type MessagingLimits } from './limits.ts';
import type { ManagedAgents } from './managed-agents.ts';
import type { Answers, CastResult, LocalHandlers, MailboxStatus, Messaging } from './messaging.ts';
import { rejected } from './outcome.ts';
import { checkMessageOptions, copyOptions, Outgoing } from './outgoing.ts';
import type { Receipts } from './receipts.ts';
import { type AgentRef, createRef, type SendCheck } from './ref.ts';
import { type AgentLocator, type LinkRoutes, type Located, Router } from './router.ts';
import type { SendQueues } from './send-queues.ts';
import { type AgentFinder, callAll, castAll } from './to-all.ts';

/** Finds out whether an id is that of a sleeping agent, although this node has heard of no host of its kind. */
export interface UnheardKinds {
  /** Resolves when the waker knows, however long that takes. Returns undefined if it knows already. Never rejects. */
  learn(agent: AgentId): Promise<void> | undefined;
  /** Like `learn`, but only in durable work. Other messages need no validators. */
  learnInRun(agent: AgentId): Promise<void> | undefined;
}

export interface LocalMessagingOptions extends Runtime {
  readonly self: NodeId;
  readonly registry: AgentLocator;
  readonly handlers: LocalHandlers;
  /** Overrides for the default limits. */
  readonly limits?: Partial<MessagingLimits>;
  readonly telemetry?: Telemetry | undefined;
  readonly receipts?: Receipts | undefined;
  readonly onThrown?: OnThrown | undefined;
}

export interface MessagingStatus {
  readonly mailboxes: readonly MailboxStatus[];
  /** The number of queued and running messages for local agents. */
  readonly active: number;
  readonly retries: number;
  readonly refused: number;
}

/** Wraps each call to an agent by its id. */
export type CallWatch = <Reply>(
  agent: AgentId,
  options: CallOptions | undefined,
  send: (options: CallOptions | undefined) => Promise<Reply>,
) => Promise<Reply>;

export class LocalMessaging implements Messaging {
  watchCall: CallWatch | undefined;
  /** References and the node's own methods call it. `call` and the like here do not, because the library uses them. */
  checkSend: SendCheck | undefined;
  readonly self: NodeId;
  readonly limits: MessagingLimits;
  readonly dispatcher: Dispatcher;
  protected readonly registry: AgentLocator;
  protected readonly clock: Clock;
  protected readonly onError: (error: unknown, where: string) => void;
  protected readonly router: Router;
  /**
   * Set while the registry may be incomplete, which gives every message extra overhead. Resolves when it is complete, and
   * returns undefined if it has a match already.
   */
  seek: ((target: AgentId | Criteria) => Promise<void> | undefined) | undefined;
  readonly #telemetry: Telemetry | undefined;
  readonly #finder: AgentFinder;
  readonly managed: ManagedAgents;
  readonly sendQueues: SendQueues;
  unheard: UnheardKinds | undefined;

  constructor(options: LocalMessagingOptions) {
    this.self = options.self;
    this.registry = options.registry;
    this.clock = options.clock;
    this.limits = { ...defaultMessagingLimits, ...options.limits };
    this.onError = options.onError;
    const { telemetry } = options;
    this.#telemetry = telemetry;
    this.#finder = options.registry;
    this.dispatcher = new Dispatcher({
      handlers: options.handlers,
      limits: this.limits,
      clock: options.clock,
      scoped: (invocation) => this.#scoped(invocation),
      sendOn: (...message) => this.router.sendOn(...message),
      limitsOfKind: (agent) => this.managed.manager?.limitsOf(agent),
      receipts: options.receipts,
      onThrown: options.onThrown,
      begin: telemetry && ((invocation) => telemetry.begin(serverSpan(invocation, this.#kindOf))),
      onError: (error, agent) => options.onError(error, `agent ${agent}`),
    });
    this.router = new Router({
      ...options,
      limits: this.limits,
      dispatcher: this.dispatcher,
      callRemote: (record, outgoing, isCast, resolve, reject) =>
        this.callRemote(record, outgoing, isCast, resolve, reject),
      streamRemote: (...stream) => this.streamRemote(...stream),
    });
    this.managed = this.router.managed;
    this.sendQueues = this.router.sendQueues;
  }

  protected get stopped(): boolean {
    return this.router.stopped;
  }

  call<Reply = Value>(target: AgentId | Criteria, message: unknown, options?: CallOptions): Promise<Reply> {
    return this.#callFrom<Reply>(undefined, target, message, options);
  }

  cast(target: AgentId | Criteria, message: unknown, options?: CastOptions): Promise<void> {
    return this.#castFrom(undefined, target, message, options);
  }

  callAll<Reply = Value>(
    target: readonly AgentId[] | Criteria,
    message: unknown,
    options?: CallAllOptions,
  ): Answers<Reply> {
    return callAll<Reply>(this, this.#finder, target, message, options);
  }

  castAll(target: readonly AgentId[] | Criteria, message: unknown, options?: CastAllOptions): Promise<CastResult> {
    return castAll(this, this.#finder, target, message, options);
  }

  stream<Item = Value>(target: AgentId | Criteria, message: unknown, options?: StreamOptions): AsyncIterable<Item> {
    return this.#streamFrom<Item>(undefined, target, message, options);
  }

  ref<Api>(target: AgentId | Criteria): AgentRef<Api> {
    return createRef<Api>(this, target);
  }

  /** See `Router.callAt`. */
  callAt(node: NodeId, agent: AgentId, message: unknown, options: CallOptions): Promise<unknown> {
    return this.router.callAt(node, agent, message, options);
  }

  /** Sets the concurrency and mailbox size of a local agent. Throws `INVALID_ARGUMENT`. */
  setAgentLimits(agent: AgentId, limits: AgentLimits): void {
    this.dispatcher.setLimits(agent, limits);
  }

  /**
   * Sets the policy (breakers, limits and meters) that is consulted before every attempt, including those to local
   * agents. Undefined removes it.
   */
  setPolicy(policy: CallPolicy | undefined): void {
    this.router.policy = policy;
  }

  setLinks(links: LinkRoutes): void {
    this.router.links = links;
  }

  get policy(): CallPolicy | undefined {
    return this.router.policy;
  }

  /** Returns the number of calls in flight from this node to that remote agent. */
  pendingCalls(_agent: AgentId): number {
    return 0;
  }

  status(): MessagingStatus {
    return {
      mailboxes: this.dispatcher.queues.mailboxes(),
      active: this.dispatcher.active,
      retries: this.router.retries,
      refused: this.dispatcher.refused,
    };
  }

  /**
   * Rejects new messages (`REJECTED`, reason `draining`) and waits for the accepted ones to finish. Calls made by
   * running handlers are still accepted. Resolves with the number of messages that were unfinished when `signal`
   * aborted, or 0 if all finished.
   */
  async drain(signal?: AbortSignal): Promise<{ readonly unfinished: number }> {
    this.dispatcher.startDraining();
    await untilAborted(this.dispatcher.idle(), signal).catch(ignoring((error) => error === signal?.reason));
    return { unfinished: this.dispatcher.active };
  }

  /** Stops immediately: aborts running handlers and fails pending calls. Idempotent. */
  stop(): void {
    if (this.stopped) return;
    this.router.stopped = true;
    this.dispatcher.stop();
    this.sendQueues.stop();
  }

  /**
   * Queues messages to a local agent until it is unregistered, and then forwards them to its new node. Resolves when
   * none of its handlers is running.
   */
  hold(agent: AgentId): Promise<void> {
    return this.dispatcher.queues.hold(agent);
  }

  /** See `AgentQueues.whenIdle`. */
  whenIdle(agent: AgentId): Promise<void> {
    return this.dispatcher.queues.whenIdle(agent);
  }

  progressOf(agent: AgentId): MailboxProgress {
    return this.dispatcher.queues.progressOf(agent);
  }

  /** See `Router.wake`. */
  wake(agent: AgentId, options: CastOptions): Promise<void> {
    return this.router.wake(agent, options);
  }

  /** Returns a `Messaging` whose calls inherit the invocation's remaining deadline, trace context and agent id. */
  #scoped(invocation: Invocation): Messaging {
    const scoped: Messaging = {
      call: (target, message, options) => this.#callFrom(invocation, target, message, options),
      cast: (target, message, options) => this.#castFrom(invocation, target, message, options),
      callAll: (target, message, options) => callAll(scoped, this.#finder, target, message, options),
      castAll: (target, message, options) => castAll(scoped, this.#finder, target, message, options),
      stream: (target, message, options) => this.#streamFrom(invocation, target, message, options),
      ref: (target) => createRef({ ...scoped, checkSend: this.checkSend }, target),
    };
    return scoped;
  }

  /** A sleeping agent is not in the registry. Any other id may begin with a user's text, which suits no label. */
  readonly #kindOf = (agent: AgentId): string | undefined => {
    if (this.stopped) return undefined;
    const maySleep = this.router.sendQueues.waker?.known.mayWake(agent);
    return this.registry.lookup(agent)?.kind ?? (maySleep ? kindOfId(agent) : undefined);
  };

  #callFrom<Reply>(
    scope: Invocation | undefined,
    target: AgentId | Criteria,
    message: unknown,
    options: CallOptions | undefined,
  ): Promise<Reply> {
    if (this.watchCall === undefined || typeof target !== 'string')
      return this.#callTraced(scope, target, message, options);
    return this.watchCall(target, options, (watched) => this.#callTraced(scope, target, message, watched));
  }

  #callTraced<Reply>(
    scope: Invocation | undefined,
    target: AgentId | Criteria,
    message: unknown,
    options: CallOptions | undefined,
  ): Promise<Reply> {
    if (this.#telemetry === undefined) return this.#callNow(scope, target, message, options);
    const work = () => clientSpan(target, options, scope, this.#kindOf);
    return during(this.#telemetry, work, (trace) => this.#callNow(scope, target, message, withTrace(options, trace)));
  }

  #callNow<Reply>(
    scope: Invocation | undefined,
    givenTarget: AgentId | Criteria,
    given: unknown,
    givenOptions: CallOptions | undefined,
    lookedUpAt?: number,
  ): Promise<Reply> {
    const isOneAgent = typeof givenTarget === 'string' && this.router.replicas(givenTarget) === undefined;
    const isDirect = this.router.policy === undefined && isOneAgent && isPlain(givenOptions);
    let message = given;
    let target = givenTarget;
    let options = givenOptions;
    try {
      if (options !== undefined) checkMessageOptions('call', options);
      // A direct call to a local agent is copied at once by `LocalCall`, and one copy is enough.
      const isCopiedAtOnce = isDirect && this.seek === undefined && this.dispatcher.has(givenTarget);
      if (lookedUpAt === undefined && !isCopiedAtOnce) {
        message = copyPayload(given);
        target = defensiveCopy(target);
        options = copyOptions(options);
      }
    } catch (error) {
      return Promise.reject(error);
    }
    if (lookedUpAt === undefined && this.#needsLookup(target)) {
      return this.#afterLookup(target, options, (at) => this.#callNow(scope, target, message, options, at));
    }
    this.router.calls += 1;
    const beganAt = lookedUpAt ?? this.clock.now();
    const latest = scope?.deadlineAt ?? Number.POSITIVE_INFINITY;
    if (isDirect) {
      const deadlineAt = Math.min(latest, beganAt + this.router.timeoutFor(givenTarget, options));
      return this.router.attempt<Reply>(
        new Outgoing(this.self, givenTarget, message, beganAt, deadlineAt, options, scope),
      );
    }
    const deadlineFor = (agent: AgentId): number => Math.min(latest, beganAt + this.router.timeoutFor(agent, options));
    return this.router.call<Reply>({ scope, target, message, options, beganAt, deadlineFor });
  }

  readonly #castFrom = neverUnhandled(
    (
      scope: Invocation | undefined,
      target: AgentId | Criteria,
      message: unknown,
      options: CastOptions | undefined,
    ): Promise<void> => {
      if (this.#telemetry === undefined) return this.#castNow(scope, target, message, options);
      const work = () => clientSpan(target, options, scope, this.#kindOf);
      return during(this.#telemetry, work, (trace) => this.#castNow(scope, target, message, withTrace(options, trace)));
    },
  );

  async #castNow(
    scope: Invocation | undefined,
    givenTarget: AgentId | Criteria,
    given: unknown,
    givenOptions: CastOptions | undefined,
    lookedUpAt?: number,
  ): Promise<void> {
    if (givenOptions !== undefined) checkMessageOptions('cast', givenOptions);
    const target = defensiveCopy(givenTarget);
    const options = copyOptions(givenOptions);
    const message = lookedUpAt === undefined ? copyPayload(given) : given;
    if (lookedUpAt === undefined && this.#needsLookup(target)) {
      return this.#afterLookup(target, options, (at) => this.#castNow(scope, target, message, options, at));
    }
    // A cast outlives the call in which it is made, so it does not inherit that call's deadline.
    const beganAt = lookedUpAt ?? this.clock.now();
    const deadlineFor = (agent: AgentId): number =>
      beganAt + (options?.timeoutMs ?? Math.max(this.limits.castTimeoutMs, this.router.timeoutFor(agent, options)));
    await this.router.cast({ scope, target, message, options, beganAt, deadlineFor });
  }

  #streamFrom<Item>(
    scope: Invocation | undefined,
    givenTarget: AgentId | Criteria,
    given: unknown,
    givenOptions: StreamOptions | undefined,
  ): AsyncIterable<Item> {
    if (givenOptions !== undefined) checkMessageOptions('stream', givenOptions);
    const target = defensiveCopy(givenTarget);
    const options = copyOptions(givenOptions);
    const message = copyPayload(given);
    const telemetry = this.#telemetry;
    const open = () => {
      if (telemetry === undefined) return this.router.openStream<Item>(scope, target, message, options ?? {});
      const work = clientSpan(target, options, scope, this.#kindOf);
      return tracedStream(telemetry, work, (trace) =>
        this.router.openStream<Item>(scope, target, message, withTrace(options, trace) ?? {}),
      );
    };
    if (!this.#needsLookup(target)) return { [Symbol.asyncIterator]: open };
    const seekAndOpen = () => this.#afterLookup(target, options, async () => open());
    return { [Symbol.asyncIterator]: () => openedLater(seekAndOpen) };
  }

  /**
   * Looks up the target with `seek`, and then sends the message, whether or not an agent was found. `send` receives the
   * time at which the caller began to wait.
   */
  async #afterLookup<Result>(
    target: AgentId | Criteria,
    options: CastOptions | undefined,
    send: (beganAt: number) => Promise<Result>,
  ): Promise<Result> {
    const beganAt = this.clock.now();
    const isOfMesh = (options?.resolve?.scope ?? 'cluster') === 'cluster';
    const seeking = isOfMesh && !this.stopped ? this.#seek(this.router.replicas(target) ?? target) : undefined;
    if (seeking === undefined) return send(beganAt);
    const { signal, timeoutMs = this.limits.defaultTimeoutMs } = options ?? {};
    // If the caller cancels, the attempt reports that.
    await untilAborted(within(this.clock, timeoutMs, seeking), signal).catch(ignoring(() => signal?.aborted === true));
    return send(beganAt);
  }

  #needsLookup(target: AgentId | Criteria): boolean {
    if (typeof target === 'string' && this.router.links?.peerOf(target) !== undefined) return false;
    if (typeof target === 'string' && this.router.links?.whenRouted(target) !== undefined) return true;
    if (this.seek !== undefined) return true;
    return (
      typeof target === 'string' && !this.sendQueues.takes(target) && this.unheard?.learnInRun(target) !== undefined
    );
  }

  #seek(target: AgentId | Criteria): Promise<void> | undefined {
    if (typeof target !== 'string') return this.seek?.(target);
    const routing = this.router.links?.whenRouted(target);
    if (routing !== undefined) return routing.then(() => (this.#needsLookup(target) ? this.#seek(target) : undefined));
    const seek = (): Promise<void> | undefined => (this.sendQueues.takes(target) ? undefined : this.seek?.(target));
    const learning = this.unheard?.learnInRun(target);
    return learning?.then(seek) ?? seek();
  }

  // Hooks for remote agents. `ClusterMessaging` overrides them.

  protected callRemote(
    _record: Located,
    { agent }: Outgoing,
    _isCast: boolean,
    _resolve: (value: never) => void,
    _reject: (error: QuorateError) => void,
  ): void {
    throw rejected(agent, 'no-such-agent');
  }

  protected streamRemote<Item>(_record: Located, { agent }: Outgoing, _options: StreamOptions): AsyncIterator<Item> {
    throw rejected(agent, 'no-such-agent');
  }
}

/** Reports whether a call can take the fast path: it has no retries and no `onAnswered`. */
function isPlain(options: CallOptions | undefined): boolean {
  if (options === undefined) return true;
  const retries = options.retries ?? (options.idempotencyKey === undefined ? 0 : 1);
  return retries === 0 && options.onAnswered === undefined;
}

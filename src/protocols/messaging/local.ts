/**
 * Messaging within one process: agent selection, deadlines, retries and running handlers. `ClusterMessaging` adds
 * delivery to agents on other nodes.
 *
 * A message is copied before the method that takes it returns. It may be sent much later, or more than once, and the
 * caller is free to change its object meanwhile. The same holds for options and criteria.
 */

import { ignoring } from '../../base/catching.ts';
import { defensiveCopy } from '../../base/collections/defensive-copy.ts';
import { copyPayload } from '../../base/encoding/payload-copy.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { during, type Telemetry } from '../../base/reporting/telemetry.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';
import { openedLater } from '../../base/runtime/closable.ts';
import { neverUnhandled } from '../../base/runtime/emitter.ts';
import { untilAborted, within } from '../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { ResolveOptions } from '../../crdt/registry/queries.ts';
import { Attempts } from './attempts.ts';
import { RetryBudget } from './budget.ts';
import type { CallAllOptions, CallOptions, CastAllOptions, CastOptions, StreamOptions } from './call-options.ts';
import type { CallPolicy } from './call-policy.ts';
import { clientSpan, serverSpan, tracedStream, withTrace } from './call-spans.ts';
import { Dispatcher, type MailboxProgress } from './dispatcher.ts';
import type { Invocation } from './invocation.ts';
import { KeptAgents, type ReplicaCriteria } from './kept-agents.ts';
import { type AgentLimits, defaultMessagingLimits, type MessagingLimits } from './limits.ts';
import { type Letter, Lines } from './lines.ts';
import { castHere, LocalCall } from './local-calls.ts';
import { LocalStream } from './local-stream.ts';
import type { Answers, CastResult, LocalHandlers, MailboxStatus, Messaging } from './messaging.ts';
import { isUndelivered, notDelivered, rejected } from './outcome.ts';
import { checkAgentId, checkMessageOptions, copyOptions, isCancelled, Outgoing, type SendOn } from './outgoing.ts';
import type { Receipts } from './receipts.ts';
import { type AgentRef, createRef } from './ref.ts';
import { type AgentFinder, callAll, castAll, ofZoneOnly } from './to-all.ts';

/** The location of an agent. Every agent record satisfies this interface. */
export interface Located {
  readonly id: AgentId;
  readonly node: NodeId;
  /** The agent's default timeout, in milliseconds. */
  readonly timeoutMs?: number | undefined;
  readonly kind?: string | undefined;
}

/** The part of a registry that messaging needs. It is independent of the custom metadata type. */
export interface AgentLocator extends AgentFinder {
  lookup(id: AgentId): Located | undefined;
  resolve(target: AgentId | Criteria, options?: ResolveOptions): Located | undefined;
}

export interface LocalMessagingOptions {
  readonly self: NodeId;
  readonly registry: AgentLocator;
  readonly handlers: LocalHandlers;
  /**
   * Fetches the records of matching agents from other nodes into a partial registry. Returns undefined if the registry
   * already has a match. Omit this if the registry is complete.
   */
  readonly seek?: ((target: AgentId | Criteria) => Promise<void> | undefined) | undefined;
  readonly clock: Clock;
  readonly rng: Rng;
  /** Overrides for the default limits. */
  readonly limits?: Partial<MessagingLimits>;
  readonly telemetry?: Telemetry | undefined;
  readonly receipts?: Receipts | undefined;
  /**
   * Receives errors that have no caller: from handlers of casts, from closing iterables, and from violated invariants.
   */
  readonly onError: (error: unknown, where: string) => void;
}

export interface MessagingStatus {
  readonly mailboxes: readonly MailboxStatus[];
  /** The number of queued and running messages for local agents. */
  readonly active: number;
  readonly retries: number;
  readonly invocations: number;
  readonly handlerFailures: number;
  readonly refused: number;
  readonly draining: boolean;
}

/** Counts the calls in flight to one agent. */
export interface PendingCounter {
  count: number;
}

export class LocalMessaging implements Messaging {
  readonly self: NodeId;
  readonly limits: MessagingLimits;
  protected readonly dispatcher: Dispatcher;
  protected readonly registry: AgentLocator;
  protected readonly clock: Clock;
  protected readonly rng: Rng;
  protected readonly onError: (error: unknown, where: string) => void;
  protected stopped = false;
  /** See `LocalMessagingOptions.seek`. While it is set, every message has extra overhead. */
  seek: LocalMessagingOptions['seek'];
  readonly #telemetry: Telemetry | undefined;
  readonly #finder: AgentFinder;
  readonly #budget: RetryBudget;
  readonly #attempts: Attempts;
  readonly #pending = new Map<AgentId, PendingCounter>();
  #retries = 0;
  /** Handles messages to agents that the mesh keeps running. */
  readonly kept: KeptAgents;
  /** Handles messages to agents that may be asleep. */
  readonly lines: Lines;

  constructor(options: LocalMessagingOptions) {
    this.self = options.self;
    this.registry = options.registry;
    this.clock = options.clock;
    this.rng = options.rng;
    this.limits = { ...defaultMessagingLimits, ...options.limits };
    this.onError = options.onError;
    const { telemetry } = options;
    this.#telemetry = telemetry;
    this.seek = options.seek;
    this.#finder = options.seek === undefined ? options.registry : ofZoneOnly(options.registry);
    this.#budget = new RetryBudget(this.limits.retryRatio, this.limits.retryBurst);
    this.#attempts = this.#makeAttempts();
    const waiting = {
      clock: options.clock,
      timeoutFor: (agent: AgentId) => this.timeoutFor(agent, undefined),
      checkOpen: (outgoing: Outgoing) => this.#checkOpen(outgoing),
    };
    this.kept = new KeptAgents({ ...waiting, isRegistered: (agent) => this.registry.lookup(agent) !== undefined });
    this.lines = new Lines({ ...waiting, self: this.self, deliver: (node, letter) => this.#deliver(node, letter) });
    this.dispatcher = new Dispatcher({
      handlers: options.handlers,
      limits: this.limits,
      clock: options.clock,
      scoped: (invocation) => this.#scoped(invocation),
      sendOn: (...message) => this.#sendOn(...message),
      rulesOfKind: (agent) => this.kept.keeper?.rulesOf(agent),
      receipts: options.receipts,
      begin: telemetry && ((invocation) => telemetry.begin(serverSpan(invocation, this.#kindOf))),
      onError: (error, agent) => options.onError(error, `agent ${agent}`),
    });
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

  /**
   * Calls an agent at a node that it may have left. The call follows the agent only after that node has rejected it.
   */
  callAt(node: NodeId, agent: AgentId, message: unknown, options: CallOptions): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const now = this.clock.now();
      const deadlineAt = now + this.timeoutFor(agent, options);
      const outgoing = new Outgoing(this.self, agent, message, now, deadlineAt, options, undefined);
      this.#checkOpen(outgoing);
      const again = (error: QuorateError): void => {
        if (!(isUndelivered(error) && this.#sendOn(outgoing, false, resolve, reject))) reject(error);
      };
      if (node === this.self) this.dispatcher.submit(new LocalCall(this.dispatcher, outgoing, resolve, again), false);
      else this.callRemote({ id: agent, node }, outgoing, false, resolve, reject);
    });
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
    this.#attempts.policy = policy;
  }

  /** Returns the number of calls in flight from this node to that remote agent. */
  pendingCalls(agent: AgentId): number {
    return this.#pending.get(agent)?.count ?? 0;
  }

  status(): MessagingStatus {
    const { invocations, failures, refused } = this.dispatcher.counters;
    return {
      mailboxes: this.dispatcher.mailboxes(),
      active: this.dispatcher.active,
      retries: this.#retries,
      invocations,
      handlerFailures: failures,
      refused,
      draining: this.dispatcher.draining,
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
    this.stopped = true;
    this.dispatcher.stop();
    this.lines.stop();
  }

  /**
   * Queues messages to a local agent until it is unregistered, and then forwards them to its new node. Resolves when
   * none of its handlers is running.
   */
  hold(agent: AgentId): Promise<void> {
    return this.dispatcher.hold(agent);
  }

  /** See `Dispatcher.rest`. */
  rest(agent: AgentId): Promise<void> {
    return this.dispatcher.rest(agent);
  }

  progressOf(agent: AgentId): MailboxProgress {
    return this.dispatcher.progressOf(agent);
  }

  /** Wakes the agent if it is asleep. Rejects as a call to it would. */
  async wake(agent: AgentId, options: CastOptions): Promise<void> {
    await this.lines.waker?.learn?.(agent);
    if (!this.lines.takes(agent)) return;
    const now = this.clock.now();
    const deadlineAt = now + this.timeoutFor(agent, options);
    await this.lines.awake(new Outgoing(this.self, agent, undefined, now, deadlineAt, options, undefined));
  }

  #deliver(node: NodeId, { outgoing, sort, resolve, reject }: Letter): void {
    if (node !== this.self) this.callRemote({ id: outgoing.agent, node }, outgoing, sort === 'cast', resolve, reject);
    else if (sort === 'call') this.dispatcher.submit(new LocalCall(this.dispatcher, outgoing, resolve, reject), false);
    else resolve(castHere(this.dispatcher, outgoing) as never);
  }

  #sendOn(...[outgoing, isCast, resolve, reject]: Parameters<SendOn>): boolean {
    if (this.stopped) return false;
    if (this.lines.takes(outgoing.agent)) {
      this.lines.send({ outgoing, sort: isCast ? 'cast' : 'call', resolve, reject });
      return true;
    }
    const cast = (): Promise<void> => this.#sendCast(outgoing);
    const castAgain = (error: unknown): void =>
      void this.kept.castAgain(outgoing, error, cast).then(resolve as () => void, reject);
    const record = this.registry.lookup(outgoing.agent);
    if (record !== undefined && record.node !== this.self) {
      this.callRemote(record, outgoing, isCast, resolve, isCast ? castAgain : reject);
      return true;
    }
    const absence = this.kept.absence(outgoing);
    if (absence === undefined) {
      if (!isCast || record !== undefined || this.kept.keeper === undefined) return false;
      castAgain(rejected(outgoing.agent, 'agent-gone')); // It may have finished on its next node already.
    } else if (isCast) absence.then(cast).then(resolve as () => void, castAgain);
    else absence.then(() => this.#sendCall(outgoing, resolve, reject)).catch(reject);
    return true;
  }

  /** Returns a `Messaging` whose calls inherit the invocation's remaining deadline, trace context and agent id. */
  #scoped(invocation: Invocation): Messaging {
    const scoped: Messaging = {
      call: (target, message, options) => this.#callFrom(invocation, target, message, options),
      cast: (target, message, options) => this.#castFrom(invocation, target, message, options),
      callAll: (target, message, options) => callAll(scoped, this.#finder, target, message, options),
      castAll: (target, message, options) => castAll(scoped, this.#finder, target, message, options),
      stream: (target, message, options) => this.#streamFrom(invocation, target, message, options),
      ref: (target) => createRef(scoped, target),
    };
    return scoped;
  }

  readonly #kindOf = (agent: AgentId): string | undefined =>
    this.stopped ? undefined : this.registry.lookup(agent)?.kind;

  #replicas(target: AgentId | Criteria): ReplicaCriteria | undefined {
    return this.stopped ? undefined : this.kept.replicas(target);
  }

  #callFrom<Reply>(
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
    soughtAt?: number,
  ): Promise<Reply> {
    const isOneAgent = typeof givenTarget === 'string' && this.#replicas(givenTarget) === undefined;
    const isDirect = this.#attempts.policy === undefined && isOneAgent && isPlain(givenOptions);
    let message = given;
    let target = givenTarget;
    let options = givenOptions;
    try {
      if (options !== undefined) checkMessageOptions('call', options);
      // A direct call to a local agent is copied at once by `LocalCall`, and one copy is enough.
      const isCopiedAtOnce = isDirect && this.seek === undefined && this.dispatcher.has(givenTarget);
      if (soughtAt === undefined && !isCopiedAtOnce) {
        message = copyPayload(given);
        target = defensiveCopy(target);
        options = copyOptions(options);
      }
    } catch (error) {
      return Promise.reject(error);
    }
    if (this.seek !== undefined && soughtAt === undefined) {
      return this.#sought(target, options, (at) => this.#callNow(scope, target, message, options, at));
    }
    this.#budget.onCall();
    const beganAt = soughtAt ?? this.clock.now();
    const latest = scope?.deadlineAt ?? Number.POSITIVE_INFINITY;
    if (isDirect) {
      const deadlineAt = Math.min(latest, beganAt + this.timeoutFor(givenTarget, options));
      return this.#attempt<Reply>(new Outgoing(this.self, givenTarget, message, beganAt, deadlineAt, options, scope));
    }
    const deadlineFor = (agent: AgentId): number => Math.min(latest, beganAt + this.timeoutFor(agent, options));
    return this.#attempts.call<Reply>({ scope, target, message, options, beganAt, deadlineFor });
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
    soughtAt?: number,
  ): Promise<void> {
    if (givenOptions !== undefined) checkMessageOptions('cast', givenOptions);
    const target = defensiveCopy(givenTarget);
    const options = copyOptions(givenOptions);
    const message = soughtAt === undefined ? copyPayload(given) : given;
    if (this.seek !== undefined && soughtAt === undefined) {
      return this.#sought(target, options, (at) => this.#castNow(scope, target, message, options, at));
    }
    // A cast outlives the call in which it is made, so it does not inherit that call's deadline.
    const beganAt = soughtAt ?? this.clock.now();
    const deadlineFor = (agent: AgentId): number =>
      beganAt + (options?.timeoutMs ?? Math.max(this.limits.castTimeoutMs, this.timeoutFor(agent, options)));
    await this.#attempts.cast({ scope, target, message, options, beganAt, deadlineFor });
  }

  async #sendCast(outgoing: Outgoing): Promise<void> {
    if (this.lines.takes(outgoing.agent))
      return new Promise((resolve, reject) => this.lines.send({ outgoing, sort: 'cast', resolve, reject }));
    if (this.dispatcher.has(outgoing.agent)) return castHere(this.dispatcher, outgoing);
    const absence = this.kept.absence(outgoing);
    if (absence !== undefined) return absence.then(() => this.#sendCast(outgoing));
    const record = this.#locate(outgoing.agent);
    await new Promise<void>((resolve, reject) => this.callRemote(record, outgoing, true, resolve, reject));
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
      if (telemetry === undefined) return this.#openStream<Item>(scope, target, message, options ?? {});
      const work = clientSpan(target, options, scope, this.#kindOf);
      return tracedStream(telemetry, work, (trace) =>
        this.#openStream<Item>(scope, target, message, withTrace(options, trace) ?? {}),
      );
    };
    if (this.seek === undefined) return { [Symbol.asyncIterator]: open };
    const seekAndOpen = () => this.#sought(target, options, async () => open());
    return { [Symbol.asyncIterator]: () => openedLater(seekAndOpen) };
  }

  /**
   * Looks up the target with `seek`, and then sends the message, whether or not an agent was found. `send` receives the
   * time at which the caller began to wait.
   */
  async #sought<Result>(
    target: AgentId | Criteria,
    options: CastOptions | undefined,
    send: (beganAt: number) => Promise<Result>,
  ): Promise<Result> {
    const beganAt = this.clock.now();
    const isOfMesh = (options?.resolve?.scope ?? 'cluster') === 'cluster';
    const sought = isOfMesh && !this.stopped ? this.#seek(this.#replicas(target) ?? target) : undefined;
    if (sought === undefined) return send(beganAt);
    const { signal, timeoutMs = this.limits.defaultTimeoutMs } = options ?? {};
    await untilAborted(within(this.clock, timeoutMs, sought), signal).catch((error: unknown) => {
      if (signal?.aborted !== true) throw error; // The attempt reports the cancellation.
    });
    return send(beganAt);
  }

  #seek(target: AgentId | Criteria): Promise<void> | undefined {
    if (typeof target !== 'string') return this.seek?.(target);
    const seek = (): Promise<void> | undefined => (this.lines.takes(target) ? undefined : this.seek?.(target));
    return this.lines.waker?.learn?.(target)?.then(seek) ?? seek();
  }

  // Hooks for remote agents. `ClusterMessaging` overrides them.

  /** Sends a call or cast and settles its promise. */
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

  /** Returns the timeout in milliseconds: the caller's, or else the agent's, or else the default. */
  protected timeoutFor(agent: AgentId, options: CastOptions | undefined): number {
    if (options?.timeoutMs !== undefined) return options.timeoutMs;
    const record = this.stopped ? undefined : this.registry.lookup(agent);
    const stated = record === undefined ? this.lines.waker?.timeoutOf(agent) : record.timeoutMs;
    return stated ?? this.limits.defaultTimeoutMs;
  }

  protected pendingCounter(agent: AgentId): PendingCounter {
    let counter = this.#pending.get(agent);
    if (counter === undefined) {
      if (this.#pending.size >= 16_384) this.#forgetIdleCounters();
      counter = { count: 0 };
      this.#pending.set(agent, counter);
    }
    return counter;
  }

  #forgetIdleCounters(): void {
    for (const [agent, counter] of this.#pending) if (counter.count === 0) this.#pending.delete(agent);
  }

  /** Throws if the mesh has stopped or the message was cancelled. */
  #checkOpen(outgoing: Outgoing): void {
    const { agent } = outgoing;
    if (this.stopped) {
      const message = `The mesh was stopped, so the message to agent ${agent} was not sent.`;
      throw new QuorateError('STOPPED', message, { agent });
    }
    if (isCancelled(outgoing)) throw notDelivered(agent, 'cancelled');
  }

  #locate(agent: AgentId): Located {
    checkAgentId(agent);
    const record = this.registry.lookup(agent);
    if (record === undefined || record.node === this.self) throw rejected(agent, 'no-such-agent');
    return record;
  }

  #choose(criteria: Criteria, options: CastOptions | undefined, failed: readonly AgentId[]): AgentId {
    const exclude = [...(options?.resolve?.exclude ?? []), ...failed];
    const record = this.registry.resolve(criteria, { ...options?.resolve, exclude });
    const chosen = record?.id ?? this.kept.keeper?.awaited(criteria, exclude);
    if (chosen !== undefined) return chosen;
    throw new QuorateError(
      'NO_MATCH',
      'No callable agent matches these criteria. See registry.query for what is registered, or wait with registry.watch.',
      { criteria, excluded: exclude },
    );
  }

  #attempt<Reply>(outgoing: Outgoing): Promise<Reply> {
    return new Promise<Reply>((resolve, reject) => {
      // A throw in here rejects the promise, so the hot path needs no try/catch.
      this.#checkOpen(outgoing);
      this.#sendCall(outgoing, resolve as (value: never) => void, reject);
    });
  }

  #sendCall(outgoing: Outgoing, resolve: (value: never) => void, reject: (error: QuorateError) => void): void {
    if (this.lines.takes(outgoing.agent)) {
      this.lines.send({ outgoing, sort: 'call', resolve, reject });
      return;
    }
    if (this.dispatcher.has(outgoing.agent)) {
      this.dispatcher.submit(new LocalCall(this.dispatcher, outgoing, resolve, reject), false);
      return;
    }
    const again = (): void => this.#sendCall(outgoing, resolve, reject);
    const absence = this.kept.absence(outgoing);
    if (absence !== undefined) absence.then(again).catch(reject);
    else {
      const onError = this.kept.orAgain(outgoing, again, reject);
      this.callRemote(this.#locate(outgoing.agent), outgoing, false, resolve, onError);
    }
  }

  #openStream<Item>(
    scope: Invocation | undefined,
    target: AgentId | Criteria,
    message: unknown,
    options: StreamOptions,
  ): AsyncIterator<Item> {
    const beganAt = this.clock.now();
    const deadlineAt = scope?.deadlineAt ?? Number.POSITIVE_INFINITY;
    if (this.#attempts.policy === undefined && options.onAnswered === undefined) {
      const agent = typeof target === 'string' ? target : this.#choose(target, options, []);
      if (this.registry.lookup(agent) !== undefined && !this.lines.takes(agent)) {
        const outgoing = new Outgoing(this.self, agent, message, beganAt, deadlineAt, options, scope);
        this.#checkOpen(outgoing);
        return this.#sendStream<Item>(outgoing, options);
      }
    }
    const request = { scope, target, message, options, beganAt, deadlineFor: () => deadlineAt };
    return this.#attempts.stream<Item>(request, options);
  }

  #sendStream<Item>(outgoing: Outgoing, options: StreamOptions): AsyncIterator<Item> {
    const { agent } = outgoing;
    if (!this.dispatcher.has(agent)) return this.streamRemote<Item>(this.#locate(agent), outgoing, options);
    return new LocalStream<Item>(this.dispatcher, outgoing, options, this.timeoutFor(agent, options));
  }

  #makeAttempts(): Attempts {
    return new Attempts({
      self: this.self,
      clock: this.clock,
      rng: this.rng,
      budget: this.#budget,
      checkOpen: (outgoing) => this.#checkOpen(outgoing),
      replicas: (target) => this.#replicas(target),
      choose: (criteria, options, failed) => this.#choose(criteria, options, failed),
      sendCall: (outgoing, resolve, reject) => this.#sendCall(outgoing, resolve, reject),
      sendCast: (outgoing) => this.#sendCast(outgoing),
      whenPresent: async (outgoing, open) => {
        if (this.lines.takes(outgoing.agent)) return this.lines.whileAwake(outgoing, open);
        await this.kept.absence(outgoing);
        return open();
      },
      openStream: (outgoing, options) => this.#sendStream(outgoing, options),
      onRetry: () => {
        this.#retries += 1;
      },
      onError: this.onError,
    });
  }
}

/** Reports whether a call can take the fast path: it has no retries and no `onAnswered`. */
function isPlain(options: CallOptions | undefined): boolean {
  if (options === undefined) return true;
  const retries = options.retries ?? (options.idempotencyKey === undefined ? 0 : 1);
  return retries === 0 && options.onAnswered === undefined;
}

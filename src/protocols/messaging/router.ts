/**
 * Takes a message to its agent: one in this process, on another node, asleep, or being restarted. The router also
 * chooses an agent by criteria, applies this node's call policy, and makes the retries and fallbacks.
 */

import { addCount } from '../../base/collections/maps.ts';
import { isQuorateError, messageOf, QuorateError } from '../../base/errors.ts';
import { passive } from '../../base/forwarding.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import { type Clock, delay } from '../../base/runtime/clock.ts';
import { callListener } from '../../base/runtime/emitter.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { AgentId } from '../../base/value.ts';
import { kindOfReplicas } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { ResolveOptions } from '../../crdt/registry/queries.ts';
import { RetryBudget } from './budget.ts';
import type { CallOptions, CastOptions, StreamOptions } from './call-options.ts';
import type { AttemptEnd, CallPolicy } from './call-policy.ts';
import type { Dispatcher } from './dispatcher.ts';
import { isBindingKey } from './durable-calls.ts';
import { admit, fallbacksOf, isPersonal, tryFallbacks } from './fallbacks.ts';
import { GuardedStream } from './guarded-stream.ts';
import type { Invocation } from './invocation.ts';
import type { MessagingLimits } from './limits.ts';
import { castHere, LocalCall } from './local-calls.ts';
import { LocalStream } from './local-stream.ts';
import { ManagedAgents } from './managed-agents.ts';
import { invitesRetry, isUndelivered, notDelivered, rejected } from './outcome.ts';
import { checkAgentId, isCancelled, Outgoing, placeIn, type SendOn } from './outgoing.ts';
import type { KeyedCall } from './repeats.ts';
import { type QueuedMessage, SendQueues } from './send-queues.ts';
import type { AgentFinder } from './to-all.ts';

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

export interface RouterHost extends Runtime {
  readonly self: NodeId;
  readonly registry: AgentLocator;
  readonly dispatcher: Dispatcher;
  readonly limits: MessagingLimits;
  /** Sends a call or cast to another node, and settles its promise. */
  callRemote(record: Located, ...message: Parameters<SendOn>): void;
  streamRemote<Item>(record: Located, outgoing: Outgoing, options: StreamOptions): AsyncIterator<Item>;
}

/** The way to the agents across links. Only calls take it. */
export interface LinkRoutes {
  peerOf(agent: AgentId): string | undefined;
  /** Returns a promise while this node, just after its start, cannot tell that yet. It never rejects. */
  whenRouted(agent: AgentId): Promise<void> | undefined;
  call(peer: string, outgoing: Outgoing): Promise<unknown>;
  refusalOf(peer: string, agent: AgentId, sort: 'cast' | 'stream'): QuorateError;
}

type ReplicaCriteria = { readonly kind: string; readonly id: readonly AgentId[] };

/** A message as the caller submitted it, before an agent is chosen. */
interface Request {
  readonly scope: Invocation | undefined;
  readonly target: AgentId | Criteria;
  readonly message: unknown;
  readonly options: CallOptions | undefined;
  /** The time of the submission, on the monotonic clock. */
  readonly beganAt: number;
  /** Returns the deadline for an attempt at that agent. Each agent may have its own timeout. */
  deadlineFor(agent: AgentId): number;
}

/** Sends an admitted attempt. It is responsible for calling `end` on success. On failure, its caller calls `end`. */
type Send<Result> = (outgoing: Outgoing, end: AttemptEnd | undefined) => Promise<Result>;

/** Maximum number of agents with open breakers that one message skips while it looks for another match. */
const maxPassedOver = 64;
/** Bounds of the backoff before the same agent is tried again. */
const firstPauseMs = 20;
const longestPauseMs = 1_000;

/** Whether the caller takes an agent on any node. Nobody knows yet where a sleeping one will wake. */
const isAnywhere = ({ scope = 'cluster', strategy }: ResolveOptions = {}): boolean =>
  scope === 'cluster' && strategy !== 'sameZone' && typeof strategy !== 'function';

/** Later calls may pass one that overload has refused. So it is retried behind them only if its caller asks for that. */
const hasLostTurn = (error: unknown, options: CallOptions | undefined): boolean =>
  isQuorateError(error, 'REJECTED') &&
  error.data['reason'] === 'overloaded' &&
  options?.retries === undefined &&
  placeIn(options)?.isFollowed === true;

/** The state that the attempts of one message share. */
class Progress {
  attempts = 0;
  /** The breaker's error, once the message has been redirected to a fallback. */
  insteadOf: unknown;
  /** Whether other replicas are left to try. */
  hasSubstitutes = false;
  /** Set while a policy applies to a call that may be durable. */
  call: KeyedCall | undefined;
}

export class Router {
  stopped = false;
  calls = 0;
  retries = 0;
  /** The policy admits each attempt. Calls pay nothing for it while it is undefined. */
  policy: CallPolicy | undefined;
  links: LinkRoutes | undefined;
  /** Handles messages to agents that the mesh keeps running. */
  readonly managed: ManagedAgents;
  /** Handles messages to agents that may be asleep. */
  readonly sendQueues: SendQueues;
  readonly #host: RouterHost;
  readonly #budget: RetryBudget;
  readonly #self: NodeId;
  readonly #clock: Clock;
  readonly #registry: AgentLocator;
  readonly #dispatcher: Dispatcher;
  /** The number of attempts that wait for the record of each agent. */
  readonly #awaitingRecord = new Map<AgentId, number>();

  constructor(host: RouterHost) {
    this.#host = host;
    this.#self = host.self;
    this.#clock = host.clock;
    this.#registry = host.registry;
    this.#dispatcher = host.dispatcher;
    this.#budget = new RetryBudget(host.limits.retryRatio, host.limits.retryBurst);
    const waiting = {
      clock: host.clock,
      timeoutFor: (agent: AgentId) => this.timeoutFor(agent, undefined),
      checkOpen: (outgoing: Outgoing) => this.#checkOpen(outgoing),
    };
    this.managed = new ManagedAgents({
      ...waiting,
      isRegistered: (agent) => this.#registry.lookup(agent) !== undefined,
    });
    this.sendQueues = new SendQueues({
      ...waiting,
      self: this.#self,
      deliver: (node, queued) => this.#deliver(node, queued),
    });
  }

  /**
   * Calls an agent at a node that it may have left. The call follows the agent only after that node has rejected it.
   */
  callAt(node: NodeId, agent: AgentId, message: unknown, options: CallOptions): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const now = this.#clock.now();
      const deadlineAt = now + this.timeoutFor(agent, options);
      const outgoing = new Outgoing(this.#self, agent, message, now, deadlineAt, options, undefined);
      this.#checkOpen(outgoing);
      const again = (error: QuorateError): void => {
        if (!(isUndelivered(error) && this.sendOn(outgoing, false, resolve, reject))) reject(error);
      };
      if (node === this.#self)
        this.#dispatcher.submit(new LocalCall(this.#dispatcher, outgoing, resolve, again), false);
      else this.#host.callRemote({ id: agent, node }, outgoing, false, resolve, reject);
    });
  }

  /** Wakes the agent if it is asleep. Rejects as a call to it would. */
  async wake(agent: AgentId, options: CastOptions): Promise<void> {
    if (!this.sendQueues.takes(agent)) return;
    const now = this.#clock.now();
    const deadlineAt = now + this.timeoutFor(agent, options);
    await this.sendQueues.awake(new Outgoing(this.#self, agent, undefined, now, deadlineAt, options, undefined));
  }

  #deliver(node: NodeId, { outgoing, kind, resolve, reject }: QueuedMessage): void {
    if (node !== this.#self)
      this.#host.callRemote({ id: outgoing.agent, node }, outgoing, kind === 'cast', resolve, reject);
    else if (kind === 'call')
      this.#dispatcher.submit(new LocalCall(this.#dispatcher, outgoing, resolve, reject), false);
    else resolve(castHere(this.#dispatcher, outgoing) as never);
  }

  sendOn(...[outgoing, isCast, resolve, reject]: Parameters<SendOn>): boolean {
    if (this.stopped) return false;
    if (this.sendQueues.takes(outgoing.agent)) {
      this.sendQueues.send({ outgoing, kind: isCast ? 'cast' : 'call', resolve, reject });
      return true;
    }
    const cast = (): Promise<void> => this.sendCast(outgoing);
    const castAgain = (error: unknown): void =>
      void this.managed.castAgain(outgoing, error, cast).then(resolve as () => void, reject);
    const record = this.#registry.lookup(outgoing.agent);
    if (record !== undefined && record.node !== this.#self) {
      this.#host.callRemote(record, outgoing, isCast, resolve, isCast ? castAgain : reject);
      return true;
    }
    const absence = this.managed.absence(outgoing);
    if (absence === undefined) {
      if (!isCast || record !== undefined || this.managed.manager === undefined) return false;
      castAgain(rejected(outgoing.agent, 'agent-gone')); // The agent may have finished on its next node already.
    } else if (isCast) absence.then(cast).then(resolve as () => void, castAgain);
    else absence.then(() => this.#sendCall(outgoing, resolve, reject)).catch(reject);
    return true;
  }

  /** Returns the criteria that the target stands for, if it means any replica of a kind. */
  replicas(target: AgentId | Criteria): ReplicaCriteria | undefined {
    if (this.stopped || typeof target !== 'string') return undefined;
    const kind = kindOfReplicas(target);
    if (kind === undefined) return undefined;
    const id = this.managed.manager?.replicasOf(kind);
    return id?.length && this.#registry.lookup(target) === undefined ? { kind, id } : undefined;
  }

  #refuseIfLinked({ agent }: Outgoing, sort: 'cast' | 'stream'): void {
    const peer = this.links?.peerOf(agent);
    if (this.links !== undefined && peer !== undefined) throw this.links.refusalOf(peer, agent, sort);
  }

  async sendCast(outgoing: Outgoing): Promise<void> {
    this.#refuseIfLinked(outgoing, 'cast');
    if (this.sendQueues.takes(outgoing.agent))
      return new Promise((resolve, reject) => this.sendQueues.send({ outgoing, kind: 'cast', resolve, reject }));
    if (this.#dispatcher.has(outgoing.agent)) return castHere(this.#dispatcher, outgoing);
    const absence = this.managed.absence(outgoing);
    if (absence !== undefined) return absence.then(() => this.sendCast(outgoing));
    const record = this.#locate(outgoing.agent);
    await new Promise<void>((resolve, reject) => this.#host.callRemote(record, outgoing, true, resolve, reject));
  }

  /** Returns the timeout in milliseconds: the caller's, or else the agent's, or else the default. */
  timeoutFor(agent: AgentId, options: CastOptions | undefined): number {
    if (options?.timeoutMs !== undefined) return options.timeoutMs;
    const record = this.stopped ? undefined : this.#registry.lookup(agent);
    const stated = record === undefined ? this.sendQueues.waker?.known.timeoutOf(agent) : record.timeoutMs;
    return stated ?? this.#host.limits.defaultTimeoutMs;
  }

  /** Throws if the mesh has stopped or the message was cancelled. */
  #checkOpen(outgoing: Outgoing): void {
    this.#clock.leaps?.noteWork(); // Every message passes here, and no leap may pass its timeout.
    const { agent } = outgoing;
    if (this.stopped) {
      const message = `The mesh was stopped, so the message to agent ${agent} was not sent.`;
      throw new QuorateError('STOPPED', message, { agent });
    }
    if (isCancelled(outgoing)) throw notDelivered(agent, 'cancelled');
  }

  #locate(agent: AgentId): Located {
    checkAgentId(agent);
    const record = this.#registry.lookup(agent);
    if (record === undefined || record.node === this.#self) throw rejected(agent, 'no-such-agent');
    return record;
  }

  /** Returns the best matching agent that has not failed, among those that need no waking. */
  #choose(criteria: Criteria, options: CastOptions | undefined, failed: readonly AgentId[]): AgentId | undefined {
    const exclude = [...(options?.resolve?.exclude ?? []), ...failed];
    const record = this.#registry.resolve(criteria, { ...options?.resolve, exclude });
    return record?.id ?? this.managed.manager?.awaited(criteria, exclude);
  }

  /** Resolves with a sleeping agent that matches and has not failed. Rejects with `NO_MATCH`. */
  async #chooseAsleep(request: Request, criteria: Criteria, failed: readonly AgentId[]): Promise<AgentId> {
    const { resolve, signal } = request.options ?? {};
    const exclude = [...(resolve?.exclude ?? []), ...failed];
    const data = { criteria, excluded: exclude };
    const leftMs = Math.min(request.deadlineFor('') - this.#clock.now(), this.#host.limits.defaultTimeoutMs);
    const wanted = { count: 1, exclude, signal, timeoutMs: Math.max(1, leftMs) };
    const finding = isAnywhere(resolve) ? this.managed.manager?.wakeable(criteria, wanted) : undefined;
    const found = await finding?.catch((cause: unknown) => {
      if (isQuorateError(cause, 'STOPPED')) throw cause;
      const text = `No awake agent matches these criteria, and the sleeping ones could not be searched. ${messageOf(cause)}`;
      throw new QuorateError('NO_MATCH', text, data, { cause });
    });
    if (found?.[0] !== undefined) return found[0];
    throw new QuorateError(
      'NO_MATCH',
      'No callable agent matches these criteria. See registry.query for what is registered, or wait with registry.watch.',
      data,
    );
  }

  attempt<Reply>(outgoing: Outgoing): Promise<Reply> {
    return new Promise<Reply>((resolve, reject) => {
      // A throw in here rejects the promise, so the hot path needs no try/catch.
      this.#checkOpen(outgoing);
      this.#sendCall(outgoing, resolve as (value: never) => void, reject);
    });
  }

  #sendCall(outgoing: Outgoing, resolve: (value: never) => void, reject: (error: QuorateError) => void): void {
    const peer = this.links?.peerOf(outgoing.agent);
    if (peer !== undefined) {
      this.links?.call(peer, outgoing).then(resolve as (value: unknown) => void, reject);
      return;
    }
    if (this.sendQueues.takes(outgoing.agent)) {
      this.sendQueues.send({ outgoing, kind: 'call', resolve, reject });
      return;
    }
    if (this.#dispatcher.has(outgoing.agent)) {
      this.#dispatcher.submit(new LocalCall(this.#dispatcher, outgoing, resolve, reject), false);
      return;
    }
    const again = (): void => this.#sendCall(outgoing, resolve, reject);
    const absence = this.managed.absence(outgoing);
    if (absence !== undefined) absence.then(again).catch(reject);
    else {
      const onError = this.managed.orAgain(outgoing, again, reject);
      this.#host.callRemote(this.#locate(outgoing.agent), outgoing, false, resolve, onError);
    }
  }

  openStream<Item>(
    scope: Invocation | undefined,
    target: AgentId | Criteria,
    message: unknown,
    options: StreamOptions,
  ): AsyncIterator<Item> {
    const beganAt = this.#clock.now();
    const deadlineAt = scope?.deadlineAt ?? Number.POSITIVE_INFINITY;
    if (this.policy === undefined && options.onAnswered === undefined) {
      const agent = typeof target === 'string' ? target : this.#choose(target, options, []);
      if (agent !== undefined && this.#registry.lookup(agent) !== undefined && !this.sendQueues.takes(agent)) {
        const outgoing = new Outgoing(this.#self, agent, message, beganAt, deadlineAt, options, scope);
        this.#checkOpen(outgoing);
        return this.#sendStream<Item>(outgoing, options);
      }
    }
    const request = { scope, target, message, options, beganAt, deadlineFor: () => deadlineAt };
    // For the policy, the attempt ends when the stream ends.
    return new GuardedStream<Item>((opening) =>
      this.#repeat(request, 0, (outgoing, end) =>
        this.#whenPresent(outgoing, () =>
          opening.first(() => this.#sendStream<Item>(outgoing, options), outgoing.agent, end),
        ),
      ),
    );
  }

  #sendStream<Item>(outgoing: Outgoing, options: StreamOptions): AsyncIterator<Item> {
    const { agent } = outgoing;
    if (!this.#dispatcher.has(agent)) return this.#host.streamRemote<Item>(this.#locate(agent), outgoing, options);
    return new LocalStream<Item>(this.#dispatcher, outgoing, options, this.timeoutFor(agent, options));
  }

  /** Calls `open` once a managed agent runs again, or has woken. */
  async #whenPresent<Opened>(outgoing: Outgoing, open: () => Promise<Opened>): Promise<Opened> {
    this.#refuseIfLinked(outgoing, 'stream');
    if (this.sendQueues.takes(outgoing.agent)) return this.sendQueues.whileAwake(outgoing, open);
    await this.managed.absence(outgoing);
    return open();
  }

  /** Sends a call that may need a choice of agent, the policy, or retries. A plain call needs only `attempt`. */
  call<Reply>(request: Request): Promise<Reply> {
    const { target, options } = request;
    const byDefault = typeof target === 'string' && !isBindingKey(options?.idempotencyKey) ? 0 : 1;
    const retries = options?.retries ?? byDefault;
    const send: Send<Reply> = (outgoing, end) =>
      new Promise((resolve, reject) => {
        const succeed = (reply: Reply): void => {
          end?.(undefined, reply);
          resolve(reply);
        };
        this.#sendCall(outgoing, succeed, reject);
      });
    // The common case saves a promise, which is a large part of what a closed breaker costs.
    if (retries === 0 && typeof target === 'string' && this.replicas(target) === undefined) {
      return this.#attemptAt(request, target, true, send, new Progress());
    }
    return this.#repeat(request, retries, send);
  }

  /** Sends a cast. For the policy, the attempt ends when the message is in the mailbox. */
  cast(request: Request): Promise<void> {
    return this.#repeat(request, 0, async (outgoing, end) => {
      await this.sendCast(outgoing);
      end?.(undefined);
    });
  }

  /** Makes one attempt at the agent, or tries the fallbacks if its breaker is open. */
  #attemptAt<Result>(
    request: Request,
    agent: AgentId,
    withFallbacks: boolean,
    send: Send<Result>,
    progress: Progress,
  ): Promise<Result> {
    const repeats = this.policy?.repeats;
    progress.call = repeats?.callOf(agent, request.options);
    const attempt = (taker: AgentId | undefined): Promise<Result> =>
      taker === undefined
        ? this.#once(request, agent, withFallbacks ? 'first' : 'only', send, progress)
        : this.#once(request, taker, 'repeat', send, progress);
    const taker = progress.call && repeats?.takerOf(progress.call);
    return taker instanceof Promise ? taker.then(attempt) : attempt(taker);
  }

  /** Only a `first` attempt may go to a fallback. A `repeat` goes to an agent that has taken the call before. */
  async #once<Result>(
    request: Request,
    agent: AgentId,
    sort: 'first' | 'only' | 'repeat',
    send: Send<Result>,
    progress: Progress,
  ): Promise<Result> {
    const { message, beganAt, options, scope } = request;
    const policy = options !== undefined && passive in options ? undefined : this.policy;
    const outgoing = new Outgoing(this.#self, agent, message, beganAt, request.deadlineFor(agent), options, scope);
    outgoing.hasSubstitutes = progress.hasSubstitutes;
    let end: AttemptEnd | undefined;
    try {
      this.#checkOpen(outgoing);
      // A later message must not overtake one that waits.
      if (this.#awaitingRecord.has(agent) || policy?.needsRecord?.(outgoing)) await this.#untilRegistered(outgoing);
      const admitted = policy && admit(policy, outgoing, progress.insteadOf, sort === 'repeat');
      if (admitted instanceof Promise) {
        end = await admitted;
        this.#checkOpen(outgoing);
      } else end = admitted;
    } catch (error) {
      end?.(error);
      const fallbacks = sort === 'first' && !isPersonal(outgoing) ? fallbacksOf(error) : undefined;
      if (fallbacks === undefined || fallbacks.length === 0) throw error;
      // Another node, or an earlier process, may have sent the call before.
      const takers = progress.call ? await policy?.repeats?.storedAt(progress.call, [agent, ...fallbacks]) : [];
      if (takers === undefined) throw error;
      if (takers[0] !== agent) progress.insteadOf = error;
      if (takers[0] !== undefined) return this.#once(request, takers[0], 'repeat', send, progress);
      return tryFallbacks(error, fallbacks, (fallback) => this.#once(request, fallback, 'only', send, progress));
    }
    progress.attempts += 1;
    const { call } = progress;
    if (call !== undefined) policy?.repeats?.note(call, agent);
    try {
      const result = await send(outgoing, end);
      this.#reportAnswer(request, agent, progress);
      return result;
    } catch (error) {
      end?.(error);
      const isUntaken = isQuorateError(error, 'REJECTED') || isQuorateError(error, 'NOT_DELIVERED');
      if (call !== undefined && isUntaken && sort !== 'repeat') policy?.repeats?.forget(call);
      throw error;
    }
  }

  /** Wakes the agent, or waits until it runs again. */
  async #untilRegistered(outgoing: Outgoing): Promise<void> {
    const { agent } = outgoing;
    if (this.links?.peerOf(agent) !== undefined) return;
    addCount(this.#awaitingRecord, agent, 1);
    try {
      await (this.sendQueues.takes(agent) ? this.sendQueues.awake(outgoing) : this.managed.absence(outgoing));
    } finally {
      addCount(this.#awaitingRecord, agent, -1);
    }
  }

  async #repeat<Result>(request: Request, retries: number, send: Send<Result>): Promise<Result> {
    const progress = new Progress();
    const { options } = request;
    const replicas = this.replicas(request.target);
    const target = replicas ?? request.target;
    const failed: AgentId[] = [];
    let lastError: unknown;
    let unknown: QuorateError | undefined;
    let agent: AgentId | undefined = typeof target === 'string' ? target : undefined;
    let backoff: Backoff | undefined;
    for (let attempt = 0; ;) {
      try {
        agent ??= this.#choose(target as Criteria, options, failed);
        agent ??= await this.#chooseAsleep(request, target as Criteria, failed);
      } catch (error) {
        throw lastError ?? error;
      }
      progress.hasSubstitutes = unknown === undefined && failed.length + 1 < (replicas?.id.length ?? 0);
      try {
        // After an unknown outcome, only the same agent can deduplicate the key. Another agent would run the call
        // again.
        return await this.#attemptAt(request, agent, unknown === undefined, send, progress);
      } catch (error) {
        // A fallback's failure is final: only the fallback knows the key, and the original agent's breaker is open.
        if (progress.insteadOf !== undefined) throw error;
        // Keep reporting an unknown outcome, even if a later attempt was certainly not delivered.
        if (isQuorateError(error, 'UNKNOWN_OUTCOME')) unknown = error;
        lastError = isQuorateError(error, 'HANDLER_FAILED') ? error : (unknown ?? error);
        const mayMove = typeof target !== 'string' && unknown === undefined;
        const isMissed = progress.hasSubstitutes && isQuorateError(error) && isUndelivered(error);
        if (mayMove && (isMissed || fallbacksOf(error)?.length === 0) && failed.length < maxPassedOver) {
          // No handler saw it, so this does not count as an attempt.
          failed.push(agent);
          agent = undefined;
          continue;
        }
        const hasKey = isBindingKey(options?.idempotencyKey);
        const mayRetry = attempt < retries && invitesRetry(error, hasKey) && !hasLostTurn(error, options);
        if (!mayRetry || !this.#budget.take(this.calls)) throw lastError;
        this.retries += 1;
        if (mayMove) {
          failed.push(agent);
          agent = undefined;
        } else {
          backoff ??= new Backoff(this.#host.rng, firstPauseMs, longestPauseMs);
          if (!(await this.#pause(backoff.next(), request.deadlineFor(agent), options?.signal))) throw lastError;
        }
      }
      attempt += 1;
    }
  }

  /** Waits before the same agent is tried again. Returns false immediately if the deadline would pass first. */
  async #pause(ms: number, deadlineAt: number, signal: AbortSignal | undefined): Promise<boolean> {
    if (this.#clock.now() + ms >= deadlineAt) return false;
    await delay(this.#clock, ms, signal); // If the caller cancelled, the next attempt reports it.
    return true;
  }

  #reportAnswer({ options, target }: Request, agent: AgentId, { insteadOf, attempts, call }: Progress): void {
    if (options?.onAnswered === undefined) return;
    // The repeat of a call goes straight to the fallback that took it.
    const isFallback = insteadOf !== undefined || (call !== undefined && agent !== call.agent);
    const fallbackFor = isFallback ? target : undefined;
    const onError = (error: unknown): void => this.#host.onError(error, 'onAnswered of a call');
    callListener(options.onAnswered, [{ agent, fallbackFor, attempts }], onError);
  }
}

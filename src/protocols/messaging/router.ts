/** Takes a message to its agent: one in this process, on another node, asleep, or being restarted. */
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';
import type { AgentId } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { ResolveOptions } from '../../crdt/registry/queries.ts';
import { Attempts } from './attempts.ts';
import { RetryBudget } from './budget.ts';
import type { CallOptions, CastOptions, StreamOptions } from './call-options.ts';
import type { Dispatcher } from './dispatcher.ts';
import type { Invocation } from './invocation.ts';
import type { MessagingLimits } from './limits.ts';
import { castHere, LocalCall } from './local-calls.ts';
import { LocalStream } from './local-stream.ts';
import { ManagedAgents, type ReplicaCriteria } from './managed-agents.ts';
import { isUndelivered, notDelivered, rejected } from './outcome.ts';
import { checkAgentId, isCancelled, Outgoing, type SendOn } from './outgoing.ts';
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

export interface RouterHost {
  readonly self: NodeId;
  readonly registry: AgentLocator;
  readonly dispatcher: Dispatcher;
  readonly limits: MessagingLimits;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly onError: (error: unknown, where: string) => void;
  /** Sends a call or cast to another node, and settles its promise. */
  callRemote(record: Located, ...message: Parameters<SendOn>): void;
  streamRemote<Item>(record: Located, outgoing: Outgoing, options: StreamOptions): AsyncIterator<Item>;
}

export class Router {
  stopped = false;
  retries = 0;
  readonly budget: RetryBudget;
  readonly attempts: Attempts;
  /** Handles messages to agents that the mesh keeps running. */
  readonly managed: ManagedAgents;
  /** Handles messages to agents that may be asleep. */
  readonly sendQueues: SendQueues;
  readonly #host: RouterHost;
  readonly #self: NodeId;
  readonly #clock: Clock;
  readonly #registry: AgentLocator;
  readonly #dispatcher: Dispatcher;

  constructor(host: RouterHost) {
    this.#host = host;
    this.#self = host.self;
    this.#clock = host.clock;
    this.#registry = host.registry;
    this.#dispatcher = host.dispatcher;
    this.budget = new RetryBudget(host.limits.retryRatio, host.limits.retryBurst);
    this.attempts = this.#makeAttempts();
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
    await this.sendQueues.waker?.learn?.(agent);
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
      castAgain(rejected(outgoing.agent, 'agent-gone')); // It may have finished on its next node already.
    } else if (isCast) absence.then(cast).then(resolve as () => void, castAgain);
    else absence.then(() => this.#sendCall(outgoing, resolve, reject)).catch(reject);
    return true;
  }

  replicas(target: AgentId | Criteria): ReplicaCriteria | undefined {
    return this.stopped ? undefined : this.managed.replicas(target);
  }

  async sendCast(outgoing: Outgoing): Promise<void> {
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
    const stated = record === undefined ? this.sendQueues.waker?.timeoutOf(agent) : record.timeoutMs;
    return stated ?? this.#host.limits.defaultTimeoutMs;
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
    const record = this.#registry.lookup(agent);
    if (record === undefined || record.node === this.#self) throw rejected(agent, 'no-such-agent');
    return record;
  }

  #choose(criteria: Criteria, options: CastOptions | undefined, failed: readonly AgentId[]): AgentId {
    const exclude = [...(options?.resolve?.exclude ?? []), ...failed];
    const record = this.#registry.resolve(criteria, { ...options?.resolve, exclude });
    const chosen = record?.id ?? this.managed.manager?.awaited(criteria, exclude);
    if (chosen !== undefined) return chosen;
    throw new QuorateError(
      'NO_MATCH',
      'No callable agent matches these criteria. See registry.query for what is registered, or wait with registry.watch.',
      { criteria, excluded: exclude },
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
    if (this.attempts.policy === undefined && options.onAnswered === undefined) {
      const agent = typeof target === 'string' ? target : this.#choose(target, options, []);
      if (this.#registry.lookup(agent) !== undefined && !this.sendQueues.takes(agent)) {
        const outgoing = new Outgoing(this.#self, agent, message, beganAt, deadlineAt, options, scope);
        this.#checkOpen(outgoing);
        return this.#sendStream<Item>(outgoing, options);
      }
    }
    const request = { scope, target, message, options, beganAt, deadlineFor: () => deadlineAt };
    return this.attempts.stream<Item>(request, options);
  }

  #sendStream<Item>(outgoing: Outgoing, options: StreamOptions): AsyncIterator<Item> {
    const { agent } = outgoing;
    if (!this.#dispatcher.has(agent)) return this.#host.streamRemote<Item>(this.#locate(agent), outgoing, options);
    return new LocalStream<Item>(this.#dispatcher, outgoing, options, this.timeoutFor(agent, options));
  }

  #makeAttempts(): Attempts {
    return new Attempts({
      self: this.#self,
      clock: this.#clock,
      rng: this.#host.rng,
      budget: this.budget,
      checkOpen: (outgoing) => this.#checkOpen(outgoing),
      replicas: (target) => this.replicas(target),
      choose: (criteria, options, failed) => this.#choose(criteria, options, failed),
      sendCall: (outgoing, resolve, reject) => this.#sendCall(outgoing, resolve, reject),
      sendCast: (outgoing) => this.sendCast(outgoing),
      whenPresent: async (outgoing, open) => {
        if (this.sendQueues.takes(outgoing.agent)) return this.sendQueues.whileAwake(outgoing, open);
        await this.managed.absence(outgoing);
        return open();
      },
      openStream: (outgoing, options) => this.#sendStream(outgoing, options),
      onRetry: () => {
        this.retries += 1;
      },
      onError: this.#host.onError,
    });
  }
}

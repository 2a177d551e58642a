/**
 * Delivers messages to the handlers of this process. Each agent has one mailbox and a limit on concurrent invocations.
 * Every message is answered exactly once. Local and remote callers are treated alike.
 */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import { CallOrder, type Place } from '../../base/call-order.ts';
import { ignorePromise, isThenable } from '../../base/catching.ts';
import { SetMap } from '../../base/collections/maps.ts';
import type { QuorateError } from '../../base/errors.ts';
import { passive } from '../../base/forwarding.ts';
import type { OnThrown } from '../../base/reporting/log.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import type { Activity } from '../../base/reporting/telemetry.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { OwnContext } from '../../base/runtime/own-context.ts';
import type { AgentId } from '../../base/value.ts';
import { AgentQueues, type AgentQueuesOptions } from './agent-queues.ts';
import {
  actionNamed,
  answerDurably,
  type DurableRuns,
  isBindingKey,
  isOnlyStart,
  ResultWaits,
} from './durable-calls.ts';
import type { AgentQueue, Invocation } from './invocation.ts';
import { KeyedRuns, type RunHost } from './keyed-runs.ts';
import type { AgentLimits } from './limits.ts';
import type { InputSchemas, LocalHandlers, Messaging } from './messaging.ts';
import { findMethod } from './methods.ts';
import { handlerFailed, invalidMessage, noSuchMethod, rejected, streamedReply, unknownOutcome } from './outcome.ts';
import type { SendOn } from './outgoing.ts';
import type { Receipts } from './receipts.ts';
import { awaitsResult, laneOf, type OpenCall, type WaitingCalls } from './waiting-calls.ts';

export interface DispatcherOptions extends AgentQueuesOptions {
  /** Creates the `context.mesh` of a handler. */
  readonly scoped: (invocation: Invocation) => Messaging;
  readonly sendOn: SendOn;
  readonly receipts?: Receipts | undefined;
  /** Starts the telemetry span of a handler. */
  readonly begin: ((invocation: Invocation) => Activity) | undefined;
  /** Receives errors that have no caller: from handlers of casts, and from closing a streamed reply. */
  readonly onError: (error: unknown, agent: AgentId) => void;
  readonly onThrown?: OnThrown | undefined;
}

/**
 * Asked when the turn of a message with this `from` has come. A sender that can recall its messages answers whether this
 * one is still wanted. Undefined for all other senders.
 */
export type Confirm = (agent: AgentId, from: string) => Promise<boolean> | undefined;

/** `resolved.then` schedules a microtask at half the cost of `queueMicrotask`. */
const resolved = Promise.resolve();

export class Dispatcher implements RunHost {
  readonly clock: Clock;
  /** The number of messages rejected before they reached a handler. */
  refused = 0;
  readonly queues: AgentQueues;
  readonly keyed: KeyedRuns;
  confirm: Confirm | undefined;
  durable: DurableRuns | undefined;
  waiting: WaitingCalls | undefined;
  /** Called when a handler of an agent of a kind has thrown. */
  onAgentThrew: ((agent: AgentId, method: string, thrown: unknown) => void) | undefined;
  /** Asked for each message that has a subject, before anything is stored. */
  refusalOfSubject:
    | ((call: Pick<Invocation, 'agent' | 'callerNode' | 'hasBegun'>, method: string) => QuorateError | undefined)
    | undefined;
  readonly #handlers: LocalHandlers;
  readonly #options: DispatcherOptions;
  readonly #results = new ResultWaits();
  /** The durable calls whose schema is asynchronous, and those behind them. */
  readonly #unchecked = new SetMap<AgentId, Invocation>();
  readonly #order = new CallOrder();
  /**
   * The asynchronous context of all handlers. Otherwise a handler would inherit the `AsyncLocalStorage` of whichever
   * call happened to schedule it, or to open its connection.
   */
  readonly context = new OwnContext();
  #ready: Invocation[] = [];
  #scheduled = false;
  #draining = false;
  #active = 0;
  readonly #onIdle: (() => void)[] = [];

  constructor(options: DispatcherOptions) {
    this.#options = options;
    this.#handlers = options.handlers;
    this.queues = new AgentQueues(options);
    this.clock = options.clock;
    this.keyed = new KeyedRuns(this, options.limits, options.receipts);
    options.handlers.onGone((agent) => this.#onGone(agent));
  }

  setLimits(agent: AgentId, limits: AgentLimits): void {
    for (const invocation of this.queues.setLimits(agent, limits)) this.#schedule(invocation);
  }

  scoped(invocation: Invocation): Messaging {
    return this.#options.scoped(invocation);
  }

  get draining(): boolean {
    return this.#draining;
  }

  readonly sendOn: SendOn = (...message) => this.#options.sendOn(...message);

  /** The number of queued and running messages. */
  get active(): number {
    return this.#active;
  }

  has(agent: AgentId): boolean {
    return this.#handlers.get(agent) !== undefined;
  }

  /**
   * Accepts a message. If `direct`, the handler may run before this returns, which is safe for messages from the
   * network. Otherwise it runs in a microtask, so that a local handler never runs on its caller's stack.
   */
  submit(invocation: Invocation, direct: boolean): void {
    const handler = this.#handlers.get(invocation.agent);
    const method = handler && findMethod(handler, invocation.method);
    const durable = handler && actionNamed(handler, invocation.method);
    if (durable === undefined && isBindingKey(invocation.idempotencyKey) && this.keyed.take(invocation, direct)) return;
    if (this.#draining && !invocation.nested) {
      this.#refuse(invocation, rejected(invocation.agent, 'draining'));
      return;
    }
    if (handler === undefined) {
      this.#refuse(invocation, rejected(invocation.agent, 'no-such-agent'));
      return;
    }
    if (durable === undefined && (method === undefined || isOnlyStart(invocation))) {
      this.#refuse(invocation, noSuchMethod(invocation.agent, invocation.method));
      return;
    }
    const name = durable ?? invocation.method;
    const refusal = invocation.subject === undefined ? undefined : this.refusalOfSubject?.(invocation, name);
    if (refusal !== undefined) {
      this.#refuse(invocation, handlerFailed(invocation.agent, name, refusal));
      return;
    }
    const schemas = this.#handlers.schemas(invocation.agent);
    if (schemas !== undefined && !this.#check(invocation, name, schemas)) return;
    invocation.handler = handler;
    invocation.run = method;
    const queue = this.queues.of(invocation.agent);
    if (queue.admits?.(invocation.agent, invocation.claim) === false) {
      this.#refuse(invocation, rejected(invocation.agent, 'agent-gone'));
      return;
    }
    if (durable !== undefined) this.#admit(invocation, durable);
    else this.#tryAdd(queue, invocation, direct);
  }

  #admit(invocation: Invocation, method: string): void {
    const run = (call?: OpenCall): undefined => void this.context.run(this.#runDurably, this, invocation, method, call);
    const refusal =
      this.waiting === undefined ? run() : this.waiting.admit(invocation, awaitsResult(invocation, method), run);
    if (refusal !== undefined) this.#refuse(invocation, refusal);
  }

  async #runDurably(invocation: Invocation, method: string, call: OpenCall | undefined): Promise<void> {
    invocation.arm();
    const turn =
      invocation.verdict !== undefined || this.#unchecked.has(invocation.agent)
        ? this.#takeTurn(invocation)
        : undefined;
    try {
      for (let check = this.#nextCheck(invocation); check !== undefined; check = this.#nextCheck(invocation)) {
        if (!(await check) || !invocation.isWanted) return;
      }
      if (turn?.place.isFirst === false) {
        await turn.place.until('isFirst');
        if (!invocation.isWanted) return;
      }
      const parts = { runs: this.durable as DurableRuns, results: this.#results, call };
      const answering = answerDurably(parts, invocation, method, invocation.confirmedSender);
      turn?.end();
      await answering;
    } catch (error) {
      this.#refuse(invocation, handlerFailed(invocation.agent, method, error));
    } finally {
      turn?.end();
      if (call !== undefined) this.waiting?.onEnded(invocation, call);
      invocation.disarm();
      invocation.end();
    }
  }

  /** Keeps later calls behind one that is being checked, at most until its deadline. */
  #takeTurn(invocation: Invocation): { readonly place: Place; end(): void } {
    const place = this.#order.join(laneOf(invocation));
    const end = (): void => {
      timer.cancel();
      place.leave();
      this.#unchecked.remove(invocation.agent, invocation);
    };
    const timer = this.clock.after(invocation.remainingMs(), end);
    this.#unchecked.add(invocation.agent, invocation);
    return { place, end };
  }

  #tryAdd(queue: AgentQueue, invocation: Invocation, direct: boolean): void {
    invocation.queue = queue;
    switch (queue.mailbox.tryAdd(invocation)) {
      case 'full':
        this.#refuse(invocation, rejected(invocation.agent, 'mailbox-full', { queued: queue.mailbox.queued }));
        return;
      case 'wait':
        this.#active += 1;
        invocation.phase = 'waiting';
        invocation.arm();
        return;
      case 'run':
        this.#active += 1;
        if (direct) this.context.run(this.#run, this, queue, invocation);
        else this.#schedule(invocation);
    }
  }

  /** Validates the message against the agent's schema. Returns false if the message was rejected. */
  #check(invocation: Invocation, method: string, { methods, input }: InputSchemas): boolean {
    const schema = methods?.get(method) ?? input;
    if (schema === undefined) return true;
    try {
      const result = schema['~standard'].validate(invocation.message);
      if (!(result instanceof Promise)) return this.#accept(invocation, result);
      ignorePromise(result); // The message may be abandoned before this promise is awaited.
      invocation.verdict = result;
      return true;
    } catch (error) {
      this.#refuse(invocation, handlerFailed(invocation.agent, invocation.method, error));
      return false;
    }
  }

  #accept(invocation: Invocation, result: StandardSchemaV1.Result<unknown>): boolean {
    if (result.issues === undefined) {
      invocation.message = result.value;
      return true;
    }
    this.#refuse(invocation, invalidMessage(invocation.agent, invocation.method, result.issues));
    return false;
  }

  /** Begins the next check that must pass before the handler runs, if there is one. A check that fails has answered. */
  #nextCheck(invocation: Invocation): Promise<boolean> | undefined {
    const { verdict, callerAgent } = invocation;
    invocation.verdict = undefined;
    if (verdict !== undefined) return verdict.then((result) => this.#accept(invocation, result));
    if (callerAgent === undefined) return undefined;
    return this.confirm?.(invocation.agent, callerAgent)?.then((isWanted) => {
      // Such a sender is not an agent, and repeats a call that fails.
      invocation.confirmedSender = callerAgent;
      invocation.callerAgent = undefined;
      invocation.expectsReply = false;
      if (!isWanted) invocation.reply(undefined);
      return isWanted;
    });
  }

  #awaitCommit(invocation: Invocation): Promise<boolean> | undefined {
    return this.durable?.committing(invocation.agent)?.then((isHere) => {
      if (!isHere) this.#refuse(invocation, rejected(invocation.agent, 'agent-gone'));
      return isHere;
    });
  }

  /** The message keeps its slot in the meantime. */
  async #runWhenChecked(queue: AgentQueue, invocation: Invocation, check: Promise<boolean>): Promise<void> {
    invocation.phase = 'scheduled';
    invocation.arm();
    try {
      if (await check) {
        this.#schedule(invocation);
        return;
      }
    } catch (error) {
      this.#refuse(invocation, handlerFailed(invocation.agent, invocation.method, error));
    }
    this.#free(queue, invocation);
  }

  /** Removes a queued message that was cancelled or has expired. */
  withdraw(invocation: Invocation): void {
    if (invocation.withdrawn) return;
    invocation.queue?.mailbox.withdraw(invocation);
    invocation.end();
    this.#ended();
  }

  startDraining(): void {
    this.#draining = true;
    this.waiting?.releaseAll();
  }

  /** Resolves when no message is queued or running. */
  idle(): Promise<void> {
    if (this.#active === 0) return Promise.resolve();
    return new Promise((resolve) => this.#onIdle.push(resolve));
  }

  /** Fails all queued and running messages, and aborts the signals of their handlers. */
  stop(): void {
    this.#draining = true;
    for (const [agent, queue] of this.queues.byAgent) {
      for (const waiting of queue.mailbox.clear()) {
        waiting.end();
        waiting.giveUp('stopped');
        this.#ended();
      }
      for (const running of [...queue.running]) {
        running.abort(unknownOutcome(agent, 'stopped'));
        running.giveUp('stopped');
        running.disarm();
      }
    }
  }

  report(error: unknown, agent: AgentId): void {
    this.#options.onError(error, agent);
  }

  /** Call it when a handler or its stream of replies has thrown, before its slot is freed. */
  threw({ agent, method, onThrow, queue }: Invocation, thrown: unknown): void {
    if (queue?.isOfKind) this.onAgentThrew?.(agent, method, thrown);
    this.#options.onThrown?.(thrown, `The handler of ${method === '' ? agent : `${agent}.${nameOfWorkflow(method)}`}`);
    for (const listener of onThrow ?? []) listener();
  }

  /** Refuses the messages that wait for an agent. Only with `agent-gone` do they follow it. */
  refuseWaiting(agent: AgentId, reason: 'agent-gone' | 'agent-deleted'): void {
    this.waiting?.release(agent, (waiting) => this.#refuse(waiting, rejected(agent, reason)));
    for (const waiting of this.#unchecked.get(agent) ?? []) this.#refuse(waiting, rejected(agent, reason));
    for (const waiting of this.queues.byAgent.get(agent)?.mailbox.clear() ?? []) {
      this.#refuse(waiting, rejected(agent, reason));
      this.#ended();
    }
  }

  #refuse(invocation: Invocation, error: QuorateError): void {
    this.refused += 1;
    invocation.end();
    invocation.fail(error);
  }

  #schedule(invocation: Invocation): void {
    invocation.phase = 'scheduled';
    this.#ready.push(invocation);
    if (this.#scheduled) return;
    this.#scheduled = true;
    void resolved.then(this.#runReady);
  }

  readonly #runReady = (): void => {
    this.#scheduled = false;
    const ready = this.#ready;
    this.#ready = [];
    for (let index = 0; index < ready.length; index++) {
      const invocation = ready[index] as Invocation;
      const queue = invocation.queue as AgentQueue;
      if (invocation.answered) this.#free(queue, invocation);
      else if (this.#handlers.get(invocation.agent) !== invocation.handler) {
        this.#refuse(invocation, rejected(invocation.agent, 'agent-gone'));
        this.#free(queue, invocation);
      } else this.context.run(this.#run, this, queue, invocation);
    }
  };

  #run(queue: AgentQueue, invocation: Invocation): void {
    const check = this.#nextCheck(invocation) ?? (queue.isOfKind ? this.#awaitCommit(invocation) : undefined);
    if (check !== undefined) {
      void this.#runWhenChecked(queue, invocation, check);
      return;
    }
    invocation.phase = 'running';
    invocation.index = queue.running.push(invocation) - 1;
    try {
      const { begin } = this.#options;
      const result = begin === undefined ? invocation.runHandler() : runTraced(invocation, begin(invocation));
      if (!isThenable(result)) {
        this.#succeeded(queue, invocation, result);
        return;
      }
      if (!invocation.isTimed) invocation.arm();
      result.then(
        (value) => this.#succeeded(queue, invocation, value),
        (error: unknown) => this.#failed(queue, invocation, error),
      );
    } catch (error) {
      this.#failed(queue, invocation, error);
    }
  }

  #succeeded(queue: AgentQueue, invocation: Invocation, value: unknown): void {
    if (isAsyncIterable(value)) {
      this.#streamed(queue, invocation, value);
      return;
    }
    invocation.reply(value);
    invocation.handlerEnded({ value });
    this.#free(queue, invocation);
  }

  #failed(queue: AgentQueue, invocation: Invocation, thrown: unknown): void {
    this.threw(invocation, thrown);
    const error = handlerFailed(invocation.agent, invocation.method, thrown);
    invocation.activity?.end(error);
    invocation.fail(error);
    invocation.handlerEnded({ error });
    this.#free(queue, invocation);
  }

  #streamed(queue: AgentQueue, invocation: Invocation, items: AsyncIterable<unknown>): void {
    if (invocation.takesStream && !invocation.answered) {
      invocation.arm();
      const free = (): void => {
        invocation.handlerEnded({ value: undefined });
        this.#free(queue, invocation);
      };
      invocation.sendStream(items, passive in items ? () => {} : free);
      if (passive in items) free();
      return;
    }
    const error = streamedReply(invocation.agent, invocation.method);
    closeIterable(items).catch((cause: unknown) => this.report(cause, invocation.agent));
    invocation.fail(error);
    invocation.handlerEnded({ error });
    this.#free(queue, invocation);
  }

  /** Frees the slot of an invocation, and gives it to the next message in the mailbox. */
  #free(queue: AgentQueue, invocation: Invocation): void {
    invocation.disarm();
    invocation.activity?.end();
    invocation.end();
    this.queues.onEnded(queue, invocation);
    this.#ended();
    const next = queue.mailbox.finish();
    if (queue.mailbox.running === 0) for (const resolve of queue.onIdle.splice(0)) resolve();
    if (next !== undefined) this.#schedule(next);
    else if (queue.mailbox.idle && ((queue.stale && !queue.mailbox.isHeld) || !this.has(invocation.agent))) {
      this.queues.forget(invocation.agent, queue);
    }
  }

  #ended(): void {
    this.#active -= 1;
    if (this.#active > 0 || this.#onIdle.length === 0) return;
    for (const resolve of this.#onIdle.splice(0)) resolve();
  }

  #onGone(agent: AgentId): void {
    // A single batch may have unregistered the agent and registered it again.
    if (!this.has(agent)) this.queues.forgetLimits(agent);
    const queue = this.queues.byAgent.get(agent);
    if (queue === undefined) return;
    // A handler that still runs keeps the queue alive, and the next registration of this id inherits it.
    queue.hanging = undefined;
    queue.mailbox.isHeld = false;
    queue.stale = true;
    this.refuseWaiting(agent, 'agent-gone');
    for (const running of [...queue.running]) running.abort(unknownOutcome(agent, 'agent-gone'));
    if (queue.mailbox.idle) this.queues.forget(agent, queue);
  }
}

/** Runs the handler inside its telemetry span. */
function runTraced(invocation: Invocation, activity: Activity): unknown {
  invocation.activity = activity;
  invocation.trace = activity.trace ?? invocation.trace;
  return activity.within(() => invocation.runHandler());
}

function isAsyncIterable(value: unknown): value is AsyncIterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.asyncIterator in value;
}

/** Closes an iterable that has no reader. The body of a generator that was never started does not run. */
async function closeIterable(items: AsyncIterable<unknown>): Promise<void> {
  await items[Symbol.asyncIterator]().return?.();
}

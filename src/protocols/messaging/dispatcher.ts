/**
 * Delivers messages to the handlers of this process. Each agent has one mailbox and a limit on concurrent invocations.
 * Every message is answered exactly once. Local and remote callers are treated alike.
 */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import { type OptionNames, refuseUnknown } from '../../base/checks/known-names.ts';
import { type Current, current } from '../../base/deprecated.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Activity } from '../../base/reporting/telemetry.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { ignorePromise, isThenable } from '../../base/runtime/emitter.ts';
import { OwnContext } from '../../base/runtime/own-context.ts';
import type { AgentId } from '../../base/value.ts';
import { senderOf } from './caller.ts';
import type { AgentBox, Invocation } from './invocation.ts';
import { KeyedRuns, type RunHost } from './keyed-runs.ts';
import type { AgentLimits, KindRules, MessagingLimits } from './limits.ts';
import { Mailbox } from './mailbox.ts';
import type { InputSchemas, LocalHandlers, MailboxStatus, Messaging } from './messaging.ts';
import { findMethod } from './methods.ts';
import { handlerFailed, invalidMessage, noSuchMethod, rejected, streamedReply, unknownOutcome } from './outcome.ts';
import type { SendOn } from './outgoing.ts';
import type { Quota } from './peer-quotas.ts';
import type { Receipts } from './receipts.ts';

export interface DispatcherCounters {
  /** The number of invocations started, and (`failures`) how many of their handlers threw. */
  invocations: number;
  failures: number;
  /** The number of messages rejected before they reached a handler. */
  refused: number;
}

export interface MailboxProgress {
  /** Whether a message is queued or running. */
  readonly isBusy: boolean;
  /** Changes whenever a handler ends. */
  readonly ended: number;
}

export interface DispatcherOptions {
  readonly handlers: LocalHandlers;
  readonly limits: MessagingLimits;
  readonly clock: Clock;
  /** Creates the `context.mesh` of a handler. */
  readonly scoped: (invocation: Invocation) => Messaging;
  readonly sendOn: SendOn;
  readonly rulesOfKind: (agent: AgentId) => KindRules | undefined;
  readonly receipts?: Receipts | undefined;
  /** Starts the telemetry span of a handler. */
  readonly begin: ((invocation: Invocation) => Activity) | undefined;
  /** Receives errors that have no caller: from handlers of casts, and from closing a streamed reply. */
  readonly onError: (error: unknown, agent: AgentId) => void;
}

/**
 * An agent counts as hanging if a handler still runs this long after its deadline, and no other handler has ended since
 * that call was abandoned. Milliseconds.
 */
const hangingAfterMs = 1_000;
/**
 * A hanging agent with free slots is offered to callers again after this time, in case only some calls hung. An
 * estimate, in milliseconds.
 */
const retryAfterMs = 30_000;
const limitNames: OptionNames<Current<AgentLimits, 'setAgentLimits'>> = { concurrency: true, mailboxSize: true };

/** `resolved.then` schedules a microtask at half the cost of `queueMicrotask`. */
const resolved = Promise.resolve();

export class Dispatcher implements RunHost {
  readonly clock: Clock;
  readonly counters: DispatcherCounters = { invocations: 0, failures: 0, refused: 0 };
  readonly #handlers: LocalHandlers;
  readonly #limits: MessagingLimits;
  readonly #options: DispatcherOptions;
  readonly #keyed: KeyedRuns;
  readonly #boxes = new Map<AgentId, AgentBox>();
  readonly #agentLimits = new Map<AgentId, AgentLimits>();
  /**
   * The asynchronous context of all handlers. Otherwise a handler would inherit the `AsyncLocalStorage` of whichever
   * call happened to schedule it, or to open its connection.
   */
  readonly context = new OwnContext();
  #ready: Invocation[] = [];
  #scheduled = false;
  #draining = false;
  #active = 0;
  #onIdle: (() => void)[] = [];

  constructor(options: DispatcherOptions) {
    this.#options = options;
    this.#handlers = options.handlers;
    this.#limits = options.limits;
    this.clock = options.clock;
    this.#keyed = new KeyedRuns(this, options.limits, options.receipts);
    options.handlers.onGone((agent) => this.#onGone(agent));
  }

  scoped(invocation: Invocation): Messaging {
    return this.#options.scoped(invocation);
  }

  get draining(): boolean {
    return this.#draining;
  }

  readonly sendOn: SendOn = (...message) => this.#options.sendOn(...message);

  /** Queues new messages to a local agent until it is unregistered. Resolves when none of its handlers is running. */
  async hold(agent: AgentId): Promise<void> {
    const box = this.#boxes.get(agent) ?? this.#newBox(agent);
    box.mailbox.isHeld = true;
    if (box.mailbox.running > 0) await this.rest(agent);
  }

  /** Resolves when none of the agent's handlers is running. Unless it is held, its mailbox is then empty. */
  rest(agent: AgentId): Promise<void> {
    const box = this.#boxes.get(agent);
    return box?.mailbox.running ? new Promise((resolve) => box.onRest.push(resolve)) : resolved;
  }

  progressOf(agent: AgentId): MailboxProgress {
    const box = this.#boxes.get(agent);
    return { isBusy: box?.mailbox.idle === false, ended: box?.ended ?? 0 };
  }

  /** The number of queued and running messages. */
  get active(): number {
    return this.#active;
  }

  has(agent: AgentId): boolean {
    return this.#handlers.get(agent) !== undefined;
  }

  mailboxes(): MailboxStatus[] {
    return [...this.#boxes].map(([agent, { mailbox }]) => ({
      agent,
      running: mailbox.running,
      queued: mailbox.queued,
    }));
  }

  /** Sets the limits of an agent. They take effect as soon as it is idle, and are removed when it is unregistered. */
  setLimits(agent: AgentId, given: AgentLimits): void {
    const limits = current('setAgentLimits', given);
    refuseUnknown('setAgentLimits', limits, limitNames);
    for (const [name, value] of Object.entries(limits)) {
      if (value !== undefined && (!Number.isInteger(value) || value < 1)) {
        throw new QuorateError('INVALID_ARGUMENT', `${name} of agent ${agent} must be a whole number of at least 1.`, {
          agent,
          [name]: value,
        });
      }
    }
    this.#agentLimits.set(agent, limits);
    const box = this.#boxes.get(agent);
    if (box === undefined) return;
    if (box.mailbox.idle) this.#boxes.delete(agent);
    else box.stale = true;
  }

  /**
   * Accepts a message. If `direct`, the handler may run before this returns, which is safe for messages from the
   * network. Otherwise it runs in a microtask, so that a local handler never runs on its caller's stack.
   */
  submit(invocation: Invocation, direct: boolean): void {
    if (invocation.idempotencyKey !== undefined && this.#keyed.take(invocation, direct)) return;
    if (this.#draining && !invocation.nested) {
      this.#refuse(invocation, rejected(invocation.agent, 'draining'));
      return;
    }
    const handler = this.#handlers.get(invocation.agent);
    if (handler === undefined) {
      this.#refuse(invocation, rejected(invocation.agent, 'no-such-agent'));
      return;
    }
    const method = findMethod(handler, invocation.method);
    if (method === undefined) {
      this.#refuse(invocation, noSuchMethod(invocation.agent, invocation.method));
      return;
    }
    const schemas = this.#handlers.schemas(invocation.agent);
    if (schemas !== undefined && !this.#check(invocation, schemas)) return;
    invocation.handler = handler;
    invocation.run = method;
    const box = this.#boxes.get(invocation.agent) ?? this.#newBox(invocation.agent);
    if (box.admits?.(invocation.agent, invocation.claim) === false) {
      this.#refuse(invocation, rejected(invocation.agent, 'agent-gone'));
      return;
    }
    invocation.box = box;
    switch (box.mailbox.offer(invocation)) {
      case 'full':
        this.#refuse(invocation, rejected(invocation.agent, 'mailbox-full', { queued: box.mailbox.queued }));
        return;
      case 'wait':
        this.#active += 1;
        invocation.phase = 'waiting';
        invocation.arm();
        return;
      case 'run':
        this.#active += 1;
        if (direct) this.context.run(this.#run, this, box, invocation);
        else this.#schedule(invocation);
    }
  }

  /** Validates the message against the agent's schema. Returns false if the message was rejected. */
  #check(invocation: Invocation, { methods, input }: InputSchemas): boolean {
    const schema = methods?.get(invocation.method) ?? input;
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

  /** Runs the message after its asynchronous validation has passed. The message keeps its slot in the meantime. */
  async #runWhenChecked(box: AgentBox, invocation: Invocation, verdict: Promise<StandardSchemaV1.Result<unknown>>) {
    invocation.phase = 'scheduled';
    invocation.verdict = undefined;
    invocation.arm();
    try {
      if (this.#accept(invocation, await verdict)) {
        this.#schedule(invocation);
        return;
      }
    } catch (error) {
      this.#refuse(invocation, handlerFailed(invocation.agent, invocation.method, error));
    }
    this.#free(box, invocation);
  }

  /** Removes a queued message that was cancelled or has expired. */
  withdraw(invocation: Invocation): void {
    if (invocation.withdrawn) return;
    invocation.box?.mailbox.withdraw(invocation);
    invocation.end();
    this.#ended();
  }

  watch(invocation: Invocation): void {
    invocation.endedBefore = invocation.box?.ended ?? 0;
    invocation.arm(invocation.deadlineAt + hangingAfterMs);
  }

  stillRuns(invocation: Invocation): void {
    const { agent, box } = invocation;
    if (box === undefined || this.#handlers.get(agent) !== invocation.handler) return;
    if (box.hanging === undefined) {
      if (box.ended > invocation.endedBefore) return;
      this.#setHanging(agent, box, invocation);
    } else if (box.hanging !== invocation) return;
    else if (box.mailbox.running < box.mailbox.concurrency) {
      this.#setHanging(agent, box, undefined);
      return;
    }
    invocation.arm(this.clock.now() + retryAfterMs);
  }

  /**
   * Charges a message to its sender's memory quota. Returns false if it does not fit.
   *
   * Hanging handlers never free their memory. So an agent is refused more once its abandoned calls hold more of the
   * quota than remains for other agents.
   */
  takeMemory(
    share: Quota,
    message: { readonly agent: AgentId; readonly memoryBytes: number },
    sender: NodeId,
  ): boolean {
    const { left } = share;
    if (left < this.#limits.maxInboundBytesPerPeer / 2 && this.#keptBytes(message.agent, sender) > left) return false;
    return share.take(message.memoryBytes);
  }

  #keptBytes(agent: AgentId, sender: NodeId): number {
    let bytes = 0;
    for (const { answered, callerNode, memoryBytes } of this.#boxes.get(agent)?.running ?? []) {
      if (answered && senderOf(callerNode) === sender) bytes += memoryBytes;
    }
    return bytes;
  }

  startDraining(): void {
    this.#draining = true;
  }

  /** Resolves when no message is queued or running. */
  idle(): Promise<void> {
    if (this.#active === 0) return Promise.resolve();
    return new Promise((resolve) => this.#onIdle.push(resolve));
  }

  /** Fails all queued and running messages, and aborts the signals of their handlers. */
  stop(): void {
    this.#draining = true;
    for (const [agent, box] of this.#boxes) {
      for (const waiting of box.mailbox.clear()) {
        waiting.end();
        waiting.giveUp('stopped');
        this.#ended();
      }
      for (const running of [...box.running]) {
        running.abort(unknownOutcome(agent, 'stopped'));
        running.giveUp('stopped');
        running.disarm();
      }
    }
  }

  report(error: unknown, agent: AgentId): void {
    this.#options.onError(error, agent);
  }

  #newBox(agent: AgentId): AgentBox {
    const own = this.#agentLimits.get(agent);
    const ofKind = this.#options.rulesOfKind(agent);
    const limit = (name: 'concurrency' | 'mailboxSize'): number => own?.[name] ?? ofKind?.[name] ?? this.#limits[name];
    const box: AgentBox = {
      mailbox: new Mailbox(limit('concurrency'), limit('mailboxSize')),
      admits: ofKind?.admits,
      running: [],
      stale: false,
      ended: 0,
      hanging: undefined,
      onRest: [],
    };
    this.#boxes.set(agent, box);
    return box;
  }

  #refuse(invocation: Invocation, error: QuorateError): void {
    this.counters.refused += 1;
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
      const box = invocation.box as AgentBox;
      if (invocation.answered) this.#free(box, invocation);
      else if (this.#handlers.get(invocation.agent) !== invocation.handler) {
        this.#refuse(invocation, rejected(invocation.agent, 'agent-gone'));
        this.#free(box, invocation);
      } else this.context.run(this.#run, this, box, invocation);
    }
  };

  #run(box: AgentBox, invocation: Invocation): void {
    if (invocation.verdict !== undefined) {
      void this.#runWhenChecked(box, invocation, invocation.verdict);
      return;
    }
    invocation.phase = 'running';
    invocation.place = box.running.push(invocation) - 1;
    this.counters.invocations += 1;
    try {
      const { begin } = this.#options;
      const result = begin === undefined ? invocation.runHandler() : runTraced(invocation, begin(invocation));
      if (!isThenable(result)) {
        this.#succeeded(box, invocation, result);
        return;
      }
      if (!invocation.isTimed) invocation.arm();
      result.then(
        (value) => this.#succeeded(box, invocation, value),
        (error: unknown) => this.#failed(box, invocation, error),
      );
    } catch (error) {
      this.#failed(box, invocation, error);
    }
  }

  #succeeded(box: AgentBox, invocation: Invocation, value: unknown): void {
    if (isAsyncIterable(value)) {
      this.#streamed(box, invocation, value);
      return;
    }
    invocation.reply(value);
    invocation.handlerEnded({ value });
    this.#free(box, invocation);
  }

  #failed(box: AgentBox, invocation: Invocation, thrown: unknown): void {
    this.counters.failures += 1;
    const error = handlerFailed(invocation.agent, invocation.method, thrown);
    invocation.activity?.end(error);
    invocation.fail(error);
    invocation.handlerEnded({ error });
    this.#free(box, invocation);
  }

  #streamed(box: AgentBox, invocation: Invocation, items: AsyncIterable<unknown>): void {
    if (invocation.takesStream && !invocation.answered) {
      invocation.arm();
      invocation.sendStream(items, () => {
        invocation.handlerEnded({ value: undefined });
        this.#free(box, invocation);
      });
      return;
    }
    const error = streamedReply(invocation.agent, invocation.method);
    closeIterable(items).catch((cause: unknown) => this.report(cause, invocation.agent));
    invocation.fail(error);
    invocation.handlerEnded({ error });
    this.#free(box, invocation);
  }

  /** Frees the slot of an invocation, and gives it to the next message in the mailbox. */
  #free(box: AgentBox, invocation: Invocation): void {
    invocation.disarm();
    invocation.activity?.end();
    invocation.end();
    leave(box.running, invocation);
    box.ended += 1;
    if (box.hanging !== undefined) this.#setHanging(invocation.agent, box, undefined);
    this.#ended();
    const next = box.mailbox.finish();
    if (box.mailbox.running === 0) for (const resolve of box.onRest.splice(0)) resolve();
    if (next !== undefined) this.#schedule(next);
    else if (box.mailbox.idle && ((box.stale && !box.mailbox.isHeld) || !this.has(invocation.agent))) {
      this.#forget(invocation.agent, box);
    }
  }

  #setHanging(agent: AgentId, box: AgentBox, hanging: Invocation | undefined): void {
    box.hanging = hanging;
    this.#handlers.setHanging(agent, hanging !== undefined);
  }

  #ended(): void {
    this.#active -= 1;
    if (this.#active > 0 || this.#onIdle.length === 0) return;
    const waiting = this.#onIdle;
    this.#onIdle = [];
    for (const resolve of waiting) resolve();
  }

  #onGone(agent: AgentId): void {
    // A single batch may have unregistered the agent and registered it again.
    if (!this.has(agent)) this.#agentLimits.delete(agent);
    const box = this.#boxes.get(agent);
    if (box === undefined) return;
    // A handler that still runs keeps the box alive, and the next registration of this id inherits it.
    box.hanging = undefined;
    box.mailbox.isHeld = false;
    box.stale = true;
    for (const waiting of box.mailbox.clear()) {
      this.#refuse(waiting, rejected(agent, 'agent-gone'));
      this.#ended();
    }
    for (const running of [...box.running]) running.abort(unknownOutcome(agent, 'agent-gone'));
    if (box.mailbox.idle) this.#forget(agent, box);
  }

  #forget(agent: AgentId, box: AgentBox): void {
    if (this.#boxes.get(agent) === box) this.#boxes.delete(agent);
  }
}

/** Runs the handler inside its telemetry span. */
function runTraced(invocation: Invocation, activity: Activity): unknown {
  invocation.activity = activity;
  invocation.trace = activity.trace ?? invocation.trace;
  return activity.within(() => invocation.runHandler());
}

function leave(running: Invocation[], invocation: Invocation): void {
  const { place } = invocation;
  if (place < 0) return;
  invocation.place = -1;
  const last = running.pop() as Invocation;
  if (last === invocation) return;
  running[place] = last;
  last.place = place;
}

function isAsyncIterable(value: unknown): value is AsyncIterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.asyncIterator in value;
}

/** Closes an iterable that has no reader. The body of a generator that was never started does not run. */
async function closeIterable(items: AsyncIterable<unknown>): Promise<void> {
  await items[Symbol.asyncIterator]().return?.();
}

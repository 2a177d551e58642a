/**
 * One message being processed by a local handler. A single object serves as both the handler's context and the mailbox
 * entry, because a local call should take less than a microsecond. The abort signal and the scoped messaging are
 * created only on demand.
 *
 * Phases: waiting → running → ended. Independently of its phase, an invocation is answered once: with the handler's
 * result, or earlier if it expires or is cancelled. A handler that ignores the abort keeps its slot until it returns,
 * so `concurrency` also bounds the number of hanging handlers.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { Chain } from '../../base/chain.ts';
import type { Dependent } from '../../base/dependent.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Activity, TraceContext } from '../../base/reporting/telemetry.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { KindLimits } from './limits.ts';
import type { Mailbox, MailboxItem } from './mailbox.ts';
import type { AgentHandler, CallContext, CallerNode, Messaging, MethodHandler } from './messaging.ts';
import { noAnswer, notDelivered, type UnknownReason, unknownOutcome } from './outcome.ts';

/** The metadata of a message. */
export interface MessageHeader {
  readonly method: string;
  readonly callerNode: CallerNode;
  readonly callerAgent: AgentId | undefined;
  readonly subject?: string | undefined;
  /** A run of the subject has sent it, so its limits do not refuse it. */
  readonly hasBegun?: boolean | undefined;
  /** That run, unless it has sent the message from an undo. */
  readonly cause?: string | undefined;
  readonly dependent?: Dependent | undefined;
  readonly chain?: Chain | undefined;
  readonly idempotencyKey: string | undefined;
  readonly trace: TraceContext | undefined;
  /** The `claimedAt` of the only registration that may take the message (see `send-queues.ts`). */
  readonly claim?: number | undefined;
}

/** A message header with the local time from which its timeout is measured. */
export interface TimedHeader extends MessageHeader {
  /** The time at which the call began, on the monotonic clock. */
  readonly beganAt: number;
}

/** The methods of the dispatcher that an invocation needs. */
export interface InvocationHost {
  readonly clock: Clock;
  readonly queues: {
    /** Starts watching a handler that is still running although its call was abandoned. */
    watch(invocation: Invocation): void;
    /** Called if a watched handler is still running some time after its deadline. */
    stillRuns(invocation: Invocation): void;
  };
  scoped(invocation: Invocation): Messaging;
  withdraw(invocation: Invocation): void;
  /** Reports an error that has no caller to receive it. */
  report(error: unknown, agent: AgentId): void;
}

/** The queued and running invocations of one agent. */
export interface AgentQueue {
  readonly mailbox: Mailbox<Invocation>;
  readonly admits: KindLimits['admits'];
  readonly isOfKind: boolean;
  /** Unordered. Each invocation stores its own index in `index`. */
  readonly running: Invocation[];
  /** True if the agent's limits changed while it was busy. */
  stale: boolean;
  /** The number of invocations that have ended since this queue was created. */
  ended: number;
  /** The invocation that caused the agent to be marked as hanging, while it is so marked. */
  hanging: Invocation | undefined;
  /** Callbacks to call when no invocation is running any more. */
  readonly onIdle: (() => void)[];
}

export type Phase = 'new' | 'waiting' | 'scheduled' | 'running' | 'ended';

const noItems: AsyncIterator<Value> = { next: async () => ({ done: true, value: undefined }) };
const emptyInput: AsyncIterable<Value> = { [Symbol.asyncIterator]: () => noItems };

export abstract class Invocation implements CallContext, MailboxItem {
  readonly agent: AgentId;
  readonly method: string;
  /** The payload, or the output of the agent's schema if it has one. Cleared when it is no longer needed. */
  message: unknown;
  readonly callerNode: CallerNode;
  callerAgent: AgentId | undefined;
  readonly subject: string | undefined;
  readonly hasBegun: boolean | undefined;
  readonly cause: string | undefined;
  readonly dependent: Dependent | undefined;
  readonly chain: Chain | undefined;
  readonly idempotencyKey: string | undefined;
  trace: TraceContext | undefined;
  readonly claim: number | undefined;
  /** The telemetry span of the handler, if telemetry is on. */
  activity: Activity | undefined = undefined;
  readonly beganAt: number;
  /** The deadline is on the monotonic clock. It is Infinity for a stream without an overall deadline. */
  deadlineAt: number;
  phase: Phase = 'new';
  queue: AgentQueue | undefined = undefined;
  /** The index in `queue.running`, or -1 if the handler is not running. */
  index = -1;
  /** The value of `queue.ended` when this invocation was abandoned. */
  endedBefore = 0;
  answered = false;
  withdrawn = false;
  /** Whether its sender waits for one reply, and would not send it again if it were cut short. */
  expectsReply = false;
  /** Whether the handler has made a durable call to its own agent, which an agent that leaves does not run. */
  needsOwnAgent = false;
  /** True if a local handler sent the message. Such messages are accepted while draining. */
  nested = false;
  /** The handler at the time the message was accepted. A later registration of the same id does not receive it. */
  handler: AgentHandler | undefined = undefined;
  run: MethodHandler | undefined = undefined;
  /** The pending result of an asynchronous schema validation. */
  verdict: Promise<StandardSchemaV1.Result<unknown>> | undefined = undefined;
  /** The keyed run that this invocation waits for, if it has an idempotency key. */
  joined: { leave(waiter: Invocation, error: QuorateError): void } | undefined = undefined;
  /** The sender, if it is not an agent (see `Confirm`). */
  confirmedSender: string | undefined = undefined;
  /** See `ifHandlerThrows`. */
  onThrow: Set<() => void> | undefined = undefined;
  protected readonly dispatcher: InvocationHost;
  #controller: AbortController | undefined;
  #abortedWith: QuorateError | undefined;
  #abortListeners: Set<(error: QuorateError) => void> | undefined;
  #mesh: Messaging | undefined;
  #timer: Timer | undefined;

  constructor(dispatcher: InvocationHost, agent: AgentId, message: unknown, deadlineAt: number, header: TimedHeader) {
    this.dispatcher = dispatcher;
    this.agent = agent;
    this.message = message;
    this.beganAt = header.beganAt;
    this.deadlineAt = deadlineAt;
    this.method = header.method;
    this.callerNode = header.callerNode;
    this.callerAgent = header.callerAgent;
    this.idempotencyKey = header.idempotencyKey;
    this.trace = header.trace;
    this.claim = header.claim;
    this.subject = header.subject;
    this.hasBegun = header.hasBegun;
    this.cause = header.cause;
    this.dependent = header.dependent;
    this.chain = header.chain;
  }

  /** Whether the handler may reply with a stream. */
  get takesStream(): boolean {
    return false;
  }
  get input(): AsyncIterable<Value> {
    return emptyInput;
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#abortedWith !== undefined) this.#controller.abort(this.#abortedWith);
    }
    return this.#controller.signal;
  }

  get mesh(): Messaging {
    this.#mesh ??= this.dispatcher.scoped(this);
    return this.#mesh;
  }

  /** False if its caller was told that it has not run. */
  get isWanted(): boolean {
    return !this.answered || this.phase === 'running';
  }

  get abortedWith(): QuorateError | undefined {
    return this.#abortedWith;
  }

  runHandler(): unknown {
    return asCall(this, () => this.run?.call(this.handler, this.message as never, this));
  }

  remainingMs(): number {
    return Math.max(0, this.deadlineAt - this.dispatcher.clock.now());
  }

  /** Calls `listener` when the invocation is aborted. Returns a function that removes the listener. */
  onAbort(listener: (error: QuorateError) => void): () => void {
    this.#abortListeners ??= new Set();
    this.#abortListeners.add(listener);
    return () => void this.#abortListeners?.delete(listener);
  }

  /** Aborts the handler's signal. This does not answer the call: the handler may still do that. */
  abort(error: QuorateError): void {
    if (this.#abortedWith !== undefined || this.phase === 'ended') return;
    this.#abortedWith = error;
    const listeners = this.#abortListeners;
    this.#abortListeners = undefined;
    if (listeners !== undefined) for (const listener of listeners) listener(error);
    this.#controller?.abort(error);
  }

  /** Abandons the call and answers it with an error immediately, even if the handler is still running. */
  giveUp(reason: UnknownReason & ('deadline' | 'cancelled' | 'connection-lost' | 'stopped')): void {
    if (this.answered) return;
    const started = this.phase === 'running';
    const error = this.#outcomeOf(reason, started);
    if (this.phase === 'waiting') this.dispatcher.withdraw(this);
    if (started) this.abort(error);
    this.fail(error);
    this.joined?.leave(this, error);
    if (this.phase === 'running') this.dispatcher.queues.watch(this);
  }

  #outcomeOf(reason: UnknownReason & ('deadline' | 'cancelled' | 'connection-lost' | 'stopped'), started: boolean) {
    if (reason === 'deadline') return noAnswer(this.agent, started, this.deadlineAt - this.beganAt);
    return started ? unknownOutcome(this.agent, reason) : notDelivered(this.agent, reason);
  }

  /** Whether a timer is pending, either for the deadline or for the check for a hanging handler. */
  get isTimed(): boolean {
    return this.#timer !== undefined;
  }

  /**
   * Sets a timer that abandons the call at that time. If the call is already abandoned, the timer reports that its
   * handler is still running.
   */
  arm(at = this.deadlineAt): void {
    this.disarm();
    if (at === Number.POSITIVE_INFINITY) return;
    const { clock } = this.dispatcher;
    this.#timer = clock.after(at - clock.now(), () => {
      this.#timer = undefined;
      if (this.answered) this.dispatcher.queues.stillRuns(this);
      else this.giveUp('deadline');
    });
  }

  disarm(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Answers with the handler's result, unless the call was already answered. */
  reply(value: unknown): void {
    if (this.answered) return;
    this.answered = true;
    this.disarm();
    this.sendReply(value);
  }

  /** Answers with an error, unless the call was already answered. */
  fail(error: QuorateError): void {
    if (this.answered) return;
    this.answered = true;
    this.disarm();
    this.sendFailure(error);
  }

  /** The bytes charged to the caller's memory quota. 0 for local callers. */
  get memoryBytes(): number {
    return 0;
  }

  /** Marks the invocation as ended: its handler has finished, or will never run. */
  end(): void {
    this.phase = 'ended';
    this.onThrow = undefined;
    this.dropMessage();
  }

  /** Releases the message. Idempotent. */
  dropMessage(): void {
    this.message = undefined;
    this.verdict = undefined;
  }

  /**
   * Called once when the handler ends, even if the call was answered earlier. Subclasses use it to store the outcome.
   */
  handlerEnded(_outcome: { readonly value: unknown } | { readonly error: QuorateError }): void {}

  protected abstract sendReply(value: unknown): void;
  protected abstract sendFailure(error: QuorateError): void;

  /** Sends a streamed reply and calls `ended` when it is finished. Used only if `takesStream` is true. */
  sendStream(_items: AsyncIterable<unknown>, ended: () => void): void {
    ended();
  }
}

/** The invocation whose handler is running. An agent's context needs it to clean up after a handler that throws. */
const current = new AsyncLocalStorage<Invocation>();

export const currentCall = (): Invocation | undefined => current.getStore();

/** Runs code of a handler. Only agents of a kind have a context, so the others do not pay for the tracking. */
export const asCall = <Result>(invocation: Invocation, run: () => Result): Result =>
  invocation.queue?.isOfKind === true ? current.run(invocation, run) : run();

/**
 * Calls the listener if the handler that is running now throws, before the agent's next message begins. Does nothing
 * outside the handlers of this agent.
 */
export function ifHandlerThrows(agent: AgentId, listener: () => void): void {
  const invocation = current.getStore();
  if (invocation?.agent !== agent || invocation.phase !== 'running') return;
  invocation.onThrow ??= new Set();
  invocation.onThrow.add(listener);
}

const viaPrefix = 'via ';

/**
 * Returns the caller that a handler sees for a forwarded message.
 *
 * A node sometimes forwards a message that another node wrote: a queued cast whose agent moved, or the outbox of a lost
 * device. The handler must not treat the forwarder as the author, or any member could use the forwarder's permissions.
 * Nor can it trust the forwarder's claim about the author. So such a caller is not equal to any node id.
 */
export const via = (forwarder: NodeId): CallerNode => `${viaPrefix}${forwarder}`;

/** Returns the node that delivered a message. Limits and idempotency keys belong to that node. */
export const senderOf = (caller: CallerNode): NodeId =>
  (caller.startsWith(viaPrefix) ? caller.slice(viaPrefix.length) : caller) as NodeId;

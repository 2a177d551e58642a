/** The mailbox and the running invocations of each local agent, with its limits, and whether its handlers hang. */
import { type OptionNames, refuseUnknown } from '../../base/checks/arguments.ts';
import { copies } from '../../base/copies.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { AgentId } from '../../base/value.ts';
import { type AgentQueue, type Invocation, senderOf } from './invocation.ts';
import type { AgentLimits, KindLimits, MessagingLimits } from './limits.ts';
import { Mailbox } from './mailbox.ts';
import type { LocalHandlers, MailboxStatus } from './messaging.ts';
import type { Quota } from './peer-quotas.ts';

export interface MailboxProgress {
  /** Whether a message is queued or running. */
  readonly isBusy: boolean;
  /** Changes whenever a handler ends. */
  readonly ended: number;
}

export interface AgentQueuesOptions {
  readonly handlers: LocalHandlers;
  readonly limits: MessagingLimits;
  readonly clock: Clock;
  readonly limitsOfKind: (agent: AgentId) => KindLimits | undefined;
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
const limitNames: OptionNames<AgentLimits> = { concurrency: true, mailboxSize: true };

type OwnLimits = AgentLimits & { readonly [copies]?: number };

export class AgentQueues {
  readonly byAgent = new Map<AgentId, AgentQueue>();
  readonly #options: AgentQueuesOptions;
  readonly #agentLimits = new Map<AgentId, OwnLimits>();

  constructor(options: AgentQueuesOptions) {
    this.#options = options;
  }

  of(agent: AgentId): AgentQueue {
    return this.byAgent.get(agent) ?? this.#newQueue(agent);
  }

  /** Records that an invocation has freed its slot. */
  onEnded(queue: AgentQueue, invocation: Invocation): void {
    leave(queue.running, invocation);
    queue.ended += 1;
    if (queue.hanging !== undefined) this.#setHanging(invocation.agent, queue, undefined);
  }

  forget(agent: AgentId, queue: AgentQueue): void {
    if (this.byAgent.get(agent) === queue) this.byAgent.delete(agent);
  }

  forgetLimits(agent: AgentId): void {
    this.#agentLimits.delete(agent);
  }

  /** Queues new messages to a local agent until it is unregistered. Resolves when none of its handlers is running. */
  async hold(agent: AgentId): Promise<void> {
    const queue = this.of(agent);
    queue.mailbox.isHeld = true;
    if (queue.mailbox.running > 0) await this.whenIdle(agent);
  }

  /** Resolves when none of the agent's handlers is running. Unless it is held, its mailbox is then empty. */
  whenIdle(agent: AgentId): Promise<void> {
    const queue = this.byAgent.get(agent);
    return queue?.mailbox.running ? new Promise((resolve) => queue.onIdle.push(resolve)) : Promise.resolve();
  }

  progressOf(agent: AgentId): MailboxProgress {
    const queue = this.byAgent.get(agent);
    return { isBusy: queue?.mailbox.idle === false, ended: queue?.ended ?? 0 };
  }

  runningIn(agent: AgentId): readonly Invocation[] {
    return this.byAgent.get(agent)?.running ?? [];
  }

  /** Whether messages wait in a mailbox that is not held. */
  hasQueued(agent: AgentId): boolean {
    const mailbox = this.byAgent.get(agent)?.mailbox;
    return mailbox !== undefined && mailbox.queued > 0 && !mailbox.isHeld;
  }

  /** Whether a caller still waits for the reply of a running handler. */
  isAwaited(agent: AgentId): boolean {
    return this.byAgent.get(agent)?.running.some(({ expectsReply, answered }) => expectsReply && !answered) === true;
  }

  mailboxes(): MailboxStatus[] {
    return [...this.byAgent].map(([agent, { mailbox }]) => ({
      agent,
      running: mailbox.running,
      queued: mailbox.queued,
    }));
  }

  /**
   * Sets the limits of an agent until it is unregistered, and returns the queued messages that may run now. The size of
   * the mailbox changes as soon as the agent is idle.
   */
  setLimits(agent: AgentId, limits: OwnLimits): Invocation[] {
    refuseUnknown('setAgentLimits', limits, limitNames);
    for (const [name, value] of Object.entries(limits)) {
      if (value !== undefined && (!Number.isInteger(value) || value < 1)) {
        throw new QuorateError('INVALID_ARGUMENT', `${name} of agent ${agent} must be a whole number of at least 1.`, {
          agent,
          [name]: value,
        });
      }
    }
    this.#agentLimits.set(agent, { ...limits, [copies]: limits[copies] ?? 1 });
    const queue = this.byAgent.get(agent);
    if (queue === undefined) return [];
    if (queue.mailbox.idle) this.byAgent.delete(agent);
    else queue.stale = true;
    return queue.mailbox.resize(this.#limitOf(agent, 'concurrency'));
  }

  watch(invocation: Invocation): void {
    invocation.endedBefore = invocation.queue?.ended ?? 0;
    invocation.arm(invocation.deadlineAt + hangingAfterMs);
  }

  stillRuns(invocation: Invocation): void {
    const { agent, queue } = invocation;
    if (queue === undefined || this.#options.handlers.get(agent) !== invocation.handler) return;
    if (queue.hanging === undefined) {
      if (queue.ended > invocation.endedBefore) return;
      this.#setHanging(agent, queue, invocation);
    } else if (queue.hanging !== invocation) return;
    else if (queue.mailbox.running < queue.mailbox.concurrency) {
      this.#setHanging(agent, queue, undefined);
      return;
    }
    invocation.arm(this.#options.clock.now() + retryAfterMs);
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
    if (left < this.#options.limits.maxInboundBytesPerPeer / 2 && this.#keptBytes(message.agent, sender) > left)
      return false;
    return share.take(message.memoryBytes);
  }

  #keptBytes(agent: AgentId, sender: NodeId): number {
    let bytes = 0;
    for (const { answered, callerNode, memoryBytes } of this.byAgent.get(agent)?.running ?? []) {
      if (answered && senderOf(callerNode) === sender) bytes += memoryBytes;
    }
    return bytes;
  }

  #limitOf(agent: AgentId, name: 'concurrency' | 'mailboxSize', ofKind = this.#options.limitsOfKind(agent)): number {
    const own = this.#agentLimits.get(agent);
    return (own?.[name] ?? ofKind?.[name] ?? this.#options.limits[name]) * (own?.[copies] ?? 1);
  }

  #newQueue(agent: AgentId): AgentQueue {
    const ofKind = this.#options.limitsOfKind(agent);
    const queue: AgentQueue = {
      mailbox: new Mailbox(this.#limitOf(agent, 'concurrency', ofKind), this.#limitOf(agent, 'mailboxSize', ofKind)),
      admits: ofKind?.admits,
      isOfKind: ofKind !== undefined,
      running: [],
      stale: false,
      ended: 0,
      hanging: undefined,
      onIdle: [],
    };
    this.byAgent.set(agent, queue);
    return queue;
  }

  #setHanging(agent: AgentId, queue: AgentQueue, hanging: Invocation | undefined): void {
    queue.hanging = hanging;
    this.#options.handlers.setHanging(agent, hanging !== undefined);
  }
}

function leave(running: Invocation[], invocation: Invocation): void {
  const { index } = invocation;
  if (index < 0) return;
  invocation.index = -1;
  const last = running.pop() as Invocation;
  if (last === invocation) return;
  running[index] = last;
  last.index = index;
}

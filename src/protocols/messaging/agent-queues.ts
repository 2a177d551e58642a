/** The mailbox and the running invocations of each local agent, with its limits, and whether its handlers hang. */
import { type OptionNames, refuseUnknown } from '../../base/checks/known-names.ts';
import { type Current, current } from '../../base/deprecated.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { AgentId } from '../../base/value.ts';
import { senderOf } from './caller.ts';
import type { AgentBox, Invocation } from './invocation.ts';
import type { AgentLimits, KindRules, MessagingLimits } from './limits.ts';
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
  readonly rulesOfKind: (agent: AgentId) => KindRules | undefined;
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

export class AgentQueues {
  readonly boxes = new Map<AgentId, AgentBox>();
  readonly #options: AgentQueuesOptions;
  readonly #agentLimits = new Map<AgentId, AgentLimits>();

  constructor(options: AgentQueuesOptions) {
    this.#options = options;
  }

  of(agent: AgentId): AgentBox {
    return this.boxes.get(agent) ?? this.#newBox(agent);
  }

  /** Records that an invocation has freed its slot. */
  onEnded(box: AgentBox, invocation: Invocation): void {
    leave(box.running, invocation);
    box.ended += 1;
    if (box.hanging !== undefined) this.#setHanging(invocation.agent, box, undefined);
  }

  forget(agent: AgentId, box: AgentBox): void {
    if (this.boxes.get(agent) === box) this.boxes.delete(agent);
  }

  forgetLimits(agent: AgentId): void {
    this.#agentLimits.delete(agent);
  }

  /** Queues new messages to a local agent until it is unregistered. Resolves when none of its handlers is running. */
  async hold(agent: AgentId): Promise<void> {
    const box = this.of(agent);
    box.mailbox.isHeld = true;
    if (box.mailbox.running > 0) await this.rest(agent);
  }

  /** Resolves when none of the agent's handlers is running. Unless it is held, its mailbox is then empty. */
  rest(agent: AgentId): Promise<void> {
    const box = this.boxes.get(agent);
    return box?.mailbox.running ? new Promise((resolve) => box.onRest.push(resolve)) : Promise.resolve();
  }

  progressOf(agent: AgentId): MailboxProgress {
    const box = this.boxes.get(agent);
    return { isBusy: box?.mailbox.idle === false, ended: box?.ended ?? 0 };
  }

  mailboxes(): MailboxStatus[] {
    return [...this.boxes].map(([agent, { mailbox }]) => ({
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
    const box = this.boxes.get(agent);
    if (box === undefined) return;
    if (box.mailbox.idle) this.boxes.delete(agent);
    else box.stale = true;
  }

  watch(invocation: Invocation): void {
    invocation.endedBefore = invocation.box?.ended ?? 0;
    invocation.arm(invocation.deadlineAt + hangingAfterMs);
  }

  stillRuns(invocation: Invocation): void {
    const { agent, box } = invocation;
    if (box === undefined || this.#options.handlers.get(agent) !== invocation.handler) return;
    if (box.hanging === undefined) {
      if (box.ended > invocation.endedBefore) return;
      this.#setHanging(agent, box, invocation);
    } else if (box.hanging !== invocation) return;
    else if (box.mailbox.running < box.mailbox.concurrency) {
      this.#setHanging(agent, box, undefined);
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
    for (const { answered, callerNode, memoryBytes } of this.boxes.get(agent)?.running ?? []) {
      if (answered && senderOf(callerNode) === sender) bytes += memoryBytes;
    }
    return bytes;
  }

  #newBox(agent: AgentId): AgentBox {
    const own = this.#agentLimits.get(agent);
    const ofKind = this.#options.rulesOfKind(agent);
    const limit = (name: 'concurrency' | 'mailboxSize'): number =>
      own?.[name] ?? ofKind?.[name] ?? this.#options.limits[name];
    const box: AgentBox = {
      mailbox: new Mailbox(limit('concurrency'), limit('mailboxSize')),
      admits: ofKind?.admits,
      running: [],
      stale: false,
      ended: 0,
      hanging: undefined,
      onRest: [],
    };
    this.boxes.set(agent, box);
    return box;
  }

  #setHanging(agent: AgentId, box: AgentBox, hanging: Invocation | undefined): void {
    box.hanging = hanging;
    this.#options.handlers.setHanging(agent, hanging !== undefined);
  }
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

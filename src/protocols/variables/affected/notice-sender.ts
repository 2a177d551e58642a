/**
 * Delivers one agent's queued notices in order, and retries each until the agent acknowledges it.
 *
 * A notice keeps its idempotency key across attempts. After a handler failure it gets a new key, because the old key
 * would only replay the failure.
 *
 * A node may notify an agent that is not assigned to it: during a handover, while views differ, or for a waiting
 * caller. That notice may arrive after a newer one from the assigned node. So the sender compares it with the current
 * value a little later, and sends a correction if needed.
 */
import { createHash } from 'node:crypto';
import { isQuorateError, messageOf } from '../../../base/errors.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import {
  AgentNotifier,
  mayGetThrough,
  type Notice,
  type NotifierTools,
  type Outbox,
} from '../../sharing/agent-notifier.ts';
import type { VariableNotice } from '../variables.ts';
import { NoticeQueue, type Settle, type ValueChange } from './notice-queue.ts';

/** The maximum number of pending notices per agent. The oldest are dropped, because the newest value matters most. */
export const maxWaiting = 1_000;
/** An agent that recovers is notified within 10 s, including jitter. */
const pauses = { firstPauseMs: 75, longestPauseMs: 8_000 };
/** After this many handler failures, a notice is skipped if another is pending. That takes over half a minute. */
const maxHandlerFailures = 10;
/** The delay before checking whether a notice needs a correction, in milliseconds. Far longer than replication. */
const lookAgainMs = 1_000;
/** Longer names are hashed, to keep the idempotency key within 256 bytes. */
const maxNameInKey = 160;

export interface SenderTools extends NotifierTools {
  /** Returns a hybrid logical timestamp greater than any issued or received before. */
  readonly stamp: () => number;
  /** Receives errors that have no caller to be thrown to. */
  readonly onError: (error: unknown, where: string) => void;
}

export interface SenderTarget {
  readonly variable: string;
  readonly agent: AgentId;
  readonly method: string;
  readonly present: () => ValueChange | undefined;
}

export class NoticeSender implements Outbox {
  readonly #tools: SenderTools;
  readonly #target: SenderTarget;
  readonly #queue: NoticeQueue;
  readonly #notifier: AgentNotifier;
  /** Part of the idempotency key, because a version comes from the clock, which can repeat after a boot. */
  readonly #nonce: number;
  #handlerFailures = 0;
  /** The handler failures of all notices so far. Part of the idempotency key. */
  #failedRuns = 0;
  #lastFailure: string | undefined;
  #givenUp: string | undefined;
  #mine = false;
  /** The last notice sent, whatever its outcome. Cleared once it has been checked against the current value. */
  #sent: ValueChange | undefined;
  /** Fires when the last notice is due to be checked against the current value. */
  readonly #look: Alarm;

  constructor(tools: SenderTools, target: SenderTarget) {
    this.#tools = tools;
    this.#target = target;
    this.#nonce = tools.rng.below(2 ** 32);
    this.#queue = new NoticeQueue(target.variable, maxWaiting);
    this.#look = new Alarm(tools.clock, () => (this.#mine ? this.#sendPresent() : this.#correct()));
    const { agent, method } = target;
    // A reply from a fallback agent does not count, because this particular agent needs the value.
    this.#notifier = new AgentNotifier(tools, { agent, method, acceptsFallback: false, ...pauses }, this);
  }

  get waiting(): number {
    return this.#queue.length;
  }

  /** The last delivery failure of the pending notice, or undefined if there was none. */
  get trouble(): string | undefined {
    return this.#lastFailure;
  }

  send(news: ValueChange): void {
    if (this.#givenUp !== undefined) return;
    this.#queue.enqueue(news, this.#tools.stamp());
    this.#notifier.wake();
  }

  get mine(): boolean {
    return this.#mine;
  }

  get sent(): ValueChange | undefined {
    return this.#sent;
  }

  /** Restores the last notice that the agent was sent before it departed. */
  remember(sent: ValueChange): void {
    this.#sent ??= sent;
    this.#lookLater();
  }

  /**
   * Assigns the agent to this node, and sends it the current value. If another node was assigned `before`, its last
   * notice may still be in flight, so the value is sent once more a little later.
   */
  takeOver(before: 'another' | 'nobody'): void {
    this.#mine = true;
    this.#look.cancel();
    this.#queue.release();
    this.#sendPresent();
    if (before === 'another') this.#look.set(this.#tools.clock.now() + lookAgainMs);
  }

  release(): void {
    this.#mine = false;
    this.#queue.release();
    if (this.#queue.length === 0) this.#resetFailures();
    this.#lookLater();
  }

  /** Sends a notice without backoff, and calls `settle` with the outcome. Returns a function that cancels the wait. */
  wait(news: ValueChange, settle: Settle): () => void {
    if (this.#givenUp !== undefined) {
      settle(this.#givenUp);
      return () => undefined;
    }
    const cancel = this.#queue.wait(news, news.at ?? this.#tools.stamp(), settle);
    this.#resetFailures();
    this.#notifier.wake();
    return () => {
      cancel();
      if (this.#queue.length === 0) this.#resetFailures();
    };
  }

  stop(reason: string): void {
    this.#givenUp = reason;
    this.#look.cancel();
    this.#queue.abandon(reason);
    this.#notifier.stop();
  }

  next(): Notice | undefined {
    const head = this.#queue.begin();
    if (head === undefined) return undefined;
    this.#sent = head.news;
    return { message: head.notice as unknown as Value, idempotencyKey: this.#keyOf(head.notice) };
  }

  acknowledged(): void {
    this.#queue.acknowledged();
    this.#resetFailures();
    this.#lookLater();
  }

  failed(error: unknown): boolean {
    const { agent, variable, method } = this.#target;
    const reason = messageOf(error);
    this.#lookLater();
    this.#lastFailure = reason;
    if (isQuorateError(error, 'REJECTED') && error.data['reason'] === 'no-such-method') {
      this.#givenUp = `it has no method '${method}'`;
      this.#queue.abandon(this.#givenUp);
      this.#tools.onError(error, `variable '${variable}' affects agent '${agent}', which cannot be notified`);
      return false;
    }
    const hasRun = isQuorateError(error, 'HANDLER_FAILED');
    if (hasRun) {
      this.#handlerFailures += 1;
      this.#failedRuns += 1;
    }
    const isHopeless = !mayGetThrough(error) && !hasRun && !isQuorateError(error, 'STOPPED');
    if (isHopeless || (this.#handlerFailures >= maxHandlerFailures && this.#queue.length > 1)) {
      this.#tools.onError(error, `variable '${variable}': a notice to agent '${agent}' was skipped`);
      this.#queue.skip(reason);
      this.#resetFailures();
      return false;
    }
    this.#queue.failed();
    if (this.#queue.length > 0) return true;
    this.#resetFailures();
    return false;
  }

  #sendPresent(): void {
    const present = this.#target.present();
    if (present !== undefined) this.send(present);
  }

  #lookLater(): void {
    if (this.#mine || this.#sent === undefined || this.#givenUp !== undefined) return;
    this.#look.set(this.#tools.clock.now() + lookAgainMs);
  }

  /** Sends the current value if it differs from the last one sent. That notice is then checked in turn. */
  #correct(): void {
    // A pending or in-flight notice schedules another check when it ends.
    if (this.#notifier.isCalling || this.#queue.length > 0) return;
    const present = this.#target.present();
    const isTrue = present?.agreed === this.#sent?.agreed && Object.is(present?.value, this.#sent?.value);
    this.#sent = undefined;
    if (present !== undefined && !isTrue) this.send(present);
  }

  #keyOf({ version }: VariableNotice): string {
    const { variable } = this.#target;
    const name =
      Buffer.byteLength(variable) <= maxNameInKey
        ? variable
        : createHash('sha256').update(variable).digest('base64url');
    const again = this.#failedRuns === 0 ? '' : `/${this.#failedRuns}`;
    return `variable/${name}/${this.#nonce}/${version}${again}`;
  }

  #resetFailures(): void {
    this.#notifier.calm();
    this.#handlerFailures = 0;
    this.#lastFailure = undefined;
  }
}

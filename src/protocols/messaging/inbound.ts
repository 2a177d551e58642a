/**
 * The callee's side of one channel. It turns a peer's requests into invocations, and their outcomes into frames. All
 * input is untrusted, and is charged to the peer's quotas.
 */

import type { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import { whenDrained } from '../../p2p/channels/drain-waiters.ts';
import type { FrameOwner } from '../../p2p/channels/outbound-channel.ts';
import type { Channel } from '../../p2p/network.ts';
import {
  callProtocol,
  drainingFrame,
  encodeError,
  encodeMoved,
  encodeReply,
  type Frame,
  frameType,
  type ReplyHead,
  type RequestFrame,
} from './frames.ts';
import type { InboundStreamHost } from './inbound-stream.ts';
import { Invocation, via } from './invocation.ts';
import { handlerFailed, isGone, rejected, unknownOutcome } from './outcome.ts';
import { Outgoing } from './outgoing.ts';
import type { PeerQuotas, Quota } from './peer-quotas.ts';
import { readTicket } from './receipts.ts';

export interface InboundHost extends InboundStreamHost {
  /** Each peer's quota of queued and running calls. */
  readonly calls: PeerQuotas;
  /** Flushes pending registry writes, and returns the position of this node's registry feed. */
  head(): ReplyHead | undefined;
  /** Handles a reply to one of this node's calls that arrived on a channel opened by the peer. */
  onAnswer(frame: Frame, channel: Channel): void;
  /** Sends a frame on this node's own bulk channel to the peer. Returns false if its queue is full. */
  sendBulk(peer: NodeId, frame: Uint8Array, owner: FrameOwner): boolean;
}

export class InboundChannel {
  readonly channel: Channel;
  readonly #host: InboundHost;
  readonly #quota: { readonly calls: Quota; readonly memory: Quota };
  readonly #calls = new Map<number, InboundInvocation>();
  /** Casts that were acknowledged and can still be cancelled. A newer cast with the same id replaces the older one. */
  readonly #casts = new Map<number, InboundInvocation>();
  #sentHead: ReplyHead | undefined;
  #paused = false;

  constructor(host: InboundHost, channel: Channel, onClosed: () => void) {
    this.#host = host;
    this.channel = channel;
    this.#quota = { calls: host.calls.of(channel.peer), memory: host.memory.of(channel.peer) };
    channel.listen({
      onFrame: (bytes) => this.#onFrame(bytes),
      onClose: () => {
        this.#onClose();
        onClosed();
      },
    });
    if (host.dispatcher.draining) this.sendDraining();
  }

  sendDraining(): void {
    if (!this.channel.closed) this.channel.send(drainingFrame);
  }

  /** Sends a reply. Large replies use the bulk channel, so that they do not delay small ones. */
  answer(frame: Uint8Array, invocation: InboundInvocation): void {
    if (this.channel.closed) return;
    // Large replies must not pile up on a congested channel: it would be aborted, with all its calls.
    const isFreeBulk = this.channel.protocol !== callProtocol && !this.#paused;
    if (isFreeBulk || frame.length <= this.#host.limits.bulkThresholdBytes) {
      this.#send(frame);
      return;
    }
    const lost = (): void =>
      this.#send(encodeError(invocation.id, undefined, unknownOutcome(invocation.agent, 'reply-lost')));
    const owner: FrameOwner = { onSent: () => undefined, onUndelivered: lost };
    if (!this.#host.sendBulk(this.channel.peer, frame, owner)) lost();
  }

  /** Returns the registry position to include in a reply, or undefined if it was already sent on this channel. */
  headForAnswer(): ReplyHead | undefined {
    const head = this.#host.head();
    if (head === undefined) return undefined;
    const sent = this.#sentHead;
    if (sent !== undefined && sent.epoch === head.epoch && sent.seq === head.seq) return undefined;
    this.#sentHead = { epoch: head.epoch, seq: head.seq };
    return this.#sentHead;
  }

  /** Frees the id and the call quota of an invocation that has been answered. */
  release(invocation: InboundInvocation): void {
    this.#quota.calls.free(1);
    if (this.#calls.get(invocation.id) === invocation) this.#calls.delete(invocation.id);
    if (this.#casts.get(invocation.id) === invocation) this.#casts.delete(invocation.id);
  }

  /**
   * Frees the memory quota of a message. This is separate from `release`, because a handler may keep running after the
   * reply.
   */
  freeMemory(bytes: number): void {
    this.#quota.memory.free(bytes);
  }

  /** Records that a cast is in its mailbox. From now on, its id is used only for cancellation. */
  handedOver(cast: InboundInvocation): void {
    this.#calls.delete(cast.id);
    this.#casts.set(cast.id, cast);
  }

  #send(frame: Uint8Array): void {
    const { channel } = this;
    if (channel.closed || channel.send(frame) || this.#paused) return;
    // The peer is not reading its replies. Stop reading its requests until it does.
    this.#paused = true;
    void this.#host.reader.pause(channel, whenDrained(channel)).then(() => {
      this.#paused = false;
    });
  }

  #onFrame(bytes: Uint8Array): void {
    const frame = this.#host.reader.read(this.channel, bytes);
    if (frame === undefined) {
      this.#host.onMalformed(this.channel, 'not a frame');
      return;
    }
    this.#host.onHeard(this.channel.peer);
    switch (frame.type) {
      case frameType.request:
      case frameType.cast:
        this.#onRequest(frame);
        return;
      case frameType.cancel: {
        const invocation = this.#calls.get(frame.id) ?? this.#casts.get(frame.id);
        invocation?.giveUp('cancelled');
        return;
      }
      case frameType.reply:
      case frameType.error:
        this.#host.onAnswer(frame, this.channel);
        return;
      default:
        this.#host.onMalformed(this.channel, `frame ${frame.type} has no place here`);
    }
  }

  #onRequest(frame: RequestFrame & { readonly type: 1 | 2; readonly id: number }): void {
    const { dispatcher } = this.#host;
    if (this.#calls.has(frame.id)) {
      this.#host.onMalformed(this.channel, 'an id is used twice');
      return;
    }
    // An outbox message may still be running here, or have a receipt, after its agent has left.
    if (!dispatcher.has(frame.agent) && readTicket(frame.idempotencyKey)?.former.includes(this.#host.self) !== true) {
      const node = this.#host.whereIs(frame.agent);
      if (node === undefined) this.#refuse(frame, 'no-such-agent');
      else this.#send(encodeMoved(frame.id, node));
      return;
    }
    const { calls, memory } = this.#quota;
    const isTaken = calls.take(1);
    if (!isTaken || !dispatcher.queues.takeMemory(memory, frame, this.channel.peer)) {
      if (isTaken) calls.free(1);
      this.#refuse(frame, 'overloaded');
      return;
    }
    const Kind = frame.type === 1 ? InboundCall : InboundCast;
    const invocation = new Kind(this, this.#host, frame);
    this.#calls.set(frame.id, invocation);
    dispatcher.submit(invocation, true);
    if (invocation instanceof InboundCast) invocation.acknowledge();
  }

  #refuse({ id, agent }: RequestFrame & { readonly id: number }, reason: 'no-such-agent' | 'overloaded'): void {
    this.#send(encodeError(id, undefined, rejected(agent, reason, { node: this.#host.self })));
  }

  #onClose(): void {
    const orphans = [...this.#calls.values()];
    this.#calls.clear();
    // The replies can no longer be delivered. Acknowledged casts continue.
    for (const invocation of orphans) invocation.giveUp('connection-lost');
  }
}

abstract class InboundInvocation extends Invocation {
  readonly id: number;
  #memoryBytes: number;
  protected readonly inbound: InboundChannel;
  protected readonly host: InboundHost;

  constructor(inbound: InboundChannel, host: InboundHost, frame: RequestFrame & { readonly id: number }) {
    const header = {
      method: frame.method,
      callerNode: frame.isForwarded ? via(inbound.channel.peer) : inbound.channel.peer,
      callerAgent: frame.callerAgent,
      idempotencyKey: frame.idempotencyKey,
      trace: frame.trace,
      subject: frame.subject,
      hasBegun: frame.hasBegun,
      cause: frame.cause,
      dependent: frame.dependent,
      chain: frame.chain,
      claim: frame.claim,
      beganAt: host.clock.now(),
    };
    super(host.dispatcher, frame.agent, frame.message, header.beganAt + frame.remainingMs, header);
    this.inbound = inbound;
    this.host = host;
    this.id = frame.id;
    this.#memoryBytes = frame.memoryBytes;
  }

  override get memoryBytes(): number {
    return this.#memoryBytes;
  }

  override dropMessage(): void {
    super.dropMessage();
    this.inbound.freeMemory(this.#memoryBytes);
    this.#memoryBytes = 0;
  }
}

class InboundCall extends InboundInvocation {
  override expectsReply = true;

  protected override sendReply(value: unknown): void {
    this.inbound.release(this);
    const head = this.inbound.headForAnswer();
    let frame: Uint8Array;
    try {
      frame = encodeReply(this.id, head, value as Value, this.host.limits.maxMessageBytes);
    } catch (cause) {
      // The handler succeeded, but its result cannot be encoded.
      frame = encodeError(this.id, head, handlerFailed(this.agent, this.method, cause));
    }
    this.inbound.answer(frame, this);
  }

  protected override sendFailure(error: QuorateError): void {
    this.inbound.release(this);
    const node = isGone(error) ? this.host.whereIs(this.agent) : undefined;
    if (node !== undefined) {
      this.inbound.answer(encodeMoved(this.id, node), this);
      return;
    }
    const head = error.code === 'HANDLER_FAILED' ? this.inbound.headForAnswer() : undefined;
    this.inbound.answer(encodeError(this.id, head, error), this);
  }
}

class InboundCast extends InboundInvocation {
  #acknowledged = false;
  /** The payload as it arrived. `message` may be the output of a schema, and is cleared before a rejection. */
  #received = this.message;

  /** Confirms that the mailbox accepted the cast, which resolves the sender's promise. */
  acknowledge(): void {
    if (this.#acknowledged) return;
    this.#acknowledged = true;
    if (!this.answered) this.inbound.handedOver(this);
    this.inbound.answer(encodeReply(this.id, undefined, undefined, this.host.limits.maxMessageBytes), this);
  }

  override runHandler(): unknown {
    this.#received = undefined; // A cast that has run is never forwarded.
    return super.runHandler();
  }

  protected override sendReply(): void {
    this.acknowledge();
    this.inbound.release(this);
  }

  protected override sendFailure(error: QuorateError): void {
    this.inbound.release(this);
    const received = this.#received;
    this.#received = undefined;
    // A cast whose handler has thrown at once still counts as delivered.
    if (error.code === 'HANDLER_FAILED') this.acknowledge();
    if (!this.#acknowledged) {
      this.#acknowledged = true;
      this.inbound.answer(encodeError(this.id, undefined, error), this);
    } else if (error.data['reason'] !== 'cancelled' && !(isGone(error) && this.#sendOn(received)))
      this.dispatcher.report(error, this.agent);
  }

  /** Forwards the cast to the agent's new node. The sender has its acknowledgement and will not send it again. */
  #sendOn(message: unknown): boolean {
    const { agent, beganAt, deadlineAt, method, callerAgent, trace, subject } = this;
    const options = { method, subject, ...(callerAgent && { from: callerAgent }), ...(trace && { trace }) };
    const outgoing = new Outgoing(this.callerNode, agent, message, beganAt, deadlineAt, options, undefined);
    outgoing.isForwarded = true;
    const onError = (error: QuorateError): void => this.dispatcher.report(error, agent);
    return this.host.dispatcher.sendOn(outgoing, true, () => undefined, onError);
  }
}

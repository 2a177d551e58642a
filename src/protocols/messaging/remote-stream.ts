/** The caller's side of one stream to a remote agent. It opens its channel immediately, not on the first `next`. */

import { isQuorateError, type QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import type { Channel } from '../../p2p/network.ts';
import { encodeCredit, encodeFailed, encodeOpen, endFrame, frameType } from './frames.ts';
import { handlerFailed, noAnswer, notDelivered, rejected, unknownOutcome } from './outcome.ts';
import { linkCancellation, type Outgoing } from './outgoing.ts';
import { ItemPump, ItemReader, type StreamHost } from './stream-items.ts';

export interface RemoteStreamOptions {
  readonly peer: NodeId;
  readonly outgoing: Outgoing;
  readonly input: AsyncIterable<Value> | undefined;
  readonly itemTimeoutMs: number;
  readonly open: (peer: NodeId, signal: AbortSignal) => Promise<Channel>;
  /** Returns the new node of an agent that has left `from`, or undefined if that is unknown. */
  readonly follow: (from: NodeId, hint: string | undefined) => NodeId | undefined;
  /** Opens the stream in this process if the agent now runs here. Otherwise returns undefined. */
  readonly openHere: () => AsyncIterator<unknown> | undefined;
  /** Called once, when the stream has released its resources. */
  readonly onEnded: () => void;
  readonly onError: (error: unknown) => void;
}

export class RemoteStream<Item> implements AsyncIterator<Item> {
  readonly #host: StreamHost;
  readonly #options: RemoteStreamOptions;
  readonly #items: ItemReader;
  readonly #opening = new AbortController();
  #peer: NodeId;
  /** Once this is set, the peer may have received the message. */
  #channel: Channel | undefined;
  #pump: ItemPump | undefined;
  /** The stream that replaces this one, after the agent has moved to this node. */
  #here: AsyncIterator<Item> | undefined;
  #moves = 0;
  #over = false;
  #unlink: (() => void) | undefined;

  constructor(host: StreamHost, options: RemoteStreamOptions) {
    this.#host = host;
    this.#options = options;
    this.#peer = options.peer;
    this.#items = new ItemReader(host.limits.streamWindowBytes, host.memory.of(options.peer), (bytes) =>
      this.#send(encodeCredit(frameType.credit, bytes)),
    );
    const { signal, scope } = options.outgoing;
    this.#unlink = linkCancellation(signal, scope, () => this.#giveUp('cancelled'));
  }

  get peer(): NodeId {
    return this.#peer;
  }

  async next(): Promise<IteratorResult<Item>> {
    const { itemTimeoutMs, outgoing } = this.#options;
    const { clock } = this.#host;
    const ms = Math.min(itemTimeoutMs, outgoing.deadlineAt - clock.now());
    const timer = clock.after(ms, () => this.#giveUp('deadline'));
    try {
      const result = (await this.#items.next()) as IteratorResult<Item>;
      if (this.#here === undefined) return result;
    } finally {
      timer.cancel();
    }
    return this.#here.next();
  }

  async return(): Promise<IteratorResult<Item>> {
    this.#items.discard();
    this.#end(new Error('The reader left the stream.'));
    await this.#here?.return?.();
    return { done: true, value: undefined };
  }

  onPeerGone(reason: 'unreachable' | 'connection-lost', cause: Error): void {
    this.#fail(this.#lost(reason, cause), cause);
  }

  /** Opens the channel and sends the request. Call it once per peer. Never rejects. */
  async start(): Promise<void> {
    const { outgoing, open } = this.#options;
    const { limits, clock } = this.#host;
    try {
      const remaining = outgoing.deadlineAt - clock.now();
      const { streamWindowBytes: window, maxMessageBytes } = limits;
      const frame = encodeOpen(outgoing.agent, outgoing, remaining, window, outgoing.message, maxMessageBytes);
      const channel = await open(this.#peer, this.#opening.signal);
      if (this.#over) {
        channel.abort(new Error('It is no longer wanted.'));
        return;
      }
      this.#channel = channel;
      channel.listen({
        onFrame: (bytes) => this.#onFrame(channel, bytes),
        onClose: (error) => this.#onClose(channel, error),
      });
      channel.send(frame);
    } catch (error) {
      const own = isQuorateError(error) && ['PAYLOAD_TOO_LARGE', 'UNSUPPORTED_VALUE'].includes(error.code);
      const failure = own ? error : notDelivered(outgoing.agent, 'unreachable', this.#peer, error);
      this.#fail(failure, failure);
    }
  }

  #onFrame(channel: Channel, bytes: Uint8Array): void {
    if (this.#over || channel !== this.#channel) return;
    const frame = this.#host.reader.read(channel, bytes);
    switch (frame?.type) {
      case frameType.item:
        this.#onItem(channel, this.#items.onItem(frame));
        return;
      case frameType.end:
        this.#items.onEnd();
        this.#end();
        return;
      case frameType.failed:
        this.#onFailed(frame.error);
        return;
      case frameType.moved:
        this.#onMoved(frame.node);
        return;
      case frameType.credit:
        if (this.#pump?.onCredit(frame.credit) === false) this.#host.onMalformed(channel, 'too much credit');
        return;
      case frameType.accepted:
        this.#onAccepted(channel, frame.credit);
        return;
      default:
        this.#host.onMalformed(channel, frame ? `frame ${frame.type} has no place in a stream` : 'not a frame');
    }
  }

  #onItem(channel: Channel, refusal: ReturnType<ItemReader['onItem']>): void {
    if (refusal === 'without-credit') this.#host.onMalformed(channel, 'an item without credit');
    else if (refusal === 'overloaded') {
      const error = unknownOutcome(this.#options.outgoing.agent, 'overloaded', this.#peer);
      this.#fail(error, error);
    }
  }

  #onFailed(error: QuorateError): void {
    const { reason } = error.data as { readonly reason?: unknown };
    if (error.code === 'REJECTED' && reason === 'no-such-agent' && this.#move(undefined)) return;
    this.#fail(error);
  }

  #onMoved(hint: string): void {
    if (this.#move(hint)) return;
    this.#fail(rejected(this.#options.outgoing.agent, 'no-such-agent', { node: this.#peer }));
  }

  /** Reopens the stream at the agent's new node. This is safe only while no handler has run and no input was sent. */
  #move(hint: string | undefined): boolean {
    if (this.#pump !== undefined || this.#moves >= this.#host.limits.maxMoves) return false;
    if (this.#moveHere()) return true;
    const next = this.#options.follow(this.#peer, hint);
    if (next === undefined) return false;
    this.#moves += 1;
    this.#closeQuietly(this.#channel);
    this.#channel = undefined;
    this.#peer = next;
    void this.start();
    return true;
  }

  #moveHere(): boolean {
    try {
      this.#here = this.#options.openHere() as AsyncIterator<Item> | undefined;
    } catch (error) {
      this.#fail(error as QuorateError); // The caller has changed the message, and it is no longer valid.
      return true;
    }
    if (this.#here === undefined) return false;
    this.#items.discard();
    this.#end();
    return true;
  }

  #onAccepted(channel: Channel, credit: number): void {
    if (this.#pump !== undefined) {
      this.#host.onMalformed(channel, 'accepted twice');
      return;
    }
    const { input } = this.#options;
    this.#pump = new ItemPump(channel, this.#host);
    if (!this.#pump.onCredit(credit)) {
      this.#host.onMalformed(channel, 'too much credit');
      return;
    }
    if (input === undefined) this.#send(endFrame);
    else void this.#pumpInput(this.#pump, input);
  }

  async #pumpInput(pump: ItemPump, input: AsyncIterable<Value>): Promise<void> {
    const end = await pump.run(input);
    if (this.#over) return;
    if (end.kind === 'done') this.#send(endFrame);
    else if (end.kind === 'threw') {
      const { agent, method } = this.#options.outgoing;
      // The error is thrown in the handler's `for await`, as it would be in one process.
      const error = handlerFailed(agent, `${method} (input of the caller)`, end.error);
      this.#send(encodeFailed(error, this.#host.limits.maxMessageBytes));
    } else if (end.kind === 'stalled') this.#fail(unknownOutcome(this.#options.outgoing.agent, 'stalled', this.#peer));
  }

  #onClose(channel: Channel, error: Error | undefined): void {
    if (this.#over || channel !== this.#channel) return;
    this.#fail(this.#lost('connection-lost', error));
  }

  #lost(reason: 'unreachable' | 'connection-lost' | 'cancelled', cause?: unknown): QuorateError {
    const outcome = this.#channel === undefined ? notDelivered : unknownOutcome;
    return outcome(this.#options.outgoing.agent, reason, this.#peer, cause);
  }

  #giveUp(reason: 'deadline' | 'cancelled'): void {
    const { outgoing, itemTimeoutMs } = this.#options;
    const isSent = this.#channel !== undefined;
    const error =
      reason === 'deadline' ? noAnswer(outgoing.agent, isSent, itemTimeoutMs, this.#peer) : this.#lost(reason);
    this.#fail(error, error);
  }

  /**
   * Fails the stream. The reader still receives the buffered items first. With `abort`, the channel is reset
   * immediately.
   */
  #fail(error: QuorateError, abort?: Error): void {
    if (this.#over) return;
    this.#items.onEnd(error);
    this.#end(abort);
  }

  #end(abort?: Error): void {
    if (this.#over) return;
    this.#over = true;
    this.#items.release();
    this.#opening.abort(abort);
    this.#pump?.stop();
    this.#unlink?.();
    this.#unlink = undefined;
    if (abort !== undefined) this.#channel?.abort(abort);
    else this.#closeQuietly(this.#channel);
    this.#options.onEnded();
  }

  #closeQuietly(channel: Channel | undefined): void {
    channel?.close().catch((error: unknown) => this.#options.onError(error));
  }

  #send(frame: Uint8Array): void {
    if (this.#channel?.closed === false) this.#channel.send(frame);
  }
}

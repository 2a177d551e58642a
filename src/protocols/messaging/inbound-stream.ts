/** The callee's side of one stream. The first frame opens it, and then items flow both ways under flow control. */

import type { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { Channel } from '../../p2p/network.ts';
import type { Dispatcher } from './dispatcher.ts';
import {
  encodeCredit,
  encodeFailed,
  encodeMoved,
  endFrame,
  type Frame,
  frameType,
  type RequestFrame,
} from './frames.ts';
import { asCall, Invocation } from './invocation.ts';
import { oneItem } from './local-stream.ts';
import { handlerFailed, rejected, unknownOutcome } from './outcome.ts';
import type { PeerQuotas, Quota } from './peer-quotas.ts';
import { ItemPump, ItemReader, type StreamHost } from './stream-items.ts';

/** The services of the receiving node that a stream needs. */
export interface InboundStreamHost extends StreamHost {
  readonly self: NodeId;
  readonly dispatcher: Dispatcher;
  /** Each peer's quota of open streams. */
  readonly streams: PeerQuotas;
  /** Returns the node on which an agent runs, if that node is known and is not this one. */
  whereIs(agent: AgentId): NodeId | undefined;
  onHeard(peer: NodeId): void;
}

export class InboundStream {
  readonly channel: Channel;
  readonly #host: InboundStreamHost;
  readonly #pump: ItemPump;
  readonly #input: ItemReader;
  readonly #memory: Quota;
  readonly #onClosed: () => void;
  #run: StreamRun | undefined;
  /** The memory charged for the opening message. */
  #heldBytes = 0;
  /** Set while the stream counts against its peer's quota. */
  #quota: Quota | undefined;
  #isOver = false;

  constructor(host: InboundStreamHost, channel: Channel, onClosed: () => void) {
    this.#host = host;
    this.channel = channel;
    this.#onClosed = onClosed;
    this.#memory = host.memory.of(channel.peer);
    const { limits } = host;
    this.#pump = new ItemPump(channel, host);
    this.#input = new ItemReader(limits.streamWindowBytes, this.#memory, (bytes) =>
      this.#send(encodeCredit(frameType.credit, bytes)),
    );
    // The `open` frame has no deadline, since a large message may take long. A peer's channels are limited in number.
    channel.listen({ onFrame: (bytes) => this.#onFrame(bytes), onClose: () => this.#onClose() });
  }

  fail(error: QuorateError): void {
    this.#sendFailed(error);
    this.#close();
  }

  /** Sends the handler's items. Calls `ended` once its iterable is closed. */
  async stream(items: AsyncIterable<unknown>, ended: () => void): Promise<void> {
    const run = this.#run as StreamRun;
    const end = await asCall(run, () => this.#pump.run(items));
    if (end.kind === 'threw') this.#host.dispatcher.threw(run, end.error);
    ended();
    if (this.channel.closed) return;
    if (end.kind === 'done') this.#send(endFrame);
    else if (end.kind === 'threw') this.#sendFailed(handlerFailed(run.agent, run.method, end.error));
    else if (end.kind === 'stalled') this.#sendFailed(unknownOutcome(run.agent, 'stalled'));
    this.#close();
  }

  #onFrame(bytes: Uint8Array): void {
    const frame = this.#host.reader.read(this.channel, bytes);
    if (frame === undefined) {
      this.#malformed('not a frame');
      return;
    }
    this.#host.onHeard(this.channel.peer);
    if (this.#run === undefined) {
      if (frame.type === frameType.open) this.#onOpen(frame);
      else this.#malformed('the first frame does not open it');
      return;
    }
    switch (frame.type) {
      case frameType.item:
        this.#onItem(this.#input.onItem(frame));
        return;
      case frameType.end:
        this.#input.onEnd();
        return;
      case frameType.failed:
        this.#input.onEnd(frame.error);
        return;
      case frameType.credit:
        if (!this.#pump.onCredit(frame.credit)) this.#malformed('too much credit');
        return;
      default:
        this.#malformed(`frame ${frame.type} has no place in a stream`);
    }
  }

  #onItem(refusal: ReturnType<ItemReader['onItem']>): void {
    if (refusal === 'without-credit') this.#malformed('an item without credit');
    else if (refusal === 'overloaded') this.fail(unknownOutcome(this.#run?.agent ?? '', 'overloaded'));
  }

  #onOpen(frame: RequestFrame & { readonly credit: number } & Frame): void {
    const { dispatcher, limits } = this.#host;
    this.#run = new StreamRun(this, this.#host, frame, this.#input);
    if (!this.#pump.onCredit(frame.credit)) {
      this.#malformed('too much credit');
      return;
    }
    if (!dispatcher.has(frame.agent)) {
      const node = this.#host.whereIs(frame.agent);
      if (node === undefined) this.fail(rejected(frame.agent, 'no-such-agent', { node: this.#host.self }));
      else {
        this.#send(encodeMoved(0, node));
        this.#close();
      }
      return;
    }
    const place = this.#host.streams.of(this.channel.peer);
    if (!place.take(1)) {
      this.fail(rejected(frame.agent, 'stream-limit', { node: this.#host.self }));
      return;
    }
    this.#quota = place;
    if (!dispatcher.queues.takeMemory(this.#memory, frame, this.channel.peer)) {
      this.fail(rejected(frame.agent, 'overloaded', { node: this.#host.self }));
      return;
    }
    this.#heldBytes = frame.memoryBytes;
    this.#send(encodeCredit(frameType.accepted, limits.streamWindowBytes));
    dispatcher.submit(this.#run, true);
  }

  get memoryBytes(): number {
    return this.#heldBytes + this.#input.memoryBytes;
  }

  /** Frees the stream's memory quota, provided that the stream has closed and its handler has ended. */
  release(): void {
    const phase = this.#run?.phase ?? 'new';
    if (!this.#isOver || (phase !== 'new' && phase !== 'ended')) return;
    this.#input.release();
    this.#memory.free(this.#heldBytes);
    this.#heldBytes = 0;
  }

  #onClose(): void {
    this.#pump.stop();
    this.#releaseQuota();
    const run = this.#run;
    if (run !== undefined) {
      this.#input.onEnd(unknownOutcome(run.agent, 'connection-lost'));
      run.giveUp('cancelled');
    }
    this.#isOver = true;
    this.release();
    this.#onClosed();
  }

  #sendFailed(error: QuorateError): void {
    this.#send(encodeFailed(error, this.#host.limits.maxMessageBytes));
  }

  #send(frame: Uint8Array): void {
    if (!this.channel.closed) this.channel.send(frame);
  }

  #releaseQuota(): void {
    this.#quota?.free(1);
    this.#quota = undefined;
  }

  #close(): void {
    this.#releaseQuota();
    this.channel.close().catch((error: unknown) => this.#host.dispatcher.report(error, this.#run?.agent ?? ''));
  }

  #malformed(reason: string): void {
    this.#host.onMalformed(this.channel, reason);
  }
}

class StreamRun extends Invocation {
  readonly #stream: InboundStream;
  readonly #input: ItemReader;

  constructor(stream: InboundStream, host: InboundStreamHost, frame: RequestFrame, input: ItemReader) {
    const header = {
      method: frame.method,
      callerNode: stream.channel.peer,
      callerAgent: frame.callerAgent,
      // Streams cannot be replayed, so idempotency keys are ignored.
      idempotencyKey: undefined,
      trace: frame.trace,
      subject: frame.subject,
      beganAt: host.clock.now(),
    };
    super(host.dispatcher, frame.agent, frame.message, header.beganAt + frame.remainingMs, header);
    this.#stream = stream;
    this.#input = input;
  }

  override get takesStream(): boolean {
    return true;
  }

  override get input(): AsyncIterable<Value> {
    return this.#input;
  }

  override get memoryBytes(): number {
    return this.#stream.memoryBytes;
  }

  override dropMessage(): void {
    super.dropMessage();
    this.#stream.release();
  }

  protected override sendReply(value: unknown): void {
    this.sendStream(oneItem(value), () => undefined);
  }

  protected override sendFailure(error: QuorateError): void {
    this.#stream.fail(error);
  }

  override sendStream(items: AsyncIterable<unknown>, ended: () => void): void {
    void this.#stream.stream(items, ended);
  }
}

/** The two ends of a flow of items over a channel: a reader that grants credit, and a pump that spends it. */

import type { QuorateError } from '../../base/errors.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { Value } from '../../base/value.ts';
import { whenDrained } from '../../p2p/channels/drain-waiters.ts';
import type { Channel } from '../../p2p/network.ts';
import type { FrameReader } from './frame-reader.ts';
import { encodeItem, type Frame, itemCost } from './frames.ts';
import type { MessagingLimits } from './limits.ts';
import type { PeerQuotas, Quota } from './peer-quotas.ts';
import { ReceiveWindow, SendCredit } from './stream-flow.ts';

type ItemFrame = Omit<Extract<Frame, { type: 17 }>, 'type'>;

interface UnreadItem {
  readonly value: Value;
  readonly cost: number;
  readonly memoryBytes: number;
}

/** What both ends of a stream need from their node. */
export interface StreamHost {
  readonly limits: MessagingLimits;
  readonly clock: Clock;
  readonly reader: FrameReader;
  /** The memory quota of each peer. It counts the estimated size of decoded messages, not their size on the wire. */
  readonly memory: PeerQuotas;
  onMalformed(channel: Channel, reason: string): void;
}

const finished: IteratorResult<Value> = { done: true, value: undefined };

/** Buffers received items for the reader, in order, followed by the end of the stream or its error. */
export class ItemReader implements AsyncIterableIterator<Value> {
  readonly #window: ReceiveWindow;
  readonly #grant: (bytes: number) => void;
  #memory: Quota | undefined;
  /** Entries that have been read are set to undefined. */
  #items: (UnreadItem | undefined)[] = [];
  #first = 0;
  /** The memory of the last item read. It stays charged until the reader requests the next one. */
  #readBytes = 0;
  readonly #takers: Omit<PromiseWithResolvers<IteratorResult<Value>>, 'promise'>[] = [];
  #end: { readonly error: QuorateError | undefined } | undefined;
  /** True if the reader stopped early. The sender may not know that yet. */
  #left = false;

  constructor(windowBytes: number, memory: Quota, grant: (bytes: number) => void) {
    this.#memory = memory;
    this.#window = new ReceiveWindow(windowBytes);
    this.#grant = grant;
  }

  /**
   * Accepts an item and returns undefined, or returns why it is refused. `without-credit` also covers an item after the
   * end. Items that arrive after the reader stopped are dropped.
   */
  onItem({ value, bytes, memoryBytes }: ItemFrame): 'without-credit' | 'overloaded' | undefined {
    const cost = itemCost(bytes);
    if (this.#end !== undefined && !this.#left) return 'without-credit';
    if (!this.#window.onArrival(cost)) return 'without-credit';
    if (this.#left) return undefined;
    if (this.#memory?.take(memoryBytes) === false) return 'overloaded';
    const pending = this.#takers.shift();
    if (pending === undefined) this.#items.push({ value, cost, memoryBytes });
    else {
      pending.resolve({ done: false, value });
      this.#readBytes += memoryBytes;
      this.#taken(cost);
    }
    return undefined;
  }

  /** Marks the end of the stream. Buffered items can still be read. Later calls have no effect. */
  onEnd(error?: QuorateError): void {
    if (this.#end !== undefined) return;
    this.#end = { error };
    if (error !== undefined && this.#takers.length > 0) {
      this.#takers.shift()?.reject(error);
      this.#end = { error: undefined };
    }
    for (const pending of this.#takers.splice(0)) pending.resolve(finished);
  }

  /** Discards the unread items and ends the stream. */
  discard(): void {
    this.#left ||= this.#end === undefined;
    this.onEnd();
    this.#memory?.free(this.memoryBytes - this.#readBytes);
    this.#items = [];
    this.#first = 0;
    this.#end = { error: undefined };
  }

  /** The memory of the unread items and of the item being processed. */
  get memoryBytes(): number {
    return this.#items.reduce((sum, item) => sum + (item?.memoryBytes ?? 0), this.#readBytes);
  }

  /** Stops charging buffered items to the peer's quota, because they may be read much later or never. */
  release(): void {
    this.#memory?.free(this.memoryBytes);
    this.#memory = undefined;
  }

  next(): Promise<IteratorResult<Value>> {
    if (this.#readBytes > 0) this.#memory?.free(this.#readBytes);
    this.#readBytes = 0;
    const item = this.#items[this.#first];
    if (item !== undefined) {
      this.#items[this.#first] = undefined;
      this.#first += 1;
      this.#readBytes = item.memoryBytes;
      if (this.#first * 2 > this.#items.length + 32) {
        this.#items = this.#items.slice(this.#first);
        this.#first = 0;
      }
      this.#taken(item.cost);
      return Promise.resolve({ done: false, value: item.value });
    }
    if (this.#end !== undefined) {
      const { error } = this.#end;
      this.#end = { error: undefined };
      return error === undefined ? Promise.resolve(finished) : Promise.reject(error);
    }
    return new Promise((resolve, reject) => this.#takers.push({ resolve, reject }));
  }

  async return(): Promise<IteratorResult<Value>> {
    this.discard();
    return finished;
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<Value> {
    return this;
  }

  #taken(cost: number): void {
    const grant = this.#window.onTaken(cost);
    if (grant > 0 && this.#end === undefined) this.#grant(grant);
  }
}

export type PumpEnd =
  | { readonly kind: 'done' }
  /** The iterable threw, or an item could not be encoded. */
  | { readonly kind: 'threw'; readonly error: unknown }
  /** `stop` was called or the channel closed. */
  | { readonly kind: 'stopped' }
  /** The reader granted no credit for too long. */
  | { readonly kind: 'stalled' };

/** Sends the items of an iterable as fast as the receiver's credit allows, and always closes the iterable. */
export class ItemPump {
  readonly #channel: Channel;
  readonly #host: StreamHost;
  readonly #credit = new SendCredit();
  #wake: (() => void) | undefined;
  #stopped = false;

  constructor(channel: Channel, host: StreamHost) {
    this.#channel = channel;
    this.#host = host;
  }

  /** Adds credit. Returns false if the peer grants more than the protocol allows. */
  onCredit(bytes: number): boolean {
    if (!this.#credit.add(bytes)) return false;
    if (this.#credit.open) this.#wake?.();
    return true;
  }

  /** Stops the pump after the current item. */
  stop(): void {
    this.#stopped = true;
    this.#wake?.();
  }

  /** Sends all items, and returns how the stream ended. Never rejects. */
  async run(items: AsyncIterable<unknown>): Promise<PumpEnd> {
    try {
      const iterator = items[Symbol.asyncIterator]();
      const end = await this.#pump(iterator);
      if (end.kind !== 'done') await iterator.return?.();
      return end;
    } catch (error) {
      return this.#stopped ? { kind: 'stopped' } : { kind: 'threw', error };
    }
  }

  async #pump(iterator: AsyncIterator<unknown>): Promise<PumpEnd> {
    for (;;) {
      if (!this.#credit.open && !(await this.#creditComes())) {
        return { kind: this.#stopped || this.#channel.closed ? 'stopped' : 'stalled' };
      }
      const result = await iterator.next();
      if (this.#stopped || this.#channel.closed) return { kind: 'stopped' };
      if (result.done === true) return { kind: 'done' };
      let frame: Uint8Array;
      try {
        frame = encodeItem(result.value, this.#host.limits.maxMessageBytes);
      } catch (error) {
        await iterator.return?.();
        return { kind: 'threw', error };
      }
      this.#credit.spend(itemCost(frame.length));
      if (!this.#channel.send(frame) && !(await whenDrained(this.#channel))) return { kind: 'stopped' };
    }
  }

  /** Waits for credit. Returns false if the pump was stopped or no credit arrived in time. */
  async #creditComes(): Promise<boolean> {
    if (this.#stopped || this.#channel.closed) return false;
    const woken = Promise.withResolvers<void>();
    this.#wake = woken.resolve;
    await within(this.#host.clock, this.#host.limits.streamStallMs, woken.promise);
    return this.#credit.open && !this.#stopped;
  }
}

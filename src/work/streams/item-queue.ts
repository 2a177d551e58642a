/** The items of one writer or topic that are not stored yet. One batch is on its way at a time, which keeps the order. */

import { ignorePromise } from '../../base/catching.ts';
import type { Chain } from '../../base/chain.ts';
import { encodeLarge } from '../../base/encoding/codec.ts';
import { maxValueBytes } from '../../protocols/store/declare.ts';
import { inRun } from '../workflows/run/tenure.ts';
import { type Caller, maxBatchItems, type Outcome, type Part } from './commands.ts';
import { backlog, refusal } from './errors.ts';
import { bytesOfCaller } from './queries.ts';
import { bytesAround, type Sender } from './sender.ts';

/**
 * Items of one stream that wait to be stored. Once this is reached, `write` throws `LIMIT_EXCEEDED`.
 * @limit Streams
 */
export const maxQueueBytes = 32 << 20;
/**
 * Items of all streams of a node that wait to be stored. Once this is reached, `write` throws `LIMIT_EXCEEDED`.
 * @limit Streams
 */
export const maxQueuesBytes = 256 << 20;
/** The memory of an item, besides its bytes. */
const itemBytes = 200;
/** The header of an item in a command. */
const headerBytes = 3;

interface Pending extends PromiseWithResolvers<Outcome> {
  readonly items: Uint8Array[];
  /** The subject of the running work that has appended them. */
  readonly workOf: string | undefined;
  readonly chain: Chain | undefined;
  readonly caller: Caller | undefined;
  /** Encoded. */
  bytes: number;
  isClosed: boolean;
}

export interface QueueParts<Of extends 'write' | 'append'> {
  readonly sender: Sender;
  /** Shared by the queues of a node. */
  readonly backlog: { bytes: number };
  readonly verb: Of;
  readonly part: Omit<Part<Of>, 'items'> & { readonly name: string };
  /** Called when nothing waits any more. After a failure, all that waited was rejected with it. */
  onEmpty(failure: { readonly error: unknown } | undefined): void;
}

export class ItemQueue<Of extends 'write' | 'append'> {
  readonly #parts: QueueParts<Of>;
  #batches: Pending[] = [];
  #bytes = 0;
  /** For a writer: the last entry that it has stored, if the validators tell. Its next part must follow that. */
  follows: { readonly after: number } | undefined;

  constructor(parts: QueueParts<Of>) {
    this.#parts = parts;
  }

  /** The memory of what waits. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Resolves when all that waits now is stored. */
  get stored(): Promise<unknown> | undefined {
    return this.#batches.at(-1)?.promise;
  }

  /** Returns the batch that the item has joined. Throws if it is not taken. */
  push(value: unknown, workOf?: string, chain?: Chain, caller?: Caller): Pick<Pending, 'promise' | 'items'> {
    const { backlog: all, part } = this.#parts;
    if (this.#bytes > maxQueueBytes) throw backlog(part.name, this.#bytes);
    if (all.bytes > maxQueuesBytes) throw backlog(part.name, all.bytes);
    const item = encodeLarge(`An item of the stream '${part.name}'`, value);
    const tenure = inRun.getStore()?.tenure;
    if (tenure !== undefined) tenure.streamed++;
    const bytes = item.length + headerBytes;
    let batch = this.#batches.at(-1);
    const isFirst = batch === undefined;
    const isOfOtherWork =
      batch?.workOf !== workOf || batch?.chain?.askedBy !== chain?.askedBy || `${batch?.caller}` !== `${caller}`;
    if (batch === undefined || batch.isClosed || isOfOtherWork || batch.bytes + bytes > maxValueBytes) {
      batch = { ...Promise.withResolvers<Outcome>(), items: [], workOf, chain, caller, bytes: 0, isClosed: false };
      ignorePromise(batch.promise);
      this.#batches.push(batch);
    }
    batch.isClosed = batch.items.push(item) === maxBatchItems;
    batch.bytes += bytes;
    this.#count(bytes + itemBytes);
    if (isFirst) this.#send(batch);
    return batch;
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    this.#parts.backlog.bytes += bytes;
  }

  #send(batch: Pending): void {
    const { sender, verb, part } = this.#parts;
    const subject = batch.workOf ?? (part as Partial<Part<'append'>>).subject;
    const around = bytesAround(part.name) + (subject === undefined ? 0 : 24 + Buffer.byteLength(subject));
    const ofWork = batch.workOf !== undefined && { subject, hasBegun: true };
    const { chain, caller } = batch;
    const chainBytes = chain === undefined ? 0 : 96 + Buffer.byteLength(chain.origin + chain.askedBy);
    const waiting = {
      get bytes(): number {
        return around + chainBytes + bytesOfCaller(caller) + batch.bytes;
      },
      take: (): Part<Of> => {
        batch.isClosed = true;
        return {
          ...part,
          ...this.follows,
          ...ofWork,
          ...(chain && { chain }),
          ...(caller && { caller }),
          items: batch.items,
        } as unknown as Part<Of>;
      },
      resolve: (outcome: Outcome): void =>
        typeof outcome === 'string' ? this.#fail(refusal(part.name, outcome)) : this.#onStored(batch, outcome),
      reject: (error: unknown): void => this.#fail(error),
    };
    sender.add(verb, waiting, batch.bytes > maxValueBytes + headerBytes);
  }

  #onStored(batch: Pending, outcome: Outcome): void {
    if (this.#parts.verb === 'write' && Array.isArray(outcome)) this.follows = { after: outcome[1] };
    this.#batches.shift();
    this.#count(-batch.bytes - batch.items.length * itemBytes);
    batch.resolve(outcome);
    const [next] = this.#batches;
    if (next === undefined) this.#parts.onEmpty(undefined);
    else this.#send(next);
  }

  /** Later items must not be stored behind a gap. */
  #fail(error: unknown): void {
    for (const batch of this.#batches) batch.reject(error);
    this.#batches = [];
    this.#count(-this.#bytes);
    this.#parts.onEmpty({ error });
  }
}

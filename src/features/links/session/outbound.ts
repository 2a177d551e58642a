/**
 * Sends the requests and replies of a session. Of a large one it sends an outline, then the chunks that the peer lacks,
 * and then the rest. The peer can ask only for chunks of an open outline, so it cannot read anything by its hash.
 */
import { MalformedFrame } from '../../../base/encoding/payload-reader.ts';
import { inSlices, type WorkClock } from '../../../base/runtime/slices.ts';
import { numbersIn } from '../chunks/bitmap.ts';
import { type CutSpan, type Outline, outlineOf, smallBytes } from '../chunks/outline.ts';
import { type Frame, type FrameOf, transferOf } from './frames.ts';
import type { Outgoing, Sender, Sending } from './sender.ts';

export interface SendOptions {
  readonly inOrder?: boolean | undefined;
  /** Only the chunks are sent. The sending is done when the peer has them. */
  readonly isPreload?: boolean | undefined;
}

interface Transfer {
  readonly spans: readonly CutSpan[];
  readonly onTaken: () => void;
  /** True while the chunks of a `want` are being sent. */
  isBusy: boolean;
}

/** Many sessions send the same bytes, when all sites mirror one file. */
const outlines = new WeakMap<Uint8Array, Promise<Outline>>();

export class Outbound {
  /** Set when the peer has said that it takes outlines. */
  canResume = false;
  readonly #clock: WorkClock;
  readonly #sender: Sender;
  readonly #onError: (error: unknown) => void;
  readonly #transfers = new Map<number, Transfer>();
  /** Resolves when all ordered values so far are in their lane. */
  #ordered: Promise<void> | undefined;

  constructor(clock: WorkClock, sender: Sender, onError: (error: unknown) => void) {
    this.#clock = clock;
    this.#sender = sender;
    this.#onError = onError;
  }

  sendNow(frame: Frame): void {
    this.#sender.sendNow(frame);
  }

  send(value: Outgoing, { inOrder, isPreload }: SendOptions = {}): Sending {
    const isLarge = this.canResume && value.type !== 'error' && value.bytes.length > smallBytes;
    const before = inOrder ? this.#ordered : undefined;
    if (!isLarge && before === undefined) return this.#sender.send(value, inOrder);

    const withdrawn = new AbortController();
    const done = Promise.withResolvers<void>();
    let sending: Sending | undefined;
    const enqueue = async (): Promise<void> => {
      await before;
      const rest = isLarge ? await this.#sendChunks(value, withdrawn.signal) : value;
      if (!isPreload && !withdrawn.signal.aborted) sending = this.#sender.send(rest, inOrder);
      if (this.#ordered === queued) this.#ordered = undefined;
      done.resolve(sending?.done);
    };
    const queued: Promise<void> = enqueue().catch(this.#onError);
    if (inOrder) this.#ordered = queued;
    return {
      done: done.promise,
      withdraw: () => {
        withdrawn.abort();
        done.resolve();
        return sending?.withdraw() ?? true;
      },
    };
  }

  onTaken(transfer: number): void {
    this.#transfers.get(transfer)?.onTaken();
  }

  onWant({ transfer, span: index, first, skip, following }: FrameOf<'want'>): void {
    const open = this.#transfers.get(transfer);
    if (open === undefined) return;
    const span = open.spans[index];
    const position = span?.positions.get(first);
    if (span === undefined || position === undefined) throw new MalformedFrame('a request for an unknown chunk');
    if (open.isBusy) throw new MalformedFrame('a request for chunks before the last was answered');
    open.isBusy = true;
    const offsets = numbersIn(Uint8Array.from(following));
    const chunks = offsets.map((offset) => span.chunk(span.order[position + 1 + offset] ?? ''));
    let left = span.chunk(first)?.subarray(skip);
    this.#sender.stream((room) => {
      if (left === undefined || this.#transfers.get(transfer) !== open) return undefined;
      const bytes = left.subarray(0, room);
      const isLast = bytes.length === left.length;
      left = isLast ? chunks.next().value : left.subarray(room);
      open.isBusy = left !== undefined;
      return { type: 'piece', transfer, isLast, bytes };
    });
  }

  /** Resolves with what is left to send, once the peer has all chunks or the value is withdrawn. */
  async #sendChunks(value: Outgoing, withdrawn: AbortSignal): Promise<Outgoing> {
    const { type, id, bytes } = value;
    const { spans, rest } = await outlines.getOrInsertComputed(bytes, () => inSlices(this.#clock, outlineOf(bytes)));
    if (spans.length === 0 || withdrawn.aborted) return value;
    const transfer = transferOf(type, id);
    await new Promise<void>((onTaken) => {
      withdrawn.addEventListener('abort', () => onTaken());
      this.#transfers.set(transfer, { spans, onTaken, isBusy: false });
      this.sendNow({ type: 'outline', transfer, isItem: type === 'item', length: bytes.length, spans });
    });
    this.#transfers.delete(transfer);
    return { type: 'rest', id: transfer, bytes: rest };
  }
}

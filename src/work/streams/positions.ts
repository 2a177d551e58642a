/**
 * Loops with a stored position. An election for each name lets one loop in the mesh read at a time. A loop that loses
 * its term campaigns again, and goes on from what is stored then.
 */
import { hash } from 'node:crypto';
import { Alarm } from '../../base/runtime/alarm.ts';
import { pause } from '../../base/runtime/clock.ts';
import { Deadline, firstOf } from '../../base/runtime/waiting.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import type { Grant } from '../../protocols/coordination/primitives/locks/locks.ts';
import { maxNameLength } from '../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { isExpected, isRetryable } from '../../protocols/store/store.ts';
import type { Part } from './commands.ts';
import { gone, refusal, silent } from './errors.ts';
import { type Offset, parseOffset } from './offsets.ts';
import { Reading, type ReadingParts } from './reading.ts';
import type { Sender } from './sender.ts';
import type { ReadStreamOptions, StreamEntry, StreamInfo } from './streams.ts';

/** A position is stored this long after it has moved. */
const storeMs = 100;
const retryMs = 250;

export interface NamedParts extends ReadingParts {
  readonly sender: Sender;
  readonly coordination: Pick<Coordination, 'election'>;
  /** The positions of this node's loops, which are stored when it stops. */
  readonly positions: Set<Position>;
  info(options: OrderingOptions): Promise<StreamInfo | undefined>;
}

type Holder = Pick<Part<'advance'>, 'name' | 'reader' | 'token'>;

export class Position {
  readonly #parts: NamedParts;
  readonly #alarm: Alarm;
  readonly #reader: Holder;
  #offset: Offset;
  #storing: Promise<void> | undefined;
  #stored: number | undefined;

  constructor(parts: NamedParts, reader: Holder, offset: Offset) {
    this.#parts = parts;
    this.#reader = reader;
    this.#offset = offset;
    this.#alarm = new Alarm(parts.store.clock, () => void this.flush());
    parts.positions.add(this);
  }

  /** Rejects if the stream can have no more readers. */
  async store(): Promise<void> {
    const { id, position, stamp } = this.#offset;
    const part = { ...this.#reader, id, position, ...(stamp !== undefined && { stamp }) };
    const outcome = await this.#parts.sender.send('advance', part, Buffer.byteLength(part.reader) + part.id.length);
    if (outcome === 'readers') throw refusal(part.name, outcome);
    // If the stream is gone or another loop has taken over, this one will notice.
    this.#stored = part.position;
  }

  move(offset: Offset): void {
    this.#offset = offset;
    this.#alarm.setBy(this.#parts.store.clock.now() + storeMs);
  }

  /** Never rejects: a position that is not stored only makes the next loop repeat entries. */
  async flush(): Promise<void> {
    const { store, positions } = this.#parts;
    while (this.#storing !== undefined) await this.#storing;
    if (this.#stored === undefined || this.#stored === this.#offset.position) return;
    this.#storing = this.store().catch((error: unknown) => {
      if (isRetryable(error) && positions.has(this)) this.move(this.#offset);
      if (!isExpected(error)) store.onError(error, 'storing the position of a reader');
    });
    await this.#storing;
    this.#storing = undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.flush();
    this.#parts.positions.delete(this);
    this.#alarm.cancel();
  }
}

function electionOf(stream: string, reader: string): string {
  const name = `quorate/streams/${JSON.stringify([stream, reader])}`;
  return name.length <= maxNameLength ? name : `quorate/streams/${hash('sha256', name)}`;
}

async function campaign(parts: NamedParts, reader: string, timeoutMs: number | undefined, over: AbortSignal) {
  const { coordination, name, store } = parts;
  using late =
    timeoutMs === undefined ? undefined : new Deadline(store.clock, timeoutMs, () => silent(name, timeoutMs));
  return await coordination.election(electionOf(name, reader)).campaign({ signal: firstOf(over, late?.signal) });
}

export async function* readAs<T>(
  parts: NamedParts,
  reader: string,
  options: ReadStreamOptions,
  over: AbortSignal,
): AsyncGenerator<StreamEntry<T>, void> {
  let { after } = options;
  /** The stream that an earlier term has read. */
  let id: string | undefined;
  for (;;) {
    let leadership: Grant | undefined;
    try {
      leadership = await campaign(parts, reader, options.timeoutMs, over);
      const signal = firstOf(over, leadership.signal);
      const info = await parts.info({ signal });
      if (id !== undefined && id !== (info && parseOffset(info.lastOffset).id)) throw gone(parts.name);
      const stored = info?.readers.find(({ name }) => name === reader);
      using reading = new Reading<T>(parts, { ...options, after: after ?? stored?.offset }, signal);
      const offset = await reading.begin();
      if (id !== undefined && id !== offset?.id) throw gone(parts.name);
      if (offset === undefined) return;
      id = offset.id;
      await using position = new Position(parts, { name: parts.name, reader, token: leadership.token }, offset);
      await position.store();
      after = undefined;
      for (let entry = await reading.next(); entry !== undefined; entry = await reading.next()) {
        leadership.assertHeld();
        yield entry;
        position.move(reading.offset);
      }
      position.move(reading.offset);
      return;
    } catch (error) {
      const isLost = leadership?.held === false;
      const retryUnsent = options.live !== false && options.timeoutMs === undefined;
      if (over.aborted || !(isLost || (retryUnsent && isRetryable(error)))) throw error;
    } finally {
      await leadership?.release();
    }
    parts.store.client.assertRunning();
    await pause(parts.store.clock, retryMs, over);
  }
}

/** Fetches the large values that rows refer to. */
import * as v from 'valibot';
import { maxLargeValueBytes, type ValueReference } from '../../../base/encoding/value-reference.ts';
import { QuorateError, stopped } from '../../../base/errors.ts';
import { Backoff } from '../../../base/runtime/backoff.ts';
import { type Clock, pause, type Rng } from '../../../base/runtime/clock.ts';
import type { Answer } from '../machine/context.ts';
import type { OrderingOptions } from '../options.ts';
import { assemble, type FetchChunks } from '../values/tree-walk.ts';
import { parseReply, unwrap } from './answers.ts';
import type { Ordering, Sent } from './ordering.ts';
import { type Transfer, Transfers } from './transfers.ts';

/** The bytes that are loaded at once. A value counts as at least `leastBytes`, which also limits their number. */
const maxLoadingBytes = 96 << 20;
const leastBytes = 1 << 20;

const knownSchema = v.tuple([v.boolean()]);

export interface LoaderParts {
  readonly ordering: Pick<Ordering, 'values'>;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly query: (query: Sent, options: OrderingOptions) => Promise<Answer>;
}

export class ValueLoader {
  readonly #parts: LoaderParts;
  readonly #transfers: Transfers;

  constructor(parts: LoaderParts) {
    this.#parts = parts;
    this.#transfers = new Transfers(parts.clock, maxLoadingBytes);
  }

  async load(value: ValueReference, stallMs: number, signal: AbortSignal | undefined): Promise<Uint8Array> {
    if (value.bytes > maxLargeValueBytes) throw malformed(value);
    const limits = { stallMs, signal, stalled: () => unavailable(value, stallMs) };
    const loaded = await this.#transfers.run(Math.max(leastBytes, value.bytes), limits, (transfer) =>
      assemble(value, this.#insisting(value, stallMs, transfer)),
    );
    if (typeof loaded === 'string') throw malformed(value);
    return loaded;
  }

  stop(): void {
    this.#transfers.stop(stopped());
  }

  /** Returns a fetch that gets every chunk, or rejects. */
  #insisting(value: ValueReference, timeoutMs: number, { signal, onProgress }: Transfer): FetchChunks {
    const { ordering, clock, rng, query } = this.#parts;
    const fetch = ordering.values.fetcher(signal, { value, onProgress });
    return async (hashes, onChunk) => {
      const left = new Set(hashes);
      const backoff = new Backoff(rng, 50, 1_000);
      for (;;) {
        await fetch([...left], (hash, chunk) => {
          left.delete(hash);
          onProgress();
          onChunk(hash, chunk);
        });
        if (left.size === 0) return;
        const answer = await query({ kind: 'values.known', values: [value] }, { signal, timeoutMs });
        if (!parseReply(knownSchema, unwrap(answer))[0]) throw released(value);
        await pause(clock, backoff.next(), signal);
      }
    };
  }
}

const released = (value: ValueReference): QuorateError =>
  new QuorateError('NOT_FOUND', 'This value was replaced or deleted while it was being read. Read it again.', {
    ...value,
    reason: 'value-released',
  });

const unavailable = (value: ValueReference, ms: number): QuorateError =>
  new QuorateError(
    'NO_QUORUM',
    `No validator has supplied the rest of a value of ${value.bytes} bytes for ${ms} ms: those that have it are not reachable. Try again; 'quorate doctor' says which are down or lack values.`,
    { ...value, reason: 'value-unavailable' },
  );

const malformed = (value: ValueReference): QuorateError =>
  new QuorateError(
    'UNSUPPORTED_VALUE',
    'This value cannot be read: its writer stored chunks that do not form a value. Replace or delete it.',
    { ...value, reason: 'value-malformed' },
  );

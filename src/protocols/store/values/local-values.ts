/** The large values of a single process, in memory. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { pause } from '../../../base/runtime/clock.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { type Hash, MemoryChunkStore } from '../../../storage/chunk-store.ts';
import type { MachineValues } from '../machine/row-store.ts';
import type { UploadOptions, ValueCarrier } from './carrier.ts';
import type { CutValue } from './chunk-tree.ts';
import { type FetchChunks, localFirst } from './tree-walk.ts';
import { ValueReplicator } from './value-replicator.ts';

/** Short, because released values take memory, and no reader is far away. Milliseconds. */
const graceMs = 1_000;

export interface LocalValuesParts extends Pick<Runtime, 'clock' | 'onError'> {
  readonly self: NodeId;
  readonly values: MachineValues;
}

export class LocalValues implements ValueCarrier {
  readonly epoch = 0;
  readonly store = new MemoryChunkStore();
  readonly #parts: LocalValuesParts;
  readonly #replicator: ValueReplicator;
  readonly #uploads = new Map<UploadOptions, CutValue>();

  constructor(parts: LocalValuesParts) {
    const { values, clock, onError } = parts;
    this.#parts = parts;
    this.#replicator = new ValueReplicator({
      store: this.store,
      values,
      clock,
      graceMs,
      known: async (asked) => asked.map((value) => values.stateOf(value) !== undefined),
      supply: (_first, signal) => ({
        fetch: localFirst(this.#parts.clock, (hash) => this.#uploaded(hash), undefined, signal),
        isExhausted: () => true,
      }),
      isStateWhole: () => true,
      onDamage: () => undefined,
      onFailed: (error) => onError(error, 'keeping large values'),
    });
  }

  async upload(value: CutValue, options: UploadOptions): Promise<void> {
    const { self, clock } = this.#parts;
    if (!(await options.reserved)) return;
    this.#uploads.set(options, value);
    try {
      while ((await this.#replicator.keep(value.reference, self)) !== 'whole') {
        options.onUnknown();
        await pause(clock, 1, options.signal);
      }
    } finally {
      this.#uploads.delete(options);
    }
  }

  fetcher(signal: AbortSignal): FetchChunks {
    return localFirst(this.#parts.clock, (hash) => this.#replicator.chunk(hash), undefined, signal);
  }

  stop(): void {
    this.#replicator.stop();
  }

  #uploaded(hash: Hash): Uint8Array | undefined {
    for (const [{ onProgress }, value] of this.#uploads) {
      const chunk = value.chunk(hash);
      if (chunk === undefined) continue;
      onProgress();
      return chunk;
    }
    return undefined;
  }
}

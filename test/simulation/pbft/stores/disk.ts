/** The stores of one simulated node, on a disk that is slow, loses what was not flushed, fills up and decays. */
import { QuorateError } from '../../../../src/base/errors.ts';
import type { Clock, Rng } from '../../../../src/base/runtime/clock.ts';
import type { StoreFiles, StoreName } from '../../../../src/protocols/store/group/state/stores.ts';
import { type ChunkStore, isHash, MemoryChunkStore } from '../../../../src/storage/chunk-store.ts';
import type { PageBudget } from '../../../../src/storage/tree/page-budget.ts';
import { unusable } from '../../../../src/storage/whole-file.ts';
import { type Changes, WriteBehindStore } from '../../../../src/storage/write-behind.ts';

export const damages = ['changed page', 'lost page', 'lost file', 'corrupt file'] as const;

export class FaultyDisk implements StoreFiles {
  /** What survives a crash. */
  readonly files = { rows: new MemoryChunkStore(), values: new MemoryChunkStore() };
  isFull = false;
  pageBudget: PageBudget | undefined;
  /** The clock of the node's current process. Its timers end with it. */
  clock!: Clock;
  /** Called before and after each write. A crash in it loses the write, or only its acknowledgement. */
  onWrite: (isDone: boolean) => 'crashed' | undefined = () => undefined;
  readonly #rng: Rng;
  readonly #maxWriteMs: number;
  #isCorrupt = false;

  constructor(rng: Rng, maxWriteMs: number) {
    this.#rng = rng;
    this.#maxWriteMs = maxWriteMs;
  }

  async openStore(_: unknown, name: StoreName): Promise<ChunkStore> {
    const { clock } = this;
    const file = (): MemoryChunkStore => {
      if (name !== 'rows' || !this.#isCorrupt) return this.files[name];
      throw new QuorateError('DATA_DIR_UNUSABLE', 'The file is damaged.', { path: 'rows.db', reason: 'damaged' });
    };
    const { files } = this;
    file();
    return new WriteBehindStore({
      get: (chunk) => file().get(chunk),
      has: (chunk) => file().has(chunk),
      names: (after, limit) => file().names(after, limit),
      get bytes() {
        return files[name].bytes;
      },
      close: async () => undefined,
      write: (changes) => this.#write(clock, this.files[name], changes),
    });
  }

  async removeStore(_: unknown, name: StoreName): Promise<void> {
    this.files[name] = new MemoryChunkStore();
    if (name === 'rows') this.#isCorrupt = false;
  }

  async salvageValues(): Promise<void> {
    const { values } = this.files;
    for (const name of values.names('', Number.POSITIVE_INFINITY)) if (!isHash(name)) values.delete(name);
  }

  damage(kind: (typeof damages)[number]): void {
    const { rows } = this.files;
    if (kind === 'corrupt file') this.#isCorrupt = true;
    for (const name of rows.names('', Number.POSITIVE_INFINITY)) {
      if (kind === 'lost file' || (kind === 'lost page' && this.#rng.below(4) === 0)) rows.delete(name);
      if (kind !== 'changed page' || this.#rng.below(4) > 0) continue;
      const bytes = Uint8Array.from(rows.get(name) as Uint8Array);
      const at = this.#rng.below(bytes.length);
      bytes[at] = (bytes[at] as number) ^ 1;
      rows.put(name, bytes);
    }
  }

  #write(clock: Clock, file: MemoryChunkStore, changes: Changes): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    clock.after(this.#rng.float() * this.#maxWriteMs, () => {
      if (this.isFull) return reject(unusable('rows.db', Object.assign(new Error('full'), { code: 'ENOSPC' })));
      if (this.onWrite(false) === 'crashed') return;
      for (const [name, bytes] of changes) {
        if (bytes === undefined) file.delete(name);
        else file.put(name, bytes);
      }
      if (this.onWrite(true) !== 'crashed') resolve();
    });
    return promise;
  }
}

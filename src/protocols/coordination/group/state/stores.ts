/** The stores of one seat. A candidate fills them, and its validator goes on with them. */
import { QuorateError } from '../../../../base/errors.ts';
import type { Clock } from '../../../../base/runtime/clock.ts';
import { type ChunkStore, type Hash, hashOf, isDamage } from '../../../../storage/chunk-store.ts';
import type { GroupDefinition } from '../definition.ts';

const names = ['rows', 'values'] as const;
export type StoreName = (typeof names)[number];
export type Stores = Readonly<Record<StoreName, ChunkStore>>;

export interface StoreFiles {
  /** Opens a store beside the group's log. It is in memory if the log is. */
  openStore(definition: GroupDefinition, name: StoreName): Promise<ChunkStore>;
  /** Deletes a store that is closed. */
  removeStore(definition: GroupDefinition, name: StoreName): Promise<void>;
}

const lost = 'state-lost';

/** Calls must not overlap. */
export class SeatStores {
  /** When a peer last asked for a page, on the monotonic clock. */
  servedAt = Number.NEGATIVE_INFINITY;
  readonly #files: StoreFiles;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #open = new Map<StoreName, ChunkStore>();

  constructor(files: StoreFiles, clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
    this.#files = files;
  }

  /** Returns the stores, and reopens one that has failed. If `hasPeers`, a damaged file is replaced by an empty one. */
  async open(definition: GroupDefinition, hasPeers: boolean): Promise<Stores> {
    const one = async (name: StoreName): Promise<ChunkStore> => {
      try {
        return await this.#working(definition, name);
      } catch (error) {
        if (!isDamage(error)) throw error;
        if (!hasPeers) throw beyondRepair(error);
        await this.#files.removeStore(definition, name);
        return this.#working(definition, name);
      }
    };
    return { rows: await one('rows'), values: await one('values') };
  }

  get bytes(): number {
    return this.#open.values().reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Returns a page for a peer. A failed store has none; its validator reports the failure. */
  page(hash: Hash): Uint8Array | undefined {
    this.servedAt = this.#clock.now();
    try {
      const page = this.#open.get('rows')?.get(hash);
      // A damaged page would make this node look like a liar.
      return page !== undefined && hashOf(page) === hash ? page : undefined;
    } catch (error) {
      if (error instanceof QuorateError) return undefined;
      throw error;
    }
  }

  async close(): Promise<void> {
    const stores = [...this.#open.values()];
    this.#open.clear();
    // A failure to flush loses nothing: no record of the log refers to what was still queued.
    await Promise.allSettled(stores.map((store) => store.close()));
  }

  async #working(definition: GroupDefinition, name: StoreName): Promise<ChunkStore> {
    const known = this.#open.get(name);
    try {
      await known?.flush();
      if (known !== undefined) return known;
    } catch (error) {
      this.#open.delete(name);
      await known?.close();
      if (isDamage(error)) throw error;
    }
    const store = await this.#files.openStore(definition, name);
    this.#open.set(name, store);
    return store;
  }
}

/** Returns the damage to a store that caused this error, unless it is beyond repair. */
export function damageIn(error: unknown): QuorateError | undefined {
  if (!(error instanceof Error) || (error instanceof QuorateError && error.data['reason'] === lost)) return undefined;
  return damageIn(error.cause) ?? (isDamage(error) ? (error as QuorateError) : undefined);
}

export function beyondRepair(cause: unknown): QuorateError {
  const path = damageIn(cause)?.data['path'] ?? 'rows.db, beside its log,';
  return new QuorateError(
    'DATA_DIR_UNUSABLE',
    `The agreed state of this validator is incomplete: ${path} is missing or damaged, and there is no other validator to copy it from. Put the file back as it was when this validator last ran, or start again from a backup with 'quorate recover'.`,
    { reason: lost },
    { cause },
  );
}

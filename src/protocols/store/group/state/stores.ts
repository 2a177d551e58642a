/** The stores of this process's validator. A candidate fills them, and its validator goes on with them. */

import { attempt } from '../../../../base/catching.ts';
import { isError, QuorateError } from '../../../../base/errors.ts';
import type { Clock } from '../../../../base/runtime/clock.ts';
import { type ChunkStore, type Hash, hashOf, isDamage } from '../../../../storage/chunk-store.ts';
import type { PageBudget } from '../../../../storage/tree/page-budget.ts';
import { requireCounts } from '../../values/counted-chunks.ts';
import type { GroupDefinition } from '../definition.ts';

const names = ['rows', 'values'] as const;
export type StoreName = (typeof names)[number];
export type Stores = Readonly<Record<StoreName, ChunkStore>>;

export interface StoreFiles {
  /** The memory for the pages of rows. Without it, their buffers are small, and the same on every machine. */
  readonly pageBudget?: PageBudget | undefined;
  /** Opens a store beside the group's log. It is in memory if the log is. */
  openStore(definition: GroupDefinition, name: StoreName): Promise<ChunkStore>;
  /** Deletes a store that is closed. */
  removeStore(definition: GroupDefinition, name: StoreName): Promise<void>;
  /** Replaces the closed store of values by one with the chunks that can be read. May keep the damaged file beside it. */
  readonly salvageValues?: ((definition: GroupDefinition, keepsDamaged: boolean) => Promise<void>) | undefined;
}

const lost = 'state-lost';

/** Calls must not overlap. */
export class ValidatorStores {
  /** When a peer last asked for a page, on the monotonic clock. */
  servedAt = Number.NEGATIVE_INFINITY;
  /** When damage was last found in a store, on the wall clock. */
  damagedAt: number | undefined;
  readonly #files: StoreFiles;
  readonly #clock: Pick<Clock, 'now' | 'wallNow'>;
  readonly #open = new Map<StoreName, ChunkStore>();
  readonly #everOpened = new Set<StoreName>();

  constructor(files: StoreFiles, clock: Pick<Clock, 'now' | 'wallNow'>) {
    this.#clock = clock;
    this.#files = files;
  }

  /** Returns the stores, and reopens one that has failed. A damaged file is replaced, if that can help. */
  async open(definition: GroupDefinition, hasPeers: boolean): Promise<Stores> {
    const one = async (name: StoreName): Promise<ChunkStore> => {
      try {
        return await this.#working(definition, name);
      } catch (error) {
        if (!isDamage(error)) throw error;
        this.noteDamage();
        const isSalvaged = name === 'values' && (await this.#salvage(definition, hasPeers));
        if (!isSalvaged && !hasPeers) throw beyondRepair(error);
        if (!isSalvaged) await this.#files.removeStore(definition, name);
        return this.#working(definition, name);
      }
    };
    return { rows: await one('rows'), values: await one('values') };
  }

  noteDamage(): void {
    this.damagedAt = this.#clock.wallNow();
  }

  get bytes(): number {
    return this.#open.values().reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Returns a page for a peer. A failed store has none; its validator reports the failure. */
  page(hash: Hash): Uint8Array | undefined {
    this.servedAt = this.#clock.now();
    const page = attempt(() => this.#open.get('rows')?.get(hash), QuorateError);
    // A damaged page would make this node look like a liar.
    return page !== undefined && hashOf(page) === hash ? page : undefined;
  }

  async close(): Promise<void> {
    const stores = [...this.#open.values()];
    this.#open.clear();
    // biome-ignore lint/plugin/no-swallowed-errors: the log refers to nothing that was still queued.
    await Promise.allSettled(stores.map((store) => store.close()));
  }

  /** Keeps the sound chunks, of which this disk may have the last copy. Returns false if it could not. */
  async #salvage(definition: GroupDefinition, hasPeers: boolean): Promise<boolean> {
    // If the only copy cannot even be opened, its operator may have a better one.
    if (this.#files.salvageValues === undefined || !(hasPeers || this.#everOpened.has('values'))) return false;
    try {
      await this.#files.salvageValues(definition, !hasPeers);
      return true;
    } catch (error) {
      if (hasPeers) return false; // There may be no room for a second file.
      throw error;
    }
  }

  async #working(definition: GroupDefinition, name: StoreName): Promise<ChunkStore> {
    const known = this.#open.get(name);
    const store = known ?? (await this.#files.openStore(definition, name));
    this.#open.set(name, store);
    this.#everOpened.add(name);
    try {
      await store.flush();
      if (name === 'values') requireCounts(store);
      return store;
    } catch (error) {
      this.#open.delete(name);
      await store.close();
      if (known === undefined || isDamage(error)) throw error;
      return this.#working(definition, name);
    }
  }
}

/** Returns the damage to a store that caused this error, unless it is beyond repair. */
export function damageIn(error: unknown): QuorateError | undefined {
  if (!isError(error) || (error instanceof QuorateError && error.data['reason'] === lost)) return undefined;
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

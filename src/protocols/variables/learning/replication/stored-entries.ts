/**
 * Keeps a mergeable state in some entries of an ordered map. Every node may save it, by compare-and-set. A node waits a
 * random time after each save that it sees, so the number of commits does not grow with the number of nodes.
 */

import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import { inSlices, type Sliced } from '../../../../base/runtime/slices.ts';
import type { Value } from '../../../../base/value.ts';
import type { MapChange, StrongMap } from '../../../coordination/primitives/atoms/atoms.ts';
import { isExpected } from '../../../store/store.ts';

/** How long a read or a save waits for the validators. Learning goes on without them. */
export const validatorsWaitMs = 2_000;
/** The whole mesh saves a busy variable once in one to two times this. */
const saveMs = 3_000;
/** Nodes that stop together get in each other's way. */
const savesAtStop = 3;

export type Write = readonly [key: string, value: Value];

export interface StoredState {
  readonly variable: string;
  readonly map: StrongMap<Value>;
  /** Selects the state's entries. */
  readonly range: { readonly prefix: string; readonly limit: number };
  /** Takes an entry, which is undefined if it was deleted. Any member can write the map. */
  take(key: string, value: Value): void;
  needsSave(): boolean;
  /** Does most of the work of `writes` in short steps. */
  prepare?(): Sliced<void>;
  /** Yields the entries of one save. Each is stored and taken before the next is asked for. */
  writes(): Iterable<Write>;
  /** Called once, when all entries have been read. */
  onRead?(): void;
}

export class StoredEntries {
  /** Resolves when the entries are read, or the validators have not answered. The read is then repeated. */
  readonly loaded: Promise<void>;
  readonly #tools: Runtime;
  readonly #state: StoredState;
  readonly #versions = new Map<string, number>();
  readonly #saving: Alarm;
  #saveFrom = 0;
  #running: Promise<boolean> | undefined;
  #hasRead = false;
  #hasReportedFailure = false;
  #hasStopped = false;

  constructor(tools: Runtime, state: StoredState) {
    this.#tools = tools;
    this.#state = state;
    this.#saving = new Alarm(tools.clock, () => this.#save());
    this.loaded = this.#read().catch((error: unknown) => {
      this.#onFailure(error);
      this.saveLater();
    });
  }

  /** Returns the map's version of an entry, or 0 if there is none. */
  versionOf(key: string): number {
    return this.#versions.get(key) ?? 0;
  }

  /** Schedules the save of this node's own change. After a pause, it begins at once. */
  saveSoon(): void {
    if (!this.#hasStopped) this.#saving.setBy(this.#saveFrom);
  }

  /** Schedules the save of another node's change, in case that node does not save it. */
  saveLater(): void {
    if (this.#saving.at === Number.POSITIVE_INFINITY && this.#isDue) this.#saving.set(this.#nextSaveAt());
  }

  onChange({ key, version, deleted, value }: MapChange<Value>): void {
    if (version > this.versionOf(key)) this.#take(key, deleted ? 0 : version, value);
  }

  /** Saves what is left, if the validators answer. */
  async stop(): Promise<void> {
    for (let left = savesAtStop; left > 0 && this.#state.needsSave(); left--) {
      if (!(await this.#save())) break;
    }
    this.#hasStopped = true;
    this.#saving.cancel();
  }

  get #isDue(): boolean {
    return !this.#hasStopped && (!this.#hasRead || this.#state.needsSave());
  }

  #nextSaveAt(): number {
    return this.#tools.clock.now() + saveMs * (1 + this.#tools.rng.float());
  }

  #restartWait(): void {
    this.#saveFrom = this.#nextSaveAt();
    this.#saving.cancel();
    if (this.#isDue) this.saveSoon();
  }

  #take(key: string, version: number, value: Value): void {
    if (this.#hasStopped) return;
    this.#versions.set(key, version);
    this.#state.take(key, value);
    this.#restartWait();
  }

  async #read(): Promise<void> {
    const { map, range } = this.#state;
    for await (const { key, version, value } of map.entries({ ...range, timeoutMs: validatorsWaitMs })) {
      if (version > this.versionOf(key)) this.#take(key, version, value);
    }
    if (this.#hasRead || this.#hasStopped) return;
    this.#hasRead = true;
    this.#state.onRead?.();
  }

  /** Resolves with whether the validators have answered. */
  #save(): Promise<boolean> {
    this.#running ??= this.#write()
      .then(
        () => true,
        (error: unknown) => {
          this.#onFailure(error);
          return false;
        },
      )
      .finally(() => {
        this.#running = undefined;
        this.#restartWait();
      });
    return this.#running;
  }

  async #write(): Promise<void> {
    if (!this.#hasRead) await this.#read();
    if (this.#state.prepare !== undefined) await inSlices(this.#tools.clock, this.#state.prepare());
    for (const [key, value] of this.#state.writes()) {
      if (this.#hasStopped) return;
      // Nothing is awaited between making the value and reading the version that it builds on.
      const expected = this.versionOf(key);
      const swap = await this.#state.map.compareAndSet(key, expected, value, { timeoutMs: validatorsWaitMs });
      this.#hasReportedFailure = false;
      // The entry was deleted, or the validators were restored from a backup.
      const hasGoneBack = swap.version < expected;
      if (hasGoneBack || swap.version > this.versionOf(key))
        this.#take(key, swap.version, swap.ok ? value : swap.value);
      if (!swap.ok) return;
    }
  }

  #onFailure(error: unknown): void {
    if (isExpected(error) || this.#hasReportedFailure) return;
    this.#hasReportedFailure = true;
    this.#tools.onError(error, `storing the trials of variable '${this.#state.variable}'`);
  }
}

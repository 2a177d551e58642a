/**
 * Keeps a validator's large values in step with its machine: stores uploads, fetches what it lacks, and deletes what
 * was released. Agreement never waits for any of this.
 *
 * It follows the machine's changes, and remembers a bounded number of them. Whatever that misses (a restart, a state
 * transfer, an overflow, a failed fetch) is found by a sweep, which compares the machine with the disk. A
 * scrub finds damaged chunks, and a sweep fetches those too.
 */

import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import { stopped } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { inSlices, type Sliced } from '../../../base/runtime/slices.ts';
import { untilAborted, within } from '../../../base/runtime/waiting.ts';
import type { ChunkStore, Hash } from '../../../storage/chunk-store.ts';
import type { KnownValue, MachineValues } from '../machine/row-store.ts';
import { keyOf } from './carrier.ts';
import { listEntries } from './chunk-tree.ts';
import { ColdMarks } from './cold-marks.ts';
import { ColdValues } from './cold-values.ts';
import { slowedWhile } from './intake.ts';
import { holderOf, holdsWhole, type ReleasedParts, ReleasedValues } from './released-values.ts';
import { type Flaw, localFirst, type Supply } from './tree-walk.ts';
import type { ValueArchive } from './value-archive.ts';
import { type Round, scrubForEver } from './value-scrub.ts';
import { type Hold, pagesOf, ValueStore } from './value-store.ts';

/** How long an upload waits for this replica to execute its reservation, and the archive for an upload, in milliseconds. */
const lagMs = 1_000;
/** The most newly used values that wait to be checked, and the most that are fetched at once. */
const maxRecent = 10_000;
const maxFetches = 32;
const pageValues = 32;
/** The pause before a sweep that tries again, in milliseconds. It is longer if sweeps cost much. */
const firstRetryMs = 500;
const lastRetryMs = 30_000;

export type { Supply };

export interface ValueReplicatorParts extends Pick<ReleasedParts, 'clock' | 'graceMs' | 'known'> {
  readonly store: ChunkStore;
  readonly values: MachineValues;
  readonly archive?: ValueArchive | undefined;
  /** Asks `first`, if given, and then the validators. */
  readonly supply: (first: NodeId | undefined, signal: AbortSignal) => Supply;
  /** False while the rows are being repaired. `values` then knows none. */
  readonly isStateWhole: () => boolean;
  /** Called for each chunk that is found damaged. */
  readonly onDamage: () => void;
  /** Called once, if the disk fails. The replicator has then stopped. */
  readonly onFailed: (error: unknown) => void;
}

export type Kept = 'whole' | 'unknown' | Flaw;
/** `lost`: no validator has it, or it is malformed. `unavailable`: only the archive may, and its store fails. */
type Fetched = 'done' | 'lost' | 'unavailable' | 'failed';

export class ValueReplicator {
  /** Undefined without an archive. */
  readonly cold: ColdValues | undefined;
  readonly #marks: ColdMarks;
  readonly #parts: ValueReplicatorParts;
  readonly #store: ValueStore;
  readonly #released: ReleasedValues;
  readonly #alarm: Alarm;
  readonly #stopping = new AbortController();
  readonly #unlisten: () => void;
  readonly #reservations = new Map<string, PromiseWithResolvers<void>>();
  /** The latest upload in progress of each value. */
  readonly #uploads = new Map<string, Promise<unknown>>();
  readonly #recent = new Map<string, ValueReference>();
  #fetchers = 0;
  #missing = 0;
  /** What no validator had in the last sweep. */
  #lost = 0;
  /** True once a sweep has left nothing that could be fetched. */
  #isSettled = false;
  #isScrubbing = false;
  #isSweeping = false;
  /** When the next sweep is due. */
  #sweepAt = Number.POSITIVE_INFINITY;
  #retryMs = firstRetryMs;
  /** Those who wait for a sweep that begins after now, and leaves nothing that could be fetched. */
  #waiting: (() => void)[] = [];

  constructor(parts: ValueReplicatorParts) {
    const { clock, values, archive } = parts;
    const { signal } = this.#stopping;
    this.#parts = parts;
    this.#store = new ValueStore(parts.store, clock, () => {
      parts.onDamage();
      this.#sweepIn(firstRetryMs);
    });
    this.#marks = new ColdMarks(parts.store);
    const common = { ...parts, store: this.#store, marks: this.#marks, signal, onError: this.#fail };
    this.#released = new ReleasedValues(common);
    this.#alarm = new Alarm(clock, () => this.#sweep().catch(this.#fail));
    this.cold =
      archive &&
      new ColdValues({
        ...common,
        archive,
        peers: () => parts.supply(undefined, signal),
        fill: async (value, fetch) => (await this.#fill(value, { fetch })) === 'whole',
        onChanged: () => this.#sweepIn(0),
      });
    this.#unlisten = values.listen((change) => this.#onChange(change));
  }

  /** The number of used values that this disk lacks, and of damaged chunks. Uploads and cold values do not count. */
  get missing(): number {
    return this.#missing + this.#store.damaged.size;
  }

  /** How many of those no other validator has either. */
  get lost(): number {
    return Math.min(this.#lost, this.missing);
  }

  /** The size of the used values that are only in the archive. */
  get coldBytes(): number {
    return (this.cold && this.#read(() => this.#marks.totals.bytes)) ?? 0;
  }

  /** The number of values that went cold, if this validator now has no archive. */
  get stranded(): number {
    return (!this.cold && this.#read(() => this.#marks.totals.count)) || 0;
  }

  isCold(value: ValueReference): boolean {
    return this.#read(() => this.#marks.has(value)) === true;
  }

  get isOutrun(): boolean {
    return this.#parts.archive?.isOutrun === true;
  }

  /** Reads from this disk, and then from the other validators. It counts as no use, and wakes nothing cold. */
  source(signal: AbortSignal): Supply {
    const { fetch, isExhausted } = this.#parts.supply(undefined, signal);
    const own = (hash: Hash): Uint8Array | undefined => this.#read(() => this.#store.chunk(hash));
    // A block is one step. Otherwise none could be sent until all that take turns with it are read.
    const read = localFirst(this.#parts.clock, own, fetch, signal, listEntries.most);
    // A quorum may have been faster than this validator, which would now fetch the value twice.
    const afterUpload: Supply['fetch'] = async (hashes, onChunk) => {
      const [, upload] = this.#uploads.entries().find(([key]) => key.startsWith(`${hashes[0]} `)) ?? [];
      if (upload !== undefined) await within(this.#parts.clock, lagMs, upload);
      return read(hashes, onChunk);
    };
    return { fetch: afterUpload, isExhausted };
  }

  /** Call it at the start, and whenever the machine's state was replaced. */
  onReplaced(): void {
    this.#isSettled = false;
    this.#sweepIn(0);
    if (this.#isScrubbing) return;
    this.#isScrubbing = true;
    scrubForEver(this.#parts.clock, () => this.#scrubRound(), this.#stopping.signal).catch(this.#fail);
  }

  /** Returns one round of reading all that is on disk. `complete` then waits for the repairs. */
  check(): Round {
    return this.#store.check();
  }

  /** The first round keeps all rescued chunks, because the replica may not have replayed its log yet. */
  #scrubRound(): Round {
    const wasSettled = this.#isSettled;
    return this.#store.check(() => wasSettled && this.#isSettled);
  }

  /** Returns a chunk if it is here and sound. Its value counts as used. */
  chunk(hash: Hash): Uint8Array | undefined {
    this.cold?.onRead(hash);
    return this.#read(() => this.#store.chunk(hash));
  }

  #read<T>(read: () => T): T | undefined {
    if (this.#stopping.signal.aborted) return undefined;
    try {
      return read();
    } catch (error) {
      this.#fail(error);
      return undefined;
    }
  }

  /** Stores a reserved or used value, from `staged` and its uploader. `whole` means that it is on disk. Never rejects. */
  async keep(value: ValueReference, from: NodeId, staged?: ReadonlyMap<Hash, Uint8Array>): Promise<Kept> {
    const key = keyOf(value);
    const { signal } = this.#stopping;
    const { values, supply, clock } = this.#parts;
    const isOutrun = (): boolean => this.isOutrun && values.stateOf(value) === 'reserved';
    const rest = slowedWhile(isOutrun, supply(from, signal).fetch, clock, signal);
    const fetch = localFirst(this.#parts.clock, (hash) => staged?.get(hash), rest, signal, listEntries.most);
    const upload = this.#whenKnown(value)
      .then((isKnown) => (isKnown ? this.#fill(value, { fetch }) : ('unknown' as const)))
      .catch((error: unknown): Kept => {
        this.#fail(error);
        return 'incomplete';
      });
    this.#uploads.set(key, upload);
    const outcome = await upload;
    if (this.#uploads.get(key) === upload) this.#uploads.delete(key);
    return outcome;
  }

  /** Resolves once every value that is in use now is on this disk, or is released, or is on no validator's. */
  complete(): Promise<void> {
    if (this.#stopping.signal.aborted) return Promise.reject(this.#stopping.signal.reason);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#waiting.push(resolve);
    this.#sweepIn(0);
    return untilAborted(promise, this.#stopping.signal);
  }

  /** Afterwards the store is not used any more. */
  stop(): void {
    this.#stopping.abort(stopped());
    this.#alarm.cancel();
    this.#unlisten();
    for (const { resolve } of this.#reservations.values()) resolve();
  }

  readonly #fail = (error: unknown): void => {
    if (this.#stopping.signal.aborted) return;
    this.stop();
    this.#parts.onFailed(error);
  };

  /** Runs inside the machine, so it must not read or throw. */
  #onChange({ state, ...value }: KnownValue<'reserved' | 'used' | 'released'>): void {
    const key = keyOf(value);
    if (state === 'released') {
      this.#recent.delete(key);
      this.cold?.onReleased(value);
      if (!this.#released.add(value)) this.#sweepIn(this.#parts.graceMs);
      else if (this.#missing > 0) this.#sweepIn(this.#retryMs);
      return;
    }
    this.#released.remove(value);
    this.#reservations.get(key)?.resolve();
    if (state === 'reserved') return;
    if (this.#recent.size >= maxRecent) this.#sweepIn(0);
    else this.#recent.set(key, value);
    if (this.#fetchers < maxFetches) this.#fetchRecent().catch(this.#fail);
  }

  async #whenKnown(value: ValueReference): Promise<boolean> {
    const { values, clock } = this.#parts;
    this.#stopping.signal.throwIfAborted();
    if (values.stateOf(value) !== undefined) return true;
    const key = keyOf(value);
    const reserved = this.#reservations.get(key) ?? Promise.withResolvers<void>();
    this.#reservations.set(key, reserved);
    await within(clock, lagMs, reserved.promise);
    this.#reservations.delete(key);
    this.#stopping.signal.throwIfAborted();
    return values.stateOf(value) !== undefined;
  }

  async #fill(value: ValueReference, { fetch }: Pick<Supply, 'fetch'>): Promise<Kept> {
    const { signal } = this.#stopping;
    signal.throwIfAborted();
    if (this.#parts.values.stateOf(value) === undefined) return 'unknown';
    this.#released.remove(value);
    this.#store.hold(value, holderOf(value));
    using _ = this.cold?.filling(value);
    const outcome = await this.#store.fill(value, fetch, signal);
    if (outcome === 'whole' && !signal.aborted) this.#marks.set(value, false);
    if (outcome !== 'malformed') return outcome;
    // Its lists might keep the chunks of other values, far beyond the size that the quota has counted.
    this.#store.release(value.hash, holderOf(value));
    await this.#store.collect(signal);
    return outcome;
  }

  async #fetchRecent(): Promise<void> {
    this.#fetchers += 1;
    await Promise.resolve(); // Leaves the machine.
    for (const [key, value] of this.#recent) {
      this.#recent.delete(key);
      if ((await this.#fetch(value)) === 'done') continue;
      this.#missing += 1;
      this.#sweepIn(this.#retryMs);
    }
    this.#fetchers -= 1;
  }

  async #fetch(value: ValueReference): Promise<Fetched> {
    const { signal } = this.#stopping;
    await this.#uploads.get(keyOf(value));
    signal.throwIfAborted();
    if (this.cold?.includes(value)) return 'done';
    if (holdsWhole(this.#store, value)) {
      this.cold?.onFound(value);
      return 'done';
    }
    const supply = this.#parts.supply(undefined, signal);
    const outcome = await this.#fill(value, supply);
    signal.throwIfAborted();
    if (outcome === 'whole' || this.#parts.values.stateOf(value) !== 'used') return 'done';
    if (outcome === 'malformed') return 'lost';
    const rescued = await this.cold?.rescue(value);
    if (rescued === 'whole') return 'done';
    if (!supply.isExhausted()) return 'failed';
    if (rescued === 'unavailable') return rescued;
    // A replica that has restarted, or lags, still uses values that the group has replaced and deleted since.
    const [isNeeded] = (await this.#parts.known([{ hash: value.hash, bytes: value.bytes }], signal)) ?? [];
    if (isNeeded === undefined) return 'failed';
    return isNeeded ? 'lost' : 'done';
  }

  #sweepIn(ms: number): void {
    this.#sweepAt = Math.min(this.#sweepAt, this.#parts.clock.now() + ms);
    if (!this.#isSweeping && !this.#stopping.signal.aborted) this.#alarm.set(this.#sweepAt);
  }

  async #sweep(): Promise<void> {
    const { clock, store, supply } = this.#parts;
    const { signal } = this.#stopping;
    const waiting = this.#waiting.splice(0);
    this.#isSweeping = true;
    this.#sweepAt = Number.POSITIVE_INFINITY;
    await this.cold?.sort();
    const began = clock.now();
    await this.#store.collect(signal);
    await inSlices(this.#parts.clock, this.#store.dropDamagedOrphans(), signal);
    const holds = pagesOf<Hold>({ after: (last, limit) => this.#store.held(last, limit) }, pageValues);
    await inSlices(clock, this.#findReleased(holds), signal);
    await inSlices(clock, this.#findReleased(pagesOf(this.#marks, pageValues)), signal);
    this.#missing = await inSlices(this.#parts.clock, this.#countMissing(), signal);
    const costMs = clock.now() - began;
    const [repairs, asked] = [supply(undefined, signal), [...this.#store.damaged]];
    await this.#store.repair(repairs.fetch, signal);
    await this.cold?.repair();
    const lostChunks = repairs.isExhausted() ? asked.filter((hash) => this.#store.damaged.has(hash)).length : 0;
    const { lost, failed } = this.#missing === 0 ? { lost: 0, failed: 0 } : await this.#fetchMissing();
    const isFetched = failed === 0;
    signal.throwIfAborted();
    await store.flush();
    this.#lost = lostChunks + (isFetched ? lost : 0);
    this.#isSettled = isFetched && this.#parts.isStateWhole();
    if (isFetched && this.#store.damaged.size <= lostChunks) for (const resolve of waiting) resolve();
    else this.#waiting.push(...waiting);
    this.#isSweeping = false;
    const isDone = isFetched && this.missing === 0;
    this.#retryMs = isDone ? firstRetryMs : Math.min(lastRetryMs, 2 * this.#retryMs);
    const restMs = this.#waiting.length > 0 ? firstRetryMs : this.#retryMs;
    this.#sweepIn(isDone ? Number.POSITIVE_INFINITY : Math.max(restMs, 10 * costMs));
  }

  *#findReleased(pages: Iterable<readonly ValueReference[]>): Sliced<void> {
    for (const holds of pages) {
      for (const hold of holds) {
        if (this.#parts.values.stateOf(hold) !== undefined || this.#released.add(hold)) continue;
        this.#sweepIn(this.#parts.graceMs);
        return;
      }
      yield;
    }
  }

  *#countMissing(): Sliced<number> {
    let missing = 0;
    for (const page of this.#lacking()) {
      missing += page.length;
      // A backup tells by the holds which values it lacks.
      for (const value of page) {
        this.#store.hold(value, holderOf(value));
        // Only an archive can contradict a mark.
        if (this.cold) this.#marks.set(value, false);
      }
      yield;
    }
    return missing;
  }

  /** Yields the used values that are neither whole here nor cold, a page of the machine's values at a time. */
  *#lacking(): Generator<ValueReference[], void> {
    for (const page of pagesOf(this.#parts.values, pageValues)) {
      yield page.filter(
        (value) => value.state === 'used' && !this.cold?.includes(value) && !holdsWhole(this.#store, value),
      );
    }
  }

  async #fetchMissing(): Promise<Record<Fetched, number>> {
    const pages = this.#lacking();
    const found: ValueReference[] = [];
    function* next(): Sliced<ValueReference | undefined> {
      while (found.length === 0) {
        const page = pages.next();
        if (page.done === true) break;
        found.push(...page.value);
        yield;
      }
      return found.shift();
    }
    const take = (): Promise<ValueReference | undefined> => inSlices(this.#parts.clock, next(), this.#stopping.signal);
    const left = { done: 0, lost: 0, unavailable: 0, failed: 0 };
    const work = async (): Promise<void> => {
      for (let value = await take(); value !== undefined; value = await take()) {
        const outcome = await this.#fetch(value);
        left[outcome] += 1;
        if (outcome === 'done') this.#missing = Math.max(0, this.#missing - 1);
      }
    };
    await Promise.all(Array.from({ length: maxFetches }, work));
    this.#missing = left.lost + left.unavailable + left.failed;
    return left;
  }
}

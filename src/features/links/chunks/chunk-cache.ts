/**
 * Keeps the large values that peers are sending from one connection to the next: in memory, and on a `Shelf` if they
 * take longer than a moment.
 *
 * Intuition. If new values evicted half-received ones, a crowd of slow sites would finish none. So a transfer reserves
 * room for all its values before it fetches a byte, and otherwise waits.
 *
 * Invariant. A transfer sees only chunks that its own peer has sent. So a hash tells a peer nothing about the store, or
 * about other peers.
 */
import { attempt } from '../../../base/catching.ts';
import { MalformedFrame } from '../../../base/encoding/payload-reader.ts';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { Cap, Fill } from '../../../base/reporting/caps.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { Condition } from '../../../base/runtime/condition.ts';
import { inSlices, type Sliced } from '../../../base/runtime/slices.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import { keyOfValue } from '../../../protocols/store/store.ts';
import { sizeOf } from './outline.ts';
import { type Fragment, PartialValue } from './partial-value.ts';
import type { Owner, Presence, Shelf } from './shelf.ts';

/**
 * Large values that a node is receiving over all its links. Further ones wait at their senders.
 * @limit Links
 */
const maxArrivingBytes = 256 * 2 ** 20;
/**
 * Large values that a node is receiving over one link. None counts as more than half of this. Further ones wait.
 * @limit Links
 */
const maxArrivingBytesPerPeer = 32 * 2 ** 20;
/** How long memory keeps an interrupted value. For one that is not on disk, only the time with a link counts. */
const keepInterruptedMs = 3_600_000;
/** Each peer has this much beyond the limits, so that a modest value never waits for the files of others. */
const reserveBytes = 2 ** 20;
/** A value without progress for this long gives way to those that wait. */
const stalledMs = 120_000;
/** A refused request comes again, and the next edition of a value shares most of its chunks. */
const keepUsedMs = 300_000;
const sweepMs = 30_000;
/** What has arrived goes to the disk after this time, unless its value is complete by then. */
const saveAfterMs = 2_000;
/** A transfer looks for its chunks in so many of the peer's latest values. */
const maxRelatives = 8;

const arrivingCap: Cap = {
  what: 'large values that are arriving over links',
  most: maxArrivingBytes,
  unit: 'bytes',
  advice: 'Further ones wait at their senders. Let more nodes accept links, or send fewer files at once.',
};

interface Entry {
  readonly owner: Owner;
  readonly value: PartialValue;
  readonly bytes: number;
  /** Shared by the values of the transfer that has used this one last. */
  use: Use;
}

interface Use {
  /** A `spare` value has been delivered, so it is the first to be evicted. */
  state: 'arriving' | 'interrupted' | 'spare';
  activeAt: number;
  expiresAt: number;
  onEvicted?: (() => void) | undefined;
}

/** The sole use of some values by one transfer. */
export interface Reservation {
  /** One for each reference. */
  readonly values: readonly PartialValue[];
  /** Looks for a chunk in the peer's other values. */
  borrow(hash: string): Uint8Array | undefined;
  onProgress(): void;
  release(state: 'interrupted' | 'spare'): void;
  /** Shortens the time for which the values are kept. */
  onUsed(): void;
}

/** The cache, as the session with one peer uses it. */
export interface PeerChunks {
  reserve(references: readonly ValueReference[], signal: AbortSignal, onEvicted: () => void): Promise<Reservation>;
  /** Adds what the peer has sent of a value to other nodes of this mesh. */
  gather(value: PartialValue, signal: AbortSignal): Promise<void>;
}

export interface CacheParts {
  readonly clock: Clock;
  /** Undefined if the node has no disk. */
  readonly shelf?: Shelf | undefined;
  readonly presenceOf: (peer: string) => Presence;
}

export class ChunkCache {
  readonly #clock: Clock;
  readonly #shelf: Shelf | undefined;
  readonly #presenceOf: CacheParts['presenceOf'];
  readonly #owners = new Map<string, Map<string, Entry>>();
  /** The oldest first. */
  readonly #entries = new Set<Entry>();
  /** The entries that may have grown since they were saved. */
  readonly #unsaved = new Set<Entry>();
  readonly #changed = new Condition();
  readonly #sweeping: Alarm;
  readonly #saving: Alarm;
  #bytes = 0;
  #hasStopped = false;

  constructor({ clock, shelf, presenceOf }: CacheParts) {
    this.#clock = clock;
    this.#shelf = shelf;
    this.#presenceOf = presenceOf;
    this.#sweeping = new Alarm(clock, () => this.#sweep());
    this.#saving = new Alarm(clock, () => this.#save());
    // An earlier process may have left values of peers that are gone by now.
    if (shelf !== undefined) this.#sweepSoon();
  }

  get fill(): Fill {
    return { ...arrivingCap, used: sizeOf([...this.#entries].filter((entry) => !this.#mayEvict(entry))) };
  }

  async reserve(
    owner: Owner,
    ...[references, signal, onEvicted]: Parameters<PeerChunks['reserve']>
  ): Promise<Reservation> {
    await this.#shelf?.open();
    for (;;) {
      for (const reference of references) this.#shelf?.want(owner.id, reference);
      if (this.#makeRoom(owner.id, references)) break;
      await untilAborted(this.#changed.wait(), signal);
    }
    const now = this.#clock.now();
    const use: Use = { state: 'arriving', activeAt: now, expiresAt: now + keepInterruptedMs, onEvicted };
    const relatives = this.#entriesOf(owner.id)
      .slice(-maxRelatives)
      .map(({ value }) => keyOfValue(value.reference));
    const borrowFromDisk = this.#shelf?.lender(owner.id, maxRelatives);
    const absent = references.filter((reference) => this.#find(owner.id, reference) === undefined);
    const entries = references.map((reference) => this.#take(owner, reference, use));
    for (const entry of new Set(entries.filter(({ value }) => absent.includes(value.reference)))) {
      await inSlices(this.#clock, this.#restore(entry));
    }
    const keepFor = (ms: number): void => {
      use.activeAt = this.#clock.now();
      use.expiresAt = use.activeAt + ms;
    };
    return {
      values: entries.map(({ value }) => value),
      borrow: (hash) =>
        relatives.map((key) => this.#owners.get(owner.id)?.get(key)?.value.chunk(hash)).find(Boolean) ??
        borrowFromDisk?.(hash),
      onProgress: () => {
        keepFor(keepInterruptedMs);
        this.#saveSoon(entries);
      },
      release: (state) => {
        use.state = state;
        use.onEvicted = undefined;
        if (state === 'interrupted') this.#saveSoon(entries);
        else for (const reference of references) this.#shelf?.drop(owner.id, reference);
        this.#changed.notify();
      },
      onUsed: () => keepFor(keepUsedMs),
    };
  }

  /** Returns the keys of the values of which this node has something. */
  async keysOf(owner: string): Promise<string[]> {
    await this.#shelf?.open();
    return [...new Set([...(this.#owners.get(owner)?.keys() ?? []), ...(this.#shelf?.keysOf(owner) ?? [])])];
  }

  /** Yields what this node has of a value that another node goes on with, and then gives that value up. */
  async *handOver(owner: string, reference: ValueReference): AsyncGenerator<Fragment, void> {
    await this.#shelf?.open();
    const entry = this.#find(owner, reference);
    yield* entry?.value.fragments() ?? this.#shelf?.fragmentsOf(owner, reference) ?? [];
    this.#shelf?.drop(owner, reference);
    if (entry?.use.state !== 'interrupted') return;
    const now = this.#clock.now();
    entry.use = { state: 'spare', activeAt: now, expiresAt: now + keepUsedMs };
    this.#changed.notify();
  }

  /** Resolves when what has arrived is on disk. */
  async stop(): Promise<void> {
    this.#hasStopped = true;
    this.#sweeping.cancel();
    this.#saving.cancel();
    if (this.#unsaved.size > 0) await this.#save();
    this.#owners.clear();
    this.#entries.clear();
    this.#unsaved.clear();
    this.#bytes = 0;
    await this.#shelf?.close();
  }

  #find(owner: string, reference: ValueReference): Entry | undefined {
    return this.#owners.get(owner)?.get(keyOfValue(reference));
  }

  #entriesOf(owner: string): Entry[] {
    return [...(this.#owners.get(owner)?.values() ?? [])];
  }

  #take(owner: Owner, reference: ValueReference, use: Use): Entry {
    const { bytes } = reference;
    const entry = this.#find(owner.id, reference) ?? { owner, value: new PartialValue(reference), bytes, use };
    entry.use = use;
    if (!this.#entries.delete(entry)) this.#bytes += bytes;
    this.#entries.add(entry);
    this.#owners.getOrInsertComputed(owner.id, () => new Map()).set(keyOfValue(reference), entry);
    this.#sweepSoon();
    return entry;
  }

  *#restore({ owner, value }: Entry): Sliced<void> {
    for (const fragment of this.#shelf?.fragmentsOf(owner.id, value.reference) ?? []) {
      // The peer sends a damaged chunk again.
      attempt(() => value.merge(fragment), MalformedFrame);
      yield;
    }
  }

  #saveSoon(entries: readonly Entry[]): void {
    if (this.#shelf === undefined || this.#hasStopped) return;
    for (const entry of entries) if (this.#entries.has(entry)) this.#unsaved.add(entry);
    this.#saving.setBy(this.#clock.now() + saveAfterMs);
  }

  async #save(): Promise<void> {
    await this.#shelf?.save(() => {
      const unfinished = [...this.#unsaved].filter(({ use }) => use.state !== 'spare');
      this.#unsaved.clear();
      return unfinished.map(({ owner, value }) => [owner, value]);
    });
  }

  /** A transfer of any size passes while a limit is not reached, or smaller ones could starve it. */
  #makeRoom(owner: string, references: readonly ValueReference[]): boolean {
    const known = references.map((reference) => this.#find(owner, reference));
    if (known.some((entry) => entry?.use.state === 'arriving')) return false;
    const needed = sizeOf(references.filter((_, index) => known[index] === undefined));
    while (needed > 0) {
      const own = this.#entriesOf(owner);
      const counted = own.reduce((sum, { bytes }) => sum + Math.min(bytes, maxArrivingBytesPerPeer / 2), 0);
      const isPeerFull = counted >= maxArrivingBytesPerPeer;
      if (!isPeerFull && this.#bytes < maxArrivingBytes) break;
      const among = isPeerFull ? own : this.#entries;
      const oldest = (holds: (entry: Entry) => boolean): Entry | undefined =>
        among.values().find((entry) => holds(entry) && !known.includes(entry));
      const victim = oldest(({ use }) => use.state === 'spare') ?? oldest((entry) => this.#mayEvict(entry));
      if (victim === undefined)
        return needed + sizeOf(own.filter(({ bytes }) => bytes <= reserveBytes)) <= reserveBytes;
      this.#evict(victim);
    }
    return true;
  }

  #mayEvict({ use }: Entry): boolean {
    return use.state === 'spare' || this.#clock.now() >= use.activeAt + stalledMs;
  }

  #evict(entry: Entry): void {
    const own = this.#owners.get(entry.owner.id) as Map<string, Entry>;
    own.delete(keyOfValue(entry.value.reference));
    if (own.size === 0) this.#owners.delete(entry.owner.id);
    this.#entries.delete(entry);
    this.#unsaved.delete(entry);
    this.#bytes -= entry.bytes;
    entry.use.onEvicted?.();
  }

  #sweepSoon(): void {
    if (!this.#hasStopped) this.#sweeping.setBy(this.#clock.now() + sweepMs);
  }

  async #sweep(): Promise<void> {
    const now = this.#clock.now();
    const shelf = this.#shelf;
    for (const entry of this.#entries) {
      const { owner, value, use } = entry;
      const presence = this.#presenceOf(owner.peer);
      if (use.state === 'arriving') shelf?.want(owner.id, value.reference);
      const isOnlyCopy = use.state === 'interrupted' && presence === 'apart' && !shelf?.holds(owner.id, value);
      if (isOnlyCopy) use.expiresAt = now + keepInterruptedMs;
      if (presence === 'gone' || now >= use.expiresAt) this.#evict(entry);
    }
    this.#changed.notify();
    if (this.#entries.size > 0 || shelf?.isEmpty === false) this.#sweepSoon();
    if (shelf?.isEmpty === false) await shelf.sweep(sweepMs, this.#presenceOf);
  }
}

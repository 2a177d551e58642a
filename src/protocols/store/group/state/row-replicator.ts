/**
 * Ties the tree of rows to the replica's checkpoints: flushes their pages, copies them from peers, and lets the
 * collector delete those that no checkpoint needs. A snapshot's reference is the tree's root.
 */
import { whenSettled } from '../../../../base/catching.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import { type Clock, pause } from '../../../../base/runtime/clock.ts';
import type { ChunkExchange } from '../../../../p2p/chunks/chunk-exchange.ts';
import type { Hash } from '../../../../storage/chunk-store.ts';
import type { PageBudget } from '../../../../storage/tree/page-budget.ts';
import { PageCollector } from '../../../../storage/tree/page-collector.ts';
import type { RowTree } from '../../../../storage/tree/row-tree.ts';
import { TreeCopier } from '../../../../storage/tree/tree-copier.ts';
import type { CheckpointStore } from '../../../pbft/driver/checkpoint-store.ts';
import type { Referenced } from '../../../pbft/effects.ts';
import { beyondRepair } from './stores.ts';

export interface RowReplicatorParts {
  readonly tree: RowTree;
  /** Sizes the buffers of the tree while the replica runs. */
  readonly pageBudget: PageBudget | undefined;
  readonly clock: Clock;
  readonly pages: Pick<ChunkExchange, 'fetch'>;
  /** When a peer last asked for a page, on the monotonic clock. */
  readonly servedAt: () => number;
  /** False if this is the only validator. */
  readonly hasPeers: boolean;
  /** True if a page was found damaged. All are then checked before any is used. */
  readonly isSuspect: boolean;
  /** Roots that an earlier replica of this process has left whole in the store. */
  readonly inherited: readonly Hash[];
  /** Called if work in the background fails. */
  readonly onFailed: (error: unknown) => void;
}

/** While more bytes than this are queued, execution and copying wait for the disk. */
const maxQueuedBytes = 16 << 20;
/** The pages that are requested together, and how many such requests run at once. */
const fetchPages = 256;
const fetchers = 2;
/** The delay before peers that supplied nothing are asked again. */
const retryMs = 500;
/** How long a former stable root stays, for peers that are about to copy it, and while they do. */
const lingerMs = 2_000;
const servedLingerMs = 15_000;
const maxLingering = 16;
/** Deleting costs a sync, so it waits this long for further checkpoints. */
const gatherMs = 500;
/** A restarted replica has this long to resume a copy, before the copied pages count as garbage. */
const firstScrubMs = 10_000;

interface Held {
  readonly seq: number;
  readonly root: Hash;
  /** When a later checkpoint became stable. */
  replacedAt?: number;
}

export class RowReplicator implements CheckpointStore {
  readonly #parts: RowReplicatorParts;
  readonly #collector: PageCollector;
  readonly #collecting: Alarm;
  readonly #scrubbing: Alarm;
  /** The roots that are whole in the store, and must stay so. */
  #held: Held[];
  /** The copy in progress, which lasts over all attempts to reach the group. No page is deleted meanwhile. */
  #copy: { readonly copier: TreeCopier; seq: number } | undefined;
  #pinned: Hash | undefined;
  #isDamaged = false;
  #isSuspect: boolean;
  #isRunning = false;

  constructor(parts: RowReplicatorParts) {
    this.#parts = parts;
    const { tree, clock } = parts;
    this.#held = parts.inherited.map((root) => ({ seq: 0, root }));
    this.#isSuspect = parts.isSuspect;
    this.#collector = new PageCollector(tree, () => (this.#isPaused ? undefined : [...this.wholeRoots, this.#pinned]));
    this.#collecting = new Alarm(clock, () => this.#inBackground(() => this.#collect()));
    this.#scrubbing = new Alarm(clock, () => this.#inBackground(() => this.#scrub()));
  }

  /** Call it after the replica has started, and so has named all its checkpoints. */
  start(): void {
    this.#isRunning = true;
    this.#parts.pageBudget?.add(this.#parts.tree);
    this.#scrubbing.set(this.#parts.clock.now() + firstScrubMs);
  }

  stop(): void {
    this.#isRunning = false;
    this.#parts.pageBudget?.remove(this.#parts.tree);
    this.#collecting.cancel();
    this.#scrubbing.cancel();
  }

  get wholeRoots(): Hash[] {
    return this.#held.map(({ root }) => root);
  }

  /** Keeps one of the whole roots, until the next call. */
  pin(root: Hash | undefined): void {
    if (this.#pinned !== undefined && this.#isRunning) this.#collecting.setBy(this.#parts.clock.now() + gatherMs);
    this.#pinned = root;
  }

  /** The bytes of the copy that is under way. */
  get copiedBytes(): number {
    return this.#copy?.copier.copied.bytes ?? 0;
  }

  /** The number of pages that only checkpoints still refer to. */
  get deadPages(): number {
    return this.#collector.deadPages;
  }

  /** Reads every page of the live tree, and yields about the bytes of each step. Throws at a damaged one. */
  check(): Generator<number, void> {
    return this.#collector.check();
  }

  isIntact(root: Hash): boolean {
    const { tree, hasPeers } = this.#parts;
    const isThere = tree.store.has(root);
    if (!isThere && !hasPeers) throw beyondRepair(undefined);
    this.#isSuspect ||= !isThere;
    this.#isDamaged = this.#isSuspect;
    return !this.#isDamaged;
  }

  async store({ seq, reference }: Referenced): Promise<void> {
    this.#held.push({ seq, root: reference });
    await this.#parts.tree.store.flush();
  }

  async fetch({ seq, reference }: Referenced, peers: readonly NodeId[], signal: AbortSignal): Promise<boolean> {
    const { tree, clock, hasPeers } = this.#parts;
    const [whole, verify] = [this.wholeRoots, this.#isSuspect];
    this.#copy ??= { seq, copier: new TreeCopier(tree.store, { whole, verify }) };
    this.#copy.seq = seq;
    const { copier } = this.#copy;
    const before = copier.copied.pages;
    copier.aim(reference);
    await this.#fill(copier, peers, signal);
    await tree.store.flush();
    signal.throwIfAborted();
    if (!copier.done) {
      if (this.#isDamaged && !hasPeers) throw beyondRepair(undefined);
      if (copier.copied.pages === before) await pause(clock, retryMs, signal);
      return false;
    }
    this.#held.push({ seq, root: reference });
    this.#copy = undefined;
    this.#isDamaged = false;
    this.#isSuspect = false;
    return true;
  }

  onStable(seq: number, root: Hash | undefined): void {
    if (this.#isDamaged && !this.#isRunning) return;
    this.#isDamaged = false;
    const now = this.#parts.clock.now();
    if (root !== undefined && !this.#isRunning) this.#held.push({ seq, root });
    for (const held of this.#held) if (held.seq < seq) held.replacedAt ??= now;
    // The replica has reached the sequence of the copy by executing, so the copy is not needed.
    if (this.#copy !== undefined && this.#copy.seq <= seq) this.#copy = undefined;
    if (this.#isRunning) this.#collecting.setBy(now + gatherMs);
  }

  relieve(batchesToCheckpoint: number): Promise<void> | undefined {
    const { tree, clock } = this.#parts;
    if (tree.spill(batchesToCheckpoint)) {
      // Each slice of pages gets its own turn of the event loop.
      return pause(clock, 0).then(() => (this.#isRunning ? this.relieve(batchesToCheckpoint) : undefined));
    }
    return tree.store.queuedBytes > maxQueuedBytes ? tree.store.flush() : undefined;
  }

  get #isPaused(): boolean {
    return !this.#isRunning || this.#isDamaged || this.#copy !== undefined;
  }

  /** Fetches until the copy is done, or until the peers lack a page: then they have moved on, or are gone. */
  async #fill(copier: TreeCopier, peers: readonly NodeId[], signal: AbortSignal): Promise<void> {
    const { tree, clock, pages } = this.#parts;
    let isLacking = false;
    const fetchSome = async (hashes: readonly Hash[]): Promise<void> => {
      const open = new Set(hashes);
      const onChunk = (hash: Hash, page: Uint8Array): void => {
        if (!signal.aborted && copier.accept(hash, page)) open.delete(hash);
      };
      try {
        await pages.fetch(hashes, { peers, signal, onChunk });
        isLacking ||= open.size > 0;
      } finally {
        for (const hash of open) copier.accept(hash, undefined);
      }
    };
    const running = new Set<Promise<void>>();
    try {
      while (!copier.done && !isLacking) {
        if (tree.store.queuedBytes > maxQueuedBytes) await tree.store.flush();
        signal.throwIfAborted();
        const hashes = copier.wanted(fetchPages);
        if (hashes.length > 0) {
          const one: Promise<void> = fetchSome(hashes).then(() => void running.delete(one));
          // The race below reports a failed fetch, but perhaps only after other waits.
          void whenSettled(one);
          running.add(one);
        }
        if (running.size < fetchers && (copier.isBusy || running.size === 0)) await pause(clock, 0, signal);
        else await Promise.race(running);
      }
    } finally {
      await Promise.all([...running].map(whenSettled));
    }
  }

  #collect(): void {
    const { clock, servedAt } = this.#parts;
    const now = clock.now();
    const since = now - (now - servedAt() < lingerMs ? servedLingerMs : lingerMs);
    const lingering = this.#held.filter(({ replacedAt = since }) => replacedAt > since).slice(-maxLingering);
    this.#held = this.#held.filter((held) => held.replacedAt === undefined || lingering.includes(held));
    if (this.#collector.collect()) this.#collecting.set(clock.now());
    else if (lingering.length > 0) this.#collecting.set(now + lingerMs);
  }

  #scrub(): void {
    const waitMs = this.#collector.scrub();
    this.#scrubbing.set(this.#parts.clock.now() + waitMs);
  }

  #inBackground(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#parts.onFailed(error);
    }
  }
}

/**
 * Sends the messages of absent nodes. When a node has been away for a long time, another node of its zone takes over
 * its outbox.
 *
 * The nodes of the zone take turns (`ownerOf`) until one acquires the lock of that outbox. An idle node therefore
 * cannot block delivery, and only one node sends at a time. When the owner returns, the substitute finishes the
 * messages in flight, and the owner waits until the lock is free.
 */

import { reportUnless } from '../../base/catching.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { every } from '../../base/runtime/clock.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import type { Lock } from '../../protocols/coordination/primitives/locks/locks.ts';
import { ownerOf } from '../../protocols/sharing/owner.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { isExpected, type Store } from '../../protocols/store/store.ts';
import { awayMs, type MeshOutbox } from './mesh-outbox.ts';
import { outboxOf, ownerOfOutbox } from './outbox-store.ts';

const lookMs = 60_000;
/** Maximum numbers of outboxes to track and to take over. Members can invent nodes, so any excess has to wait. */
const maxAway = 1_024;
const maxTaken = 64;
/** Time that messages in flight get before this node releases the lock, in milliseconds. It can delay shutdown. */
const finishMs = 10_000;

export interface OrphanedOutboxesParts {
  readonly coordination: Pick<Coordination, 'queues' | 'lock'>;
  readonly store: Pick<Store, 'self' | 'zone' | 'clock' | 'onError'>;
  readonly entries: Pick<SharedEntries, 'nodes' | 'onNodes' | 'zoneOf'>;
  /** Creates an outbox that sends on behalf of another node. */
  readonly make: (node: NodeId) => MeshOutbox;
}

interface Taken {
  readonly outbox: MeshOutbox;
  readonly lock: Lock;
}

export class OrphanedOutboxes {
  readonly #parts: OrphanedOutboxesParts;
  /** For each absent node, the monotonic time at which it was first seen to be absent, and the next turn. */
  readonly #away = new Map<NodeId, { readonly since: number; turn: number }>();
  readonly #taken = new Map<NodeId, Taken>();
  #isStopped = false;
  readonly #unsubscribe: readonly (() => void)[];

  constructor(parts: OrphanedOutboxesParts) {
    this.#parts = parts;
    const { store, entries } = parts;
    // The read fails while the zone has no quorum. The next poll tries again.
    const report = reportUnless(store.onError, 'looking for the outboxes of absent nodes', isExpected);
    const stopLooking = every(store.clock, lookMs, () => this.#look().catch(report));
    const leaveThoseThere = (): void => {
      if (this.#away.size === 0) return;
      for (const node of entries.nodes()) if (this.#away.delete(node)) void this.#leave(node);
    };
    this.#unsubscribe = [stopLooking, entries.onNodes(leaveThoseThere)];
  }

  /** Returns the outboxes that this node has taken over. */
  all(): Iterable<MeshOutbox> {
    return [...this.#taken.values()].map(({ outbox }) => outbox);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    await Promise.all([...this.#taken.keys()].map((node) => this.#leave(node)));
  }

  async #look(): Promise<void> {
    const { coordination, store, entries } = this.#parts;
    const left = new Set<NodeId>();
    for (const { queue, tasks } of await coordination.queues({ scope: 'zone' })) {
      const node = ownerOfOutbox(queue);
      if (node !== undefined && tasks.ready > 0) left.add(node);
    }
    const present = entries.nodes();
    const ofZone = present.filter((node) => entries.zoneOf(node) === store.zone);
    for (const node of new Set([...left, ...this.#away.keys()])) {
      if (!left.has(node) || present.includes(node)) {
        this.#away.delete(node);
        await this.#leave(node);
        continue;
      }
      const away = this.#away.get(node) ?? { since: store.clock.now(), turn: 0 };
      if (this.#away.size < maxAway) this.#away.set(node, away);
      // Turns are counted. Computed from the time, they would repeat or be skipped with the latency of the read.
      const isOurs = store.clock.now() - away.since >= awayMs && ownerOf(node, ofZone, away.turn++) === store.self;
      if (isOurs && !this.#taken.has(node) && this.#taken.size < maxTaken) await this.#take(node);
    }
  }

  async #take(node: NodeId): Promise<void> {
    const { coordination, store, make } = this.#parts;
    // `TIMED_OUT` means that another node has taken it over. No failure may hold up the other outboxes.
    const report = reportUnless(store.onError, 'taking over an outbox', 'TIMED_OUT', isExpected);
    const lock = await coordination.lock(outboxOf(node), { scope: 'zone', wait: false }).catch(report);
    if (lock === undefined) return;
    if (this.#isStopped || !this.#away.has(node)) return lock.release();
    const taken = { outbox: make(node), lock };
    this.#taken.set(node, taken);
    lock.signal.addEventListener('abort', () => {
      if (this.#taken.get(node) === taken) void this.#leave(node);
    });
    taken.outbox.start();
  }

  async #leave(node: NodeId): Promise<void> {
    const taken = this.#taken.get(node);
    await taken?.outbox.finish(finishMs);
    await taken?.outbox.stop();
    if (this.#taken.get(node) === taken) this.#taken.delete(node);
    await taken?.lock.release();
  }
}

/**
 * The merged registry: many authors' entries, one winner for each id.
 *
 * Intuition: every author may claim any id in its own feed, and no other node can remove that claim. The record shown
 * for an id is a pure function of the visible authors' claims (`claimsBefore`): the earliest claim wins, and on a tie
 * the smaller node id. So the order of arrival does not matter. Two nodes with the same entries and the same visible
 * authors show the same winners.
 *
 * This settles conflicts between honest nodes. It does not protect against a member that backdates a claim;
 * names that must be exclusive under attack need an agreement, not a clock.
 *
 * Invariants:
 * - `slot.record` is the winner among `slot.claims` of authors not hidden; the index holds exactly the
 *   slots with a record.
 * - For each id, changes alternate: `up`, any number of `update`s, `down`. An `update` never moves an agent
 *   to another node: that is a `down` and an `up`.
 */

import { SetMap } from '../../base/collections/maps.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Emitter } from '../../base/runtime/emitter.ts';
import type { AgentId } from '../../base/value.ts';
import { AgentIndex, type Slot } from './agent-index.ts';
import type { Test } from './criteria.ts';
import { type AgentRecord, claimsBefore } from './record.ts';

/** Why a record is no longer visible. `conflict` means that another node's claim to the same id has won. */
export type DownReason = 'unregistered' | 'node-down' | 'conflict';

export type ViewChange =
  | { readonly type: 'up'; readonly record: AgentRecord }
  | { readonly type: 'update'; readonly record: AgentRecord; readonly previous: AgentRecord }
  | { readonly type: 'down'; readonly record: AgentRecord; readonly reason: DownReason };

/** One author's claim to one id became `record`, or ended. */
export type Claim =
  { readonly record: AgentRecord } | { readonly author: NodeId; readonly id: AgentId; readonly record: undefined };

interface ClaimSlot extends Slot {
  /** One claim per author, including hidden authors. There is nearly always just one. */
  claims: AgentRecord[];
}

export interface ViewEvents {
  /** The changes of one call to `apply`, `hide` or `show`, emitted after all of them are applied. */
  changes: readonly ViewChange[];
}

export class RegistryView {
  readonly #slots = new Map<AgentId, ClaimSlot>();
  readonly #slotsOf = new SetMap<NodeId, ClaimSlot>();
  readonly #hidden = new Set<NodeId>();
  readonly #index = new AgentIndex((id) => this.#slots.get(id));
  readonly #events: Emitter<ViewEvents>;

  constructor(onListenerError: (error: unknown, type: string) => void) {
    this.#events = new Emitter(onListenerError);
  }

  get(id: AgentId): AgentRecord | undefined {
    return this.#slots.get(id)?.record;
  }

  /** Returns the author's claim to `id`, visible or not. */
  claimOf(author: NodeId, id: AgentId): AgentRecord | undefined {
    return this.#slots.get(id)?.claims.find((claim) => claim.node === author);
  }

  select(tests: readonly Test[], limit?: number): AgentRecord[] {
    return this.#index.select(tests, limit);
  }

  count(tests: readonly Test[]): number {
    return this.#index.count(tests);
  }

  on<K extends keyof ViewEvents>(type: K, listener: (event: ViewEvents[K]) => void): () => void {
    return this.#events.on(type, listener);
  }

  /** Applies claims in order. If there are several for one id and author, the last one wins. */
  apply(claims: readonly Claim[]): void {
    const touched = new Set<ClaimSlot>();
    for (const claim of claims) {
      const slot = claim.record === undefined ? this.#unclaim(claim.author, claim.id) : this.#claim(claim.record);
      if (slot !== undefined) touched.add(slot);
    }
    this.#resolveSlots(touched, 'unregistered');
  }

  /** Hides all the author's claims, including future ones, until `show` is called. */
  hide(author: NodeId): void {
    if (this.#hidden.has(author)) return;
    this.#hidden.add(author);
    this.#resolveSlots(this.#slotsOf.get(author) ?? [], 'node-down');
  }

  isHidden(author: NodeId): boolean {
    return this.#hidden.has(author);
  }

  show(author: NodeId): void {
    if (!this.#hidden.delete(author)) return;
    this.#resolveSlots(this.#slotsOf.get(author) ?? [], 'unregistered');
  }

  /** Removes all the author's claims, and its hidden status. */
  forget(author: NodeId): void {
    this.hide(author);
    for (const { id } of [...(this.#slotsOf.get(author) ?? [])]) this.#unclaim(author, id);
    this.#hidden.delete(author);
  }

  #claim(record: AgentRecord): ClaimSlot {
    const slot = this.#slots.getOrInsertComputed(record.id, () => ({ id: record.id, record: undefined, claims: [] }));
    const at = slot.claims.findIndex((claim) => claim.node === record.node);
    if (at >= 0) {
      slot.claims[at] = record;
      return slot;
    }
    slot.claims.push(record);
    this.#slotsOf.add(record.node, slot);
    return slot;
  }

  #unclaim(author: NodeId, id: AgentId): ClaimSlot | undefined {
    const slot = this.#slots.get(id);
    const at = slot?.claims.findIndex((claim) => claim.node === author) ?? -1;
    if (slot === undefined || at < 0) return undefined;
    slot.claims.splice(at, 1);
    this.#slotsOf.remove(author, slot);
    if (slot.claims.length === 0) this.#slots.delete(id);
    return slot;
  }

  #winner(slot: ClaimSlot): AgentRecord | undefined {
    let winner: AgentRecord | undefined;
    for (const claim of slot.claims) {
      if (this.#hidden.has(claim.node)) continue;
      if (winner === undefined || claimsBefore(claim, winner)) winner = claim;
    }
    return winner;
  }

  /** Updates each slot to its winner. `goneReason` is reported for a record whose claim was removed or hidden. */
  #resolveSlots(slots: Iterable<ClaimSlot>, goneReason: 'unregistered' | 'node-down'): void {
    const changes: ViewChange[] = [];
    for (const slot of slots) {
      const before = slot.record;
      const after = this.#winner(slot);
      if (before === after) continue;
      slot.record = after;
      this.#index.move(slot, before, after);
      if (before !== undefined && after !== undefined && before.node === after.node) {
        changes.push({ type: 'update', record: after, previous: before });
        continue;
      }
      if (before !== undefined)
        changes.push({ type: 'down', record: before, reason: this.#why(slot, goneReason, before) });
      if (after !== undefined) changes.push({ type: 'up', record: after });
    }
    if (changes.length > 0) this.#events.emit('changes', changes);
  }

  /** Returns why a record disappeared. If its author is visible and still claims the id, it lost a conflict. */
  #why(slot: ClaimSlot, goneReason: 'unregistered' | 'node-down', before: AgentRecord): DownReason {
    const stands = !this.#hidden.has(before.node) && slot.claims.some((claim) => claim.node === before.node);
    return stands ? 'conflict' : goneReason;
  }
}

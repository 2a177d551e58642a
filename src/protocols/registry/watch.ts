/**
 * Delivers the changes of the agents that match some criteria to one reader.
 *
 * Criteria depend only on the record, so a change alone shows whether an agent enters, stays in or leaves the set.
 * Unread events are buffered in a bounded queue. When it overflows, only the latest state of each agent is kept, and is
 * reported relative to what the reader has seen. So a slow reader uses memory per agent, not per change, and still
 * converges to the correct state.
 */

import { Cursor } from '../../base/runtime/cursor.ts';
import type { AgentId } from '../../base/value.ts';
import type { Test } from '../../crdt/registry/criteria.ts';
import type { AgentRecord } from '../../crdt/registry/record.ts';
import type { ViewChange } from '../../crdt/registry/view.ts';
import type { RegistryEvent } from './registry.ts';

/** Maximum buffered events, in addition to the initial ones. An estimate: seconds of a busy mesh, or a few MB. */
const maxWaiting = 10_000;

function matches(record: AgentRecord, tests: readonly Test[]): boolean {
  for (const test of tests) if (!test.holds(record)) return false;
  return true;
}

/** Returns the event that a change causes for a watch with these tests, if any. */
function eventOf(change: ViewChange, tests: readonly Test[]): RegistryEvent | undefined {
  const { record } = change;
  const is = matches(record, tests);
  if (change.type !== 'update') return is ? change : undefined;
  const was = matches(change.previous, tests);
  if (is) return was ? change : { type: 'up', record };
  return was ? { type: 'down', record, reason: 'no-match' } : undefined;
}

export class WatchCursor extends Cursor<RegistryEvent> {
  readonly #tests: readonly Test[];
  readonly #limit: number;
  #queue: RegistryEvent[];
  #taken = 0;
  /** The latest event of each agent after the queue has overflowed. Otherwise undefined. */
  #newest: Map<AgentId, RegistryEvent> | undefined;
  /** The agents that are up, according to the events delivered so far. */
  readonly #known = new Map<AgentId, AgentRecord>();

  /** Starts with an `up` event for each record in `present`, which must pass the tests. `onEnd` is called once. */
  constructor(present: readonly AgentRecord[], tests: readonly Test[], onEnd: () => void) {
    super(onEnd);
    this.#tests = tests;
    this.#queue = present.map((record) => ({ type: 'up', record }));
    this.#limit = maxWaiting + present.length;
  }

  /** The number of buffered events. */
  get waiting(): number {
    return this.#queue.length - this.#taken + (this.#newest?.size ?? 0);
  }

  onChanges(changes: readonly ViewChange[]): void {
    for (const change of changes) {
      const event = eventOf(change, this.#tests);
      if (event !== undefined) this.#push(event);
    }
  }

  #push(event: RegistryEvent): void {
    if (this.hand(event)) this.#noteDelivered(event);
    else if (this.#newest !== undefined) this.#newest.set(event.record.id, event);
    else {
      this.#queue.push(event);
      if (this.waiting > this.#limit) this.#coalesce();
    }
  }

  #coalesce(): void {
    this.#newest = new Map();
    for (const event of this.#queue.slice(this.#taken)) this.#newest.set(event.record.id, event);
    this.#queue = [];
    this.#taken = 0;
  }

  #noteDelivered(event: RegistryEvent): RegistryEvent {
    if (event.type === 'down') this.#known.delete(event.record.id);
    else this.#known.set(event.record.id, event.record);
    return event;
  }

  protected take(): RegistryEvent | undefined {
    const event = this.#queue[this.#taken];
    if (event !== undefined) {
      this.#taken += 1;
      if (this.#taken === this.#queue.length || this.#taken === 4096) {
        this.#queue = this.#queue.slice(this.#taken);
        this.#taken = 0;
      }
      return this.#noteDelivered(event);
    }
    for (const [id, newest] of this.#newest ?? []) {
      this.#newest?.delete(id);
      const relative = this.#relativeToKnown(newest);
      if (relative !== undefined) return this.#noteDelivered(relative);
    }
    this.#newest = undefined;
    return undefined;
  }

  /**
   * Returns the event that takes the reader from its last seen state to the latest one, or undefined if they are equal.
   */
  #relativeToKnown(newest: RegistryEvent): RegistryEvent | undefined {
    const { record } = newest;
    const known = this.#known.get(record.id);
    if (newest.type === 'down') return known === undefined ? undefined : newest;
    if (known === undefined) return { type: 'up', record };
    return known === record ? undefined : { type: 'update', record, previous: known };
  }

  protected clear(): void {
    this.#queue = [];
    this.#newest = undefined;
    this.#known.clear();
  }
}

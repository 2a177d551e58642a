/**
 * The records of agents that a message wakes. An envelope costs each node more than the wake does, so the host gathers
 * these records for a moment, and so it does with the deletions of agents that fall asleep. The sender needs its record at
 * once, and gets that with the answer.
 */
import { encodeInOrder } from '../../base/encoding/codec.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { Feeds } from '../../crdt/feeds/feeds.ts';

/** As long as a busy mesh may delay any change. Milliseconds. */
const gatherMs = 100;
/** How long a record counts that its author's feed does not confirm. Milliseconds. */
const trustMs = 2_000;
// The feed must not refuse an entry later. So large ones, and those for a feed that is filling up, do not wait.
const maxEntryBytes = 16_384;
const roomFactor = 16;

export interface LateEntries {
  readonly gathered: GatheredEntries;
  /** Lets the deletion of an own record, which is about to come, wait for the gathered entries. */
  fade(id: AgentId): void;
  /** Shows a record that its author has sent ahead of its feed. */
  expect(author: NodeId, id: AgentId, entry: Value): void;
}

/** The host's side. */
export class GatheredEntries {
  readonly #feeds: Feeds;
  readonly #clock: Clock;
  readonly #alarm: Alarm;
  readonly #entries = new Map<AgentId, Value>();
  readonly #deletions = new Set<AgentId>();
  #bytes = 0;
  #publishedAt = Number.NEGATIVE_INFINITY;

  constructor(feeds: Feeds, clock: Clock) {
    this.#feeds = feeds;
    this.#clock = clock;
    this.#alarm = new Alarm(clock, () => this.publish());
  }

  get(id: AgentId): Value {
    return this.#entries.get(id);
  }

  /** Returns false if the entry cannot wait. */
  add(id: AgentId, entry: Value): boolean {
    const feeds = this.#feeds;
    // Watchers see the end of one registration before the next.
    if (this.#deletions.has(id)) this.publish();
    const { length } = encodeInOrder([id, entry]);
    const fits = length <= maxEntryBytes && roomFactor * (this.#bytes + length) <= feeds.roomBytes('registry');
    // Other nodes keep nothing of an author without a feed.
    if (!fits || feeds.head(feeds.self, 'registry') === undefined) return false;
    this.#entries.set(id, entry);
    this.#bytes += length;
    this.#alarm.setBy(this.#clock.now() + gatherMs);
    return true;
  }

  /** Lets the deletion of a published entry wait. Returns false if it cannot, or need not because all has been quiet. */
  addDeletion(id: AgentId): boolean {
    const now = this.#clock.now();
    const isQuiet = this.#entries.size + this.#deletions.size === 0 && now - this.#publishedAt >= gatherMs;
    if (isQuiet || this.#entries.has(id)) return false;
    this.#deletions.add(id);
    this.#alarm.setBy(now + gatherMs);
    return true;
  }

  publish(): void {
    this.#alarm.cancel();
    this.#bytes = 0;
    this.#publishedAt = this.#clock.now();
    for (const id of this.#deletions) {
      this.#deletions.delete(id);
      this.#feeds.delete('registry', id);
    }
    for (const [id, entry] of this.#entries) {
      this.#entries.delete(id);
      this.#feeds.set('registry', id, entry);
    }
  }
}

/** The sender's side. */
export class ExpectedEntries {
  readonly #clock: Clock;
  readonly #alarm: Alarm;
  /** The oldest first. */
  readonly #entries = new Map<string, { author: NodeId; id: AgentId; entry: Value; until: number }>();

  constructor(clock: Clock, onMissing: (author: NodeId, id: AgentId) => void) {
    this.#clock = clock;
    this.#alarm = new Alarm(clock, () => {
      for (const { author, id, until } of this.#entries.values()) {
        if (until > clock.now()) return this.#alarm.set(until);
        this.take(author, id);
        onMissing(author, id);
      }
    });
  }

  add(author: NodeId, id: AgentId, entry: Value): void {
    const until = this.#clock.now() + trustMs;
    this.#entries.set(author + id, { author, id, entry, until });
    this.#alarm.setBy(until);
  }

  /** Returns the entry that was expected, if any, and forgets it. */
  take(author: NodeId, id: AgentId): Value {
    if (this.#entries.size === 0) return undefined;
    const key = author + id;
    const expected = this.#entries.get(key);
    this.#entries.delete(key);
    return expected?.entry;
  }

  stop(): void {
    this.#alarm.cancel();
  }
}

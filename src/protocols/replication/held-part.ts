/**
 * Decides which feeds a node holds if it keeps only part of the mesh: all `members` feeds, all feeds of its own zone,
 * and the feeds it has asked for. Zones are read from the `members` feeds. Pure: `Sources` fetches the chosen feeds.
 */

import { keepNewest } from '../../base/collections/maps.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Emitter } from '../../base/runtime/emitter.ts';
import type { Value } from '../../base/value.ts';
import type { FeedStore } from '../../crdt/feeds/feed-store.ts';
import type { StoreName } from '../../crdt/feeds/feeds.ts';

/** The most nodes of other zones, per source, whose agents are held. An estimate: more than one device talks to. */
const maxAsked = 32;
/**
 * A node that has left the zone this many times is held permanently.
 * Each change costs a request, and sources drop a node that sends too many.
 */
const maxDepartures = 3;
/** Nodes whose departures are counted. */
const maxDeparted = 1_024;

export class HeldPart {
  readonly #zone: string;
  readonly #sources: number;
  readonly #neighbours = new Set<NodeId>();
  readonly #departures = new Map<NodeId, number>();
  /** Source → the nodes it has named, oldest first. So a malicious source cannot evict nodes that another has named. */
  readonly #asked = new Map<NodeId, Set<NodeId>>();
  readonly #whole = new Set<StoreName>(['members']);
  readonly #events: Emitter<{ change: readonly NodeId[] }>;
  #store: Pick<FeedStore, 'self' | 'onChange' | 'release'> | undefined;

  /** `sources` is the number of sources that this node has at a time. */
  constructor(zone: string, sources: number, onListenerError: (error: unknown, type: string) => void) {
    this.#zone = zone;
    this.#sources = sources;
    this.#events = new Emitter(onListenerError);
  }

  /** The stores for which the feeds of all nodes are held. */
  get whole(): ReadonlySet<StoreName> {
    return this.#whole;
  }

  holds(author: NodeId, store: StoreName): boolean {
    if (this.#whole.has(store) || this.#neighbours.has(author) || this.#leavesOften(author)) return true;
    if (store === 'registry') for (const named of this.#asked.values()) if (named.has(author)) return true;
    return false;
  }

  /** Calls `listener` with the nodes whose held feeds have changed. The list is empty if a whole store was added. */
  onChange(listener: (nodes: readonly NodeId[]) => void): () => void {
    return this.#events.on('change', listener);
  }

  /** Starts tracking the members' zones. Call it once, before the store receives anything. */
  follow(store: Pick<FeedStore, 'self' | 'onChange' | 'release'>): void {
    this.#store = store;
    store.onChange((changes) => {
      for (const { author, store: name, key, value } of changes) {
        if (name === 'members' && key === 'self' && author !== store.self) this.#onSelf(author, value);
      }
    });
  }

  /** Holds the agents of `node` too, until newer nodes from the same source evict it. */
  ask(node: NodeId, source: NodeId): void {
    const isNew = !this.holds(node, 'registry');
    const named = this.#asked.get(source) ?? new Set();
    named.delete(node);
    named.add(node);
    const former = [...named].slice(0, -maxAsked);
    for (const one of former) named.delete(one);
    this.#asked.delete(source);
    this.#asked.set(source, named);
    const [oldest] = this.#asked;
    if (this.#asked.size > this.#sources && oldest !== undefined) {
      this.#asked.delete(oldest[0]);
      former.push(...oldest[1]);
    }
    const dropped = former.filter((one) => !this.holds(one, 'registry'));
    for (const one of dropped) this.#release(one);
    const changed = isNew ? [node, ...dropped] : dropped;
    if (changed.length > 0) this.#events.emit('change', changed);
  }

  /** Holds the feeds of all nodes in that store from now on. */
  include(store: StoreName): void {
    if (this.#whole.has(store)) return;
    this.#whole.add(store);
    this.#events.emit('change', []);
  }

  #onSelf(author: NodeId, value: Value): void {
    const zone = (value as { readonly zone?: Value } | null | undefined)?.zone;
    if (this.#leavesOften(author) || this.#neighbours.has(author) === (zone === this.#zone)) return;
    if (zone === this.#zone) this.#neighbours.add(author);
    else {
      this.#neighbours.delete(author);
      keepNewest(this.#departures, author, (this.#departures.get(author) ?? 0) + 1, maxDeparted);
      this.#release(author);
    }
    this.#events.emit('change', [author]);
  }

  #leavesOften(author: NodeId): boolean {
    return this.#departures.get(author) === maxDepartures;
  }

  #release(author: NodeId): void {
    for (const store of ['registry', 'variables', 'entries'] as const) {
      if (!this.holds(author, store)) this.#store?.release(author, store);
    }
  }
}

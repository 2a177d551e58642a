/** Shared entries for a cluster: one store of the signed feeds, read by `LiveNodeFeeds` into an `EntriesView`. */

import type { NodeId } from '../../base/identity/node-id.ts';
import { Emitter } from '../../base/runtime/emitter.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { Value } from '../../base/value.ts';
import type { Feeds, StoreName } from '../../crdt/feeds/feeds.ts';
import { isGone, type Membership } from '../membership/membership.ts';
import { isLive, LiveNodeFeeds } from './live-node-feeds.ts';
import type { Liveness, Screen, SharedEntries } from './shared-entries.ts';
import { ViewedEntries } from './shared-entries.ts';

export interface FeedEntriesOptions extends Pick<Runtime, 'clock' | 'onError'> {
  readonly store: Extract<StoreName, 'variables' | 'entries'>;
  readonly feeds: Feeds;
  readonly membership: Membership;
  /** Called when the entries of all nodes are needed. Omit it if this node already replicates them all. */
}

export class FeedEntries extends ViewedEntries implements SharedEntries {
  readonly self: NodeId;
  readonly #store: FeedEntriesOptions['store'];
  readonly #feeds: Feeds;
  readonly #membership: Membership;
  readonly #nodes: Emitter<{ change: undefined }>;
  readonly #living: LiveNodeFeeds;
  readonly #unsubscribe: () => void;
  #admits: Screen | undefined;

  constructor({ store, feeds, membership, clock, onError }: FeedEntriesOptions) {
    super(onError);
    this.self = feeds.self;
    this.#store = store;
    this.#feeds = feeds;
    this.#membership = membership;
    this.#nodes = new Emitter((error) => onError(error, 'listener of the live nodes'));
    this.#living = new LiveNodeFeeds({
      store,
      feeds,
      membership,
      clock,
      view: this,
      take: (author, keys) => this.#take(author, keys),
      remembers: (author, key) => this.has(author, key),
      forget: (author) => this.forget(author),
    });
    this.#living.start();
    this.#unsubscribe = membership.on('change', () => this.#nodes.emit('change', undefined));
  }

  stop(): void {
    this.#unsubscribe();
    this.#living.stop();
  }

  /** The number of remote changes deferred since the start because their author exceeded its rate. */
  get deferred(): number {
    return this.#living.pace.deferred;
  }

  /** Resolves when the view shows all entries that have arrived. */
  async caughtUp(): Promise<void> {
    await Promise.all(Array.from(this.#feeds.authors(this.#store), (author) => this.#living.pace.caughtUp(author)));
  }

  set(key: string, value: Value): void {
    this.#feeds.set(this.#store, key, value);
  }

  delete(key: string): void {
    this.#feeds.delete(this.#store, key);
  }

  own(key: string): Value {
    return this.#feeds.get(this.self, this.#store, key);
  }

  override dropHistory(): void {
    this.#feeds.refresh(this.#store);
  }

  override get roomBytes(): number {
    return this.#feeds.roomBytes(this.#store);
  }

  override screen(admits: Screen): void {
    this.#admits = admits;
    this.#living.review((author, key, value) => admits(author, key, value) !== this.has(author, key));
  }

  nodes(): readonly NodeId[] {
    const live = this.#membership.members().filter((member) => member.id !== this.self && isLive(member));
    return [this.self, ...live.map(({ id }) => id)];
  }

  onNodes(listener: () => void): () => void {
    return this.#nodes.on('change', listener);
  }

  nameOf(node: NodeId): string {
    return this.#membership.nameOf(node);
  }

  zoneOf(node: NodeId): string | undefined {
    return this.#membership.get(node)?.zone;
  }

  livenessOf(node: NodeId): Liveness {
    const member = this.#membership.get(node);
    if (node === this.self || isLive(member)) return 'live';
    if (member === undefined) return 'unknown';
    return isGone(this.#membership, node) ? 'gone' : 'silent';
  }

  #take(author: NodeId, keys: readonly string[]): void {
    const values = this.#feeds.entries(author, this.#store);
    const admitted = (key: string, value: Value): Value =>
      this.#admits?.(author, key, value) === false ? undefined : value;
    this.apply(keys.map((key) => ({ author, key, value: admitted(key, values.get(key)) })));
  }
}

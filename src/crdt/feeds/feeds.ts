/**
 * The interface of the replicated feeds that the protocols use. Each node is the only writer of its own feeds, and
 * holds replicas of the other nodes' feeds. Reads are synchronous and local. `FeedStore` implements the interface,
 * and `protocols/replication` transfers the bytes.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';

/**
 * A feed is one author's map for one purpose. `entries` holds what has no store of its own: supervised agents with
 * their saved states, delivery receipts, breakers, limits, monitors, and the groups of validators.
 */
export type StoreName = 'members' | 'registry' | 'variables' | 'entries';

/** The name in a node's status and in the data of errors. Programs rely on it, and know `entries` as `counters`. */
export const publicStoreName = (store: StoreName): string => (store === 'entries' ? 'counters' : store);

/** The newest known position of a feed. `epoch` increases with each start of the author, `seq` with each envelope. */
export interface FeedHead {
  readonly epoch: number;
  readonly seq: number;
  /** The content hash of the newest envelope. Do not modify it. */
  readonly hash: Uint8Array;
}

/** One entry of one feed became `value`, or was deleted (`value` undefined). */
export interface FeedChange {
  readonly author: NodeId;
  readonly store: StoreName;
  readonly key: string;
  readonly value: Value;
  readonly previous: Value;
}

export interface Feeds {
  readonly self: NodeId;
  /** Rises with each start of this node, whatever its clock says. */
  readonly epoch: number;
  /**
   * Writes to this node's own feed; visible here when the call returns, elsewhere after replication.
   * Throws `UNSUPPORTED_VALUE`, `PAYLOAD_TOO_LARGE` or `LIMIT_EXCEEDED` without writing anything.
   */
  set(store: StoreName, key: string, value: Value): void;
  /** Deletes from this node's own feed. A missing key is not an error. */
  delete(store: StoreName, key: string): void;
  /** Publishes this node's feed anew, without its history. A node that catches up then sees only the present entries. */
  refresh(store: StoreName): void;
  /** Returns about how many more bytes this node's own feed takes. */
  roomBytes(store: StoreName): number;
  get(author: NodeId, store: StoreName, key: string): Value;
  entries(author: NodeId, store: StoreName): ReadonlyMap<string, Value>;
  /** Returns the authors that have a feed in `store`, except quarantined ones. */
  authors(store: StoreName): Iterable<NodeId>;
  head(author: NodeId, store: StoreName): FeedHead | undefined;
  /**
   * Calls `listener` after each change, including local writes. The changes of one envelope arrive in one call, and
   * all changes of a call have the same author.
   */
  onChange(listener: (changes: readonly FeedChange[]) => void): () => void;
}

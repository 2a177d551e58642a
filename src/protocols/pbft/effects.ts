/**
 * The inputs and effects of the replica core.
 *
 * The driver's contract:
 * 1. Feed one input at a time, and carry out the returned effects strictly in order.
 * 2. Release a `send` or an `event` only when every earlier `persist`, in this array or an earlier one, is on disk,
 *    except the last `overtakes` of them. This rule alone makes votes survive a crash. Several records may share one
 *    sync. Effects keep their order, unless the later one waits for fewer records.
 * 3. A `wake` replaces the previous one. Feed `{ type: 'wake' }` at or after that time on the monotonic clock.
 * 4. At startup, pass the log's records to `restore` in order, then feed `{ type: 'start' }`.
 * 5. A `checkpoint` record makes earlier records about sequences up to its own obsolete (see `recordsToKeep`).
 *    The driver may then rewrite its log.
 * 6. An exception means a broken invariant: stop this replica and keep its log.
 * 7. A snapshot may refer to state that the driver keeps (`Application.referenceOf`). Answer each `store` and `fetch`
 *    when that state is on disk, and keep it until a `stable` event names a later sequence. They need not wait for
 *    rule 2, and nothing waits for them but the checkpoint.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Group } from './group.ts';
import type { Batch, Digest, Message } from './messages.ts';
import type { RequestResult } from './replicated.ts';
import type { Accepted } from './validate.ts';

export interface Now {
  /** Milliseconds on a monotonic clock; used for timeouts. */
  readonly monotonicMs: number;
  /** Milliseconds since 1970 on this machine's clock; used only to propose or check the agreed time. */
  readonly wallMs: number;
}

export type Input =
  /** Must be the first input, and is fed only once. */
  | { readonly type: 'start' }
  | { readonly type: 'message'; readonly accepted: Accepted }
  | { readonly type: 'wake' }
  /** A hint that the peer is down, which saves the timeout if it is the primary. Only liveness depends on it. */
  | { readonly type: 'unreachable'; readonly peer: NodeId }
  | ({ readonly type: 'timed' } & Timing)
  /** The answer to `store`. */
  | ({ readonly type: 'stored' } & Referenced)
  /** The answer to `fetch`. It is not complete if the peers have moved on, or do not answer. */
  | ({ readonly type: 'fetched'; readonly isComplete: boolean } & Referenced)
  /** The driver wants the next checkpoint now. */
  | { readonly type: 'fill' }
  /** The driver wants the decisions so far on disk, so that a restart executes them without a quorum. */
  | { readonly type: 'note' }
  /** While the driver waits for its store or lets the event loop run, the replica votes but executes nothing. */
  | { readonly type: 'congestion'; readonly isCongested: boolean };

/** What a backup has measured of the other validators. Only liveness depends on it. */
export interface Timing {
  /** True if the primary is much slower than its backups. That lapses unless it is repeated. */
  readonly isSlow: boolean;
  /** The round trip to a quorum, in milliseconds. */
  readonly tripMs: number;
}

/** The part of a checkpoint's state that the driver keeps. */
export interface Referenced {
  readonly seq: number;
  readonly reference: string;
}

/** One entry of the write-ahead log; `bytes` are read back by recovery.ts only. */
export interface LogRecord {
  readonly kind: 'proposal' | 'prepared' | 'executed' | 'viewChange' | 'newView' | 'checkpoint';
  readonly epoch: number;
  /** The sequence it is about; 0 for records about a view. */
  readonly seq: number;
  /** In an `executed` record, the application's `format` instead. */
  readonly view: number;
  readonly bytes: Uint8Array;
}

/** Two contradictory statements signed by one replica. Its public key is enough to verify them. */
export interface Evidence {
  readonly offender: NodeId;
  readonly kind: 'prePrepare' | 'prepare' | 'checkpoint' | 'viewChange';
  readonly first: Uint8Array;
  readonly second: Uint8Array;
}

/** A notification for operators and higher layers. The protocol does not depend on how it is handled. */
export type ReplicaEvent =
  | {
      readonly kind: 'executed';
      readonly seq: number;
      readonly digest: Digest;
      readonly batch: Batch;
      readonly time: number;
      readonly results: readonly RequestResult[];
    }
  | { readonly kind: 'view'; readonly view: number; readonly primary: NodeId; readonly active: boolean }
  /** The answer to `note`. */
  | { readonly kind: 'noted'; readonly seq: number }
  | { readonly kind: 'stable'; readonly seq: number; readonly reference?: string }
  | { readonly kind: 'epoch'; readonly group: Group; readonly validator: boolean }
  | {
      readonly kind: 'transfer';
      readonly seq: number;
      readonly state: 'started' | 'finished' | 'bad-part';
      readonly peer?: NodeId;
    }
  | { readonly kind: 'evidence'; readonly evidence: Evidence }
  /** A quorum certified a state that differs from this replica's, so it fetches theirs. Look for non-determinism. */
  | { readonly kind: 'diverged'; readonly seq: number; readonly own: Digest; readonly certified: Digest };

/** What others can see, and so must wait for the disk. */
export type Outward = (
  | { readonly type: 'send'; readonly to: readonly NodeId[]; readonly message: Message }
  | { readonly type: 'event'; readonly event: ReplicaEvent }
) & {
  /** How many of the latest records it does not depend on (persistence.ts). Default 0. */
  readonly overtakes?: number;
};

export type Effect =
  | { readonly type: 'persist'; readonly record: LogRecord }
  | Outward
  | { readonly type: 'wake'; readonly atMs: number }
  /** Make this state durable. The application has just computed it. */
  | ({ readonly type: 'store' } & Referenced)
  /** Copy this state from peers. It replaces the previous `fetch`, and may be given up once `state.fetching` is unset. */
  | ({ readonly type: 'fetch'; readonly from: readonly NodeId[] } & Referenced);

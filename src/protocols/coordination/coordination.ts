/**
 * Coordination: state that must stay consistent even if nodes crash, hang or are malicious. One process
 * (`LocalOrdering`) or a group of validators (`group/`) orders the commands for the same reducers (`machine/`).
 * Each primitive has a folder in `primitives/` with its reducer, which validators run, and its handles, which callers use.
 *
 * Every operation has a deadline and takes an `AbortSignal`. Errors distinguish a command that has certainly not run
 * (`NO_QUORUM`) from one that may have run (`UNKNOWN_OUTCOME`).
 */

import type { latest } from '../../base/forwarding.ts';
import type { Validators } from '../store/group/validators.ts';
import type { InScope, OrderingOptions, ReadOptions } from '../store/options.ts';
import type { StorageUsage } from '../store/quota/usage.ts';
import type { OrderingStatus } from '../store/status.ts';
import type { BarrierCounters } from './primitives/barrier/barrier.ts';
import type { Latest } from './primitives/latest.ts';
import type * as list from './primitives/list.ts';

export type { AuctionState } from './primitives/auctions/auctions.ts';
export type { Ballot, Proposal } from './primitives/proposals/proposals.ts';

/** The intersection of the methods of all listed primitives. */
export type PrimitiveMethods = {
  [Name in keyof typeof list]: (methods: NonNullable<(typeof list)[Name]['methods']>) => void;
}[keyof typeof list] extends (methods: infer All) => void
  ? All
  : never;

/**
 * Locks, elections, task queues, maps, votes and other state that has one value in the whole mesh.
 *
 * @remarks
 * All honest validators run the same commands in the same order, each at most once. Commands and reads are
 * linearizable, unless a read asks for `consistency: 'local'`. A result survives a crash of all validators, unless
 * `coordination.durable` is false. Watches see events in the order of the commands, and get the latest state if they
 * miss some.
 *
 * Operations are available while a quorum of validators can reach each other, and their clocks differ by less than 5 s.
 * Without a quorum, nothing is granted or revoked, but holders see their own leases expire. Expired leases are released
 * as soon as the quorum is back.
 *
 * These guarantees hold while at most `f` validators are malicious. With more, none holds, and the mesh may not notice.
 * With `f: 0`, one validator that is malicious or has lost its log can make two halves of the mesh decide separately.
 *
 * Every member can read everything here, except sealed bids before bidding is over. A node can vote, bid and arrive
 * only for its own agents. It can invent agents, though, so name the participants where that matters.
 *
 * Auctions, strong ids, strict rate limits, budgets and your state machines are kept in the validators' memory, each
 * within its own limit. When one is full, you can still read, renew, release and delete, and the others keep working.
 * Everything else is limited by the storage quota.
 */
export interface Coordination extends PrimitiveMethods {
  /** Lists the validators, reports their health, and changes them. */
  readonly validators: Validators;
  /**
   * Asks the validators how much of their quota is in use, and by what. `scope: 'home'` asks those of this node's home.
   */
  storage(options?: OrderingOptions & InScope): Promise<StorageUsage>;
  /** Returns this node's local view of coordination, without contacting other nodes. */
  status(): CoordinationStatus;
  /** For the dashboard: what each group of validators has. @internal */
  [latest]?(options: ReadOptions): Promise<Latest[]>;
}

export interface CoordinationStatus extends OrderingStatus {
  /** The validators of this node's home, which is its zone in `hybrid` mode. */
  readonly zone?: OrderingStatus;
  /** Counters of this node's barrier traffic since it started. */
  readonly barriers: BarrierCounters;
}

/**
 * The records of strong agents, as the node that runs them sees them. A node takes a record, saves under its token, and
 * releases it. All records of a node are held under one lease.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { AgentDetails } from '../../api/agents.ts';
import type { FencedStore, Made } from './fenced-store.ts';

export interface TakeOptions extends OrderingOptions {
  /** Kept if this creates the record. Default: none. */
  readonly input?: Value;
  /** Creates no record. Default false. */
  readonly onlyIfExists?: boolean | undefined;
  /** Takes it only if it is an orphan, and is `absent` otherwise. Default false. */
  readonly onlyIfOrphan?: boolean | undefined;
  /** Combines states that conflict, which an eventual run can have left. Default: the winner is used. */
  readonly merge?: ((winner: Value, loser: Value) => Value) | undefined;
  /** With this limit, a crash counts against a suspect only after `noteTrial`, if the group has that feature. */
  readonly maxCrashes?: number | undefined;
  /** The metadata by which the agent is found, if this creates the record. Default: none. */
  readonly metadata?: Made | undefined;
}

export type TakeResult =
  | { readonly outcome: 'taken'; readonly record: FencedStore }
  /** `node` is this node if it holds the record already, or is taking it. */
  | { readonly outcome: 'held'; readonly node: NodeId }
  | { readonly outcome: 'absent' };

export interface RecordInfo {
  readonly id: AgentId;
  readonly kind: string;
  /** The node that holds it, if any. */
  readonly node: NodeId | undefined;
  /** The size of its state. */
  readonly bytes: number;
  /** Milliseconds since 1970; undefined if it has never saved. */
  readonly savedAt: number | undefined;
}

export type RecordContent = Pick<AgentDetails, 'lists' | 'state' | 'stateVersion'>;

/** An agent whose holder was lost. It stays one until it is taken or deleted. */
export interface Orphan {
  readonly id: AgentId;
  readonly crashes: number;
}

export interface RecordListOptions extends OrderingOptions {
  /** Of the whole id, such as `chat/`. */
  readonly prefix?: string | undefined;
  /** Starts behind this id. */
  readonly after?: AgentId | undefined;
}

/** All methods reject as commands do. */
export interface Records {
  /**
   * Takes a record in one commit. Rejects with `ALREADY_REGISTERED` if the id has another kind, and with
   * `LIMIT_EXCEEDED`. If it rejects, what it may have taken becomes an orphan.
   */
  take(id: AgentId, kind: string, options?: TakeOptions): Promise<TakeResult>;
  get(id: AgentId, options?: OrderingOptions): Promise<RecordInfo | undefined>;
  /** Yields the records of a kind in the order of their ids. It reads all ids with the prefix, in pages. */
  list(kind: string, options?: RecordListOptions): AsyncGenerator<RecordInfo, void>;
  count(kind: string, options?: OrderingOptions): Promise<number>;
  /** Deletes a record and its state, even if it is held. Returns false if there was none. */
  delete(id: AgentId, options?: OrderingOptions): Promise<boolean>;
  /** Deletes the records of a kind whose ids begin with `prefix`, in portions. Returns their number. */
  deleteAll(kind: string, options?: Omit<RecordListOptions, 'after'>): Promise<number>;
  /** Releases all records with one command, and takes no more. They do not become orphans. Never rejects. */
  stop(): Promise<void>;
}

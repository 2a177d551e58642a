import type { AgentId } from '../../../base/value.ts';
import type { RowReader } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { Store } from '../../../protocols/store/store.ts';

/** A command that answers with `next` if it must be given again with that as `after`. */
export type PagedDeletion = { readonly kind: string; readonly [field: string]: string };

/** One sort of rows that another reducer keeps for an agent. While such rows exist, the agent keeps its record. */
export interface AgentRows {
  exist(rows: RowReader, agent: string): boolean;
  /** The kind of the command that deletes them together with the agent. Its only field is `agent`. */
  readonly droppedBy?: string;
  /** For rows that the deleting node removes itself: the command that does so when the agent expires. */
  deletion?(agent: string): PagedDeletion;
  /**
   * For rows that an agent can have before it has a record: yields the agents with such rows whose ids have the prefix.
   * `agents.deleteAll` and the erasure of a user would otherwise miss them.
   */
  listAgents?(store: Store, prefix: string, options: OrderingOptions): AsyncIterable<AgentId>;
  /** Set if such rows keep their agent from expiring. `inspect` shows this word as `keptBy`. */
  readonly keepsAs?: string;
  /** With `keepsAs`: whether they, or related rows, keep this agent. Default: `exist`. */
  keep?(rows: RowReader, agent: string): boolean;
}

/** How a feature adds to durable agents. Its service pushes a plugin to the part `agentPlugins` when it starts. */
import type { AgentId } from '../../base/value.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import type { Store } from '../../protocols/store/store.ts';
import type { Home } from '../../work/homes/homes.ts';
import type { AgentDetails } from '../api/agents.ts';
import type { KindCounter } from '../shared/states/home-records.ts';

export interface AgentPlugin {
  /** Reads further fields for `agents.inspect`, in the agent's home. */
  detailsOf?(store: Store, id: AgentId, options: OrderingOptions): Promise<Partial<AgentDetails>>;
  /** Adds a number to a kind in `agents.kinds`. */
  counterOf?(kind: string): KindCounter | undefined;
  /** Starts work that lasts while this node hosts a kind in a home. `isServing` says whether callers could wake its agents here now. */
  startJob?(kind: string, home: Home, isServing: () => boolean): KindJob | undefined;
  /** A host awaits this before it takes an agent of the kind. `home` is undefined if it does not know the agent's yet. */
  beforeWake?(kind: string, home: Home | undefined): Promise<void> | undefined;
  /** Resolves with the error for a durable call whose outcome is unknown: the same, or one that also names the cause. */
  explainFailure?(id: AgentId, error: unknown): Promise<unknown>;
}

export interface KindJob {
  /** Gets each answer to `states.backlog` while this node keeps the kind's index, so the job need not poll. */
  onBacklog(backlog: unknown): void;
  stop(): void;
}

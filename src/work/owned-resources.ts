import type { AgentId } from '../base/value.ts';
import type { OrderingOptions } from '../protocols/store/options.ts';

/** Something that belongs to an agent, and is deleted with it. */
export interface OwnedResources {
  /** True if they can wake the agent. They are then also deleted before it stops. */
  readonly canWake?: boolean;
  /** Returns whether the agent had any. It runs after the agent has stopped. */
  delete(id: AgentId, options: OrderingOptions): Promise<boolean>;
  /** The same for all agents whose ids begin with `prefix`, which begins with `KIND/`. */
  deleteAll(prefix: string, options: OrderingOptions): Promise<void>;
}

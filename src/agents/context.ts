/** Completes the context of an agent, whether it sleeps or always runs. Features such as alarms add their members here. */

import type { AgentId, Value } from '../base/value.ts';
import type { OrderingOptions } from '../protocols/coordination/client/ordering.ts';
import type { AgentContext, RunContext } from './agents.ts';

/** What every instance has, before the features add to it. */
export type PlainContext = RunContext & Pick<AgentContext, 'keepAwake' | 'lists'>;

/** Something that belongs to an agent, and is deleted with it. */
export interface OwnedResources {
  /** True if they can wake the agent. They are then also deleted before it stops. */
  readonly canWake?: boolean;
  /** Returns whether the agent had any. It runs after the agent has stopped. */
  delete(id: AgentId, options: OrderingOptions): Promise<boolean>;
  /** The same for all agents whose ids begin with `prefix`, which begins with `KIND/`. */
  deleteAll(prefix: string, options: OrderingOptions): Promise<void>;
}

export interface AgentFeatures {
  /** Runs at every start and every wake, so it must be cheap. */
  readonly membersOf: (context: PlainContext) => Omit<AgentContext<Value, Value>, keyof PlainContext>;
  readonly resources: readonly OwnedResources[];
  /** Documents are apart from the other resources, because not every deletion takes them along. */
  readonly documents: OwnedResources;
}

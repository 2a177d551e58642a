/** Completes the context of an agent, whether it sleeps or always runs. Features such as alarms add their members here. */

import type { Value } from '../../../base/value.ts';
import type { OwnedResources } from '../../../work/owned-resources.ts';
import type { AgentContext, RunContext } from '../../api/factory.ts';

/** What every instance has, before the features add to it. */
export type PlainContext = RunContext & Pick<AgentContext, 'keepAwake' | 'lists'>;

export interface AgentFeatures {
  /** Runs at every start and every wake, so it must be cheap. */
  readonly membersOf: (context: PlainContext) => Omit<AgentContext<Value, Value>, keyof PlainContext>;
  readonly resources: readonly OwnedResources[];
  /** Documents are apart from the other resources, because not every deletion takes them along. */
  readonly documents: OwnedResources;
}

/** The members that features such as alarms add to the context of an agent, whether it sleeps or always runs. */

import type { OwnedResources } from '../../../work/owned-resources.ts';
import type { AgentContext, RunContext } from '../../api/factory.ts';

export type FeatureMembers = Omit<AgentContext, keyof RunContext>;

/** The instance to which those members belong. */
export interface MemberOwner extends Pick<RunContext, 'id' | 'signal' | 'token'> {
  /** Gets work that outlasts its handler, such as an open stream. */
  keepAwake(work: PromiseLike<unknown>): void;
}

export interface AgentFeatures {
  /** Runs at every start and every wake, so it must be cheap. */
  readonly membersOf: (owner: MemberOwner) => FeatureMembers;
  readonly resources: readonly OwnedResources[];
  /** Documents are apart from the other resources, because not every deletion takes them along. */
  readonly documents: OwnedResources;
}

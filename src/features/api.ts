/** What the features add to the public types of the core. */
import type { AllocationFlow } from './allocation/api/allocation.ts';
import type { MessagesContext, MessagesFlow } from './messages/api/messages.ts';
import type { RoundsFlow } from './rounds/api/rounds.ts';

/** The verbs that features add to `MeshFlow`. */
export interface FeatureFlow extends MessagesFlow, RoundsFlow, AllocationFlow {}

/** The verbs that features add to `ActionContext`. */
export interface FeatureContext extends MessagesContext {}

/** What the features add to the public types of the core. */

import type { AllocationFlow } from './allocation/api/allocation.ts';
import type { BulkProgress } from './bulk/api/changes.ts';
import type { Chains } from './chains/api/chains.ts';
import type { MeshLinks } from './links/api/mesh-links.ts';
import type { MessagesContext, MessagesFlow } from './messages/api/messages.ts';
import type { PauseDetails, Pauses, WorkflowPauses } from './pauses/api/pauses.ts';
import type { Rounds, RoundsFlow } from './rounds/api/rounds.ts';
import type { SelectsAgents } from './selections/api/agents.ts';
import type { SelectsRuns } from './selections/api/runs.ts';
import type { SelectsSchedules } from './selections/api/schedules.ts';
import type { SelectsTasks } from './selections/api/tasks.ts';

/** The verbs that features add to `MeshFlow`. */
export interface FeatureFlow extends MessagesFlow, RoundsFlow, AllocationFlow {}

/** The verbs that features add to `ActionContext`. */
export interface FeatureContext extends MessagesContext {}

/** The methods that features add to `Workflows`. Their services assign them when they start. */
export interface FeatureWorkflows extends Chains, SelectsRuns, BulkProgress, WorkflowPauses {}

/** The methods that features add to `Agents`. Their services assign them when they start. */
export interface FeatureAgents extends Pauses, SelectsAgents {}

/** The methods that features add to `mesh.schedules`. Their services assign them when they start. */
export interface FeatureSchedules extends SelectsSchedules {}

/** The fields that features add to `AgentDetails`, by `AgentPlugin.detailsOf`. */
export interface FeatureAgentDetails extends PauseDetails {}

/** The members that features add to `Mesh`. */
export interface FeatureMesh {
  /**
   * The rounds that `flow.ask` has opened: who is missing, what was answered and decided, and the answers of people.
   *
   * @example
   * for (const { id } of await mesh.rounds.list({ subject: 'ada' })) await mesh.rounds.answer(id, 'yes', { subject: 'ada' });
   */
  readonly rounds: Rounds;
  /**
   * Finds, counts and changes tasks across queues. To add tasks or work on them, use `coordination.tasks`.
   *
   * @example
   * const { groups } = await mesh.tasks.select('state=failed').count({ by: ['queue', 'error'] });
   */
  readonly tasks: SelectsTasks;
  /**
   * Invites sites and partners, which may do only what they were granted, and lists them. See docs/guide/sites.md.
   *
   * @example
   * const line = await mesh.links.invite('shop-7', { grant: { agents: [{ name: 'ledger/shop-7', methods: ['count'], can: ['call'] }] } });
   */
  readonly links: MeshLinks;
}

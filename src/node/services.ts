/** Every service of a node. They start from top to bottom, and stop from bottom to top. */

import { featureServices } from '../features/services.ts';
import type { PartsAfter, Service } from './service.ts';
import type { Needs } from './service-parts.ts';
import { accessService } from './wiring/access.ts';
import { agentsService } from './wiring/agents.ts';
import { betweenHomesService } from './wiring/between-homes.ts';
import { capsService } from './wiring/caps.ts';
import { coordinationService } from './wiring/coordination.ts';
import { documentsService } from './wiring/documents.ts';
import { foldingService } from './wiring/folding.ts';
import { homeDirectoryService, homesService } from './wiring/homes.ts';
import { announcementsService, infrastructureService } from './wiring/infrastructure.ts';
import { joiningService } from './wiring/joining.ts';
import { messagingService, waitingCallsService } from './wiring/messaging.ts';
import { operationsLogService } from './wiring/operations-log.ts';
import { outboxDrainService, receiptsService } from './wiring/outbox.ts';
import { policiesService } from './wiring/ownership.ts';
import { entriesService, keptFeedsService, registryService } from './wiring/registry.ts';
import { reportsService } from './wiring/reports.ts';
import { schedulesService } from './wiring/schedules.ts';
import { streamsService } from './wiring/streams.ts';
import { stuckWorkService } from './wiring/stuck-work.ts';
import { variablesService } from './wiring/variables.ts';
import { standInsService, workersService, workflowsService } from './wiring/workflows.ts';

const list = [
  registryService,
  entriesService,
  receiptsService,
  policiesService,
  // Stops after messaging, because running calls may still edit documents.
  documentsService,
  messagingService,
  coordinationService,
  ...featureServices.beforeHomes,
  homesService,
  // All that handles the messages of other nodes must exist by now.
  joiningService,
  ...featureServices.beforeVariables,
  variablesService,
  ...featureServices.afterVariables,
  infrastructureService,
  announcementsService,
  operationsLogService,
  streamsService,
  reportsService,
  workflowsService,
  standInsService,
  foldingService,
  // Stops before messaging, so that agents can move to other nodes while calls still work.
  agentsService,
  // All that restores its state from `platform.former` must have done so by now.
  keptFeedsService,
  ...featureServices.beforeWorkers,
  workersService,
  betweenHomesService,
  ...featureServices.afterWorkers,
  schedulesService,
  homeDirectoryService,
  stuckWorkService,
  capsService,
  outboxDrainService,
  // Stops while the agents still run, so calls that have arrived are stored.
  waitingCallsService,
  accessService,
  ...featureServices.last,
] as const;

/** The parts that exist before any service starts. */
export type FirstParts = Needs<
  'platform' | 'homeFindings' | 'subjectData' | 'mentionErasers' | 'agentRows' | 'workWatchesOf' | 'holdExplainers'
>;
export type AllParts = PartsAfter<typeof list, FirstParts>;

export const services: readonly Service<AllParts>[] = list;

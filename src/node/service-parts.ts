/** The parts that services make for the core, in the order of their start. A part that only its maker uses is not here. */

import type { Definitions } from '../agents/durable/definition/callers.ts';
import type { AgentPlugin } from '../agents/durable/plugins.ts';
import type { MeshAgents } from '../agents/mesh-agents.ts';
import type { OrderedDocuments } from '../agents/shared/documents/ordered-documents.ts';
import type { KnownHomes } from '../agents/shared/homes/known-homes.ts';
import type { KindHosts } from '../agents/shared/hosts/kind-hosts.ts';
import type { Policies } from '../agents/shared/policy/policies.ts';
import type { AgentRows } from '../agents/shared/states/agent-rows.ts';
import type { Access } from '../base/access/access-control.ts';
import type { KnownLinks } from '../base/links/links.ts';
import type { Survey } from '../base/reporting/activity.ts';
import type { Finding } from '../base/reporting/finding.ts';
import type { HybridClock } from '../base/runtime/hlc.ts';
import type { FeatureAgents, FeatureWorkflows } from '../features/api.ts';
import type { OutboxLinks } from '../migrate/outbox/delivery.ts';
import type { SharedReceipts } from '../migrate/outbox/receipts.ts';
import type { MeshDocuments } from '../protocols/documents/mesh-documents.ts';
import type { MeshInfrastructure } from '../protocols/infrastructure/mesh-infrastructure.ts';
import type { LocalMessaging } from '../protocols/messaging/local.ts';
import type { LocalRegistry } from '../protocols/registry/local-registry.ts';
import type { SharedEntries } from '../protocols/sharing/shared-entries.ts';
import type { Store } from '../protocols/store/store.ts';
import type { MeshVariables } from '../protocols/variables/mesh-variables.ts';
import type { VariableMirror } from '../protocols/variables/mirror.ts';
import type { Home } from '../work/homes/homes.ts';
import type { OperationsLog } from '../work/operations-log/operations-log.ts';
import type { HomeStreams } from '../work/streams/home-streams.ts';
import type { Deadlocks } from '../work/workflows/deadlocks/deadlocks.ts';
import type { FlowServices } from '../work/workflows/flow-services.ts';
import type { ExplainHold, ReaderStore } from '../work/workflows/handles/delay-reader.ts';
import type { HomeWorkflows } from '../work/workflows/home-workflows.ts';
import type { RunStore } from '../work/workflows/run/tenure.ts';
import type { HomeChannels } from './health/mesh-homes.ts';
import type { WorkWatch } from './health/work-watch.ts';
import type { Platform, PlatformCoordination } from './platform.ts';
import type { SubjectData, SubjectParts } from './subjects/inventory.ts';

export interface Parts {
  readonly platform: Platform<unknown>;
  /** Returns the `homeFindings` of all services that have started. */
  readonly homeFindings: () => Finding[];
  /** What all services declare as `subjectData`, `agentRows`, `explainHold`, `watchWork` and `eraseMentions`. */
  readonly subjectData: readonly SubjectData[];
  readonly agentRows: readonly AgentRows[];
  readonly holdExplainers: readonly ExplainHold[];
  readonly workWatchesOf: (store: Store) => WorkWatch[];
  readonly mentionErasers: SubjectParts['mentionErasers'];
  readonly hlc: HybridClock;
  /** Typed without the application's metadata, because services use only the common fields of agents. */
  readonly registry: LocalRegistry;
  readonly entries: SharedEntries;
  readonly variableEntries: SharedEntries;
  /** As `Platform.settled`. On a disk that ends with its container, it also waits until the validator can archive. */
  readonly settled: Platform<unknown>['settled'];
  readonly receipts: SharedReceipts;
  /** For the drain in `migrate/outbox`. `links` is set once the node has some. */
  readonly outbox: { links: OutboxLinks | undefined; readonly mayHaveEntries: boolean };
  readonly policies: Policies;
  readonly updateLog: OrderedDocuments;
  readonly documents: MeshDocuments;
  readonly messaging: LocalMessaging;
  readonly coordination: PlatformCoordination;
  readonly links: KnownLinks;
  readonly homes: KnownHomes;
  /** Set on a site without a root, whose variables are those of its hub. */
  readonly mirror: { variables(): VariableMirror } | undefined;
  readonly variables: MeshVariables;
  readonly observe: FlowServices['observe'];
  readonly infrastructure: MeshInfrastructure;
  readonly operationsLog: OperationsLog;
  readonly streams: HomeStreams;
  readonly reports: FlowServices['reports'];
  /** A page has none. */
  readonly survey: Survey;
  readonly deadlocks: Deadlocks;
  readonly runStoreOf: (home: Home) => RunStore & ReaderStore;
  readonly workflows: HomeWorkflows & FeatureWorkflows;
  /** Logs each text once. */
  readonly warn: (text: string) => void;
  readonly agents: MeshAgents & FeatureAgents;
  readonly hosts: KindHosts;
  /** Services add theirs when they start. */
  readonly agentPlugins: AgentPlugin[];
  readonly definitions: Definitions;
  readonly channels: { of(home: Home): HomeChannels };
  readonly subjects: Omit<SubjectParts, 'clock'>;
  readonly access: Access;
}

export type Needs<Name extends keyof Parts> = Pick<Parts, Name>;

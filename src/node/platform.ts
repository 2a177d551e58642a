/** What differs between a single process, a cluster member and a simulation. */

import type { Resumption } from '../agents/supervised/resumption/resumption.ts';
import type { OwnStore } from '../agents/supervised/saves/own-store.ts';
import type { StatePeers } from '../agents/supervised/saves/peers.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { Fill } from '../base/reporting/caps.ts';
import type { Finding } from '../base/reporting/finding.ts';
import type { FormerFeed } from '../crdt/feeds/feed-file.ts';
import type { CoordinationParts } from '../protocols/coordination/primitives.ts';
import type { MeshDocuments } from '../protocols/documents/mesh-documents.ts';
import type { DocumentsParts } from '../protocols/documents/parts.ts';
import type { MemberInfo, Membership } from '../protocols/membership/membership.ts';
import type { LocalMessaging, LocalMessagingOptions } from '../protocols/messaging/local.ts';
import type { ExclusiveNames } from '../protocols/registry/exclusive-names.ts';
import type { LocalRegistry, RegistryDependencies } from '../protocols/registry/local-registry.ts';
import type { NamedValue } from '../protocols/replication/feed-journal.ts';
import type { SharedEntries } from '../protocols/sharing/shared-entries.ts';
import type { Store } from '../protocols/store/store.ts';
import type { Groups } from '../work/homes/homes.ts';
import type { MemberParts } from './access/members.ts';
import type { Host } from './host.ts';
import type { MeshParts, PlatformReport } from './parts.ts';
import type { Directory } from './wiring/store.ts';

/** Provides the parts that depend on where the mesh runs. The methods are called once, in the order listed here. */
export interface Platform<Custom> {
  readonly findings?: () => Finding[];
  /** Says how full the registry's feed is, and the copies of other nodes' feeds and states. */
  fills?(): Fill[];
  readonly self: NodeId;
  readonly membership: Membership & {
    announce(changes: Partial<Pick<MemberInfo, 'capacity' | 'unready'>>): void;
    /** As in `MeshMembership`. */
    readonly missing?: number;
  };
  registry(parts: RegistryDependencies<Custom>): LocalRegistry<Custom>;
  stores(): SharedStores;
  /** Creates the documents with this node's disk and network, if it has them. */
  documents(parts: Omit<DocumentsParts, 'member'>): MeshDocuments;
  messaging(parts: LocalMessagingOptions): LocalMessaging;
  coordination(directory: Directory): PlatformCoordination;
  /** Resolves when this node has joined the mesh. All parts that handle remote messages exist before it is called. */
  join(): Promise<void>;
  /** The contents of the feeds when this node last ran. */
  readonly former: readonly FormerFeed[];
  /** Tells when this node has the latest saved states of agents. Undefined if no other node can have later ones. */
  readonly resumption?: Resumption | undefined;
  /** Where this node keeps the states of agents that are not in the feeds, and how it shares them. */
  readonly states: { readonly store: OwnStore; readonly peers: StatePeers | undefined };
  /** Starts persisting the feeds. Called once, after all parts have restored their state from `former`. */
  keep(namedValues: () => readonly NamedValue[]): void;
  /**
   * Resolves when all writes are on disk (if this node has one) and sent to peers. Rejects with `DATA_DIR_UNUSABLE`.
   * With `gathers`, frequent writes wait up to 100 ms and are sent in one batch.
   */
  settled(options?: { readonly gathers?: boolean }): Promise<void>;
  /** Undefined when there are no other nodes. */
  readonly replicationLag: (() => number) | undefined;
  readonly report: PlatformReport;
  /** Undefined when there are no other nodes. */
  readonly member?: MemberParts & Pick<Host, 'partials'>;
  /** Read after `join`. */
  readonly libp2p?: MeshParts<Custom>['libp2p'];
}

/** The shared entries, by store. */
export type SharedStores<Entries = SharedEntries> = Readonly<Record<'variables' | 'entries', Entries>>;

export interface PlatformCoordination extends CoordinationParts {
  /** The store of the root. */
  readonly store: Store;
  readonly groups: Groups;
  readonly registryNames: ExclusiveNames;
  /** Resolves when the validator here may confirm, as far as the archive is concerned. */
  readonly whenWriter?: () => Promise<void>;
  readonly stepDown?: MeshParts<unknown>['stepDown'];
}

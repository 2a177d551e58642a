import type { OpenStates } from '../agents/supervised/saves/own-store.ts';
import type { Identity } from '../base/identity/identity.ts';
import type { Network } from '../p2p/network.ts';
import type { PeersFile } from '../protocols/membership/seeker.ts';
import type { SignatureVerifier } from '../protocols/pbft/driver/verifier.ts';
import type { FeedJournal } from '../protocols/replication/feed-journal.ts';
import type { ArchiveOwner, ArchiveSource, ValidatorArchive } from '../protocols/store/archive/archive.ts';
import type { Room } from '../protocols/store/quota/quota-declaration.ts';
import type { DiskRoom } from '../storage/disk-room.ts';
import type { OpenDocuments } from '../storage/document-records.ts';
import type { PartialsFile } from './files/partials-file.ts';
import type { ValidatorFiles } from './files/validator-files.ts';
import type { GatekeeperFile } from './gatekeeper/record.ts';

/** The environment of a member: this machine (`real-host.ts`), or a simulated one. */
export interface Host {
  readonly identity: Identity;
  /** Increases with each start of the same identity. */
  readonly epoch: number;
  /** Makes the epoch of the next start higher than this one. Undefined if the node persists nothing. */
  readonly passEpoch?: ((epoch: number) => Promise<unknown>) | undefined;
  /** Not started yet. */
  readonly network: Network;
  /** The storage of the root's group. */
  readonly files: ValidatorFiles;
  /** The storage for the group of this node's home. Default: in memory. */
  readonly homeFiles?: ValidatorFiles | undefined;
  /** The node is a simulation of a single process, so the root keeps the agents of all homes. */
  readonly isAlone?: boolean | undefined;
  /** Persists the feeds of all nodes. Undefined if the node persists nothing. */
  readonly journal?: FeedJournal | undefined;
  /** Undefined unless the options name an archive. */
  readonly makeArchive?: ((source: ArchiveSource, owner: ArchiveOwner) => ValidatorArchive) | undefined;
  /** For the group of this node's home. Default: `makeArchive`. */
  readonly makeHomeArchive?: Host['makeArchive'];
  /** Persists exclusions and network keys. Undefined if the node persists nothing. */
  readonly gatekeeperFile?: GatekeeperFile | undefined;
  /** Persists the addresses of the members that this node has known. Default: they stay in memory. */
  readonly peersFile?: PeersFile | undefined;
  /** Opens the store for the states of agents that the feeds name by reference. Default: one in memory. */
  readonly openStates?: OpenStates | undefined;
  /** Opens the store for shared documents. Default: one in memory. */
  readonly openDocuments?: OpenDocuments | undefined;
  /** Keeps the large values that have partly arrived over links. Default: they stay in memory. */
  readonly partials?: PartialsFile | undefined;
  /** Checks the disk that holds the journal. */
  readonly lookAtDisk?: (() => Promise<DiskRoom>) | undefined;
  /** Measures the room of a validator here. Undefined in a simulation, where the first quota stays. */
  readonly room?: (() => Promise<Room | undefined>) | undefined;
  /** Default: one that uses the thread pool. */
  readonly verifier?: SignatureVerifier;
  /** As in `ClientDriver`. */
  readonly defer?: (run: () => void) => void;
}

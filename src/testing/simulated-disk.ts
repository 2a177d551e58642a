/** The storage of a simulated node for one home: its validator's logs and stores, its feed journal and its documents. */
import type { Identity } from '../base/identity/identity.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { Clock } from '../base/runtime/clock.ts';
import { withMachineForLog } from '../migrate/load.ts';
import type { ValidatorFiles } from '../node/files/validator-files.ts';
import type { GatekeeperRecord } from '../node/gatekeeper/record.ts';
import { openLog, type WriteAheadLog } from '../protocols/pbft/driver/write-ahead-log.ts';
import { decodeDefinition, encodeDefinition, type GroupDefinition, idOf } from '../protocols/store/group/definition.ts';
import { recoverGroup } from '../protocols/store/group/recovery.ts';
import type { VoteFiles } from '../protocols/store/group/votes/vote-memory.ts';
import type { Reducers } from '../protocols/store/machine/machine.ts';
import { RowTree } from '../storage/tree/row-tree.ts';
import { type DiskDelay, MemoryChunks, MemoryFiles, MemoryPeersFile, MemoryStores } from './memory-files.ts';

/** What a validator keeps of one group. */
interface GroupFiles {
  readonly log: MemoryFiles;
  readonly stores: MemoryStores;
  beganAt: number | undefined;
  starts?: Uint8Array;
  votes?: Uint8Array;
}

export class SimulatedDisk implements ValidatorFiles {
  feeds: MemoryFiles;
  states: MemoryChunks;
  documents: MemoryChunks;
  partials: MemoryChunks;
  readonly peersFile = new MemoryPeersFile();
  readonly gatekeeperFile = {
    stored: undefined as GatekeeperRecord | undefined,
    async save(record: GatekeeperRecord): Promise<void> {
      this.stored = record;
    },
  };
  readonly memory: ValidatorFiles['memory'] = {
    load: async () => this.#followed,
    save: async (group) => {
      this.#followed = group;
    },
  };
  readonly anchorMemory: ValidatorFiles['memory'] = {
    load: async () => this.#anchor,
    save: async (anchor) => {
      this.#anchor = anchor;
    },
  };
  readonly formerMemory: ValidatorFiles['memory'] = {
    load: async () => this.#former,
    save: async (groups) => {
      this.#former = groups;
    },
  };
  readonly #clock: Pick<Clock, 'now' | 'wallNow'>;
  readonly #delay: DiskDelay | undefined;
  readonly #groups = new Map<string, GroupFiles>();
  #followed: Uint8Array | undefined;
  #anchor: Uint8Array | undefined;
  #former: Uint8Array | undefined;

  constructor(clock: Pick<Clock, 'now' | 'wallNow'>, delay?: DiskDelay) {
    this.#clock = clock;
    this.#delay = delay;
    this.feeds = new MemoryFiles(delay);
    this.states = new MemoryChunks(delay);
    this.documents = new MemoryChunks(delay);
    this.partials = new MemoryChunks(delay);
  }

  async openLog(group: GroupDefinition): Promise<WriteAheadLog> {
    const files = this.#filesOf(group);
    files.beganAt ??= Math.floor(this.#clock.wallNow());
    return openLog(files.log, 'in memory', group.id, { reserveBytes: 1 << 18 });
  }

  async openVotes(group: GroupDefinition): Promise<VoteFiles> {
    const files = this.#filesOf(group);
    return {
      starts: files.starts,
      votes: files.votes,
      saveStarts: async (content) => {
        files.starts = content;
      },
      writeVotes: (content) => {
        files.votes = content;
      },
      syncVotes: async () => undefined,
      close: async () => undefined,
    };
  }

  readonly openStore: ValidatorFiles['openStore'] = (group, name) => this.#filesOf(group).stores.openStore(group, name);
  readonly removeStore: ValidatorFiles['removeStore'] = (group, name) =>
    this.#filesOf(group).stores.removeStore(group, name);

  async beganAt(group: GroupDefinition): Promise<number | undefined> {
    return this.#filesOf(group).beganAt;
  }

  /** Returns an independent copy. */
  copy(): SimulatedDisk {
    const copy = new SimulatedDisk(this.#clock, this.#delay);
    for (const [id, files] of this.#groups) {
      copy.#groups.set(id, { ...files, log: files.log.copy(), stores: files.stores.copy() });
    }
    copy.feeds = this.feeds.copy();
    copy.states = this.states.copy();
    copy.documents = this.documents.copy();
    copy.partials = this.partials.copy();
    copy.peersFile.stored = this.peersFile.stored;
    copy.gatekeeperFile.stored = this.gatekeeperFile.stored;
    copy.#followed = this.#followed;
    copy.#anchor = this.#anchor;
    copy.#former = this.#former;
    return copy;
  }

  /** Reports whether the node has been a validator of the group that it follows. */
  get hasState(): boolean {
    const group = this.#followed && decodeDefinition(this.#followed);
    return group !== undefined && this.#filesOf(group).beganAt !== undefined;
  }

  /** Makes `founder` the only validator of a new group that continues the one on this disk, as `quorate recover` does. */
  async recover(founder: Identity, reducers: () => Reducers, owner?: NodeId): Promise<void> {
    const former = decodeDefinition(this.#followed as Uint8Array) as GroupDefinition;
    const { stores } = this.#filesOf(former);
    const formerLog = await this.openLog(former);
    const wallMs = this.#clock.wallNow();
    const { definition, checkpoint } = await withMachineForLog(
      reducers,
      (machine) => recoverGroup({ former, records: formerLog.recovered, machine, founder, owner, wallMs }),
      { tree: new RowTree(await stores.openStore(former, 'rows')) },
    );
    await formerLog.close();
    this.dropSeats();
    this.#groups.set(idOf(definition), { log: new MemoryFiles(this.#delay, this.#clock), stores, beganAt: undefined });
    const log = await this.openLog(definition);
    log.append(checkpoint);
    await log.close();
    this.#followed = encodeDefinition(definition);
  }

  /** Deletes the validator's logs and stores, which a node with another identity must not use. */
  dropSeats(): void {
    this.#groups.clear();
    this.#former = undefined;
  }

  #filesOf(group: GroupDefinition): GroupFiles {
    return this.#groups.getOrInsertComputed(idOf(group), () => ({
      log: new MemoryFiles(this.#delay, this.#clock),
      stores: new MemoryStores(this.#delay),
      beganAt: undefined,
    }));
  }
}

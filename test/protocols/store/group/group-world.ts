/** A group of validators and clients over the simulated network: the real driver, links and wire, virtual time, a disk in memory. */

import { createIdentity, type Identity } from '../../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import type { Value } from '../../../../src/base/value.ts';
import type { SimulatedNetwork } from '../../../../src/p2p/simulated/network.ts';
import { SimulatedWorld, type SimulatedWorldOptions } from '../../../../src/p2p/simulated/world.ts';
import { SignatureVerifier } from '../../../../src/protocols/pbft/driver/verifier.ts';
import { openLog, type WriteAheadLog } from '../../../../src/protocols/pbft/driver/write-ahead-log.ts';
import type { RequestResult } from '../../../../src/protocols/pbft/replicated.ts';
import { CommandClient } from '../../../../src/protocols/store/client/client.ts';
import { validatorsKey } from '../../../../src/protocols/store/group/announcements.ts';
import { GroupOrdering } from '../../../../src/protocols/store/group/group-ordering.ts';
import type {
  GroupEvent,
  GroupOptions,
  GroupOrderingParts,
} from '../../../../src/protocols/store/group/ordering-parts.ts';
import type { StoreFiles } from '../../../../src/protocols/store/group/state/stores.ts';
import type { VoteFiles } from '../../../../src/protocols/store/group/votes/vote-memory.ts';
import { CoordinationMachine, type Reducers } from '../../../../src/protocols/store/machine/machine.ts';
import { MemoryFiles, MemoryStores } from '../../../../src/testing/memory-files.ts';

export interface GroupNode {
  readonly id: NodeId;
  readonly identity: Identity;
  readonly network: SimulatedNetwork;
  readonly ordering: GroupOrdering;
  readonly events: GroupEvent[];
  readonly executed: RequestResult[];
  readonly misbehaved: string[];
  /** Survives the process. */
  readonly disk: MemoryFiles;
  readonly stores: StoreFiles;
  /** The group it remembers, and the id of the one it has a log of. A slow disk writes when `slowly` resolves. */
  readonly memory: {
    definition: Uint8Array | undefined;
    validated: string | undefined;
    anchor?: Uint8Array | undefined;
    starts?: Uint8Array;
    votes?: Uint8Array;
    slowly?: Promise<void>;
  };
}

export const votesOn = (memory: GroupNode['memory']): VoteFiles => ({
  starts: memory.starts,
  votes: memory.votes,
  saveStarts: async (starts) => void Object.assign(memory, { starts }),
  writeVotes: (votes) => void Object.assign(memory, { votes }),
  syncVotes: async () => undefined,
  close: async () => undefined,
});

export const clientOf = ({ ordering, network }: GroupNode): CommandClient =>
  new CommandClient({ ordering, clock: network.clock, rng: seededRng(1), timeoutMs: 10_000 });

export interface GroupWorldOptions {
  readonly seed: number;
  readonly validators?: number;
  readonly f?: number;
  readonly reducers: () => Reducers;
  readonly trustChanges?: boolean;
  /** Makes the stores of a new node. */
  readonly stores?: (node: NodeId) => StoreFiles;
  /** Called for each new process, before it starts. */
  readonly onProcess?: (network: SimulatedNetwork) => void;
  /** Of the network. */
  readonly world?: Omit<SimulatedWorldOptions, 'seed'>;
}

export class GroupWorld {
  readonly world: SimulatedWorld;
  readonly nodes: GroupNode[] = [];
  readonly founders: readonly NodeId[];
  readonly #options: GroupWorldOptions;
  readonly #identities: Identity[];
  readonly #said = new Map<string, Map<NodeId, Value>>();
  readonly #listeners = new Set<(key: string) => void>();

  constructor(options: GroupWorldOptions) {
    this.#options = options;
    this.world = new SimulatedWorld({ ...options.world, seed: options.seed });
    this.#identities = Array.from({ length: options.validators ?? 4 }, (_, index) =>
      createIdentity(new Uint8Array(32).fill(index + 1)),
    );
    this.founders = this.#identities.map(({ id }) => id);
  }

  /** Starts all founders. */
  async found(): Promise<readonly GroupNode[]> {
    for (const identity of this.#identities) await this.start(identity, { founder: true });
    return this.nodes;
  }

  /** A node that is told nothing and learns the group from its peers. */
  join(number: number, options: Partial<GroupOptions> = {}): Promise<GroupNode> {
    return this.start(createIdentity(new Uint8Array(32).fill(100 + number)), { options });
  }

  /** Kills a node and starts it again with all that it had on disk. */
  restart(node: GroupNode, options: Partial<GroupOptions> = {}): Promise<GroupNode> {
    this.world.crash(node.network);
    this.silence(node);
    return this.start(node.identity, { options, before: node });
  }

  /** Membership holds it for dead: what it said of itself counts no more. */
  silence({ id }: GroupNode): void {
    for (const key of this.#said.keys()) this.#entriesOf(id).delete(key);
  }

  /** Writes a validator's announcement in the name of a node. */
  announce(node: NodeId, claim: Value): void {
    this.#entriesOf(node).set(validatorsKey, claim);
  }

  /** Starts a node, with what an earlier process of it had on disk. */
  async start(
    identity: Identity,
    {
      founder = false,
      options = {},
      before,
    }: {
      founder?: boolean;
      options?: Partial<GroupOptions>;
      before?: Pick<GroupNode, 'disk' | 'memory'> & Partial<GroupNode>;
    } = {},
  ): Promise<GroupNode> {
    const disk = before?.disk ?? new MemoryFiles();
    const memory: GroupNode['memory'] = before?.memory ?? { definition: undefined, validated: undefined };
    const stores = before?.stores ?? this.#options.stores?.(identity.id) ?? new MemoryStores();
    const network = this.world.network(identity, {});
    this.#options.onProcess?.(network);
    const events: GroupEvent[] = [];
    const executed: RequestResult[] = [];
    const misbehaved: string[] = [];
    const founders = { validators: this.founders, f: this.#options.f ?? 1 };
    const ordering = new GroupOrdering({
      identity,
      meshName: 'test',
      network,
      clock: network.clock,
      rng: network.rng,
      nameOf: String,
      ensureConnected: async (peer) => {
        const address = this.#addressOf(peer);
        if (!network.isConnected(peer)) await network.connect(address, { timeoutMs: 5_000 });
      },
      makeMachine: (tree) => new CoordinationMachine(this.#options.reducers(), undefined, { tree }),
      stores,
      openLog: ({ id }): Promise<WriteAheadLog> => {
        memory.validated = id.toString();
        return openLog(disk, 'memory', id, { reserveBytes: 4_096 });
      },
      openVotes: async () => votesOn(memory),
      entries: this.#entriesOf(identity.id),
      validatorSince: async () => this.nodes.length,
      validatedBefore: async ({ id }) => memory.validated === id.toString(),
      verifier: new SignatureVerifier({ pool: false }),
      defer: queueMicrotask,
      memory: {
        load: async () => memory.definition,
        save: async (bytes) => {
          if (memory.slowly !== undefined) await memory.slowly;
          memory.definition = bytes;
        },
      },
      anchorMemory: {
        load: async () => memory.anchor,
        save: async (bytes) => {
          memory.anchor = bytes;
        },
      },
      options: {
        founders: founder ? founders : undefined,
        pinned: undefined,
        timeoutMs: 10_000,
        trustChanges: this.#options.trustChanges ?? false,
        ...options,
      },
      onMisbehaviour: (peer, reason) => void misbehaved.push(`${peer} ${reason}`),
      onListenerError: (error) => {
        throw error;
      },
      log: () => undefined,
      onEvent: (event) => void events.push(event),
      onExecuted: (results) => void executed.push(...results),
    });
    await this.world.settled(network.start());
    const node = { id: identity.id, identity, network, ordering, events, executed, misbehaved, disk, stores, memory };
    this.nodes.push(node);
    for (const other of this.nodes) {
      if (other.network.process.state !== 'running' || other === node) continue;
      await this.world.settled(network.connect(this.#addressOf(other.id), { timeoutMs: 5_000 }));
    }
    await this.world.settled(ordering.start());
    return node;
  }

  /** What nodes say of themselves is heard by all at once. */
  #entriesOf(self: NodeId): GroupOrderingParts['entries'] {
    const change = (key: string, act: (said: Map<NodeId, Value>) => void): void => {
      act(this.#said.set(key, this.#said.get(key) ?? new Map()).get(key) as Map<NodeId, Value>);
      for (const listener of [...this.#listeners]) listener(key);
    };
    return {
      set: (key, value) => change(key, (said) => said.set(self, value)),
      delete: (key) => change(key, (said) => said.delete(self)),
      dropHistory: () => undefined,
      of: (key) => this.#said.get(key) ?? new Map(),
      onKey: (_key, listener) => {
        this.#listeners.add(listener);
        return () => void this.#listeners.delete(listener);
      },
    };
  }

  #addressOf(peer: NodeId): string {
    const known = this.nodes.findLast(({ id }) => id === peer);
    return known?.network.addresses()[0] ?? `/ip4/127.0.0.1/tcp/1/p2p/${peer}`;
  }
}

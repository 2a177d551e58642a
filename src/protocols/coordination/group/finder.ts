/**
 * Finds the group of validators that this node follows: configured by the operator, saved by an earlier run, or learnt
 * from peers. Also answers peers that ask for the group.
 *
 * A definition is not authenticated, so an operator who must be sure pins the id (`coordination.group`) or the
 * founders. The succession from the founders to the current validators is signed, and needs no such trust.
 */
import type { Timer } from '../../../clock.ts';
import type { NodeId } from '../../../node-id.ts';
import type { Network } from '../../../p2p/network.ts';
import {
  decodeDefinition,
  defineGroup,
  encodeDefinition,
  type GroupDefinition,
  idOf,
  maxDefinitionBytes,
} from './definition.ts';
import { type GroupFrame, maxGroupFrameBytes } from './frames.ts';
import { type Rivalry, Rivals, type RivalsParts } from './rivals.ts';
import type { GroupTools } from './traffic.ts';

/** How many peers a starting node asks for the group. Two matching answers settle it. */
const fewPeers = 2;
/** The minimum interval between queries to all peers, in milliseconds. */
const askAllGapMs = 2_000;
/** How long to wait for a contradiction before accepting a single answer, in milliseconds. */
const settleMs = 300;
const maxAnswers = 64;

export interface GroupMemory {
  load(): Promise<Uint8Array | undefined>;
  save(definition: Uint8Array): Promise<void>;
}

export interface FinderParts {
  readonly tools: GroupTools;
  readonly meshName: string;
  /** If undefined, the founders are learnt from peers. */
  readonly founders: { readonly validators: readonly NodeId[]; readonly f: number } | undefined;
  /** Hexadecimal id of the only group to accept from peers. */
  readonly pinned: string | undefined;
  readonly memory: GroupMemory;
  /** The shared entries in which live validators announce their group. */
  readonly entries: RivalsParts['entries'];
  readonly network: Pick<Network, 'peers' | 'on'>;
  /** Returns the encoded succession from the founders to the latest validators known here. */
  readonly succession: () => Uint8Array | undefined;
  readonly onSuccession: (from: NodeId, succession: Uint8Array) => void;
  /** `from` lists the peers that the group was learnt from, if any. */
  readonly onFound: (definition: GroupDefinition, from: readonly NodeId[]) => void;
  /** Called when this node follows another group than the one that an earlier run saved. */
  readonly onReplaced: (former: GroupDefinition, definition: GroupDefinition) => void;
  /** Called when a rival group appears or disappears, or when precedence changes. */
  readonly onRivalry: (rivalry: Rivalry | undefined) => void;
  readonly onConflict: (message: string) => void;
}

export class GroupFinder {
  readonly rivals: Rivals;
  readonly #parts: FinderParts;
  /** The group that each peer has named so far. */
  readonly #said = new Map<NodeId, GroupDefinition>();
  #settling: Timer | undefined;
  readonly #unsubscribe: (() => void)[] = [];
  readonly #found = Promise.withResolvers<void>();
  #hasStarted = false;
  #isStopped = false;
  #definition: GroupDefinition | undefined;
  /** The group that an earlier run saved, if another one has taken precedence. */
  #former: GroupDefinition | undefined;
  /** The group that enough peers have named. It is kept in case this node has not started yet. */
  #heard: { readonly definition: GroupDefinition; readonly from: readonly NodeId[] } | undefined;
  /** The peers that were asked. Once a caller waits for the group, all peers are asked. */
  readonly #asked = new Set<NodeId>();
  #askEverybody = false;
  #askedAllAt = Number.NEGATIVE_INFINITY;
  #remembering = Promise.resolve();

  constructor(parts: FinderParts) {
    this.#parts = parts;
    const { tools, pinned, entries, onRivalry } = parts;
    this.rivals = new Rivals({
      entries,
      clock: tools.clock,
      pinned: pinned !== undefined,
      own: () => this.#definition && idOf(this.#definition),
      onEntries: (authors) => {
        if (this.#definition === undefined)
          for (const author of authors) this.#parts.tools.traffic.tell(author, { type: 'which' });
      },
      onChange: onRivalry,
    });
  }

  get whenFound(): Promise<void> {
    return this.#found.promise;
  }

  get definition(): GroupDefinition | undefined {
    return this.#definition;
  }

  get asked(): readonly NodeId[] {
    return [...this.#asked];
  }

  /** Resolves with the group, or with undefined when it is still to be learnt. */
  async start(): Promise<GroupDefinition | undefined> {
    const { founders, meshName, network } = this.#parts;
    // The operator's configuration and the saved group take precedence over what peers report.
    const own =
      founders === undefined ? await this.#remembered() : defineGroup(meshName, founders.validators, founders.f);
    this.#hasStarted = true;
    this.#unsubscribe.push(
      network.on('peer:connected', ({ peer }) => {
        this.#ask(peer);
        // A node that has just started on this machine may have founded the group, and named this one its validator.
        if (this.#definition === undefined) void this.#recall();
      }),
      // Its channel is closed, so ask it again when it reconnects.
      network.on('peer:disconnected', ({ peer }) => void this.#asked.delete(peer)),
    );
    const definition = own ?? this.#heard?.definition;
    if (definition !== undefined) this.#follow(definition, own === undefined ? (this.#heard?.from ?? []) : []);
    for (const peer of network.peers()) this.#ask(peer);
    if (definition !== undefined && (founders !== undefined || own === undefined)) await this.#remember(definition);
    return definition;
  }

  /** Founds the group with this node as its only validator, unless one is known by now. */
  async found(): Promise<void> {
    if (this.#definition !== undefined || this.#isStopped) return;
    const definition = defineGroup(this.#parts.meshName, [this.#parts.tools.identity.id], 0);
    await this.#remember(definition);
    this.#follow(definition, []);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#settling?.cancel();
    this.rivals.stop();
    await this.#remembering;
  }

  /** Asks all peers. Used when a caller waits for the group, or when its validators do not answer. */
  askAll(): void {
    const now = this.#parts.tools.clock.now();
    if (now - this.#askedAllAt < askAllGapMs) return;
    this.#askedAllAt = now;
    this.#askEverybody = true;
    // A peer that was asked before may know more by now.
    this.#asked.clear();
    for (const peer of this.#parts.network.peers()) this.#ask(peer);
  }

  onWhich(peer: NodeId): void {
    const succession = this.#parts.succession();
    // A longer succession is fetched by the agreement protocol, once the group is known.
    const catchUp =
      succession !== undefined && succession.length <= maxGroupFrameBytes - 2 * maxDefinitionBytes
        ? succession
        : undefined;
    const definition = this.#definition && encodeDefinition(this.#definition);
    this.#parts.tools.traffic.tell(peer, {
      type: 'group',
      ...(definition === undefined ? {} : { definition }),
      ...(catchUp === undefined ? {} : { catchUp }),
    });
  }

  onGroup(from: NodeId, { definition, catchUp }: Extract<GroupFrame, { type: 'group' }>): void {
    if (definition !== undefined && this.#definition === undefined) {
      if (!this.#hear(from, definition)) this.#parts.tools.traffic.count('coordination: another group');
    }
    if (catchUp !== undefined && this.#isOurs(definition)) this.#parts.onSuccession(from, catchUp);
  }

  /**
   * Records a peer's answer. Accepts the group that a quorum announces in its own feeds (`rivals.ts`). Otherwise
   * accepts a group that two peers name, or that one names uncontradicted. Returns false for a group of another mesh.
   */
  #hear(from: NodeId, bytes: Uint8Array): boolean {
    const { pinned, tools } = this.#parts;
    const definition = this.#acceptable(bytes);
    if (definition === undefined) return false;
    if (this.#isStopped || this.#heard !== undefined || (this.#said.size >= maxAnswers && !this.#said.has(from)))
      return true;
    this.#said.set(from, definition);
    const standing = pinned ?? this.rivals.standing?.group;
    const isSettled = standing === undefined ? this.#supporters(definition).length >= 2 : standing === idOf(definition);
    if (isSettled) this.#learn(definition);
    else this.#settling ??= tools.clock.after(settleMs, () => this.#settle());
    return true;
  }

  #settle(): void {
    this.#settling = undefined;
    const groups = new Set([...this.#said.values()].map(idOf)).size;
    const [definition] = this.#said.values();
    if (definition !== undefined && groups === 1) this.#learn(definition);
    else {
      this.#parts.onConflict(
        `Peers name ${groups} different groups of validators for this mesh, one each: a peer is malicious, or two meshes have the same name. Set coordination.group to the correct id.`,
      );
    }
  }

  #learn(definition: GroupDefinition): void {
    this.#settling?.cancel();
    const from = this.#supporters(definition);
    this.#heard = { definition, from };
    if (!this.#hasStarted) return;
    void this.#remember(definition);
    this.#follow(definition, from);
  }

  #supporters(definition: GroupDefinition): NodeId[] {
    return [...this.#said].filter(([, other]) => idOf(other) === idOf(definition)).map(([peer]) => peer);
  }

  /** Decodes a definition, and returns it if it matches this mesh's name and the pinned id. */
  #acceptable(bytes: Uint8Array): GroupDefinition | undefined {
    const { meshName, pinned } = this.#parts;
    const definition = decodeDefinition(bytes);
    if (definition?.name !== meshName) return undefined;
    return pinned === undefined || idOf(definition) === pinned ? definition : undefined;
  }

  #follow(definition: GroupDefinition, from: readonly NodeId[]): void {
    if (this.#definition !== undefined || this.#isStopped) return;
    this.#definition = definition;
    const former = this.#former;
    if (former !== undefined && idOf(former) !== idOf(definition)) this.#parts.onReplaced(former, definition);
    this.#parts.onFound(definition, from);
    this.rivals.judge();
    this.#found.resolve();
  }

  /** Returns the group that an earlier run saved, unless another group now takes precedence. */
  async #remembered(): Promise<GroupDefinition | undefined> {
    const { memory, pinned } = this.#parts;
    const definition = this.#acceptable((await memory.load()) ?? new Uint8Array(0));
    const standing = this.rivals.standing?.group;
    const isReplaced = pinned === undefined && standing !== undefined && definition && standing !== idOf(definition);
    if (isReplaced) this.#former = definition;
    return isReplaced ? undefined : definition;
  }

  async #recall(): Promise<void> {
    try {
      const definition = await this.#remembered();
      if (definition !== undefined) this.#follow(definition, []);
    } catch (error) {
      this.#parts.tools.onError(error, 'reading the group of validators');
    }
  }

  #remember(definition: GroupDefinition): Promise<void> {
    this.#remembering = this.#remembering
      .then(() => this.#parts.memory.save(encodeDefinition(definition)))
      .catch((error) => this.#parts.tools.onError(error, 'saving the group of validators'));
    return this.#remembering;
  }

  /** Asks a peer even if the group is known, as its validators may have changed. A few suffice if no caller waits. */
  #ask(peer: NodeId): void {
    if (this.#asked.has(peer) || (this.#asked.size >= fewPeers && !this.#askEverybody)) return;
    this.#asked.add(peer);
    this.#parts.tools.traffic.tell(peer, { type: 'which' });
  }

  /** Returns false for another group's definition. Its succession would not verify, even from an honest peer. */
  #isOurs(definition: Uint8Array | undefined): boolean {
    if (this.#definition === undefined || definition === undefined) return true;
    return Buffer.compare(encodeDefinition(this.#definition), definition) === 0;
  }
}

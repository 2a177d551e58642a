/**
 * Finds the group of validators that this node follows: configured by the operator, saved by an earlier run, or learnt
 * from peers. Also answers peers that ask for the group.
 *
 * A definition is not authenticated, so an operator who must be sure pins the id (`coordination.group`) or the
 * founders. `anchors/` decides how the node gets from the definition to the current validators.
 */

import { whenSettled } from '../../../base/catching.ts';
import { keepNewest } from '../../../base/collections/maps.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Timer } from '../../../base/runtime/clock.ts';
import type { Network } from '../../../p2p/network.ts';
import { answerOf, type PeerAnswer, settleMs } from './anchors/choice.ts';
import { type AnnouncementsParts, GroupAnnouncements, type SplitBrain } from './announcements.ts';
import {
  continues,
  decodeDefinition,
  defineGroup,
  encodeDefinition,
  type GroupDefinition,
  idOf,
  maxDefinitionBytes,
} from './definition.ts';
import { type GroupFrame, maxGroupFrameBytes, proofsIn } from './frames.ts';
import type { GroupTools } from './traffic.ts';

/** How many peers a starting node asks for the group. Two matching answers settle it. */
const fewPeers = 2;
/** The minimum interval between queries to all peers, in milliseconds. */
const askAllGapMs = 2_000;
/** The most peers whose answers, or open questions, are kept. */
const maxAnswers = 256;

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
  readonly entries: AnnouncementsParts['entries'];
  readonly network: Pick<Network, 'peers' | 'on'>;
  /** Returns the encoded proofs to send to a peer that asks for the group. */
  readonly succession: () => Uint8Array | undefined;
  readonly ownAnchor: NonNullable<AnnouncementsParts['ownAnchor']>;
  /** Called when a peer has named this node's group, or an announcement has changed. */
  readonly onHeard: () => void;
  /** Returns true if this node knows the peer as a validator of its group. */
  readonly isValidator: (peer: NodeId) => boolean;
  readonly onSuccession: (from: NodeId, succession: Uint8Array) => void;
  /** `from` lists the peers that the group was learnt from, if any. */
  readonly onFound: (definition: GroupDefinition, from: readonly NodeId[]) => void;
  /** Called when a rival group appears or disappears, or when precedence changes. */
  readonly onSplitBrain: (splitBrain: SplitBrain | undefined) => void;
  readonly onConflict: (message: string) => void;
}

export class GroupFinder {
  readonly announcements: GroupAnnouncements;
  readonly #parts: FinderParts;
  /** The group that each peer has named so far. */
  readonly #said = new Map<NodeId, GroupDefinition>();
  /** What the proofs that came with each of those answers say. They are not verified. */
  readonly #proofs = new WeakMap<GroupDefinition, PeerAnswer>();
  #settling: Timer | undefined;
  readonly #unsubscribe: (() => void)[] = [];
  #hasStarted = false;
  #isStopped = false;
  #definition: GroupDefinition | undefined;
  /** The hexadecimal id of the group that the options name, if they do. */
  readonly #named: string | undefined;
  /** The peers that asked before this node knew a group. They are told once it does. */
  readonly #unanswered = new Set<NodeId>();
  /** The group that enough peers have named. It is kept in case this node has not started yet. */
  #heard: { readonly definition: GroupDefinition; readonly from: readonly NodeId[] } | undefined;
  /** The peers that were asked. Once a caller waits for the group, all peers are asked. */
  readonly #asked = new Set<NodeId>();
  #askEverybody = false;
  #askedAllAt = Number.NEGATIVE_INFINITY;
  #remembering = Promise.resolve();

  constructor(parts: FinderParts) {
    this.#parts = parts;
    const { tools, meshName, founders, pinned, entries, isValidator, onSplitBrain } = parts;
    this.#named = founders === undefined ? pinned : idOf(defineGroup(meshName, founders.validators, founders.f));
    this.announcements = new GroupAnnouncements({
      entries,
      clock: tools.clock,
      pinned: pinned !== undefined,
      own: () => this.#definition && idOf(this.#definition),
      ownAnchor: parts.ownAnchor,
      onEntries: (authors) => {
        parts.onHeard();
        const own = this.#definition && idOf(this.#definition);
        // A validator that this node does not know shows that the validators have changed.
        const isNews = (author: NodeId): boolean => this.announcements.groupOf(author) === own && !isValidator(author);
        this.ask([...authors].filter((author) => own === undefined || isNews(author)));
      },
      onChange: onSplitBrain,
    });
  }

  get definition(): GroupDefinition | undefined {
    return this.#definition;
  }

  get asked(): readonly NodeId[] {
    return [...this.#asked];
  }

  /** True if the options name the group, by its founders or its id. */
  get isNamed(): boolean {
    return this.#named !== undefined;
  }

  /** Returns the hexadecimal id of the group that a peer last said it follows. */
  groupOf(peer: NodeId): string | undefined {
    const said = this.#said.get(peer);
    return said && idOf(said);
  }

  /** Returns the definition of a group that a peer has named, if this node may follow it. */
  definitionOf(group: string): GroupDefinition | undefined {
    return this.#said.values().find((said) => idOf(said) === group);
  }

  /** Returns the answers of the peers that have named this group. */
  answersAbout(definition: GroupDefinition): PeerAnswer[] {
    const answers = [...this.#said.values()].filter((said) => idOf(said) === idOf(definition));
    return answers.flatMap((said) => this.#proofs.get(said) ?? []);
  }

  /** Returns true if a peer has named this group with proofs of later validators. They are not verified. */
  hasHeardOfChanges(definition: GroupDefinition): boolean {
    return this.answersAbout(definition).some(({ head }) => head !== undefined);
  }

  /** Follows the group if it is known already, and asks the peers for theirs. */
  async start(): Promise<void> {
    const { founders, meshName, network } = this.#parts;
    // The operator's configuration and the saved group take precedence over what peers report.
    const saved = await this.#remembered();
    const own = saved ?? (founders && defineGroup(meshName, founders.validators, founders.f));
    this.#hasStarted = true;
    this.#unsubscribe.push(
      network.on('peer:connected', ({ peer }) => {
        this.#ask(peer);
        // A node that has just started on this machine may have founded the group, and named this one its validator.
        if (this.#definition === undefined) void this.#recall();
      }),
      // The peer's channel is closed, so ask it again when it reconnects.
      network.on('peer:disconnected', ({ peer }) => void this.#asked.delete(peer)),
    );
    const definition = own ?? this.#heard?.definition;
    if (definition !== undefined) this.#follow(definition, own === undefined ? (this.#heard?.from ?? []) : []);
    for (const peer of network.peers()) this.#ask(peer);
    if (definition !== undefined && saved === undefined) await this.#remember(definition);
  }

  /** Founds the group with one validator, unless a group is known by now. Rejects if it cannot be saved. */
  async found(founder: NodeId): Promise<void> {
    const definition = defineGroup(this.#parts.meshName, [founder], 0);
    const saving = this.#remembering.then(async () => {
      if (this.#definition !== undefined || this.#isStopped) return;
      await this.#parts.memory.save(encodeDefinition(definition));
      this.#follow(definition, []);
      // The founder may be another node of the candidate's machine.
      if (founder !== this.#parts.tools.identity.id) this.onWhich(founder);
    });
    this.#remembering = whenSettled(saving);
    await saving;
  }

  /** Leaves the group that this node follows for another one. */
  switchTo(definition: GroupDefinition): void {
    this.#definition = undefined;
    void this.#remember(definition);
    this.#follow(definition, []);
    this.ask(this.#supporters(definition));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#settling?.cancel();
    this.announcements.stop();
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

  /** Asks these peers which group they follow. */
  ask(peers: readonly NodeId[]): void {
    const { traffic, identity } = this.#parts.tools;
    for (const peer of peers) if (peer !== identity.id) traffic.sendFrame(peer, { type: 'which' });
  }

  onWhich(peer: NodeId): void {
    if (this.#definition === undefined && this.#unanswered.size < maxAnswers) this.#unanswered.add(peer);
    this.#tell(peer, this.#parts.succession());
  }

  /** Sends the group to a peer. A succession that does not fit into the frame follows as a message of its own. */
  #tell(peer: NodeId, succession: Uint8Array | undefined): void {
    const { traffic } = this.#parts.tools;
    const isLong = succession !== undefined && succession.length > maxGroupFrameBytes - 2 * maxDefinitionBytes;
    const catchUp = isLong ? undefined : succession;
    const definition = this.#definition && encodeDefinition(this.#definition);
    traffic.sendFrame(peer, {
      type: 'group',
      ...(definition === undefined ? {} : { definition }),
      ...(catchUp === undefined ? {} : { catchUp }),
    });
    if (isLong) traffic.send(peer, succession);
  }

  onGroup(from: NodeId, { definition, catchUp }: Extract<GroupFrame, { type: 'group' }>): void {
    const { traffic } = this.#parts.tools;
    const said = definition && this.#acceptable(definition);
    this.#said.delete(from);
    if (said === undefined) {
      if (definition !== undefined && this.#definition === undefined) traffic.count('coordination: another group');
      return;
    }
    keepNewest(this.#said, from, said, maxAnswers);
    this.#proofs.set(said, answerOf(catchUp === undefined ? [] : proofsIn(catchUp)));
    if (this.#definition === undefined) this.#hear(said);
    // Another group's succession would not verify, even from an honest peer.
    const isOurs = this.#definition !== undefined && idOf(this.#definition) === idOf(said);
    if (isOurs) this.#parts.onHeard();
    if (catchUp !== undefined && isOurs) this.#parts.onSuccession(from, catchUp);
  }

  /**
   * Accepts the group that a quorum announces in its own feeds (`announcements.ts`). Otherwise accepts a group that two peers
   * name, or that one names uncontradicted. Any peer can claim a recovery, so a named group must match exactly.
   */
  #hear(definition: GroupDefinition): void {
    if (this.#isStopped || this.#heard !== undefined) return;
    const preferred = this.#named ?? this.announcements.present[0]?.group;
    const isSettled =
      preferred === undefined ? this.#supporters(definition).length >= 2 : preferred === idOf(definition);
    if (isSettled) this.#learn(definition);
    else if (this.#named === undefined)
      this.#settling ??= this.#parts.tools.clock.after(settleMs, () => this.#decide());
  }

  #decide(): void {
    this.#settling = undefined;
    const groups = new Set([...this.#said.values()].map(idOf)).size;
    const [definition] = this.#said.values();
    if (this.#definition !== undefined || definition === undefined) return;
    if (groups === 1) this.#learn(definition);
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

  /** Decodes a definition, and returns it if it matches this mesh's name and the group that the options name. */
  #acceptable(bytes: Uint8Array): GroupDefinition | undefined {
    const definition = decodeDefinition(bytes);
    if (definition?.name !== this.#parts.meshName) return undefined;
    return this.#named === undefined || continues(definition, this.#named) ? definition : undefined;
  }

  #follow(definition: GroupDefinition, from: readonly NodeId[]): void {
    if (this.#definition !== undefined || this.#isStopped) return;
    this.#definition = definition;
    this.#parts.onFound(definition, from);
    this.announcements.judge();
    for (const peer of this.#unanswered) this.onWhich(peer);
    this.#unanswered.clear();
  }

  /** Returns the group that an earlier run saved. */
  async #remembered(): Promise<GroupDefinition | undefined> {
    return this.#acceptable((await this.#parts.memory.load()) ?? new Uint8Array(0));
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
    this.#parts.tools.traffic.sendFrame(peer, { type: 'which' });
  }
}

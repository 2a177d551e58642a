/** A typed view of the specs of agents in the shared entries. */

import { keepNewest } from '../../base/collections/newest.ts';
import { encodeValue } from '../../base/encoding/codec.ts';
import type { ValueReference } from '../../base/encoding/value-reference.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { type HybridClock, msToStamp } from '../../base/runtime/hlc.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { descend, includes, isSameSave, maxStateBytes, type Saved, savedOf } from '../states/lineage.ts';
import { shortReference } from '../states/own-store.ts';
import { FeedRoom, hasShrunk, type KeepValue, shrunk, tinyBytes } from './feed-room.ts';
import { fencePrefix, KindHosts } from './kind-hosts.ts';
import { parseOnce } from './parse-once.ts';
import {
  type Ending,
  freshSpec,
  isPlaced,
  isRival,
  latestOf,
  lifeOf,
  newestOf,
  nextPlace,
  nextRun,
  ofLatestAgent,
  over,
  readSpec,
  type Spec,
  saveClaim,
  specEntry,
  type WantedSpec,
  type WrittenSpec,
} from './spec.ts';

const agentPrefix = 'agent ';

/** The current spec of an agent, and what this node holds beyond it. */
interface Remembered extends WrittenSpec {
  /** Specs whose state the current one does not include: it is later, or conflicts. */
  readonly rivals: readonly WrittenSpec[];
  /** Whether this node's own spec has such a state. */
  readonly isOwnNeeded: boolean;
}

/** Limits for specs that are remembered even if no node publishes them: their number, and their bytes. */
const maxRemembered = 50_000;
const maxRememberedBytes = 64 << 20;
/** Limit for tombstones of ended agents that are otherwise forgotten. */
const maxEnded = 10_000;
/** Limit for the specs of other nodes that this node republishes, while specs cannot shrink: a quarter of its feed. */
const maxAdoptedBytes = 1 << 20;
/** The approximate size of a spec without input and state. */
const specBytes = 400;
/** Another node's spec is ignored while its `born` is further in the future than this. Milliseconds. */
const furthestAheadMs = 24 * 60 * 60_000;

export class WrittenSpecs {
  readonly hosts: KindHosts;
  readonly #entries: SharedEntries;
  readonly #hlc: HybridClock;
  readonly #clock: Pick<Clock, 'wallNow'>;
  readonly #readSpec: (value: Value) => Spec | undefined;
  /** The last current spec of each agent. A host that restarts may lose its specs, but its agents must run again. */
  readonly #remembered = new Map<AgentId, Remembered>();
  #rememberedBytes = 0;
  /** Tombstones. A node that returns after a long time may still have these agents, and must not restart them. */
  readonly #ended = new Map<AgentId, WrittenSpec>();
  /** The sizes of the specs of other nodes that this node republishes. */
  readonly #adopted = new Map<AgentId, number>();
  #adoptedBytes = 0;
  /** The hosts that agents had before this node restarted. Those hosts may be restarting too. */
  readonly #awaited = new Map<AgentId, NodeId>();
  /** Agents that ran here when the previous process of this node ended. */
  readonly #interrupted = new Set<AgentId>();
  /** A cache of `newest`. */
  readonly #counting = new Map<AgentId, Remembered>();
  /** The earliest `born` of the specs that were ignored because it is too far ahead. */
  #firstIgnored = Number.POSITIVE_INFINITY;
  /** The last save of each agent by this process, while this node has a spec of the agent. */
  readonly #lastSaves = new Map<AgentId, Saved>();
  /** Parent → agents that end with it. */
  readonly #children = new Map<AgentId, Set<AgentId>>();
  readonly #keep: KeepValue;
  readonly #room: FeedRoom;

  constructor(entries: SharedEntries, clock: Pick<Clock, 'wallNow'>, hlc: HybridClock, keep: KeepValue) {
    this.#keep = keep;
    this.#room = new FeedRoom(entries, clock, (id) => {
      this.#entries.set(agentPrefix + id, specEntry(shrunk(this.own(id) as Spec, keep)));
    });
    this.#hlc = hlc;
    this.#clock = clock;
    this.#entries = entries;
    this.hosts = new KindHosts(entries);
    entries.onAnyKey((key) => this.#counting.delete(key.slice(agentPrefix.length)));
    entries.onNodes(() => this.#counting.clear());
    // The limit rises, so a later timestamp always exists. It is decades ahead, so a wrong clock hides no saved state.
    const latest = (): number => (msToStamp(clock.wallNow()) + Number.MAX_SAFE_INTEGER) / 2;
    this.#readSpec = parseOnce(
      (value) => readSpec(value, latest()),
      () => entries.countMalformed(),
    );
  }

  get self(): NodeId {
    return this.#entries.self;
  }

  /** Whether states may leave the feeds. Not while a node is there that would not find them. */
  get mayStore(): boolean {
    return this.hosts.earlier.size === 0;
  }

  now(): number {
    return this.#hlc.now();
  }

  isLive(node: NodeId): boolean {
    return this.#entries.standing(node) === 'live';
  }

  keyOf(id: AgentId): string {
    return agentPrefix + id;
  }

  /** Returns the id of the agent whose spec has this key. */
  agentOf(key: string): AgentId | undefined {
    return key.startsWith(agentPrefix) && !key.startsWith(fencePrefix, agentPrefix.length)
      ? key.slice(agentPrefix.length)
      : undefined;
  }

  *ids(): Iterable<AgentId> {
    const seen = new Set<AgentId>(this.#remembered.keys());
    yield* [...seen];
    for (const keys of [this.#entries.keys(), this.#entries.hiddenKeys()]) {
      for (const key of keys) {
        const id = this.agentOf(key);
        if (id === undefined || seen.has(id)) continue;
        seen.add(id);
        yield id;
      }
    }
  }

  /** Returns the specs that live nodes have written. */
  of(id: AgentId): readonly WrittenSpec[] {
    return this.#specs(id, this.#entries.of(agentPrefix + id));
  }

  /** Returns the live nodes that have written this spec, or a copy of it. */
  publishersOf(id: AgentId, { at, term }: Spec): NodeId[] {
    return this.of(id).flatMap(({ author, spec }) => (spec.at === at && spec.term === term ? [author] : []));
  }

  /** Returns the current spec, selected from those of live and lost nodes. */
  newest(id: AgentId): Remembered | undefined {
    // No entry changes when the clock is set, or catches up with an ignored spec.
    if (Number.isFinite(this.#firstIgnored) && this.#firstIgnored <= this.#latestBorn()) {
      this.#firstIgnored = Number.POSITIVE_INFINITY;
      this.#counting.clear();
    }
    const newest = this.#counting.get(id) ?? this.#findNewest(id);
    // Misses are not cached: callers can ask for arbitrary ids.
    if (newest !== undefined) this.#counting.set(id, newest);
    return newest;
  }

  /** Adds saves of the archive to the rivals of an agent. */
  offer(id: AgentId, saves: readonly Saved[]): void {
    const { author, spec } = this.newest(id) ?? {};
    if (author === undefined || spec === undefined) return;
    // A save of this process reaches the archive before its spec.
    const last = this.#lastSaves.get(id);
    const news = saves.filter((saved) => last === undefined || !isSameSave(last, saved));
    this.#counting.delete(id);
    this.#findNewest(
      id,
      [],
      news.map((saved) => ({ author, spec: { ...spec, ...saved, ending: undefined, archivedAt: saved.savedAt } })),
    );
  }

  /** Returns the values that this node may need for an agent. */
  referencesOf(id: AgentId): readonly ValueReference[] {
    const { spec, rivals = [] } = this.newest(id) ?? {};
    const specs = [spec, this.own(id), ...rivals.map((rival) => rival.spec)];
    return specs.flatMap((each) => [each?.stored, each?.storedInput]).filter((value) => value !== undefined);
  }

  #findNewest(
    id: AgentId,
    fromDisk: readonly WrittenSpec[] = [],
    archived: readonly WrittenSpec[] = [],
  ): Remembered | undefined {
    const remembered = this.#remembered.get(id);
    const published = this.#published(id);
    const all = [...published, ...fromDisk];
    // A spec keeps its timestamp when it shrinks.
    const isReplaced = ({ author, spec }: WrittenSpec): boolean =>
      author === remembered?.author && spec.at === remembered.spec.at && spec.term === remembered.spec.term;
    if (remembered !== undefined && !published.some(isReplaced)) all.push(remembered);
    const ended = all.length === 0 ? undefined : this.#ended.get(id);
    if (ended !== undefined) all.push(ended);
    const newest = newestOf(all, (host) => this.#entries.standing(host) === 'live');
    if (newest === undefined) return undefined;
    const { author, spec } = newest;
    const others = [...ofLatestAgent([...all, ...(remembered?.rivals ?? [])]), ...this.#ignored(id), ...archived];
    const rivals = others.filter((other) => isRival(other.spec, spec));
    const isOwnNeeded = rivals.some((rival) => rival.author === this.self && published.includes(rival));
    const found = { author, spec, rivals: latestOf(rivals), isOwnNeeded };
    // The author of the reference may die before anybody has fetched the value.
    if (remembered !== undefined && hasShrunk(remembered.spec, spec)) shrunk(remembered.spec, this.#keep);
    this.#remember(id, found);
    return found;
  }

  /** Returns the specs of live and lost nodes. */
  #published(id: AgentId): readonly WrittenSpec[] {
    return [...this.of(id), ...this.#specs(id, this.#entries.hiddenOf(agentPrefix + id))];
  }

  /**
   * Returns the specs that were born too far ahead. Their states count: if this node's clock is the wrong one, and it
   * starts the agent again, its run outranks theirs.
   */
  #ignored(id: AgentId): readonly WrittenSpec[] {
    if (!Number.isFinite(this.#firstIgnored)) return [];
    const key = agentPrefix + id;
    return [...this.#entries.of(key), ...this.#entries.hiddenOf(key)].flatMap(([author, value]) => {
      const spec = this.#readSpec(value);
      return spec === undefined || this.#readOf(id, author, value) !== undefined ? [] : [{ author, spec }];
    });
  }

  /** Returns the first term that outranks all runs in this life, also the run that a stand-in replaces. */
  termAbove(id: AgentId, spec: Spec): number {
    const terms = this.#published(id).map((other) => (lifeOf(other.spec) === lifeOf(spec) ? other.spec.term : 0));
    return nextPlace(Math.max(spec.term, spec.aside === undefined ? 0 : Math.max(0, ...terms)));
  }

  #remember(id: AgentId, written: Remembered): void {
    this.#drop(id);
    this.#remembered.set(id, written);
    this.#rememberedBytes += bytesWithRivals(written);
    while (this.#remembered.size > maxRemembered || this.#rememberedBytes > maxRememberedBytes) {
      this.forget(this.#remembered.keys().next().value as AgentId);
    }
    const { parent } = written.spec;
    if (parent === undefined) return;
    const children = this.#children.get(parent) ?? new Set();
    this.#children.set(parent, children.add(id));
  }

  /** Returns the specs of each agent that this node had on disk when it started. */
  former(feeds: readonly FormerFeed[]): ReadonlyMap<AgentId, readonly WrittenSpec[]> {
    const written = new Map<AgentId, WrittenSpec[]>();
    for (const { author, store, entries } of feeds) {
      for (const [key, value] of store === 'entries' ? entries : []) {
        const id = this.agentOf(key);
        const spec = id === undefined ? undefined : this.#readOf(id, author, value);
        if (id !== undefined && spec !== undefined) written.set(id, [...(written.get(id) ?? []), { author, spec }]);
      }
    }
    return written;
  }

  /** Restores an agent from the specs on disk. */
  restore(id: AgentId, written: readonly WrittenSpec[]): void {
    const newest = newestOf(written) as WrittenSpec;
    const { host, ending } = newest.spec;
    // The node that requested the agent may have a later spec, in which the agent ran and was stopped.
    const asker = isPlaced(newest) || newest.author === this.self ? undefined : newest.author;
    const awaited = host ?? asker;
    if (awaited !== undefined) this.#awaited.set(id, awaited);
    this.#counting.delete(id);
    this.#findNewest(id, written);
    const own = newestOf(written.filter(({ author }) => author === this.self))?.spec;
    if (own === undefined) return;
    // Other nodes may not have the ending on disk. If this node published only its run, they would restart the agent.
    const spec =
      ending === undefined ? own : { ...newest.spec, ...savedOf(isRival(own, newest.spec) ? own : newest.spec) };
    this.#put(id, spec);
    if (spec.host !== this.self || spec.ending !== undefined) return;
    const isTemporary = spec.isPinned && !spec.isDeclared;
    if (isTemporary) this.end(id, 'unwanted');
    else this.#interrupted.add(id);
  }

  /** Returns whether this node still waits for the host to return, or for the requester of an agent without a host. */
  isAwaited(id: AgentId, newest: WrittenSpec): boolean {
    const node = isPlaced(newest) ? newest.spec.host : newest.author;
    return node !== undefined && this.#awaited.get(id) === node;
  }

  /** Stops waiting for the former host once another node has the agent. If it moves back, that is an ordinary move. */
  noteHosted(id: AgentId, { host }: Spec): void {
    if (this.#awaited.get(id) !== host) this.#awaited.delete(id);
  }

  /**
   * Stops waiting for all hosts, or only for those that host the kind again.
   * A node that has merely joined may not have published its saved states yet.
   */
  awaitNoMore(isHostedOnly: boolean): void {
    for (const [id, host] of this.#awaited) {
      if (!isHostedOnly || this.hosts.has(host, this.newest(id)?.spec.kind ?? '')) this.#awaited.delete(id);
    }
  }

  /** Returns true, once, if the agent's run ended with the previous process of this node. */
  takeInterrupted(id: AgentId): boolean {
    return this.#interrupted.delete(id);
  }

  childrenOf(parent: AgentId): Iterable<AgentId> {
    return this.#children.get(parent) ?? [];
  }

  /** Returns whether the author of the spec is live and still publishes a spec of the agent. */
  isWritten(id: AgentId, { author }: WrittenSpec): boolean {
    return this.#entries.of(agentPrefix + id).has(author);
  }

  /** Returns whether a live or lost node has a spec without an ending. Such a node was away when the agent ended. */
  isPublishedWithoutEnding(id: AgentId): boolean {
    return this.#published(id).some(({ spec }) => spec.ending === undefined);
  }

  /** Returns whether the host is unreachable but not yet forgotten. It may be cut off and still run the agent. */
  isAway({ host }: Spec): boolean {
    const standing = host === undefined ? 'unknown' : this.#entries.standing(host);
    return standing === 'silent' || standing === 'gone';
  }

  forget(id: AgentId): void {
    const former = this.#remembered.get(id);
    if (former?.spec.ending !== undefined) {
      const isArchived = former.spec.archivedAt === former.spec.savedAt;
      const spec = isArchived ? shrunk(former.spec, shortReference) : { ...former.spec, state: undefined };
      keepNewest(this.#ended, id, { author: former.author, spec }, maxEnded);
    }
    this.#drop(id);
    this.#counting.delete(id);
  }

  #drop(id: AgentId): void {
    const former = this.#remembered.get(id);
    this.#remembered.delete(id);
    this.#rememberedBytes -= former === undefined ? 0 : bytesWithRivals(former);
    const parent = former?.spec.parent ?? '';
    const siblings = this.#children.get(parent);
    siblings?.delete(id);
    if (siblings?.size === 0) this.#children.delete(parent);
  }

  own(id: AgentId): Spec | undefined {
    const value = this.#entries.own(agentPrefix + id);
    return this.#readSpec(value);
  }

  /** Returns a state that descends from `parent`, saved by the run of `spec`. Does not write it. */
  nextSave(id: AgentId, spec: Spec, parent: Saved, state: Value): Saved {
    const now = this.#hlc.now();
    const last = this.#lastSaves.get(id);
    // A branch must not fork, so only its last save can be continued. Node and time make a new branch unique.
    const continued = last !== undefined && isSameSave(last, parent) ? last.lineage?.branch : undefined;
    const branch = continued ?? (Number.parseInt(this.self.slice(-8), 36) + now) % 2 ** 32;
    const saved = descend(parent, state, { branch, claim: saveClaim(spec) }, now);
    this.#lastSaves.set(id, { ...saved, state: undefined });
    return saved;
  }

  /** Publishes a rival that no live node has published, so that the host receives it. */
  publishRival(id: AgentId, { spec, rivals }: Remembered): void {
    if (rivals.length === 0) return;
    const live = this.of(id);
    const unpublished = rivals.find((rival) => !live.some((other) => includes(other.spec, rival.spec)));
    if (unpublished !== undefined && this.own(id) === undefined)
      this.adopt(id, { ...spec, ...savedOf(unpublished.spec) });
  }

  /** Republishes another node's spec for nodes that join later, if there is room. */
  adopt(id: AgentId, other: Spec): void {
    const spec = this.#keepingState(id, other);
    const bytes = specBytes + bytesOf({ author: this.self, spec });
    if (this.mayStore ? !this.#room.make() : this.#adoptedBytes + bytes > maxAdoptedBytes) return;
    this.#put(id, spec);
    this.#adopted.set(id, bytes);
    this.#adoptedBytes += bytes;
  }

  /** Returns `spec`, but with the state of this node's spec if overwriting that would lose it. */
  #keepingState(id: AgentId, spec: Spec): Spec {
    const own = this.own(id);
    return own?.kind === spec.kind && this.newest(id)?.isOwnNeeded === true ? { ...spec, ...savedOf(own) } : spec;
  }

  #disown(id: AgentId): void {
    this.#adoptedBytes -= this.#adopted.get(id) ?? 0;
    this.#adopted.delete(id);
  }

  /**
   * Writes a spec with changes. Its timestamp is later than all that this node has seen.
   * Unless `changes` has a state, the write keeps a state that only this node's spec has.
   */
  write(id: AgentId, spec: Spec, changes: Partial<Spec> = {}): void {
    this.#hlc.observe(spec.at);
    const isNewRun = changes.term !== undefined && changes.term !== spec.term;
    const { host = spec.host, term = spec.term } = changes;
    const isElsewhere = host !== spec.host || nextPlace(term) !== nextPlace(spec.term);
    const ofNewRun = isNewRun ? { from: isElsewhere ? spec.at : spec.from, hasBegun: false, isWaiting: false } : {};
    // The clock of the last writer may have been ahead.
    const at = Math.max(this.#hlc.now(), spec.at + 1);
    const written = { ...this.#keepingState(id, spec), ...ofNewRun, ...changes, at };
    const isSave = changes.savedAt !== undefined;
    try {
      this.#put(id, written, isSave);
    } catch (error) {
      if (!isQuorateError(error, 'LIMIT_EXCEEDED') || (!this.mayStore && !this.#dropStates())) throw error;
      this.#put(id, this.mayStore ? shrunk(written, this.#keep) : written, isSave);
    }
  }

  /** Returns whether a new state of this size can be saved in its spec. */
  hasRoomFor(stateBytes: number): boolean {
    return stateBytes <= maxStateBytes && (stateBytes <= tinyBytes || !this.mayStore || this.#room.make());
  }

  /** Says in this node's spec of an ended agent that the archive has its state. */
  markArchived(id: AgentId): void {
    const own = this.own(id) as Spec;
    this.#put(id, { ...own, archivedAt: own.savedAt });
  }

  /** Makes room as earlier releases do: drops the older half of the states of ended agents. False if there are none. */
  #dropStates(): boolean {
    const ended = [...this.ids()].flatMap((id) => {
      const own = this.own(id);
      return own?.ending === undefined || own.state === undefined ? [] : [{ id, own }];
    });
    const oldest = ended.toSorted((a, b) => a.own.at - b.own.at).slice(0, Math.ceil(ended.length / 2));
    for (const { id, own } of oldest) this.#put(id, { ...own, state: undefined });
    return oldest.length > 0;
  }

  /** Ends an agent wherever it runs. Returns false if there is no such agent. */
  end(id: AgentId, ending: Ending): boolean {
    const spec = this.newest(id)?.spec;
    if (spec === undefined || spec.ending !== undefined) return false;
    this.write(id, spec, { ...over, term: nextRun(spec.term), ending });
    return true;
  }

  /** Writes the first spec of an agent. `former` is the last spec with that id, if any. Throws `LIMIT_EXCEEDED`. */
  create(id: AgentId, former: Spec | undefined, wanted: WantedSpec): void {
    if (this.mayStore && this.own(id) === undefined && this.#room.isExhausted) {
      const text = `Agent '${id}' cannot start: this node lists too many agents that run, or that have ended while no validators could take their states. Start the validators or more nodes, or stop and delete agents.`;
      throw new QuorateError('LIMIT_EXCEEDED', text, { id });
    }
    this.write(id, freshSpec(former, wanted, this.#hlc.now()));
  }

  #put(id: AgentId, spec: Spec, isSave = false): void {
    if (this.mayStore) this.#room.make();
    this.#disown(id);
    this.#entries.set(agentPrefix + id, specEntry(spec));
    const own = this.own(id);
    this.#room.note(id, own === undefined ? 0 : bytesOf({ author: this.self, spec: own }), isSave);
  }

  delete(id: AgentId): void {
    this.#disown(id);
    this.#lastSaves.delete(id);
    this.#room.note(id, 0);
    this.#entries.delete(agentPrefix + id);
  }

  #readOf(id: AgentId, author: NodeId, value: Value): Spec | undefined {
    const spec = this.#readSpec(value);
    if (spec === undefined || author === this.self) return spec;
    // A node whose clock was set back must still follow the agents that it knows.
    if (spec.born <= this.#latestBorn() || spec.born === this.#remembered.get(id)?.spec.born) return spec;
    this.#firstIgnored = Math.min(this.#firstIgnored, spec.born);
    return undefined;
  }

  #latestBorn(): number {
    return msToStamp(this.#clock.wallNow() + furthestAheadMs);
  }

  #specs(id: AgentId, written: Iterable<readonly [NodeId, Value]>): readonly WrittenSpec[] {
    const specs: WrittenSpec[] = [];
    for (const [author, value] of written) {
      const spec = this.#readOf(id, author, value);
      if (spec !== undefined) specs.push({ author, spec });
    }
    return specs;
  }
}

const bytesWithRivals = (written: Remembered): number =>
  written.rivals.reduce((sum, rival) => sum + bytesOf(rival), bytesOf(written));

const sizes = new WeakMap<Spec, number>();

function bytesOf({ spec }: WrittenSpec): number {
  const { input = null, state = null } = spec;
  if (!sizes.has(spec)) sizes.set(spec, input === null && state === null ? 0 : encodeValue([input, state]).length);
  return sizes.get(spec) as number;
}

/**
 * Keeps agents running: reads the specs of all nodes, and takes the step that `decide` assigns to this node.
 *
 * Nothing here waits for another node. Each step writes an entry, and the next step is decided from all entries.
 * So if a node dies during a step, another node repeats it.
 */

import { messageOf, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Clock, every, type Timer } from '../../base/runtime/clock.ts';
import type { HybridClock } from '../../base/runtime/hlc.ts';
import type { AgentId } from '../../base/value.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { Archiver } from './archiver.ts';
import { decide, keeperOf, type Step } from './decide.ts';
import { Declarations } from './declared.ts';
import { Endings } from './endings.ts';
import type { Fences } from './fences.ts';
import { Holdings } from './holdings.ts';
import { isKindKey } from './kind-hosts.ts';
import type { HostedKind } from './kind-options.ts';
import type { Resumption } from './resumption.ts';
import { Runs, type RunsParts } from './runs.ts';
import { isPlaced, nextRun, type Spec, type WrittenSpec } from './spec.ts';
import type { WrittenSpecs } from './written-specs.ts';

export interface SupervisorParts extends Omit<RunsParts, 'self' | 'kinds' | 'lookAt' | 'go' | 'archiver'> {
  readonly clock: Clock;
  readonly hlc: HybridClock;
  readonly entries: SharedEntries;
  /** The kinds that this node hosts, by name. The supervisor fills the map. */
  readonly kinds: Map<string, HostedKind>;
  /** How long the hosts of a kind must be unchanged before its declared agents start. Milliseconds. */
  readonly settleMs: number;
  /** The free resources that this node announces are measured. */
  readonly isMeasured: boolean;
  /** Whether any member is suspect. */
  readonly isUnclear: () => boolean;
  /** Returns the feeds that this node had on disk when it started. */
  readonly former: () => readonly FormerFeed[];
  readonly resumption: Resumption;
  readonly fences: Fences;
}

/** Interval between checks of all agents, which catch changes without an event (freed resources). Milliseconds. */
const roundMs = 5_000;
/** The shortest interval between checks of all agents. Milliseconds. */
const paceMs = 100;
/** The most checks between two pauses of `paceMs`. */
const maxTurns = 1_000;
/** If a keeper finds no host within this time, the next keeper takes over. Milliseconds. */
const turnMs = 15_000;
/** An agent that has waited this long counts as stuck. Longer than a failover or a restart takes. Milliseconds. */
const longWaitMs = 10_000;
/**
 * After all nodes have crashed, each node that returns resumes its own agents. The agents of a node that takes longer
 * than this start elsewhere. A guess: machines that lost power together boot within this time. Milliseconds.
 */
const returnMs = 15_000;
/** After this time, a node that has returned and hosts the kind is treated like any other. Milliseconds. */
const defineMs = 3_000;
/** Time for the nodes to hear what the others have on disk, before one of them chooses the next host. Milliseconds. */
const publishWaitMs = 2_000;

export class Supervisor {
  readonly specs: WrittenSpecs;
  readonly archiver: Archiver;
  readonly #parts: SupervisorParts;
  readonly #self: NodeId;
  readonly #kinds: Map<string, HostedKind>;
  readonly #runs: Runs;
  /** When each agent without a host was last placed (`clock.now`). */
  readonly #placedAt = new Map<AgentId, number>();
  readonly #endings: Endings;
  readonly #holdings: Holdings;
  /** Since when each agent has been without a host, or its host has waited for its state (`clock.now`). */
  readonly #waitingSince = new Map<AgentId, number>();
  /** Why this node could not write the next host of each agent. */
  readonly #unplaced = new Map<AgentId, string>();
  /** Since when each agent has needed a keeper (`clock.now`). */
  readonly #homelessSince = new Map<AgentId, number>();
  /** Since when each stand-in on this node has been on the larger side (`clock.now`). */
  readonly #largerSince = new Map<AgentId, number>();
  readonly #declarations: Declarations;
  readonly #unsubscribe: readonly (() => void)[];
  readonly #dirty = new Set<AgentId>();
  /** The number of live nodes when a stand-in here was last on the smaller side. */
  #smallerSize = 0;
  #isLooking = false;
  /** The number of checks since `#turnsSince` (`clock.now`). */
  #turns = 0;
  #turnsSince = Number.NEGATIVE_INFINITY;
  #lookedAt = Number.NEGATIVE_INFINITY;
  #round: Timer | undefined;
  #hasStopped = false;

  constructor(parts: SupervisorParts) {
    this.#parts = parts;
    const { entries, specs, clock, kinds, resumption } = parts;
    this.#kinds = kinds;
    this.#self = entries.self;
    this.specs = specs;
    const lookAt = (id: AgentId): void => {
      this.#dirty.add(id);
      this.#look();
    };
    const archiver = new Archiver({ ...parts, lookAt });
    this.archiver = archiver;
    this.#endings = new Endings({ ...parts, archiver, letGo: (id) => this.#runs.forget(id) });
    this.#holdings = new Holdings(parts);
    this.#runs = new Runs({ ...parts, self: this.#self, archiver, lookAt, go: (id, work) => this.#go(id, work) });
    this.#declarations = new Declarations({
      ...parts,
      create: (id, former, wanted) => specs.create(id, former, wanted),
      end: (id) => this.specs.end(id, 'unwanted'),
      lookAgain: () => this.lookAtAll(),
    });
    const former = specs.former([...parts.former(), ...resumption.feedsBeside]);
    for (const [id, written] of former) this.#guard(id, () => specs.restore(id, written));
    const restored = [...former.keys()];
    const awaitNoMore = (isHostedOnly: boolean): void => {
      specs.awaitNoMore(isHostedOnly);
      this.lookAtAll();
    };
    const waits = [
      clock.after(defineMs, () => awaitNoMore(true)),
      clock.after(returnMs, () => this.#publishUnhosted(restored)),
      clock.after(returnMs + publishWaitMs, () => awaitNoMore(false)),
    ];
    this.#unsubscribe = [
      ...waits.map((wait) => () => wait.cancel()),
      entries.onAnyKey((key) => this.#onKey(key)),
      entries.onNodes(() => this.lookAtAll()),
      every(clock, roundMs, () => this.#nextRound()),
      parts.states.archive.onChange(() => this.lookAtAll()),
      () => archiver.stop(),
      () => this.#holdings.stop(),
      resumption.onCurrent(() => this.lookAtAll()),
    ];
    resumption.begin(() => new Set(restored.flatMap((id) => this.#publish(id) ?? [])));
  }

  stop(): void {
    this.#hasStopped = true;
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#round?.cancel();
  }

  /** Returns the agents that have been unable to start for a while. */
  stuck(): readonly AgentId[] {
    const since = this.#parts.clock.now() - longWaitMs;
    return [...this.#waitingSince].flatMap(([id, at]) => (at <= since ? [id] : []));
  }

  /** Returns why this node could not give the agent a host, if it has tried. */
  problemOf(id: AgentId): string | undefined {
    return this.#unplaced.get(id);
  }

  /** Lets the agents whose states are out of reach go on without them. */
  giveUpStates(): void {
    for (const id of this.#waitingSince.keys()) {
      if (this.specs.newest(id)?.spec.isWaiting === true) this.#go(id, this.archiver.giveUpState(id));
    }
  }

  #nextRound(): void {
    this.lookAtAll();
    if (!this.#parts.resumption.isCurrent) return;
    this.#endings.trim();
    this.#holdings.sweep();
  }

  /** Publishes what only the disk of this node has of agents without a host. Their keepers may know an older state, or nothing. */
  #publishUnhosted(ids: readonly AgentId[]): void {
    for (const id of ids) {
      const spec = this.specs.newest(id)?.spec;
      if (spec === undefined || spec.ending !== undefined || spec.isPinned) continue;
      if (spec.host === undefined || this.#parts.entries.standing(spec.host) !== 'live') this.#publish(id);
    }
  }

  /** Publishes the current spec of an agent, unless a live node does. Returns its author if there is no room. */
  #publish(id: AgentId): NodeId | undefined {
    const { author, spec } = this.specs.newest(id) ?? {};
    if (spec === undefined || this.#endings.isSpent(id, spec)) return undefined;
    // The copy would replace a state that this node saved during a partition.
    if ((this.specs.own(id)?.savedAt ?? 0) > spec.savedAt) return undefined;
    const isPublished = (): boolean => this.specs.publishersOf(id, spec).length > 0;
    if (!isPublished()) this.#guard(id, () => this.specs.adopt(id, spec));
    return isPublished() || spec.ending !== undefined ? undefined : author;
  }

  // Kinds.

  /** Throws `ALREADY_EXISTS`. */
  define(kind: HostedKind): void {
    const { name } = kind.terms;
    if (this.#kinds.has(name)) {
      const text = `This node hosts the kind '${name}' already. Dispose of the first definition, or choose another name.`;
      throw new QuorateError('ALREADY_EXISTS', text, { kind: name });
    }
    this.#offer(kind, this.#runs.isLeaving);
    this.#kinds.set(name, kind);
    void this.#parts.states.archive.follow();
    this.lookAtAll();
  }

  /** Moves the agents of the kind to other nodes, and stops hosting it. */
  async undefine(kind: HostedKind): Promise<void> {
    const { name } = kind.terms;
    if (this.#kinds.get(name) !== kind) return;
    this.#offer(kind, true);
    await this.#runs.clear((run) => run.kind === name, true);
    if (this.#kinds.get(name) === kind) this.#kinds.delete(name);
    if (!this.#hasStopped) this.specs.hosts.withdraw(name);
  }

  /** Moves all agents to other nodes, and accepts no new ones. Agents that fit nowhere else end only if `mustEnd`. */
  async drain(mustEnd: boolean): Promise<void> {
    this.#runs.isLeaving = true;
    for (const kind of this.#kinds.values()) this.#offer(kind, true);
    await this.#runs.clear(() => true, mustEnd);
  }

  #offer({ terms: { name, rules, metadata } }: HostedKind, isLeaving: boolean): void {
    const { capabilities } = metadata;
    this.specs.hosts.offer(name, { rules, capabilities, isLeaving, isMeasured: this.#parts.isMeasured });
  }

  // Checks.

  /** Checks all agents, at most once per `paceMs`: every node that joins or leaves affects all of them. */
  lookAtAll(): void {
    const { clock } = this.#parts;
    const waitMs = this.#lookedAt + paceMs - clock.now();
    if (waitMs <= 0) this.#lookAtAll();
    else {
      this.#round ??= clock.after(waitMs, () => {
        if (!this.#hasStopped) this.#lookAtAll();
      });
    }
  }

  #lookAtAll(): void {
    this.#round?.cancel();
    this.#round = undefined;
    this.#upholdFences();
    if (!this.#parts.resumption.isCurrent) return;
    this.#lookedAt = this.#parts.clock.now();
    this.#guard('of all kinds', () => this.#declarations.uphold([...this.#kinds.values()].map(({ terms }) => terms)));
    for (const id of this.specs.ids()) this.#dirty.add(id);
    for (const id of this.#runs.ids()) this.#dirty.add(id);
    for (const times of [this.#placedAt, this.#waitingSince, this.#unplaced, this.#homelessSince, this.#largerSince]) {
      for (const id of times.keys()) if (!this.#dirty.has(id)) times.delete(id);
    }
    this.#look();
  }

  #upholdFences(): void {
    this.#guard('of nodes of an earlier release', () => this.#parts.fences.uphold());
  }

  #onKey(key: string): void {
    const id = this.specs.agentOf(key);
    if (isKindKey(key)) {
      this.#homelessSince.clear(); // Restarts the turns of keepers on all nodes.
      this.#upholdFences();
      this.lookAtAll();
    }
    if (id === undefined) return;
    this.#dirty.add(id);
    const spec = this.specs.newest(id)?.spec;
    if (spec?.ending !== undefined) {
      // Its children end with it.
      for (const child of this.specs.childrenOf(id)) this.#dirty.add(child);
      if (spec.archivedAt > 0 && (spec.state !== undefined || spec.stored !== undefined))
        this.#parts.states.archive.note(id);
    }
    this.#look();
  }

  /** Checks the dirty agents in one batch, so that agents that are placed together account for each other. */
  #look(): void {
    if (this.#isLooking || this.#hasStopped || !this.#parts.resumption.isCurrent) return;
    this.#isLooking = true;
    const { clock } = this.#parts;
    if (clock.now() >= this.#turnsSince + paceMs) {
      this.#turnsSince = clock.now();
      this.#turns = 0;
    }
    this.#turns += 1;
    // Each write triggers another check. If that loops, yield to other work.
    const soon = this.#turns <= maxTurns ? queueMicrotask : (look: () => void) => clock.after(paceMs, look);
    soon(() => {
      this.#isLooking = false;
      if (this.#hasStopped) return;
      const began = clock.now();
      const ids = [...this.#dirty];
      this.#dirty.clear();
      const homeless: AgentId[] = [];
      for (const id of ids) {
        this.#guard(id, () => {
          if (this.#lookAt(id) === 'place') homeless.push(id);
        });
      }
      if (homeless.length > 0)
        this.#guard(`${homeless[0]} and ${homeless.length - 1} others`, () => this.#place(homeless));
      // A slow check counts as many, and its duration does not count towards the pause.
      const tookMs = clock.now() - began;
      this.#turns += (maxTurns * tookMs) / paceMs;
      this.#turnsSince += tookMs;
    });
  }

  /** Reports errors instead of throwing. A write that failed because the feed is full is retried in the next round. */
  #guard(id: AgentId, act: () => void): void {
    try {
      act();
    } catch (error) {
      this.#parts.onError(error, `supervision of agent ${id}`);
    }
  }

  /** Like `#guard`, for asynchronous work. */
  #go(id: AgentId, work: Promise<void>): void {
    work.catch((error: unknown) => this.#parts.onError(error, `supervision of agent ${id}`));
  }

  #lookAt(id: AgentId): Step {
    const newest = this.specs.newest(id);
    if (newest === undefined) return 'none';
    const { spec } = newest;
    const run = this.#runs.get(id);
    const isHosted = this.#isHosted(id, newest);
    this.archiver.look(id);
    this.#holdings.look(id);
    this.#parts.fences.note(spec);
    this.#noteWaiting(id, spec, isHosted);
    if (isHosted) this.specs.noteHosted(id, spec);
    else if (this.specs.isAwaited(id, newest)) {
      // An earlier host is back, and would go on with an old state.
      const isBack = this.specs.of(id).some(({ author, spec: { host } }) => author === host && host !== this.#self);
      if (isBack) this.#publishUnhosted([id]);
      return 'none';
    }
    // If every node that could take the agent over is shutting down too, do not wait for them.
    if (this.specs.hosts.of(spec.kind).every(({ isLeaving }) => isLeaving)) this.#runs.letGo(id);
    const isWritten = this.specs.isWritten(id, newest);
    if (isHosted || (spec.ending !== undefined && isWritten)) {
      this.#homelessSince.delete(id);
      this.#placedAt.delete(id);
    }
    const step = decide({
      self: this.#self,
      newest,
      isHosted,
      isWritten,
      isOwnObsolete: this.specs.own(id) !== undefined && !newest.isOwnNeeded,
      running: run?.term,
      isOrphan: spec.parent !== undefined && this.specs.newest(spec.parent)?.spec.ending !== undefined,
      isKeeper: () => this.#isKeeper(id, spec),
      isLeftAlone: () => this.#parts.isSmallerSide() || (spec.isDeclared && this.specs.isAway(spec)),
    });
    const isHere = spec.host === this.#self && (step === 'run' || step === 'none') && spec.ending === undefined;
    if (!isHere || spec.aside === undefined) this.#largerSince.delete(id);
    // After a write, the next check continues.
    if (isHere && this.#prepare(id, spec, newest.rivals)) return step;
    switch (step) {
      case 'run':
        this.#runs.start(id, spec);
        break;
      case 'yield':
        this.#go(id, this.#runs.yield(id, spec));
        break;
      case 'move':
        this.#go(id, this.#runs.move(id, spec.next));
        break;
      case 'end':
        this.specs.end(id, 'unwanted');
        break;
      case 'keep':
        this.#endings.keep(id, newest);
        break;
      case 'forget':
        this.specs.delete(id);
        break;
      case 'none':
        // The run lost its id to another run, which has since disappeared.
        if (run?.lostAt !== undefined && this.#parts.clock.now() - run.lostAt >= roundMs) {
          this.specs.write(id, spec, { term: nextRun(spec.term) });
        }
        if (isHosted && !isHere) this.specs.publishRival(id, newest);
        if (spec.ending !== undefined) this.#endings.look(id, newest);
        break;
      default:
    }
    return step;
  }

  #noteWaiting(id: AgentId, { ending, isWaiting, failures, hasBegun }: Spec, isHosted: boolean): void {
    if (isHosted || ending !== undefined) this.#unplaced.delete(id);
    const waits = ending === undefined && (!isHosted || isWaiting || (failures > 0 && !hasBegun));
    if (!waits) this.#waitingSince.delete(id);
    else if (!this.#waitingSince.has(id)) this.#waitingSince.set(id, this.#parts.clock.now());
  }

  /** Updates the term or the state of an agent that this node hosts, if necessary. Returns whether it wrote a spec. */
  #prepare(id: AgentId, spec: Spec, rivals: readonly WrittenSpec[]): boolean {
    if (this.specs.takeInterrupted(id) && this.#runs.get(id) === undefined) {
      // The new term shows other nodes that this is a new run.
      this.specs.write(id, spec, { term: nextRun(spec.term) });
    } else if (this.#isSuccessor(id, spec)) {
      this.specs.write(id, spec, { term: this.specs.termAbove(id, spec), aside: undefined });
    } else
      return this.#runs.states.reconcile(
        id,
        spec,
        rivals.map((rival) => rival.spec),
      );
    return true;
  }

  /** Returns whether a stand-in takes over for good: the partition has healed, but the host has not returned. */
  #isSuccessor(id: AgentId, { aside }: Spec): boolean {
    if (aside === undefined) return false;
    const { length } = this.#parts.entries.nodes();
    if (this.#parts.isSmallerSide()) this.#smallerSize = length;
    // The side must have grown. It does not become the larger one by forgetting the others.
    if (length <= this.#smallerSize) {
      this.#largerSince.delete(id);
      return false;
    }
    const now = this.#parts.clock.now();
    const since = this.#largerSince.get(id) ?? now;
    this.#largerSince.set(id, since);
    return now - since >= roundMs && !this.#parts.isUnclear();
  }

  #isHosted(id: AgentId, newest: WrittenSpec): boolean {
    const { host, kind } = newest.spec;
    if (host === undefined || !this.specs.hosts.has(host, kind)) return false;
    // A host that restarted may have lost the spec.
    return newest.author !== host || this.specs.isWritten(id, newest);
  }

  #isKeeper(id: AgentId, spec: Spec): boolean {
    const { host, kind } = spec;
    const { clock, entries } = this.#parts;
    const now = clock.now();
    const since = this.#homelessSince.get(id) ?? now;
    this.#homelessSince.set(id, since);
    const turn = Math.floor((now - since) / turnMs);
    const hosts = this.specs.hosts.of(kind).map(({ node }) => node);
    const holder = this.#holderOf(id, spec, hosts);
    return keeperOf(id, { hosts, live: entries.nodes(), lost: host, holder, turn }) === this.#self;
  }

  /** Returns the live node that holds the spec, and can choose the next host of an agent that has run. */
  #holderOf(id: AgentId, spec: Spec, hosts: readonly NodeId[]): NodeId | undefined {
    const { resumption } = this.#parts;
    // Several callers can ask for a start or a move at the same moment.
    if (!spec.hasWorked || spec.next !== undefined || spec.ending !== undefined) return undefined;
    // Earlier versions know no holders.
    if (hosts.some((node) => resumption.phaseOf(node) === undefined)) return undefined;
    const stays = (node: NodeId): boolean => ![undefined, 'stopping', 'stopped'].includes(resumption.phaseOf(node));
    const publishers = this.specs.publishersOf(id, spec);
    // A live host runs the agent as soon as it defines the kind, so no other node may take the agent from it.
    const { host } = spec;
    const isBack = host !== undefined && this.#parts.entries.standing(host) === 'live' && stays(host);
    return isBack && publishers.length > 0 ? host : publishers.filter(stays).sort()[0];
  }

  // Hosts.

  #place(ids: readonly AgentId[]): void {
    const now = this.#parts.clock.now();
    const wanted = ids.flatMap((id) => {
      const newest = this.specs.newest(id);
      // Without a pause, a placement that changes nothing would repeat forever.
      const isTooSoon = now - (this.#placedAt.get(id) ?? Number.NEGATIVE_INFINITY) < paceMs;
      if (isTooSoon) this.lookAtAll();
      else this.#placedAt.set(id, now);
      if (isTooSoon || newest === undefined) return [];
      const { kind, zone, avoid, host: lost } = newest.spec;
      // The suspects may become unreachable too, and turn out to be the larger side of a partition.
      if (lost !== undefined && this.#parts.entries.standing(lost) === 'silent' && this.#parts.isUnclear()) return [];
      // A node that has just defined the kind may be placing the same agent.
      if (lost === undefined && !this.#declarations.isSettled(kind)) return [];
      return [{ id, kind, zone, avoid, newest }];
    });
    const hosts = this.#parts.place(wanted);
    const isAside = this.#parts.isSmallerSide();
    let failure: unknown;
    for (const [index, { id, newest }] of wanted.entries()) {
      try {
        this.#assign(id, newest, hosts[index], isAside);
      } catch (error) {
        this.#unplaced.set(id, messageOf(error));
        failure ??= error;
      }
    }
    if (failure !== undefined) throw failure;
  }

  #assign(id: AgentId, newest: WrittenSpec, host: NodeId | undefined, isAside: boolean): void {
    const { spec } = newest;
    if (host === undefined && !isPlaced(newest) && this.#endings.isOld(spec)) {
      this.specs.end(id, 'unwanted'); // Nobody waits for it any more.
      return;
    }
    const term = this.#runs.termElsewhere(id, spec);
    // A live host that lost the spec will not resume the agent.
    const isAway = spec.host !== undefined && this.#parts.entries.standing(spec.host) !== 'live';
    if (host !== undefined) {
      const aside = isAside ? (spec.aside ?? (isAway ? spec.term : undefined)) : undefined;
      this.specs.write(id, spec, { term, aside, host, next: undefined });
    } else if (!isAside && !this.specs.isWritten(id, newest)) {
      // The next round tries again. Until then this node publishes the state, also for nodes that join later.
      if (isAway || spec.host === undefined) this.specs.adopt(id, spec);
      else this.specs.write(id, spec, { term, host: undefined, next: undefined });
    }
  }
}

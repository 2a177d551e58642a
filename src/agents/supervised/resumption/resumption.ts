/** Holds the supervised agents of a starting node back until it has the latest saved states. The rule is in `last-run.ts`. */

import { endOfId, type NodeId } from '../../../base/identity/node-id.ts';
import { type Clock, every } from '../../../base/runtime/clock.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import type { Member, Membership } from '../../../protocols/membership/membership.ts';
import { isLive } from '../../../protocols/sharing/live-node-feeds.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import { isKindKey, kindKey, kindOfKey, parseOnce, reportKey } from '../../shared/hosts/entries.ts';
import { readKind } from '../../shared/hosts/kind-hosts.ts';
import {
  joined,
  keptIn,
  type LastRun,
  lastRunOf,
  maxAwaited,
  missingOf,
  type Report,
  readReport,
  replaces,
  type StoppedNode,
  type Survivor,
  survivorOf,
} from './last-run.ts';

export interface Resumption {
  /** Why this node supervises no agents yet, and what to do. Undefined once it has the latest states. */
  readonly obstacle: string | undefined;
  /** The obstacle, if it concerns the root's agents of a kind that sleeps. */
  obstacleOf(kind: string): string | undefined;
  /** The obstacle, if it concerns a hosted kind. */
  readonly warning: string | undefined;
  readonly isCurrent: boolean;
  /** What the disks of stopped nodes on this machine hold. */
  readonly feedsBeside: readonly FormerFeed[];
  /**
   * Call it once the specs are restored. It calls `publish` if other nodes may depend on what this disk holds.
   * `publish` publishes that, and returns the authors of the specs for which it had no room. Those are awaited too.
   * `hasSpecs` tells whether a spec runs an agent of a kind.
   */
  begin(publish: () => ReadonlySet<NodeId>, hasSpecs: (kind: string) => boolean): void;
  /** Goes on without the missing nodes. Returns their names. */
  force(): readonly string[];
  /** Announces that this node is giving up its agents. */
  leave(): void;
  onCurrent(listener: () => void): () => void;
  /** Returns the phase of a live node; undefined if it supervises no agents. */
  phaseOf(node: NodeId): Report['phase'] | undefined;
}

/** A mesh of one process waits for nobody. */
export const noResumption: Resumption = {
  obstacle: undefined,
  obstacleOf: () => undefined,
  warning: undefined,
  isCurrent: true,
  feedsBeside: [],
  begin: () => undefined,
  force: () => [],
  leave: () => undefined,
  onCurrent: () => () => undefined,
  phaseOf: () => undefined,
};

export interface ResumptionParts extends Pick<Report, 'isKept' | 'isHybrid'> {
  readonly clock: Clock;
  readonly entries: SharedEntries;
  readonly membership: Pick<Membership, 'get' | 'members'>;
  readonly former: readonly FormerFeed[];
  /** Replaces `lastRunOf` if a disk has no report. */
  readonly inferLastRun: (node: NodeId, feeds: readonly FormerFeed[]) => LastRun;
  /** The length of the bootstrap list. */
  readonly listed: number;
  /** Whether most addresses of that list have answered, or a quorum of validators has. */
  readonly hasFoundMesh: () => boolean;
  /** Whether an operator has recovered the mesh from the disk of this node, and so has given up the lost hosts. */
  readonly isRecovered: () => boolean;
  /** Returns the nodes to which this one is connected. */
  readonly peers: () => readonly NodeId[];
  /** Resolves when each of the two nodes has the other's entries. Rejects if the connection is lost. */
  readonly exchange: (peer: NodeId) => Promise<void>;
  readonly warn: (text: string) => void;
  readonly onError: (error: unknown, where: string) => void;
}

/** Interval between checks for what changes without an event. Milliseconds. */
const lookMs = 250;
/** Hosts that start together meet within this time, so a shorter wait is not logged. A guess. Milliseconds. */
const quietMs = 5_000;
/** The most peers with which a node exchanges entries before it becomes current. */
const maxSyncPeers = 8;
/** How long a slow peer is awaited if another has answered. Milliseconds. */
const syncMs = 2_000;

export class MeshResumption implements Resumption {
  readonly #parts: ResumptionParts;
  readonly #events: Emitter<{ current: undefined }>;
  readonly #read: (value: Parameters<typeof readReport>[0]) => Report | undefined;
  readonly #lastRun: LastRun;
  #report: Report;
  #beside: readonly (StoppedNode & LastRun)[] = [];
  #unsubscribe: readonly (() => void)[] = [];
  #hasSpecs: ((kind: string) => boolean) | undefined;
  #isExchanging = false;
  #hasWarned = false;

  /** Construct it before this node joins, so that no other node takes it for one without reports. */
  constructor(parts: ResumptionParts) {
    const { entries, former, isKept, isHybrid, listed, onError } = parts;
    this.#parts = parts;
    this.#events = new Emitter((error) => onError(error, 'resuming agents'));
    this.#read = parseOnce(readReport, () => entries.countMalformed());
    this.#lastRun = this.#lastRunOf(entries.self, former);
    const { awaits, isNew } = this.#lastRun;
    const isSeeking = isNew && listed > 0 && !isHybrid;
    this.#report = { phase: 'starting', awaits, isNew, isSeeking, isKept, isHybrid };
    this.#publishReport({});
  }

  get isCurrent(): boolean {
    return this.#report.phase === 'current' || this.#report.phase === 'stopping';
  }

  get obstacle(): string | undefined {
    if (this.isCurrent) return undefined;
    const names = this.#missing().map(nameOf);
    const resume = "call agents.resume() or run 'quorate agents resume'";
    if (names.length > 0) {
      return `This node runs no supervised agents until it has heard from ${names.join(', ')}, which may have newer saves. Start those nodes. To go on without those saves, ${resume}.`;
    }
    return this.#isSeeking()
      ? `This node has no data yet, so it runs no agents until most hosts of its bootstrap list answer. Start them. If they have no saved states, ${resume}.`
      : 'This node is fetching the saved states of agents from other nodes.';
  }

  /** The validators have all saves of a kind without specs, so it waits only for the exchange with running nodes. */
  obstacleOf(kind: string): string | undefined {
    if (this.isCurrent) return undefined;
    const awaitsAbsent = this.#report.phase === 'waiting' && !this.#hasSource() && this.#missing().length > 0;
    return awaitsAbsent && !this.#isSupervised(kind) ? undefined : this.obstacle;
  }

  get warning(): string | undefined {
    if (this.isCurrent) return undefined;
    const { entries } = this.#parts;
    const isOfRoot = (kind: string): boolean =>
      [...entries.of(kindKey(kind)).values()].some((host) => readKind(host)?.home === undefined);
    const isHeld = (kind: string): boolean =>
      (isOfRoot(kind) && this.obstacleOf(kind) !== undefined) || this.#hasSpecs?.(kind) === true;
    return this.#hostedKinds().some(isHeld) ? this.obstacle : undefined;
  }

  #hostedKinds(): string[] {
    return [...Iterator.from(this.#parts.entries.keys()).filter(isKindKey).map(kindOfKey)];
  }

  /** Whether a host has the kind as a supervised one, or did so in the last run. Its saves are then on the hosts' disks. */
  #isSupervised(kind: string): boolean {
    const { entries, former } = this.#parts;
    const key = kindKey(kind);
    const onDisk = [...former, ...this.feedsBeside].filter(({ store }) => store === 'entries');
    const hosts = [...entries.of(key).values(), ...onDisk.map((feed) => feed.entries.get(key))];
    return hosts.some((host) => host !== undefined && readKind(host)?.sleeps !== true);
  }

  get feedsBeside(): readonly FormerFeed[] {
    return this.#beside.flatMap(({ feeds }) => feeds.filter(({ author }) => author !== this.#parts.entries.self));
  }

  /** Lets the disks of these nodes speak for them. Call it before `begin`. */
  readBeside(stopped: readonly StoppedNode[]): void {
    this.#beside = stopped.map((node) => ({ ...node, ...this.#lastRunOf(node.id, node.feeds) }));
  }

  #lastRunOf(node: NodeId, feeds: readonly FormerFeed[]): LastRun {
    return lastRunOf(node, feeds) ?? this.#parts.inferLastRun(node, feeds);
  }

  begin(publish: () => ReadonlySet<NodeId>, hasSpecs: (kind: string) => boolean): void {
    this.#hasSpecs = hasSpecs;
    const { clock, entries, former, warn } = this.#parts;
    const hasSource = this.#hasSource();
    // After a crash nobody knows which node was last. A new node has just got all entries from its source.
    if (this.#lastRun.hasCrashed || (hasSource && this.#report.isNew)) {
      this.#becomeCurrent();
      return;
    }
    const unpublished = hasSource ? [] : keptIn(former, publish());
    this.#publishReport({ phase: 'waiting', awaits: joined(this.#report.awaits, unpublished) });
    const warnAt = clock.now() + quietMs;
    this.#unsubscribe = [
      entries.onKey(reportKey, () => this.#look()),
      every(clock, lookMs, () => {
        this.#look();
        const warning = this.#hasWarned || clock.now() < warnAt ? undefined : this.warning;
        if (warning === undefined) return;
        this.#hasWarned = true;
        warn(warning);
      }),
    ];
    this.#look();
  }

  force(): readonly string[] {
    if (this.#report.phase !== 'waiting') return [];
    const names = this.#missing().map(nameOf);
    this.#becomeCurrent();
    return names;
  }

  leave(): void {
    this.#stopLooking();
    if (this.isCurrent) this.#publishReport({ phase: 'stopping' });
  }

  /** Notes the nodes that outlive this one. Call it as late as possible: a node may still become current through it. */
  stop(): void {
    this.#stopLooking();
    if (this.#report.phase === 'starting') return;
    const members = this.#parts.membership.members();
    const survivors = members.filter((member) => this.#outlives(member)).map((member) => survivorOf(member, members));
    this.#publishReport({ phase: 'stopped', awaits: joined(this.#report.awaits, survivors) });
  }

  onCurrent(listener: () => void): () => void {
    return this.#events.on('current', listener);
  }

  phaseOf(node: NodeId): Report['phase'] | undefined {
    return this.#reportOf(node)?.phase;
  }

  #look(): void {
    if (this.#report.phase !== 'waiting' || this.#isExchanging) return;
    if (this.#report.isSeeking && this.#parts.hasFoundMesh()) {
      this.#publishReport({ isSeeking: false }); // Each report calls this method again.
      return;
    }
    const unawaited = this.#report.isNew ? this.#unawaitedNodes() : [];
    if (unawaited.length > 0 && this.#report.awaits.length < maxAwaited) {
      this.#publishReport({ awaits: joined(this.#report.awaits, unawaited) });
      return;
    }
    if (!this.#mayResume()) return;
    const peers = this.#parts.peers().filter((peer) => this.#isSupervisor(this.#parts.membership.get(peer)));
    if (peers.length === 0) this.#becomeCurrent();
    else this.#confirm(peers.slice(0, maxSyncPeers)).catch((error) => this.#parts.onError(error, 'resuming agents'));
  }

  /** Returns the nodes with data that are not current, and not awaited yet. A new node waits as long as they do. */
  #unawaitedNodes(): readonly Survivor[] {
    const members = this.#parts.membership.members();
    const isUnawaited = (member: Member): boolean => {
      const report = this.#reportOf(member.id);
      if (report?.isNew !== false || !(report.phase === 'starting' || report.phase === 'waiting')) return false;
      return this.#outlives(member) && !this.#report.awaits.some(({ id }) => id === member.id);
    };
    return members.filter(isUnawaited).map((member) => survivorOf(member, members));
  }

  /** A report can arrive before the specs of third nodes. The exchange also shows a stopping peer that it is outlived. */
  async #confirm(peers: readonly NodeId[]): Promise<void> {
    const { clock, exchange } = this.#parts;
    this.#isExchanging = true;
    let answers = 0;
    const exchanges = peers.map((peer) => exchange(peer).then(() => answers++));
    await within(clock, syncMs, Promise.allSettled(exchanges));
    this.#isExchanging = false;
    const hasMoreToAwait = this.#report.isNew && !this.#hasSource() && this.#unawaitedNodes().length > 0;
    if (answers > 0 && this.#unsubscribe.length > 0 && !hasMoreToAwait && this.#mayResume()) this.#becomeCurrent();
  }

  #mayResume(): boolean {
    if (this.#report.isNew && this.#parts.isRecovered()) return true;
    return this.#hasSource() || (!this.#isSeeking() && this.#missing().length === 0);
  }

  /** A new node without a majority of its own to find depends on the nodes that it has joined. */
  #isSeeking(): boolean {
    const { isSeeking, isNew } = this.#report;
    const depends = isNew && this.#parts.listed <= 1 && !this.#parts.isHybrid;
    return isSeeking || (depends && this.#others().some(({ id }) => this.#reportOf(id)?.isSeeking === true));
  }

  /** Returns whether a live node is current. A hybrid node may have been offline, so it counts only in its zone. */
  #hasSource(): boolean {
    return this.#others().some((member) => {
      const report = this.#reportOf(member.id);
      const isCurrent = report?.phase === 'current' || report?.phase === 'stopping';
      return isCurrent && (!report.isHybrid || this.#isInOwnZone(member));
    });
  }

  #missing(): readonly Survivor[] {
    const later = this.#beside.flatMap(({ isLater, awaits }) => (isLater ? awaits : []));
    return missingOf(this.#parts.entries.self, [...this.#report.awaits, ...later], (node) => this.#awaitsOf(node));
  }

  /** Returns whom a node waits for, if this node has all that the node knows. */
  #awaitsOf(node: Survivor): readonly Survivor[] | undefined {
    const { entries, membership } = this.#parts;
    const report = this.#reportOf(node.id);
    // A node that has stopped counts only if it will wait for this one in turn.
    if (report?.phase === 'stopped' && report.awaits.some(({ id }) => id === entries.self)) return report.awaits;
    if (isLive(membership.get(node.id))) {
      return report?.phase === 'starting' || report?.phase === 'stopped' ? undefined : (report?.awaits ?? []);
    }
    const isReplacement = (member: Member): boolean =>
      isLive(member) && this.#reportOf(member.id)?.isNew === true && replaces(survivorOf(member, []), node);
    const beside = this.#beside.find(({ id }) => id === node.id);
    return beside?.awaits ?? (membership.members().some(isReplacement) ? [] : undefined);
  }

  /** Returns whether the member may save after this node has stopped, and can come back with that state. */
  #outlives(member: Member): boolean {
    const { entries, isHybrid } = this.#parts;
    const report = this.#reportOf(member.id);
    if (member.id === entries.self || report?.isKept === false || report?.phase === 'stopped') return false;
    // The last saves of a node can arrive after its goodbye.
    if (member.state === 'left') return report?.phase === 'stopping';
    if (!this.#isSupervisor(member)) return false;
    // A hybrid node works offline, and may stay away.
    if (isHybrid) return this.#isInOwnZone(member);
    return report?.isHybrid === false || this.#hostsSupervised(member.id);
  }

  #others(): readonly Member[] {
    const { membership, entries } = this.#parts;
    return membership.members().filter((member) => member.id !== entries.self && this.#isSupervisor(member));
  }

  #isSupervisor(member: Member | undefined): boolean {
    return member !== undefined && isLive(member);
  }

  #isInOwnZone({ id, zone }: Member): boolean {
    const { entries, isHybrid } = this.#parts;
    return isHybrid && this.#reportOf(id)?.isHybrid !== false && zone === entries.zoneOf(entries.self);
  }

  #hostsSupervised(node: NodeId): boolean {
    const { entries } = this.#parts;
    const hosted = this.#hostedKinds().filter((kind) => entries.of(kindKey(kind)).has(node));
    return hosted.some((kind) => this.#isSupervised(kind) || this.#hasSpecs?.(kind));
  }

  /** Returns the last report of a live or lost node. */
  #reportOf(node: NodeId): Report | undefined {
    const { entries } = this.#parts;
    const value = entries.of(reportKey).get(node) ?? new Map(entries.hiddenOf(reportKey)).get(node);
    return this.#read(value);
  }

  #becomeCurrent(): void {
    this.#stopLooking();
    this.#beside = [];
    this.#publishReport({ phase: 'current', awaits: [], isNew: false, isSeeking: false });
    if (this.#hasWarned) this.#parts.warn('This node runs agents again.');
    this.#events.emit('current', undefined);
  }

  #stopLooking(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#unsubscribe = [];
  }

  #publishReport(changes: Partial<Report>): void {
    this.#report = { ...this.#report, ...changes };
    this.#parts.entries.set(reportKey, { ...this.#report });
  }
}

const nameOf = ({ id, name }: Survivor): string => name ?? endOfId(id);

/**
 * Membership in a mesh: maintains the merged view of the `members` feeds, and connects it to the failure detector.
 *
 * The detector's findings become signed entries in this node's feed. The feeds of all nodes are merged into the view.
 * The view determines which nodes the detector watches and which connections are kept. All decisions are made in the
 * pure parts (`p2p/detector`, `view.ts`).
 */

import { stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import { Emitter } from '../../base/runtime/emitter.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import type { Network } from '../../p2p/network.ts';
import { Accuser } from './accuser.ts';
import type { BootstrapStatus } from './bootstrap.ts';
import { askForCheckups } from './checkup.ts';
import { DetectorDriver, type Finding } from './detector-driver.ts';
import { Dialer } from './dialer.ts';
import { Healer } from './healer.ts';
import { Joiner } from './joiner.ts';
import { Links } from './links.ts';
import type { Accusation, Checkup, Member, Membership } from './membership.ts';
import { relayPeers, searchChance } from './needed-peers.ts';
import type { MeshMembershipDependencies, MeshMembershipEvents, MeshMembershipOptions } from './options.ts';
import { type Announcement, firstIncarnation, OwnMember } from './own-member.ts';
import { Seeker } from './seeker.ts';
import { MembershipView, type ViewChange } from './view.ts';
import { ViewUpdater } from './view-updater.ts';
import { WatchList } from './watch-list.ts';

/** The interval at which connections and accusations are maintained. */
const maintenanceMs = 5_000;
/** Minimum time between two rechecks of this node's accusations. Each accusation against this node triggers one. */
const recheckMs = 10_000;

export class MeshMembership implements Membership {
  readonly self: NodeId;
  readonly #network: Network;
  readonly #clock: Clock;
  readonly #options: MeshMembershipOptions;
  readonly #events: Emitter<MeshMembershipEvents>;
  readonly #view: MembershipView;
  readonly #driver: DetectorDriver;
  readonly #dialer: Dialer;
  readonly #joiner: Joiner;
  readonly #healer: Healer;
  readonly #seeker: Seeker;
  readonly #links = new Links();
  readonly #watchList: WatchList;
  readonly #own: OwnMember;
  readonly #accuser: Accuser;
  readonly #updater: ViewUpdater;
  readonly #unsubscribe: (() => void)[] = [];
  #state: 'new' | 'started' | 'left' | 'stopped' = 'new';
  #maintenance: Timer | undefined;
  #saved = Promise.resolve();
  #recheckedAt = Number.NEGATIVE_INFINITY;

  /** Construct it before `network.start`. */
  constructor(dependencies: MeshMembershipDependencies, options: MeshMembershipOptions) {
    const { feeds, network, clock, rng } = dependencies;
    this.#options = options;
    const { logger, liars = 1, removeAfterMs = 30_000 } = options;
    this.self = network.self;
    this.#network = network;
    this.#clock = clock;
    this.#events = new Emitter((error, type) =>
      logger.error(`A listener of membership event ${type} failed.`, { error }),
    );
    const startedAt = Math.floor(clock.wallNow());
    const write = (one: () => void): void => this.#write(one);
    const info = { addresses: [], ...options.description, incarnation: firstIncarnation(feeds.epoch), startedAt };
    this.#own = new OwnMember(info, { feeds, network, write });
    this.#view = new MembershipView({ self: this.self, liars, removeAfterMs, rttMs: (id) => this.rttMs(id) });
    this.#dialer = new Dialer(
      network,
      clock,
      (peer) => this.nameOf(peer),
      (peer) => this.get(peer)?.addresses ?? this.#joiner.former.get(peer)?.info.addresses ?? [],
    );
    this.#driver = new DetectorDriver({
      network,
      clock,
      dialer: this.#dialer,
      options,
      view: this.#view,
      onFinding: (finding) => this.#onFinding(finding),
      onFindings: () => this.#updater.recompute(),
      onHangUp: () => this.#noticeMove(),
      onWake: () => this.#noticeIsolation(),
    });
    this.#accuser = new Accuser({
      self: this.self,
      feeds,
      view: this.#view,
      detector: this.#driver.detector,
      clock,
      incarnation: () => this.#own.incarnation,
      write,
    });
    this.#updater = new ViewUpdater({
      feeds,
      view: this.#view,
      clock,
      beforeSettling: () => this.#accuser.publish(),
      onChange: (change) => this.#onViewChange(change),
      onForgotten: (id) => {
        this.#watchList.forget(id);
        this.#dialer.forget(id);
      },
      onRound: () => this.#refuteIfAccused(),
      onSettled: () => this.#watchList.refresh(this.#joiner.isFetching),
    });
    this.#joiner = new Joiner(
      {
        network,
        clock,
        rng,
        dialer: this.#dialer,
        membership: this,
        hasLinks: () => this.#links.size > 0,
        onJoined: (address, peer) => this.#events.emit('joined', { address, peer }),
        onJoinFailed: (address, error, final) => this.#events.emit('joinFailed', { address, error, final }),
        onFirstSync: () => {
          this.#view.adoptAccusations();
          this.#updater.recompute();
        },
      },
      options,
    );
    this.#healer = new Healer(clock, rng, {
      lost: () => this.#lost(),
      chanceOf: (peer) => searchChance(this.#view, this.self, peer),
      dial: (peer) => void this.#joiner.redial(peer),
    });
    this.#seeker = new Seeker(
      {
        clock,
        rng,
        members: this,
        isConnected: (peer) => network.isConnected(peer),
        dial: (...absent) => this.#joiner.search(...absent),
      },
      options,
    );
    this.#watchList = new WatchList(this.#view, this.self, clock, (subjects) =>
      this.#driver.step({ type: 'subjects', subjects }),
    );
  }

  // The protocol.

  get(id: NodeId): Member | undefined {
    return this.#view.get(id);
  }

  nameOf(id: string): string {
    return this.#view.names.textOf(id);
  }

  members(): readonly Member[] {
    return this.#view.members();
  }

  accusations(of?: NodeId): readonly Accusation[] {
    return this.#view.accusations(of);
  }

  heardFrom(peer: NodeId): void {
    this.#links.used(peer, this.#clock.now());
    if (this.#driver.detector.needsHeartbeat(peer)) this.#driver.step({ type: 'heard', peer });
  }

  on<K extends keyof MeshMembershipEvents>(type: K, listener: (event: MeshMembershipEvents[K]) => void): () => void {
    return this.#events.on(type, listener);
  }

  checkups(): Promise<readonly Checkup[]> {
    return askForCheckups({ network: this.#network, clock: this.#clock });
  }

  /** Returns the smoothed round-trip time to a watched peer in milliseconds, or 0 for this node. */
  rttMs(peer: NodeId): number | undefined {
    return peer === this.self ? 0 : this.#driver.detector.rttMs(peer);
  }

  /** Returns diagnostics for `status` and `doctor`: bootstrap errors, and the health of the local detector. */
  diagnostics(): {
    readonly bootstrap: readonly BootstrapStatus[];
    readonly localHealth: number;
    readonly lagMs: number;
    readonly control: DetectorDriver['counters'];
  } {
    const { detector, counters: control } = this.#driver;
    return { bootstrap: this.#joiner.bootstrap.status(), localHealth: detector.health, lagMs: detector.lagMs, control };
  }

  // Lifecycle.

  /** Announces this node and starts joining. Call it after `network.start`. Returns immediately (see `whenJoined`). */
  start(): void {
    if (this.#state !== 'new') return;
    this.#state = 'started';
    this.#driver.start();
    // The previous process may have ended before it had saved them.
    for (const [id, { info, left }] of this.#joiner.former)
      this.#seeker.note({ ...info, id, state: left ? 'left' : 'alive' }, undefined);
    this.#unsubscribe.push(
      this.#network.on('peer:connected', ({ peer }) => this.#onConnected(peer)),
      this.#network.on('peer:disconnected', ({ peer, graceful }) => this.#onDisconnected(peer, graceful)),
      this.#network.on('moved', () => this.#own.announceAddresses()),
    );
    for (const peer of this.#network.peers()) this.#onConnected(peer);
    this.#updater.start();
    if (!this.#own.announceAddresses()) this.#own.announce({});
    this.#updater.recompute();
    this.#joiner.start();
    if (this.#joiner.former.size > 0) this.#healer.retrySoon();
    this.#driver.step({ type: 'tick', lateMs: 0 });
    this.#armMaintenance();
  }

  /**
   * Handles a change of this host's addresses, for example after a move to another network or a new DHCP lease. Other
   * nodes then cannot find this one, so it dials them. Nodes that were unreachable before may be reachable now.
   */
  #noticeMove(): void {
    if (this.#state !== 'started' || !this.#own.announceAddresses()) return;
    this.#driver.step({ type: 'recheck' });
    this.#healer.retrySoon();
    this.#joiner.bootstrap.retrySoon();
  }

  /** Updates this node's member information. */
  announce(changes: Partial<Announcement>): void {
    if (this.#state === 'started') this.#own.announce(changes);
  }

  /**
   * Resolves when this node has connected to a member and received the membership from it. Without addresses to join
   * through, it resolves after a brief search. Rejects with `IDENTITY_IN_USE`, `STOPPED` or the reason of `signal`.
   */
  whenJoined(signal?: AbortSignal): Promise<void> {
    return this.#joiner.whenJoined(signal);
  }

  /** The number of members from the previous run that are neither reachable nor known to have ended. 0 once joined. */
  get missing(): number {
    return [...this.#joiner.former.values()].filter(({ left }) => !left).length;
  }

  /**
   * Announces that this node is leaving, and waits until that has been sent. The caller must still stop the network.
   */
  async leave(): Promise<void> {
    if (this.#state !== 'started') return;
    this.#state = 'left';
    this.#own.announceLeaving();
    await this.#options.flush?.();
  }

  /** Stops all timers and channels without announcing it. Idempotent. */
  stop(): void {
    if (this.#state === 'stopped') return;
    this.#state = 'stopped';
    for (const unsubscribe of this.#unsubscribe.splice(0)) unsubscribe();
    this.#joiner.stop();
    this.#healer.stop();
    this.#saved = this.#seeker.stop();
    this.#dialer.stop();
    this.#watchList.stop();
    this.#driver.stop();
    this.#updater.stop();
    this.#maintenance?.cancel();
  }

  /** After `stop`, resolves when the known peers are on disk. Never rejects. */
  get saved(): Promise<void> {
    return this.#saved;
  }

  /**
   * Resolves when there is a connection to `peer`, and dials it if necessary. The connection is kept while it is in
   * use, and for a minute afterwards. Concurrent calls share one dial.
   *
   * Rejects with `PEER_UNREACHABLE` (within a second if the peer was recently unreachable), with the code of the peer's
   * refusal, or with the reason of `signal`.
   */
  async ensureConnected(peer: NodeId, signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    if (!this.#network.isConnected(peer)) {
      if (this.#state === 'stopped') throw stopped();
      const outcome = await untilAborted(this.#dialer.reach(peer), signal);
      if (!outcome.ok) throw outcome.error;
    }
    this.#links.used(peer, this.#clock.now());
  }

  // The network.

  #onConnected(peer: NodeId): void {
    this.#links.connected(peer);
    this.#dialer.found(peer);
    this.#view.onConnected(peer);
    this.#driver.step({ type: 'connected', peer });
    if (this.#view.isUnanswering(peer)) this.#accuser.retract(peer);
    const state = this.get(peer)?.state;
    if (state === 'unreachable' || state === 'removed') this.#healer.retrySoon();
    this.#updater.recompute();
    this.#joiner.onConnected(peer);
  }

  #onDisconnected(peer: NodeId, isGraceful: boolean): void {
    if (!isGraceful) this.#dialer.broke(peer);
    this.#links.disconnected(peer);
    this.#driver.step({ type: 'disconnected', peer });
    if (this.#links.size === 0) this.#joiner.bootstrap.retrySoon();
  }

  // The detector.

  #onFinding(finding: Finding): void {
    const { peer } = finding;
    if (finding.type === 'suspect') this.#view.setSuspected(peer, finding.on);
    else if (finding.type === 'accuse') this.#accuser.found(peer, finding.evidence, finding.detail);
    else this.#accuser.retract(peer);
  }

  /** Marks this node as isolated if all watched nodes and all other peers are silent. */
  #noticeIsolation(): void {
    const isolated = this.#driver.isCutOff(this.#view.isolated);
    if (isolated === this.#view.isolated) return;
    this.#view.setIsolated(isolated);
    this.#updater.recompute();
  }

  // The view.

  #onViewChange({ member, previous, renewed }: ViewChange): void {
    const { id, state } = member;
    if (previous === undefined || this.get(id) === undefined) this.#driver.noteMember(id);
    if (previous === undefined) this.#joiner.onNewMember(id);
    if (id !== this.self) this.#seeker.note(member, previous);
    this.#dialer.moved(id);
    const isBack = (state === 'alive' || state === 'suspect') && (previous === 'unreachable' || previous === 'removed');
    // Callers wait for the full dial timeout again.
    if (isBack) this.#dialer.found(id);
    if (id !== this.self && previous !== state) {
      if (state === 'unreachable' || previous === 'unreachable' || previous === 'removed') this.#healer.retrySoon();
      // The lost member may be one that listens at a bootstrap address.
      if (state !== 'alive' && state !== 'suspect') this.#joiner.bootstrap.retrySoon();
    }
    if (renewed && id !== this.self) this.#driver.step({ type: 'refuted', peer: id });
    if (state === 'left' || this.get(id) === undefined) this.#accuser.forget(id);
    this.#events.emit('change', { member, previous });
  }

  /**
   * Refutes any accusation against this node. If this node was in fact cut off, its own findings may be wrong, so it
   * rechecks them.
   */
  #refuteIfAccused(): void {
    if (this.#state !== 'started') return;
    const accusations = this.#view.accusations(this.self);
    if (accusations.length === 0) return;
    this.#own.refute();
    const now = this.#clock.now();
    if (now - this.#recheckedAt >= recheckMs) {
      this.#recheckedAt = now;
      this.#driver.step({ type: 'recheck' });
    }
    this.#events.emit('refuted', { incarnation: this.#own.incarnation, accusations });
  }

  /**
   * Runs a write to the feed. If it fails, for example because the feed is full, the error is logged and the next
   * change retries it.
   */
  #write(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.#options.logger.error('The members feed of this node could not be written.', { error });
    }
  }

  // Links.

  #armMaintenance(): void {
    this.#maintenance = this.#clock.after(maintenanceMs, () => {
      this.#maintain();
      this.#armMaintenance();
    });
  }

  #maintain(): void {
    this.#noticeMove();
    const observers = this.#view.rings.observersOf(this.self);
    // Observers normally dial this node. It dials them too, in case it cannot be reached from outside.
    for (const id of observers) if (!this.#links.has(id)) void this.#dialer.dial(id);
    this.#dialer.seekShortcuts();
    this.#seeker.search(maintenanceMs);
    this.#accuser.prune();
    this.#driver.prune();
    this.#updater.recompute();
    const needed = new Set([
      ...observers,
      ...this.#watchList.wanted,
      ...this.#driver.detector.watched(),
      ...relayPeers(this.#view, this.self, this.#network.peers()),
      ...(this.#options.neededPeers?.() ?? []),
    ]);
    const now = this.#clock.now();
    const busy = [...this.#network.carriers(), ...(this.#options.busyPeers?.() ?? [])];
    for (const peer of busy) this.#links.used(peer, now);
    for (const peer of this.#links.takeSurplus(needed, now)) this.#disconnect(peer);
  }

  #disconnect(peer: NodeId): void {
    this.#network
      .disconnect(peer)
      .catch((error: unknown) =>
        this.#options.logger.warn(`Closing the connection to ${this.nameOf(peer)} failed.`, { error }),
      );
  }

  #lost(): NodeId[] {
    const lost = this.#view
      .members()
      .filter(({ id, state }) => (state === 'unreachable' || state === 'removed') && !this.#links.has(id))
      .map(({ id }) => id);
    return [...lost, ...this.#joiner.former.keys()];
  }
}

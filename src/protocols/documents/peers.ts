/**
 * Decides with which peers one document has sessions.
 *
 * Intuition. The nodes that have it open stay linked to their neighbours, and pass on what is new to them. A node that
 * has only stored it delivers its copy to one of them, and again to another if that one goes away. A node that opens
 * it also fetches a few stored copies itself, so that it knows when it has them.
 *
 * So if the holders can reach each other, all open copies come to contain all that any holder has.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';
import type { DocumentChannel } from './document-channel.ts';
import { type ClientState, encodeFrame } from './frames.ts';
import { type Holders, storedStamp } from './holders.ts';
import { maxNamedHolders, pieceBytes } from './limits.ts';
import type { Link } from './link.ts';
import type { Broadcaster, LoadedDocument } from './loaded-document.ts';
import { around, maxNeighbours, neighboursOf } from './neighbours.ts';
import { PeerBackoffs } from './peer-backoffs.ts';
import { type Ending, SyncSession } from './session.ts';

/** A link to a former neighbour stays this long. Nodes disagree briefly about who the holders are. */
const graceMs = 5_000;
/** Among many holders, neighbours are chosen no more often. Else each arrival in a crowd would get a link. */
const chooseEveryMs = 200;
/** While one peer may be sending much, the others are not asked, unless it is silent for this long. */
const turnMs = 1_000;
/** The further links to connected holders that a node keeps while it cannot reach some holder. */
const maxDetours = 2 * maxNeighbours;

/** Longer than membership takes to find a node lost. Working offline is no fault. */
const cutOffMs = 20_000;

export interface PeersParts {
  readonly holders: Holders;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly linkTo: (peer: NodeId) => Link;
  readonly isDown: (peer: NodeId) => boolean;
  readonly isConnected: (peer: NodeId) => boolean;
  readonly onMisbehaviour: (peer: NodeId, reason: string) => void;
}

interface PeerSession {
  readonly session: SyncSession;
  readonly link: Link;
  /** When this node last wanted the session. Undefined if only the peer ever did: then it is the peer's to end. */
  wantedAt: number | undefined;
  /** The round trip after which this node leaves. */
  lastTrip: number | undefined;
  /** The round trip that shows that a refusal is over. */
  probeTrip: number | undefined;
}

export class Peers implements Broadcaster {
  readonly backoffs: PeerBackoffs;
  /** When a peer last sent part of an answer. */
  heardAt = Number.NEGATIVE_INFINITY;
  readonly #name: string;
  readonly #parts: PeersParts;
  readonly #reconcile: () => void;
  readonly #alarm: Alarm;
  readonly #sessions = new Map<NodeId, PeerSession>();
  /** The holders whose copies this node still wants to fetch, once. */
  readonly #toFetch = new Set<NodeId>();
  /** A node that has all of this node's copy, for as long as it has this stamp. */
  #deliveredTo: { readonly peer: NodeId; readonly stamp: number } | undefined;
  #turn: { readonly session: SyncSession; readonly until: number } | undefined;
  #hasAnswer = false;
  #chosenAt = Number.NEGATIVE_INFINITY;

  /** `reconcile` is called when it is time to decide again. */
  constructor(name: string, parts: PeersParts, reconcile: () => void) {
    this.#name = name;
    this.#parts = parts;
    this.#reconcile = reconcile;
    this.#alarm = new Alarm(parts.clock, reconcile);
    this.backoffs = new PeerBackoffs(parts.rng, (peer) => parts.holders.stampOf(name, peer));
  }

  sessions(): SyncSession[] {
    return [...this.#sessions.values()].map(({ session }) => session);
  }

  /** Returns a live node that has the document open, if this node has long been unable to reach any such node. */
  cutOffFrom(): NodeId | undefined {
    const { holders, clock, isDown, linkTo } = this.#parts;
    const { open } = holders.others(this.#name);
    if (open.length === 0 || !open.every(isDown)) return undefined;
    return open.find((peer) => clock.now() - (linkTo(peer).downSince as number) >= cutOffMs);
  }

  /** The link of some peer that has a session. */
  get anyLink(): Link | undefined {
    return this.#sessions.values().next().value?.link;
  }

  update(update: Uint8Array, origin: unknown): void {
    if (!(origin instanceof SyncSession) || origin.peer !== this.#deliveredTo?.peer) this.#deliveredTo = undefined;
    let frame: Uint8Array | undefined;
    for (const { session } of this.#sessions.values()) {
      if (session === origin) continue;
      if (update.length <= pieceBytes) frame ??= encodeFrame(this.#name, { type: 'update', bytes: update });
      session.sendUpdate(frame);
    }
  }

  state(state: ClientState, origin: unknown): void {
    let frame: Uint8Array | undefined;
    for (const { session } of this.#sessions.values()) {
      if (session === origin || session.peer === state.owner) continue;
      frame ??= encodeFrame(this.#name, { type: 'awareness', state });
      session.sendState(state.client, frame);
    }
  }

  /** Adds a session that the peer has joined, or that this node is about to. */
  add(link: Link, wire: DocumentChannel): PeerSession {
    const { peer } = link;
    const session: SyncSession = new SyncSession({
      name: this.#name,
      peer,
      wire,
      onChange: this.#reconcile,
      onAnswer: (isWhole) => this.#onAnswer(session, isWhole),
      onMalformed: (reason) => this.#parts.onMisbehaviour(peer, reason),
      onEnd: (ending) => this.#onEnd(entry, ending),
    });
    const entry = { session, link, wantedAt: undefined, lastTrip: undefined, probeTrip: undefined };
    link.sessions.set(this.#name, session);
    this.#sessions.set(peer, entry);
    return entry;
  }

  /** The document was opened here. */
  onOpened(): void {
    const { holders } = this.#parts;
    this.#hasAnswer = false;
    this.backoffs.clear();
    this.#toFetch.clear();
    this.fetch(around(holders.self, holders.others(this.#name).stored));
  }

  fetch(peers: readonly NodeId[]): void {
    for (const peer of peers.slice(0, maxNamedHolders)) this.#toFetch.add(peer);
  }

  /** Keeps an open document linked. Returns whether it has caught up with the holders that can be reached. */
  keepLinked(loaded: LoadedDocument): boolean {
    const { holders, clock, linkTo, isDown, isConnected } = this.#parts;
    const { open } = holders.others(this.#name);
    this.backoffs.prune(clock.now());
    const usable = open.filter((peer) => this.#isUsable(peer));
    const detours = open.some(isDown) ? usable.filter(isConnected).slice(0, maxDetours) : [];
    const wanted = new Set([...neighboursOf(holders.self, usable), ...detours]);
    // Keep trying the neighbours that cannot be reached, and the holders with which an exchange has failed.
    for (const peer of neighboursOf(holders.self, open)) if (isDown(peer)) linkTo(peer).wire(this.#reconcile);
    for (const peer of this.backoffs.refused()) if (this.#isUsable(peer)) wanted.add(peer);
    const postponed = new Set(open.length > maxNeighbours ? this.#postponedOf(wanted) : []);
    // Their copies are fetched even if they close the document meanwhile.
    for (const peer of wanted) if (!postponed.has(peer)) this.#toFetch.add(peer);
    for (const peer of this.#toFetch) {
      const isOver =
        this.#sessions.get(peer)?.session.hasAnswer ?? (linkTo(peer).hasJustFailed || this.#isBackingOff(peer));
      if (isOver) this.#toFetch.delete(peer);
      else wanted.add(peer);
    }
    for (const peer of wanted) if (!postponed.has(peer)) this.#join(peer);
    for (const entry of [...this.#sessions.values()]) {
      if (wanted.has(entry.session.peer)) entry.wantedAt = Number.POSITIVE_INFINITY;
      else if (entry.wantedAt !== undefined) entry.wantedAt = Math.min(entry.wantedAt, clock.now());
      const endsAt = (entry.wantedAt ?? Number.POSITIVE_INFINITY) + graceMs;
      if (endsAt > clock.now()) this.#alarm.setBy(endsAt);
      this.#advance(entry, loaded, endsAt <= clock.now());
    }
    this.#ask();
    return [...wanted].every((peer) => this.#sessions.get(peer)?.session.hasAnswer === true);
  }

  /** Returns the link on which a closed document should be delivered now, if any. */
  deliveryLink(): Link | undefined {
    const { holders, clock, linkTo, isDown, isConnected } = this.#parts;
    const { peer, stamp } = this.#deliveredTo ?? {};
    this.backoffs.prune(clock.now());
    if (this.#sessions.size > 0 || (peer !== undefined && holders.stampOf(this.#name, peer) === stamp))
      return undefined;
    const open = around(holders.self, holders.others(this.#name).open).filter((one) => !this.#isBackingOff(one));
    const usable = open.filter((one) => !isDown(one));
    const chosen = usable.find(isConnected) ?? usable[0];
    if (chosen !== undefined) return linkTo(chosen).wire(this.#reconcile) && linkTo(chosen);
    for (const one of open.slice(0, maxNeighbours)) linkTo(one).wire(this.#reconcile);
    return undefined;
  }

  /** Completes and ends the sessions of a closed document, and begins one on `link`. */
  finish(loaded: LoadedDocument, link?: Link): void {
    if (link !== undefined) this.#join(link.peer);
    for (const entry of [...this.#sessions.values()]) this.#advance(entry, loaded, true);
    this.#ask();
  }

  stop(): void {
    this.#alarm.cancel();
  }

  /** Returns the new ones of `wanted`, if it is too soon to link to them. */
  #postponedOf(wanted: ReadonlySet<NodeId>): NodeId[] {
    const now = this.#parts.clock.now();
    const newOnes = [...wanted].filter((peer) => !this.#sessions.has(peer) && !this.#toFetch.has(peer));
    if (newOnes.length === 0) return [];
    if (now >= this.#chosenAt + chooseEveryMs) {
      this.#chosenAt = now;
      return [];
    }
    this.#alarm.setBy(this.#chosenAt + chooseEveryMs);
    return newOnes;
  }

  #isBackingOff(peer: NodeId): boolean {
    const until = this.backoffs.retryAt(peer);
    if (until <= this.#parts.clock.now()) return false;
    this.#alarm.setBy(until);
    return true;
  }

  #isUsable(peer: NodeId): boolean {
    return this.#sessions.has(peer) || !(this.#isBackingOff(peer) || this.#parts.isDown(peer));
  }

  #join(peer: NodeId): void {
    if (this.#sessions.has(peer)) return;
    const link = this.#parts.linkTo(peer);
    const wire = link.wire(this.#reconcile);
    if (wire !== undefined) this.add(link, wire).session.join();
  }

  #advance(entry: PeerSession, loaded: LoadedDocument, ends: boolean): void {
    const { session } = entry;
    const { peer } = session;
    session.begin(loaded);
    if (this.backoffs.hasRefusal(peer)) {
      entry.probeTrip ??= session.confirm();
      if (session.isConfirmed(entry.probeTrip)) this.backoffs.clear(peer);
    }
    entry.lastTrip = ends ? (entry.lastTrip ?? session.confirm()) : undefined;
    if (entry.lastTrip === undefined || !session.isConfirmed(entry.lastTrip)) return;
    const stamp = this.#parts.holders.stampOf(this.#name, peer) ?? storedStamp;
    if (session.isDelivered && stamp !== storedStamp) this.#deliveredTo = { peer, stamp };
    session.leave('done');
  }

  /** Asks the peers that have changes. They mostly have the same, so a large or a first answer comes from one alone. */
  #ask(): void {
    const now = this.#parts.clock.now();
    for (const { session } of this.#sessions.values()) {
      if (!session.isBehind) continue;
      if (this.#turn !== undefined && now < this.#turn.until) {
        this.#alarm.setBy(this.#turn.until);
        return;
      }
      if (!this.#hasAnswer || session.hasAnswer) this.#turn = { session, until: now + turnMs };
      session.ask();
    }
  }

  #onAnswer(session: SyncSession, isWhole: boolean): void {
    this.heardAt = this.#parts.clock.now();
    if (!isWhole) {
      this.#turn = { session, until: this.heardAt + turnMs };
      return;
    }
    if (this.#turn?.session === session) this.#turn = undefined;
    this.#hasAnswer = true;
    this.#toFetch.delete(session.peer);
    this.#reconcile();
  }

  #onEnd({ session, link }: PeerSession, ending: Ending): void {
    const { peer } = session;
    link.sessions.delete(this.#name);
    this.#sessions.delete(peer);
    if (this.#turn?.session === session) this.#turn = undefined;
    if (ending.reason !== 'lost') this.backoffs.add(peer, ending.reason, ending.by, this.#parts.clock.now());
    this.#reconcile();
  }
}

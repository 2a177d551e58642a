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
import { type ClientState, encodeFrame } from './frames.ts';
import { type Holders, storedStamp } from './holders.ts';
import type { Hub, Outlet } from './hub.ts';
import { maxNamedHolders, pieceBytes } from './limits.ts';
import type { Link } from './link.ts';
import { around, maxNeighbours, neighboursOf } from './neighbours.ts';
import { type Ending, Session } from './session.ts';
import { Setbacks } from './setbacks.ts';
import type { Wire } from './wire.ts';

/** A link to a former neighbour stays this long. Nodes disagree briefly about who the holders are. */
const graceMs = 5_000;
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

interface Tie {
  readonly session: Session;
  readonly link: Link;
  /** When this node last wanted the session. Undefined if only the peer ever did: then it is the peer's to end. */
  wantedAt: number | undefined;
  /** The round trip after which this node leaves. */
  last: number | undefined;
  /** The round trip that shows that a refusal is over. */
  trial: number | undefined;
}

export class Peers implements Outlet {
  readonly setbacks: Setbacks;
  /** When a peer last sent part of an answer. */
  heardAt = Number.NEGATIVE_INFINITY;
  readonly #name: string;
  readonly #parts: PeersParts;
  readonly #look: () => void;
  readonly #alarm: Alarm;
  readonly #ties = new Map<NodeId, Tie>();
  /** The holders whose copies this node still wants to fetch, once. */
  readonly #toFetch = new Set<NodeId>();
  /** A node that has all of this node's copy, for as long as it has this stamp. */
  #deliveredTo: { readonly peer: NodeId; readonly stamp: number } | undefined;
  #turn: { readonly session: Session; readonly until: number } | undefined;
  #hasAnswer = false;

  /** `look` is called when it is time to decide again. */
  constructor(name: string, parts: PeersParts, look: () => void) {
    this.#name = name;
    this.#parts = parts;
    this.#look = look;
    this.#alarm = new Alarm(parts.clock, look);
    this.setbacks = new Setbacks(parts.rng, (peer) => parts.holders.stampOf(name, peer));
  }

  sessions(): Session[] {
    return [...this.#ties.values()].map(({ session }) => session);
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
    return this.#ties.values().next().value?.link;
  }

  update(update: Uint8Array, origin: unknown): void {
    if (!(origin instanceof Session) || origin.peer !== this.#deliveredTo?.peer) this.#deliveredTo = undefined;
    let frame: Uint8Array | undefined;
    for (const { session } of this.#ties.values()) {
      if (session === origin) continue;
      if (update.length <= pieceBytes) frame ??= encodeFrame(this.#name, { type: 'update', bytes: update });
      session.sendUpdate(frame);
    }
  }

  state(state: ClientState, origin: unknown): void {
    let frame: Uint8Array | undefined;
    for (const { session } of this.#ties.values()) {
      if (session === origin || session.peer === state.owner) continue;
      frame ??= encodeFrame(this.#name, { type: 'awareness', state });
      session.sendState(frame);
    }
  }

  /** Adds a session that the peer has joined, or that this node is about to. */
  add(link: Link, wire: Wire): Tie {
    const { peer } = link;
    const session: Session = new Session({
      name: this.#name,
      peer,
      wire,
      onChange: this.#look,
      onAnswer: (isWhole) => this.#onAnswer(session, isWhole),
      onMalformed: (reason) => this.#parts.onMisbehaviour(peer, reason),
      onEnd: (ending) => this.#onEnd(tie, ending),
    });
    const tie = { session, link, wantedAt: undefined, last: undefined, trial: undefined };
    link.sessions.set(this.#name, session);
    this.#ties.set(peer, tie);
    return tie;
  }

  /** The document was opened here. */
  onOpened(): void {
    const { holders } = this.#parts;
    this.#hasAnswer = false;
    this.setbacks.clear();
    this.#toFetch.clear();
    this.fetch(around(holders.self, holders.others(this.#name).stored));
  }

  fetch(peers: readonly NodeId[]): void {
    for (const peer of peers.slice(0, maxNamedHolders)) this.#toFetch.add(peer);
  }

  /** Keeps an open document linked. Returns whether it has caught up with the holders that can be reached. */
  keepLinked(hub: Hub): boolean {
    const { holders, clock, linkTo, isDown, isConnected } = this.#parts;
    const { open } = holders.others(this.#name);
    this.setbacks.prune(clock.now());
    const usable = open.filter((peer) => this.#isUsable(peer));
    const detours = open.some(isDown) ? usable.filter(isConnected).slice(0, maxDetours) : [];
    const wanted = new Set([...neighboursOf(holders.self, usable), ...detours]);
    // Keep trying the neighbours that cannot be reached, and the holders with which an exchange has failed.
    for (const peer of neighboursOf(holders.self, open)) if (isDown(peer)) linkTo(peer).wire(this.#look);
    for (const peer of this.setbacks.refused()) if (this.#isUsable(peer)) wanted.add(peer);
    // Their copies are fetched even if they close the document meanwhile.
    for (const peer of wanted) this.#toFetch.add(peer);
    for (const peer of this.#toFetch) {
      const isOver = this.#ties.get(peer)?.session.hasAnswer ?? (linkTo(peer).hasJustFailed || this.#rests(peer));
      if (isOver) this.#toFetch.delete(peer);
      else wanted.add(peer);
    }
    for (const peer of wanted) this.#join(peer);
    for (const tie of [...this.#ties.values()]) {
      if (wanted.has(tie.session.peer)) tie.wantedAt = Number.POSITIVE_INFINITY;
      else if (tie.wantedAt !== undefined) tie.wantedAt = Math.min(tie.wantedAt, clock.now());
      const endsAt = (tie.wantedAt ?? Number.POSITIVE_INFINITY) + graceMs;
      if (endsAt > clock.now()) this.#alarm.setBy(endsAt);
      this.#tend(tie, hub, endsAt <= clock.now());
    }
    this.#ask();
    return [...wanted].every((peer) => this.#ties.get(peer)?.session.hasAnswer === true);
  }

  /** Returns the link on which a closed document should be delivered now, if any. */
  deliveryLink(): Link | undefined {
    const { holders, clock, linkTo, isDown, isConnected } = this.#parts;
    const { peer, stamp } = this.#deliveredTo ?? {};
    this.setbacks.prune(clock.now());
    if (this.#ties.size > 0 || (peer !== undefined && holders.stampOf(this.#name, peer) === stamp)) return undefined;
    const open = around(holders.self, holders.others(this.#name).open).filter((one) => !this.#rests(one));
    const usable = open.filter((one) => !isDown(one));
    const chosen = usable.find(isConnected) ?? usable[0];
    if (chosen !== undefined) return linkTo(chosen).wire(this.#look) && linkTo(chosen);
    for (const one of open.slice(0, maxNeighbours)) linkTo(one).wire(this.#look);
    return undefined;
  }

  /** Completes and ends the sessions of a closed document, and begins one on `link`. */
  finish(hub: Hub, link?: Link): void {
    if (link !== undefined) this.#join(link.peer);
    for (const tie of [...this.#ties.values()]) this.#tend(tie, hub, true);
    this.#ask();
  }

  stop(): void {
    this.#alarm.cancel();
  }

  #rests(peer: NodeId): boolean {
    const until = this.setbacks.restsUntil(peer);
    if (until <= this.#parts.clock.now()) return false;
    this.#alarm.setBy(until);
    return true;
  }

  #isUsable(peer: NodeId): boolean {
    return this.#ties.has(peer) || !(this.#rests(peer) || this.#parts.isDown(peer));
  }

  #join(peer: NodeId): void {
    if (this.#ties.has(peer)) return;
    const link = this.#parts.linkTo(peer);
    const wire = link.wire(this.#look);
    if (wire !== undefined) this.add(link, wire).session.join();
  }

  #tend(tie: Tie, hub: Hub, ends: boolean): void {
    const { session } = tie;
    const { peer } = session;
    session.begin(hub);
    if (this.setbacks.hasRefusal(peer)) {
      tie.trial ??= session.confirm();
      if (session.isConfirmed(tie.trial)) this.setbacks.clear(peer);
    }
    tie.last = ends ? (tie.last ?? session.confirm()) : undefined;
    if (tie.last === undefined || !session.isConfirmed(tie.last)) return;
    const stamp = this.#parts.holders.stampOf(this.#name, peer) ?? storedStamp;
    if (session.isDelivered && stamp !== storedStamp) this.#deliveredTo = { peer, stamp };
    session.leave('done');
  }

  /** Asks the peers that have news. They mostly have the same, so a large or a first answer comes from one alone. */
  #ask(): void {
    const now = this.#parts.clock.now();
    for (const { session } of this.#ties.values()) {
      if (!session.isBehind) continue;
      if (this.#turn !== undefined && now < this.#turn.until) {
        this.#alarm.setBy(this.#turn.until);
        return;
      }
      if (!this.#hasAnswer || session.hasAnswer) this.#turn = { session, until: now + turnMs };
      session.ask();
    }
  }

  #onAnswer(session: Session, isWhole: boolean): void {
    this.heardAt = this.#parts.clock.now();
    if (!isWhole) {
      this.#turn = { session, until: this.heardAt + turnMs };
      return;
    }
    if (this.#turn?.session === session) this.#turn = undefined;
    this.#hasAnswer = true;
    this.#toFetch.delete(session.peer);
    this.#look();
  }

  #onEnd({ session, link }: Tie, ending: Ending): void {
    const { peer } = session;
    link.sessions.delete(this.#name);
    this.#ties.delete(peer);
    if (this.#turn?.session === session) this.#turn = undefined;
    if (ending.reason !== 'lost') this.setbacks.add(peer, ending.reason, ending.by, this.#parts.clock.now());
    this.#look();
  }
}

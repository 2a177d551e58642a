/**
 * The merged view of the `members` feeds: the members, their states, and the accusations behind those. Pure.
 *
 * Intuition: each member describes itself. Only a node's observers (a few, chosen by hash rings) may accuse it of not
 * answering. A verdict needs more accusers than the number of tolerated liars (`verdicts.ts`). An accused node that is
 * alive increases its incarnation, which invalidates the accusations against the old one.
 *
 * Invariants:
 * - This node never considers itself unreachable.
 * - A single author cannot make another node unreachable while there are two others. The exception is a node that has
 *   just joined: it trusts a single accuser until the accused refutes.
 * - If no accuser is itself accused, the states depend only on the set of entries, not on their order.
 */
import { isDeepStrictEqual } from 'node:util';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Moment } from '../../base/runtime/clock.ts';
import type { Value } from '../../base/value.ts';
import type { Rings } from '../../p2p/detector/rings.ts';
import { type ActiveAccusation, accusedOfKey, parseAccusation, parseSelf, type SelfEntry, selfKey } from './entries.ts';
import type { Member, MemberInfo, MemberState } from './membership.ts';
import { NodeNames } from './names.ts';
import { type Undecided, type Verdict, Verdicts } from './verdicts.ts';

export interface ViewOptions {
  readonly self: NodeId;
  /** How many members may accuse falsely. A verdict needs `liars + 1` observers. */
  readonly liars: number;
  readonly removeAfterMs: number;
  readonly rttMs: (id: NodeId) => number | undefined;
}

export interface ViewChange {
  readonly member: Member;
  readonly previous: MemberState | undefined;
  /** True if the member's incarnation changed. */
  readonly renewed: boolean;
}

interface Entry {
  info: MemberInfo;
  /** The info from which `member` was last built. */
  builtFrom: MemberInfo;
  left: boolean;
  /**
   * Undefined if there is no verdict. `isolation`: the member is unreachable only because this node is isolated.
   * `hearsay`: it was already accused when this node joined.
   */
  verdict: Verdict | 'isolation' | 'hearsay' | undefined;
  state: MemberState;
  /** When `state` was entered. */
  since: Moment;
  member: Member;
}

/** Votes beyond those that a verdict needs. Without them, a rolling restart would revive a dead member. */
const spareVotes = 2;

export class MembershipView {
  readonly names = new NodeNames();
  readonly #options: ViewOptions;
  readonly #entries = new Map<NodeId, Entry>();
  readonly #verdicts: Verdicts;
  readonly #suspected = new Set<NodeId>();
  readonly #dirty = new Set<NodeId>();
  readonly #renewed = new Set<NodeId>();
  /** The members that were already accused when this node joined, with their incarnations at that time. */
  readonly #adopted = new Map<NodeId, number>();
  /** Members added (`#fresh`) and removed (`#forgotten`) since the last `settle`. */
  readonly #fresh = new Set<NodeId>();
  readonly #forgotten = new Map<NodeId, Entry>();
  #isolated = false;

  constructor(options: ViewOptions) {
    this.#options = options;
    this.#verdicts = new Verdicts(options.self, options.liars, this.#entries);
  }

  // Reading.

  get rings(): Rings {
    return this.#verdicts.rings;
  }

  get isolated(): boolean {
    return this.#isolated;
  }

  get(id: NodeId): Member | undefined {
    return this.#entries.get(id)?.member;
  }

  members(): Member[] {
    return Array.from(this.#entries.values(), ({ member }) => member);
  }

  /** Returns the accusations against the current incarnation of `of`, or of all members. */
  accusations(of?: NodeId): ActiveAccusation[] {
    const accused = of === undefined ? [...this.#verdicts.accusations.accused()] : [of];
    return accused.flatMap((id) => this.#verdicts.active(id));
  }

  /** Returns this node's own accusation against `id`, for any incarnation. */
  ownAccusation(id: NodeId): ActiveAccusation | undefined {
    return this.#verdicts.accusations.get(this.#options.self, id);
  }

  ownAccused(): Iterable<NodeId> {
    return this.#verdicts.accusations.by(this.#options.self);
  }

  isUnanswering(id: NodeId): boolean {
    return this.#verdicts.unanswering.has(id);
  }

  unanswering(): NodeId[] {
    return [...this.#verdicts.unanswering];
  }

  /** Returns the members that count as unreachable only because they were accused when this node joined. */
  adopted(): NodeId[] {
    return [...this.#adopted.keys()].filter((id) => this.#entries.get(id)?.verdict === 'hearsay');
  }

  /**
   * Returns the unreachable members that live nodes accuse, but too few for a lasting verdict. An accuser withdraws its
   * vote when it restarts, and the vote of one that has gone does not count at a node that joins later.
   */
  shortOfVotes(): NodeId[] {
    return [...this.#verdicts.accusations.accused()].filter((id) => {
      const verdict = this.#entries.get(id)?.verdict;
      if (typeof verdict !== 'object') return false;
      const votes = this.#verdicts.active(id).filter(({ accuser }) => this.rings.has(accuser)).length;
      return votes > 0 && votes < verdict.needed + spareVotes;
    });
  }

  /** Returns true if the member is unreachable by the votes of its observers, without any finding of this node. */
  isSharedVerdict(id: NodeId): boolean {
    return typeof this.#entries.get(id)?.verdict === 'object' && !this.isUnanswering(id);
  }

  undecided(): Undecided[] {
    return this.#pending().map((id) => this.#verdicts.undecided(id));
  }

  /** Returns the time at which `expire` must next be called, or undefined if no member is unreachable. */
  nextExpiry(): number | undefined {
    let at: number | undefined;
    for (const entry of this.#entries.values()) {
      if (entry.state !== 'unreachable') continue;
      const due = entry.since.now + this.#options.removeAfterMs;
      at = at === undefined ? due : Math.min(at, due);
    }
    return at;
  }

  // Inputs. Each takes effect with the next `settle`.

  /**
   * Applies an entry of `author`'s members feed. `value` is undefined for a deletion. Returns false if the entry is
   * rejected.
   */
  apply(author: NodeId, key: string, value: Value): boolean {
    if (key === selfKey) return this.#applySelf(author, value);
    const accused = accusedOfKey(key);
    return accused === undefined ? false : this.#applyAccusation(author, accused, value);
  }

  /** Records this node's own suspicion, which does not count as a vote. */
  setSuspected(id: NodeId, on: boolean): void {
    if (on) this.#suspected.add(id);
    else this.#suspected.delete(id);
    this.#dirty.add(id);
  }

  /** Records whether `id`, which this node does not observe, fails to answer it. */
  setUnanswering(id: NodeId, on: boolean): void {
    if (on === this.#verdicts.unanswering.has(id)) return;
    if (on) this.#verdicts.unanswering.add(id);
    else this.#verdicts.unanswering.delete(id);
    this.#touchPending();
    this.#dirty.add(id);
  }

  /**
   * Marks the currently suspect members as unreachable, until they answer or refute. A node calls this when it has just
   * joined. Otherwise it would list the agents of long-dead nodes until its own probes had failed.
   */
  adoptAccusations(): void {
    for (const [id, { info, state, left }] of this.#entries) {
      if (left || state !== 'suspect') continue;
      this.#adopted.set(id, info.incarnation);
      this.#dirty.add(id);
    }
  }

  /** Records a connection to the member, which overrides `adoptAccusations`. */
  onConnected(id: NodeId): void {
    if (this.#adopted.delete(id)) this.#dirty.add(id);
  }

  /** Records whether this node can reach no other node. */
  setIsolated(on: boolean): void {
    if (this.#isolated === on) return;
    this.#isolated = on;
    for (const id of this.#entries.keys()) this.#dirty.add(id);
  }

  /** Updates the states from all inputs, and returns the changes. */
  recompute(moment: Moment): ViewChange[] {
    const touched = new Set<NodeId>();
    while (this.#dirty.size > 0) {
      const round = [...this.#dirty].sort();
      this.#dirty.clear();
      // Judge all members of a round against the same state, so that their order does not matter.
      const verdicts = round.map((id) => this.#judge(id));
      for (const [index, id] of round.entries()) {
        touched.add(id);
        this.#setVerdict(id, verdicts[index]);
      }
    }
    const changes: ViewChange[] = [];
    for (const id of touched) this.#update(id, moment, changes);
    this.#renewed.clear();
    return changes;
  }

  /** Marks members as removed once they have been unreachable long enough. */
  expire(moment: Moment): ViewChange[] {
    for (const [id, entry] of this.#entries) {
      if (entry.state !== 'unreachable') continue;
      if (this.#isExpired(entry, moment)) this.#dirty.add(id);
    }
    return this.recompute(moment);
  }

  // Entries.

  #applySelf(author: NodeId, value: Value): boolean {
    const parsed = value === undefined ? undefined : parseSelf(author, value);
    const entry = this.#entries.get(author);
    if (parsed === undefined) {
      // The entry was deleted with its feed, or is invalid. Either way, the member is forgotten.
      if (entry !== undefined) this.#forget(author, entry);
      return value === undefined;
    }
    this.names.set(author, parsed.info.name);
    if (entry === undefined) this.#addEntry(author, parsed);
    else {
      if (entry.info.incarnation !== parsed.info.incarnation) this.#renew(author);
      if (!isDeepStrictEqual(entry.info, parsed.info)) entry.info = parsed.info;
      entry.left = parsed.left;
    }
    this.#dirty.add(author);
    return true;
  }

  #addEntry(id: NodeId, { info, left }: SelfEntry): void {
    const since = { now: 0, wall: 0 };
    const member = this.#memberOf(id, info, 'alive', since);
    this.#entries.set(id, { info, builtFrom: info, left, verdict: undefined, state: 'alive', since, member });
    this.#renew(id);
    this.#fresh.add(id);
  }

  #forget(id: NodeId, entry: Entry): void {
    this.#entries.delete(id);
    this.names.delete(id);
    if (!this.#fresh.delete(id)) this.#forgotten.set(id, entry);
    this.#suspected.delete(id);
    this.#adopted.delete(id);
    this.#verdicts.unanswering.delete(id);
    if (this.rings.remove(id)) this.#touchPending();
    this.#dirty.add(id);
  }

  /** Handles a new incarnation. Findings against the old one are dropped, and its own accusations are judged again. */
  #renew(id: NodeId): void {
    this.#renewed.add(id);
    this.#verdicts.unanswering.delete(id);
    for (const accused of this.#verdicts.accusations.by(id)) this.#dirty.add(accused);
  }

  #applyAccusation(accuser: NodeId, accused: NodeId, value: Value): boolean {
    const accusation = value === undefined ? undefined : parseAccusation(accuser, accused, value);
    if (!this.#verdicts.accusations.set(accuser, accused, accusation)) return false;
    this.#dirty.add(accused);
    // Accusations against a node can invalidate that node's own accusations.
    for (const other of this.#verdicts.accusations.by(accused)) this.#dirty.add(other);
    if (accuser === this.#options.self) this.#touchPending();
    return accusation !== undefined || value === undefined;
  }

  // Judgement.

  /** Returns the accused members without a verdict. A change of the rings or of local evidence may affect them. */
  #pending(): NodeId[] {
    const pending: NodeId[] = [];
    for (const id of this.#verdicts.accusations.accused()) {
      const entry = this.#entries.get(id);
      if (entry === undefined || id === this.#options.self || entry.left) continue;
      if (entry.verdict === undefined && this.#verdicts.active(id).length > 0) pending.push(id);
    }
    return pending;
  }

  #touchPending(): void {
    for (const id of this.#pending()) this.#dirty.add(id);
  }

  #judge(id: NodeId): Entry['verdict'] {
    const entry = this.#entries.get(id);
    if (entry === undefined || entry.left || id === this.#options.self) return undefined;
    const former = typeof entry.verdict === 'string' ? undefined : entry.verdict;
    const verdict = this.#verdicts.judge(id, entry.info.incarnation, former);
    if (verdict !== undefined) return verdict;
    if (this.#isolated) return 'isolation';
    const isAdopted = this.#adopted.get(id) === entry.info.incarnation && this.#verdicts.active(id).length > 0;
    if (!isAdopted) this.#adopted.delete(id);
    return isAdopted ? 'hearsay' : undefined;
  }

  #setVerdict(id: NodeId, verdict: Entry['verdict']): void {
    const entry = this.#entries.get(id);
    if (entry === undefined) return;
    entry.verdict = verdict;
    const inRing = verdict === undefined && !entry.left;
    if (inRing ? this.rings.add(id) : this.rings.remove(id)) this.#touchPending();
  }

  // States.

  #update(id: NodeId, moment: Moment, changes: ViewChange[]): void {
    const entry = this.#entries.get(id);
    if (entry === undefined) {
      const gone = this.#forgotten.get(id);
      this.#forgotten.delete(id);
      if (gone === undefined || gone.state === 'left' || gone.state === 'removed') return;
      const member = this.#memberOf(id, gone.info, 'removed', moment);
      changes.push({ member, previous: gone.state, renewed: false });
      return;
    }
    // A feed that is replaced by a newer epoch of its author is removed and added within one `settle`.
    const isFresh = this.#fresh.delete(id);
    const previous = isFresh ? this.#forgotten.get(id)?.state : entry.state;
    this.#forgotten.delete(id);
    const state = this.#stateOf(id, entry, moment);
    const renewed = this.#renewed.has(id) && previous !== undefined;
    if (isFresh || state !== previous) {
      entry.state = state;
      entry.since = moment;
    }
    if (!isFresh && previous === state && entry.builtFrom === entry.info) return;
    entry.builtFrom = entry.info;
    entry.member = this.#memberOf(id, entry.info, state, entry.since);
    changes.push({ member: entry.member, previous, renewed });
  }

  #stateOf(id: NodeId, entry: Entry, moment: Moment): MemberState {
    if (entry.left) return 'left';
    if (entry.verdict !== undefined) {
      const before = entry.state === 'unreachable' || entry.state === 'removed';
      if (!before) return 'unreachable';
      if (entry.state === 'removed') return 'removed';
      return this.#isExpired(entry, moment) ? 'removed' : 'unreachable';
    }
    if (id === this.#options.self) return 'alive';
    if (this.#suspected.has(id)) return 'suspect';
    return this.#verdicts.isAccused(id) ? 'suspect' : 'alive';
  }

  #isExpired(entry: Entry, moment: Moment): boolean {
    return entry.since.now + this.#options.removeAfterMs <= moment.now;
  }

  #memberOf(id: NodeId, info: MemberInfo, state: MemberState, since: Moment): Member {
    const { rttMs } = this.#options;
    return Object.freeze({
      ...info,
      id,
      state,
      since: since.wall,
      get rttMs() {
        return rttMs(id);
      },
    });
  }
}

/**
 * Decides from the accusations whether a member is unreachable. Pure.
 *
 * The rule: X is unreachable at node N if at least `min(liars + 1, observers)` observers of X accuse X's current
 * incarnation.
 * - Observers are chosen among X and the members that are not unreachable, removed or gone.
 * - An observer that N accuses, or gets no answer from, is not a witness, and N does not wait for it. If that leaves
 *   fewer than `liars + 1` witnesses, N's own evidence must be among the votes. So a node in a small partition still
 *   reaches a verdict, and a single malicious node never causes one.
 * - An accusation does not count if its accuser has since refuted an accusation by N, or by more than `liars` members.
 *   The accuser may have been the one that was cut off, and rechecks its findings. So the two sides of a healed
 *   partition do not mark each other unreachable with old accusations. Fewer members could all be malicious, and trying
 *   to keep a dead node in the mesh.
 *
 * A verdict is kept while enough of its votes remain, even if the rings change or the accusers fail. Otherwise a second
 * crash could revive the node that crashed first.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { Rings } from '../../p2p/detector/rings.ts';
import type { ActiveAccusation } from './entries.ts';

/** Further accusations by one author are ignored. A node normally observes about five others. */
const maxAccusationsPerAuthor = 256;

/** All accusations in the feeds, including those against past incarnations and unknown nodes. */
class Accusations {
  readonly #byAccused = new Map<NodeId, Map<NodeId, ActiveAccusation>>();
  readonly #byAccuser = new Map<NodeId, Set<NodeId>>();

  /** Sets an accusation, or deletes it if undefined. Returns false, without effect, if the accuser has too many. */
  set(accuser: NodeId, accused: NodeId, accusation: ActiveAccusation | undefined): boolean {
    const mine = this.#byAccuser.get(accuser) ?? new Set();
    const others = this.#byAccused.get(accused) ?? new Map<NodeId, ActiveAccusation>();
    if (accusation === undefined) {
      mine.delete(accused);
      if (mine.size === 0) this.#byAccuser.delete(accuser);
      others.delete(accuser);
      if (others.size === 0) this.#byAccused.delete(accused);
      return true;
    }
    if (!mine.has(accused) && mine.size >= maxAccusationsPerAuthor) return false;
    this.#byAccuser.set(accuser, mine.add(accused));
    this.#byAccused.set(accused, others.set(accuser, accusation));
    return true;
  }

  get(accuser: NodeId, accused: NodeId): ActiveAccusation | undefined {
    return this.#byAccused.get(accused)?.get(accuser);
  }

  against(accused: NodeId): ActiveAccusation[] {
    return [...(this.#byAccused.get(accused)?.values() ?? [])];
  }

  /** Returns the nodes that `accuser` accuses. */
  by(accuser: NodeId): Iterable<NodeId> {
    return this.#byAccuser.get(accuser) ?? [];
  }

  accused(): Iterable<NodeId> {
    return this.#byAccused.keys();
  }
}

/** The facts about a member on which a verdict depends. */
interface Subject {
  readonly info: { readonly incarnation: number };
  readonly left: boolean;
}

export interface Verdict {
  readonly incarnation: number;
  readonly votes: ReadonlySet<NodeId>;
  readonly needed: number;
  /** True if there were too few witnesses, so that this node's own evidence was required. */
  readonly short: boolean;
}

/** An accused member on which this node has not reached a verdict. */
export interface Undecided {
  readonly id: NodeId;
  /** Witnesses that have not voted. */
  readonly waitingFor: readonly NodeId[];
  /** True if this node's own evidence is required (see the rule above). */
  readonly needsOwnEvidence: boolean;
}

export class Verdicts {
  /** The rings of the members that are neither unreachable nor gone. The caller maintains them. */
  readonly rings = new Rings();
  readonly accusations = new Accusations();
  /** Members that do not answer this node, and that it does not observe. The caller maintains the set. */
  readonly unanswering = new Set<NodeId>();
  readonly #self: NodeId;
  readonly #liars: number;
  readonly #members: ReadonlyMap<NodeId, Subject>;

  constructor(self: NodeId, liars: number, members: ReadonlyMap<NodeId, Subject>) {
    this.#self = self;
    this.#liars = liars;
    this.#members = members;
  }

  /** Returns the accusations against the current incarnation of `id`. */
  active(id: NodeId): ActiveAccusation[] {
    const member = this.#members.get(id);
    if (member === undefined || member.left) return [];
    return this.accusations.against(id).filter(({ incarnation }) => incarnation === member.info.incarnation);
  }

  /** Returns the verdict on another member that has not left, if any. `former` is the previous verdict. */
  judge(id: NodeId, incarnation: number, former: Verdict | undefined): Verdict | undefined {
    const active = this.active(id);
    const isSame = former?.incarnation === incarnation;
    return (isSame ? this.#keepVerdict(id, former, active) : undefined) ?? this.#reach(id, incarnation, active);
  }

  /** Reports whether a witness accuses the member. */
  isAccused(id: NodeId): boolean {
    const active = this.active(id);
    if (active.length === 0) return false;
    const { witnesses } = this.#witnesses(id);
    return active.some((accusation) => this.#isCurrent(accusation) && witnesses.includes(accusation.accuser));
  }

  undecided(id: NodeId): Undecided {
    const { witnesses, short } = this.#witnesses(id);
    const voted = new Set(this.active(id).map(({ accuser }) => accuser));
    return { id, waitingFor: witnesses.filter((witness) => !voted.has(witness)), needsOwnEvidence: short };
  }

  /** Returns the existing verdict if enough of its votes remain. */
  #keepVerdict(id: NodeId, verdict: Verdict, active: readonly ActiveAccusation[]): Verdict | undefined {
    if (verdict.short && !this.#deniedByUs(id)) return undefined;
    const observers = this.rings.observersOf(id);
    const votes = new Set<NodeId>();
    for (const accusation of active) {
      const { accuser } = accusation;
      // An observer that accuses the member later also counts.
      const joins = observers.includes(accuser) && this.#isCurrent(accusation);
      if (joins || verdict.votes.has(accuser)) votes.add(accuser);
    }
    if (verdict.short) votes.add(this.#self);
    return votes.size >= verdict.needed ? { ...verdict, votes } : undefined;
  }

  #reach(id: NodeId, incarnation: number, active: readonly ActiveAccusation[]): Verdict | undefined {
    if (active.length === 0 && !this.unanswering.has(id)) return undefined;
    const { witnesses, needed, short } = this.#witnesses(id);
    const current = active.filter((accusation) => this.#isCurrent(accusation));
    const votes = new Set(current.map(({ accuser }) => accuser).filter((accuser) => witnesses.includes(accuser)));
    if (short) {
      if (!this.#deniedByUs(id)) return undefined;
      votes.add(this.#self);
    }
    return votes.size >= needed ? { incarnation, votes, needed, short } : undefined;
  }

  /**
   * Returns the observers whose accusations of `id` count, and the votes needed. `short` is true if this node cannot
   * reach enough of them.
   */
  #witnesses(id: NodeId): { witnesses: NodeId[]; needed: number; short: boolean } {
    const observers = this.rings.observersOf(id);
    const witnesses = observers.filter((observer) => !this.#deniedByUs(observer));
    const wanted = Math.min(this.#liars + 1, observers.length);
    const needed = Math.max(1, Math.min(wanted, witnesses.length));
    return { witnesses, needed, short: needed < wanted };
  }

  #deniedByUs(id: NodeId): boolean {
    if (id === this.#self) return false;
    if (this.unanswering.has(id)) return true;
    const member = this.#members.get(id);
    return member !== undefined && this.accusations.get(this.#self, id)?.incarnation === member.info.incarnation;
  }

  #isCurrent({ accuser, accuserIncarnation }: ActiveAccusation): boolean {
    const incarnation = this.#members.get(accuser)?.info.incarnation;
    if (incarnation === undefined || incarnation <= accuserIncarnation) return incarnation === accuserIncarnation;
    const doubts = this.accusations.against(accuser).filter((doubt) => doubt.incarnation >= accuserIncarnation);
    return doubts.length <= this.#liars && doubts.every((doubt) => doubt.accuser !== this.#self);
  }
}

/**
 * Promotes members to validators automatically, in meshes whose members trust each other. This happens while there are
 * too few validators, or when one is permanently gone. The primary votes for the longest-running member that has made
 * an offer (`offers.ts`), and the others second the vote. One change runs at a time.
 *
 * Promotion is off if the options name validators. An attacker who can add members could otherwise gain the quorum.
 */
import { type Clock, every } from '../../../clock.ts';
import type { NodeId } from '../../../node-id.ts';
import type { Group } from '../../pbft/group.ts';
import { maxFaulty } from '../../pbft/quorum.ts';

export interface Candidate {
  readonly id: NodeId;
  /** When the member started, on its wall clock, in milliseconds since 1970. */
  readonly startedAt: number;
  /** True if the member's machine founded the mesh. */
  readonly isHome: boolean;
}

export interface KnownCandidate extends Candidate {
  /** How long this node has seen the offer without interruption, in milliseconds. */
  readonly aliveMs: number;
}

export interface PromotionParts {
  readonly clock: Clock;
  readonly upTo: number;
  readonly candidates: () => readonly Candidate[];
  readonly isAlive: (validator: NodeId) => boolean;
  /** Returns the local replica's group if this node is its primary and no change is in progress. */
  readonly leading: () => Group | undefined;
  readonly propose: (validators: readonly NodeId[], f: number) => Promise<unknown>;
  readonly onError: (error: unknown, where: string) => void;
}

const lookMs = 5_000;
/** The minimum uptime of a candidate. A guess: long enough to reveal a restart loop. */
const minAliveMs = 10_000;
/** A validator unseen for this long counts as permanently gone. A guess: longer than most machines take to restart. */
const goneMs = 180_000;

/** Returns the validators to vote for next, the same at every node; undefined when nothing is to be changed. */
export function nextValidators(
  { validators }: Pick<Group, 'validators'>,
  {
    upTo,
    candidates,
    gone,
    isComplete = true,
  }: {
    readonly upTo: number;
    readonly candidates: readonly KnownCandidate[];
    readonly gone: ReadonlySet<NodeId>;
    readonly isComplete?: boolean;
  },
): readonly NodeId[] | undefined {
  const others = candidates.filter(({ id, aliveMs }) => aliveMs >= minAliveMs && !validators.includes(id));
  const eligible = inOrder(others);
  const lost = validators.find((id) => gone.has(id));
  const [first] = eligible;
  if (first === undefined) return undefined;
  if (lost !== undefined) return validators.map((id) => (id === lost ? first : id));
  // Adding a validator raises the quorum, which is risky while another validator is down.
  if (!isComplete) return undefined;
  // Two validators need each other, so losing either would stop the group. Grow from one straight to three.
  const more = validators.length === 1 ? 2 : 1;
  if (eligible.length >= more && validators.length + more <= upTo) return [...validators, ...eligible.slice(0, more)];
  // A restarted server takes the role back from the laptop that it handed it to.
  const isHome = (id: NodeId): boolean => candidates.some((one) => one.id === id && one.isHome);
  const returns = validators.length === 1 && !isHome(validators[0] as NodeId) && isHome(first);
  return returns ? [first] : undefined;
}

/** Returns the validators to vote for when one leaves; undefined when there is no other member to take over. */
export function validatorsWithout(
  { validators }: Pick<Group, 'validators'>,
  leaving: NodeId,
  { candidates, isAlive }: Pick<PromotionParts, 'isAlive'> & { readonly candidates: readonly Candidate[] },
): readonly NodeId[] | undefined {
  const others = validators.filter((id) => id !== leaving && isAlive(id));
  const rest = others.length > 0 ? others : inOrder(candidates.filter(({ id }) => id !== leaving)).slice(0, 1);
  if (rest.length === 0) return undefined;
  // If two remain, keep only one, which can continue alone.
  return rest.length === 2 ? rest.slice(0, 1) : rest;
}

/** Returns how many malicious validators the new set tolerates; 0 if the group was configured to tolerate none. */
export function faultyOf(before: Group, validators: readonly NodeId[]): number {
  const toleratesNone = before.f === 0 && maxFaulty(before.validators.length) > 0;
  return toleratesNone ? 0 : maxFaulty(validators.length);
}

/** Sorts candidates: those on the founding machine first, then by longest uptime. */
const inOrder = (candidates: readonly Candidate[]): NodeId[] =>
  candidates
    .toSorted((a, b) => Number(b.isHome) - Number(a.isHome) || a.startedAt - b.startedAt || (a.id < b.id ? -1 : 1))
    .map(({ id }) => id);

export class Promotion {
  readonly #parts: PromotionParts;
  /** When each validator was last seen alive, or first missed, on the monotonic clock. */
  #seenAt = new Map<NodeId, number>();
  #offeredAt = new Map<NodeId, number>();
  readonly #timer: () => void;
  #isProposing = false;

  constructor(parts: PromotionParts) {
    this.#parts = parts;
    this.#timer = every(parts.clock, lookMs, () => (this.#isProposing ? undefined : this.#look()));
  }

  stop(): void {
    this.#timer();
  }

  async #look(): Promise<void> {
    const { upTo, leading, isAlive, propose, onError } = this.#parts;
    const candidates = this.#candidates();
    // Also on a backup: if it becomes the primary again, old sightings must not make a validator look gone.
    for (const id of this.#seenAt.keys()) if (isAlive(id)) this.#seenAt.set(id, this.#parts.clock.now());
    const group = leading();
    if (group === undefined) return;
    const isComplete = group.validators.every(isAlive);
    const chosen = nextValidators(group, { upTo, candidates, gone: this.#goneFrom(group), isComplete });
    if (chosen === undefined) return;
    this.#isProposing = true;
    try {
      await propose(chosen, faultyOf(group, chosen));
    } catch (error) {
      onError(error, 'promoting a validator');
    }
    this.#isProposing = false;
  }

  #candidates(): KnownCandidate[] {
    const now = this.#parts.clock.now();
    const candidates = this.#parts.candidates();
    this.#offeredAt = new Map(candidates.map(({ id }) => [id, this.#offeredAt.get(id) ?? now]));
    return candidates.map((one) => ({ ...one, aliveMs: now - (this.#offeredAt.get(one.id) ?? now) }));
  }

  #goneFrom({ validators }: Group): ReadonlySet<NodeId> {
    const { clock, isAlive } = this.#parts;
    const now = clock.now();
    this.#seenAt = new Map(validators.map((id) => [id, isAlive(id) ? now : (this.#seenAt.get(id) ?? now)]));
    return new Set(validators.filter((id) => now - (this.#seenAt.get(id) ?? now) >= goneMs));
  }
}

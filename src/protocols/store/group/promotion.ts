/**
 * Promotes members to validators automatically, in meshes whose members trust each other. This happens while there are
 * too few validators, or when one is gone. The primary votes for the longest-running member that has made
 * an offer (`offers.ts`), and the others second the vote. One change runs at a time.
 *
 * Promotion is off if the options name validators. An attacker who can add members could otherwise gain the quorum.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Clock, every } from '../../../base/runtime/clock.ts';
import type { Group } from '../../pbft/group.ts';
import { maxFaulty } from '../../pbft/quorum.ts';

export interface Candidate {
  readonly id: NodeId;
  /** When the member started, on its wall clock, in milliseconds since 1970. */
  readonly startedAt: number;
  /** True if the member's machine founded the mesh. */
  readonly isHome: boolean;
  /** True if the member's bootstrap list names several hosts. Such hosts are meant to stay, unlike laptops or jobs. */
  readonly isListed: boolean;
  /** The other validator that has this member's name, if any. A host that lost its disk returns under its old name. */
  readonly namesake: NodeId | undefined;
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
  /** Returns true if the validator runs and has received the state. */
  readonly isPresent: (validator: NodeId) => boolean;
  /** Returns the local replica's group, if there is one. */
  readonly group: () => Group | undefined;
  /** Returns true if this node is the primary and no change is in progress. */
  readonly leads: () => boolean;
  /** Resolves with false if it cast no vote, because the next validators are not ready. */
  readonly propose: (validators: readonly NodeId[], f: number) => Promise<unknown>;
  /** Called at each look, also while a proposal is under way. */
  readonly onLook?: () => void;
  readonly onError: (error: unknown, where: string) => void;
}

const lookMs = 1_000;
/** The time that the other validators get to second a proposal, before the next one. */
const restMs = 2_000;
/** The minimum uptime of a candidate. A guess: long enough to reveal a restart loop. */
const minAliveMs = 10_000;
/** A validator unseen for this long counts as permanently gone. A guess: longer than most machines take to restart. */
const goneMs = 180_000;
/** Takes the place of both waits while one more failure would stop the group or lose its data. */
const urgentMs = 1_000;

/** What the primary knows when it chooses validators. */
export interface Sightings {
  readonly upTo: number;
  readonly candidates: readonly KnownCandidate[];
  /** For how many milliseconds each validator that is not alive has been missed. */
  readonly missing: ReadonlyMap<NodeId, number>;
  /** True if every validator runs and has the state. */
  readonly isComplete: boolean;
}

/** Returns the validators to vote for next, the same at every node; undefined when nothing is to be changed. */
export function nextValidators(
  { validators }: Pick<Group, 'validators'>,
  { upTo, candidates, missing, isComplete }: Sightings,
): readonly NodeId[] | undefined {
  const others = inOrder(candidates.filter(({ id }) => !validators.includes(id)));
  const steady = others.filter(({ aliveMs }) => aliveMs >= minAliveMs);
  const atHand = others.filter(({ aliveMs, isListed }) => aliveMs >= (isListed ? urgentMs : minAliveMs));
  for (const [lost, missedMs] of missing) {
    if (missedMs < urgentMs) continue;
    // While there is room, nobody needs to wait for the validator: if it returns, it is promoted again.
    const spare = validators.length < upTo ? atHand[0] : missedMs >= goneMs ? steady[0] : undefined;
    const successor = atHand.find(({ namesake }) => namesake === lost) ?? spare;
    if (successor !== undefined) return validators.map((id) => (id === lost ? successor.id : id));
  }
  // Adding a validator raises the quorum, which is risky while another validator is down.
  if (!isComplete) return undefined;
  // Two validators need each other, so losing either would stop the group. Grow from one straight to three.
  const [more, eligible] = validators.length < fewest ? [fewest - validators.length, atHand] : [1, steady];
  if (eligible.length >= more && validators.length + more <= upTo) {
    return [...validators, ...eligible.slice(0, more).map(({ id }) => id)];
  }
  // A restarted server takes the role back from the laptop that it handed it to.
  const [first] = steady;
  const isAtHome = candidates.some(({ id, isHome }) => id === validators[0] && isHome);
  return validators.length === 1 && !isAtHome && first?.isHome === true ? [first.id] : undefined;
}

/** The fewest validators that survive the loss of one. */
export const fewest = 3;

/**
 * Returns the validators to vote for when one leaves and too few would remain; undefined if nobody can take over.
 *
 * Listed hosts never go from three validators to one. What a single validator acknowledges is on a single disk, and the
 * mesh could not start again without that host. Other machines do, so that a server outlasts the laptops that joined it.
 */
export function validatorsWithout(
  { validators }: Pick<Group, 'validators'>,
  leaving: NodeId,
  { candidates, isAlive }: Pick<PromotionParts, 'isAlive'> & { readonly candidates: readonly Candidate[] },
): readonly NodeId[] | undefined {
  const staying = validators.filter((id) => id !== leaving && isAlive(id));
  if (staying.length >= fewest) return staying;
  const spares = inOrder(candidates.filter(({ id }) => id !== leaving && !validators.includes(id)));
  const heirs = [...staying, ...spares.map(({ id }) => id)];
  const [first] = heirs;
  if (first === undefined) return undefined;
  const isListed = candidates.some((one) => one.id === first && one.isListed);
  // If two remain, keep only one, which can continue alone.
  if (validators.length < fewest || !isListed) return [first];
  // Two are a majority of three. The third is this node, whose disk is up to date.
  return heirs.length < 2 ? undefined : [...heirs, leaving].slice(0, fewest);
}

/** Returns how many malicious validators the new set tolerates; 0 if the group was configured to tolerate none. */
export function faultyOf(before: Group, validators: readonly NodeId[]): number {
  const toleratesNone = before.f === 0 && maxFaulty(before.validators.length) > 0;
  return toleratesNone ? 0 : maxFaulty(validators.length);
}

/** Sorts candidates: those on the founding machine first, then by longest uptime. */
const inOrder = <One extends Candidate>(candidates: readonly One[]): One[] =>
  candidates.toSorted(
    (a, b) => Number(b.isHome) - Number(a.isHome) || a.startedAt - b.startedAt || (a.id < b.id ? -1 : 1),
  );

export class Promotion {
  readonly #parts: PromotionParts;
  /** When each validator that is not alive was first missed, on the monotonic clock. */
  #missedAt = new Map<NodeId, number>();
  #offeredAt = new Map<NodeId, number>();
  readonly #timer: () => void;
  /** No change is proposed before this time. */
  #restsUntil = 0;

  constructor(parts: PromotionParts) {
    this.#parts = parts;
    this.#timer = every(parts.clock, lookMs, () => this.#look());
  }

  stop(): void {
    this.#timer();
  }

  async #look(): Promise<void> {
    const { clock, upTo, leads, isPresent, propose, onError } = this.#parts;
    const group = this.#parts.group();
    this.#parts.onLook?.();
    // Backups keep watch too, because the validator that goes missing may be the primary.
    const [candidates, missing] = [this.#candidates(), this.#missingOf(group?.validators ?? [])];
    if (group === undefined || !leads() || clock.now() < this.#restsUntil) return;
    const isComplete = missing.size === 0 && group.validators.every(isPresent);
    const chosen = nextValidators(group, { upTo, candidates, missing, isComplete });
    if (chosen === undefined) return;
    this.#restsUntil = Number.POSITIVE_INFINITY;
    let hasVoted = true;
    try {
      hasVoted = (await propose(chosen, faultyOf(group, chosen))) !== false;
    } catch (error) {
      onError(error, 'promoting a validator');
    }
    this.#restsUntil = clock.now() + (hasVoted ? restMs : 0);
  }

  #candidates(): KnownCandidate[] {
    const now = this.#parts.clock.now();
    const candidates = this.#parts.candidates();
    this.#offeredAt = new Map(candidates.map(({ id }) => [id, this.#offeredAt.get(id) ?? now]));
    return candidates.map((one) => ({ ...one, aliveMs: now - (this.#offeredAt.get(one.id) ?? now) }));
  }

  #missingOf(validators: readonly NodeId[]): ReadonlyMap<NodeId, number> {
    const { clock, isAlive } = this.#parts;
    const now = clock.now();
    this.#missedAt = new Map(validators.filter((id) => !isAlive(id)).map((id) => [id, this.#missedAt.get(id) ?? now]));
    return new Map([...this.#missedAt].map(([id, since]) => [id, now - since]));
  }
}

/**
 * Drives the policy of `seats.ts`: it watches the members and their candidacies, and votes for what the policy asks. The
 * primary votes first, and the others second it. One change runs at a time.
 *
 * This is off if the options name validators. An attacker who can add members could otherwise gain the quorum.
 */

import { whenSettled } from '../../../base/catching.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { every } from '../../../base/runtime/clock.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import type { Membership } from '../../membership/membership.ts';
import { type Group, isValidator, quorumOf } from '../../pbft/group.ts';
import type { OrderingOptions } from '../options.ts';
import type { AwaitedCandidate, OrderingStatus } from '../status.ts';
import { Attendance } from './attendance.ts';
import type { Candidacies, Candidacy } from './candidacies.ts';
import { idOf } from './definition.ts';
import type { GroupOrdering } from './group-ordering.ts';
import {
  fewest,
  forgoesFourthSeat,
  isAbsent,
  type Machine,
  nextSeats,
  type Seat,
  type SeatChange,
  type Seating,
  type Spare,
  unreliable,
} from './seats.ts';

/** The role by which a member volunteers to become a validator. */
export const validatorRole = 'validator';

export interface ReconfigurationParts extends Pick<Runtime, 'clock' | 'onError'> {
  readonly ordering: GroupOrdering;
  readonly membership: Membership;
  readonly candidacies: Candidacies;
  /** As `coordination.promoteUpTo`. */
  readonly upTo: number;
  /** The validators and the f that the options ask for. */
  readonly asked: SeatChange;
  /** The group's home. Undefined for the root. */
  readonly home: string | undefined;
  /** The number of hosts in this node's bootstrap list. */
  readonly listedHosts: number;
  readonly isCandidate: boolean;
  readonly isConnected: (peer: NodeId) => boolean;
  readonly ensureConnected: (peer: NodeId) => Promise<void>;
}

/** What health needs to know about the choice of validators. */
type Outlook = Pick<OrderingStatus, 'forgoesFourthSeat' | 'keepAtLeast' | 'keepingFewer' | 'intermittent' | 'copies'>;

const lookMs = 1_000;
/** The time that the other validators get to second a vote, before the next one. */
const restMs = 2_000;
/** Membership may count a machine that has lost power as alive for this long. */
const doubtMs = 10_000;
/** Machines that start together have no quorum for up to this long. */
const startMs = 5_000;

export class Reconfiguration {
  readonly #parts: ReconfigurationParts;
  readonly #stopLooking: (() => void) | undefined;
  /** When each validator was first missed, and each candidacy first seen, on the monotonic clock. */
  #missedAt = new Map<NodeId, number>();
  #candidateSince = new Map<NodeId, number>();
  #whole: { readonly epoch: number; readonly since: number } | undefined;
  #lacksQuorumSince: number | undefined;
  #restsUntil = 0;
  #outlook: { readonly found: Outlook; readonly epoch: number; readonly until: number } | undefined;
  readonly #attendance = new Attendance();
  #intermittent: readonly NodeId[] = [];
  #learnedAt: number | undefined;
  /** Undefined until the node has looked for a log from an earlier process. */
  #hasReturned: boolean | undefined;
  /** True once this node has had a seat, or has seen that no seat needs it. */
  #isSettled = false;

  constructor(parts: ReconfigurationParts) {
    this.#parts = parts;
    this.#stopLooking = parts.upTo === 0 ? undefined : every(parts.clock, lookMs, () => this.#look());
  }

  start(hasReturned: boolean): void {
    this.#hasReturned = hasReturned;
    this.announceCandidacy();
  }

  stop(): void {
    this.#stopLooking?.();
  }

  /** Brings this node's candidacy up to date, if it is a candidate. */
  announceCandidacy(): void {
    const { ordering, candidacies, clock, isCandidate, ensureConnected } = this.#parts;
    const { definition } = ordering;
    const hasReturned = this.#hasReturned;
    if (definition === undefined || !isCandidate || hasReturned === undefined) return;
    this.#learnedAt ??= clock.now();
    const vacancies = this.#vacancies();
    // A failed dial leaves the validator among the vacancies.
    for (const id of vacancies) if (ordering.present.includes(id)) void whenSettled(ensureConnected(id));
    const isReplacement = vacancies.length > 0;
    const isStuck = clock.now() - (this.#lacksQuorumSince ?? clock.now()) >= startMs;
    const holds = isStuck && ordering.validator !== undefined ? ordering.logState?.last : undefined;
    candidacies.announce(definition, { hasReturned, isReplacement, holds, intermittent: this.#intermittent });
  }

  status(): Pick<OrderingStatus, 'awaitsSeat' | 'awaited' | 'staysSmall'> & Outlook {
    const { ordering, candidacies, upTo } = this.#parts;
    const [only, second] = ordering.group?.validators ?? [];
    const awaited = only === undefined || second !== undefined ? [] : candidacies.awaitedBy(only);
    return {
      awaitsSeat: this.#awaitsSeat(),
      ...(awaited.length > 0 && { awaited }),
      ...(upTo > 0 && upTo < fewest && { staysSmall: true }),
      ...this.#recentOutlook(),
    };
  }

  /** Each wake of an agent reads the status, and a seating visits all members. So the answer is kept for a moment. */
  #recentOutlook(): Outlook {
    const { ordering, clock } = this.#parts;
    const { group } = ordering;
    if (group === undefined) return {};
    if (this.#outlook?.epoch !== group.epoch || clock.now() >= this.#outlook.until)
      this.#outlook = { found: this.#outlookOf(group), epoch: group.epoch, until: clock.now() + lookMs };
    return this.#outlook.found;
  }

  #outlookOf(group: Group): Outlook {
    const seated = this.#candidates(group.validators);
    const keepAtLeast = mostKept(group.validators, seated);
    const kept = [...seated].map(([id, one]) => ({
      id,
      seats: Math.max(one.keepAtLeast ?? fewest, one.isListed ? fewest : 1),
    }));
    const most = Math.max(...kept.map(({ seats }) => seats));
    const keepingFewer = kept.flatMap(({ id, seats }) => (seats < most ? [id] : []));
    const intermittent = intermittentIn(seated).length === 0 ? [] : unreliable(this.seating(group));
    const isForgone = group.validators.length === fewest && forgoesFourthSeat(this.seating(group));
    const copies = this.#lacksQuorumSince === undefined ? [] : latestFirst(this.#candidates());
    return {
      ...(copies.length > 0 && { copies }),
      ...(isForgone && { forgoesFourthSeat: true }),
      ...(keepAtLeast > 1 && { keepAtLeast }),
      ...(keepingFewer.length > 0 && { keepingFewer }),
      ...(intermittent.length > 0 && { intermittent }),
    };
  }

  /** Returns what this node sees of the group now. */
  seating({ validators, epoch, f }: Group): Seating {
    const { ordering, membership, clock, upTo, asked } = this.#parts;
    const now = clock.now();
    const candidates = this.#candidates();
    const intermittent = intermittentIn(candidates);
    const machine = (id: NodeId): Machine => this.#machine(id, candidates.get(id), intermittent.includes(id));
    const seats = validators.map(
      (id): Seat => ({
        ...machine(id),
        state: this.#stateOf(id, candidates.get(id)),
        absentMs: now - (this.#missedAt.get(id) ?? now),
        hasReturned: candidates.get(id)?.hasReturned ?? true,
        isNamed: asked.validators.includes(id),
      }),
    );
    const spares = [...candidates].flatMap(([id, candidacy]): Spare[] => {
      const member = membership.get(id);
      if (member?.state !== 'alive' || candidacy.leaves || validators.includes(id)) return [];
      if (ordering.preparation.isUnfit(id)) return [];
      const namesake = seats.find((seat) => isAbsent(seat) && membership.get(seat.id)?.name === member.name)?.id;
      const aliveMs = now - (this.#candidateSince.get(id) ?? now);
      const { isReplacement } = candidacy;
      return [{ ...machine(id), startedAt: member.startedAt, aliveMs, isReplacement, namesake }];
    });
    const wholeMs = this.#whole?.epoch === epoch ? now - this.#whole.since : 0;
    const keepAtLeast = mostKept(validators, candidates);
    const mayShrink = validators.every((id) => !candidates.has(id) || candidates.get(id)?.keepAtLeast === 1);
    return { f, seats, spares, upTo, keepAtLeast, mayShrink, askedF: asked.f, wholeMs };
  }

  /** Votes for these validators if they have the state. If not, it returns false, and they go on copying it. */
  async voteIfReady(change: SeatChange, options?: OrderingOptions): Promise<boolean> {
    const { ordering } = this.#parts;
    const epoch = ordering.group?.epoch;
    const unready = await ordering.preparation.attempt(change, options?.signal);
    if (unready.size > 0) return false;
    const { group } = ordering;
    if (group === undefined || group.epoch !== epoch) return true;
    // A member may have begun to stop, or have come back, while the state was copied.
    if (nextSeats(this.seating(group))?.validators.join() !== change.validators.join()) return false;
    await ordering.reconfigure(change.validators, change.f, options);
    return true;
  }

  async #look(): Promise<void> {
    const { ordering, candidacies, clock, onError } = this.#parts;
    const lacksQuorum = ordering.group !== undefined && ordering.present.length < quorumOf(ordering.group);
    this.#lacksQuorumSince = lacksQuorum ? (this.#lacksQuorumSince ?? clock.now()) : undefined;
    this.announceCandidacy();
    const group = ordering.validator?.group;
    if (group === undefined) return candidacies.announceAwaited([]);
    // Backups keep watch too, because the validator that goes missing may be the primary.
    const seating = this.seating(group);
    this.#noteTimes(seating, group.epoch);
    this.#intermittent = this.#isServer ? this.#attendance.look(seating) : [];
    candidacies.announceAwaited(this.#awaitedHere(seating));
    // A validator that stops votes for its own hand-over (`departure.ts`).
    const isHandOver = seating.seats.some(({ state }) => state === 'leaving');
    if (isHandOver || !this.#leads() || clock.now() < this.#restsUntil) return;
    const change = nextSeats(seating);
    if (change === undefined) return;
    this.#restsUntil = Number.POSITIVE_INFINITY;
    let hasVoted = true;
    try {
      hasVoted = await this.voteIfReady(change);
    } catch (error) {
      onError(error, 'promoting a validator');
    }
    this.#restsUntil = clock.now() + (hasVoted ? restMs : 0);
  }

  #noteTimes({ seats, spares, wholeMs }: Seating, epoch: number): void {
    const now = this.#parts.clock.now();
    this.#missedAt = new Map(seats.filter(isAbsent).map(({ id }) => [id, this.#missedAt.get(id) ?? now]));
    this.#candidateSince = new Map(spares.map(({ id }) => [id, this.#candidateSince.get(id) ?? now]));
    this.#whole = seats.every(({ state }) => state === 'present') ? { epoch, since: now - wholeMs } : undefined;
  }

  /** Only the founder of the root judges who comes and goes. To a laptop that is offline, the server seems to be away. */
  get #isServer(): boolean {
    const { ordering, home } = this.#parts;
    const { definition, self } = ordering;
    return home === undefined && definition !== undefined && isValidator(definition.founders, self);
  }

  #leads(): boolean {
    const { validator, self } = this.#parts.ordering;
    if (validator === undefined || validator.nextGroup !== undefined) return false;
    const { primary, active } = validator.replica.status();
    return primary === self && active;
  }

  #candidates(among?: readonly NodeId[]): ReadonlyMap<NodeId, Candidacy> {
    const { ordering, candidacies } = this.#parts;
    return ordering.definition === undefined ? new Map() : candidacies.of(idOf(ordering.definition), among);
  }

  #machine(id: NodeId, candidacy: Candidacy | undefined, isIntermittent: boolean): Machine {
    const { membership, home, listedHosts } = this.#parts;
    const member = membership.get(id);
    return {
      id,
      zone: member?.zone === 'default' ? undefined : member?.zone,
      home: home === undefined ? member?.home : undefined,
      isFounder: candidacy?.isFounder === true,
      isListed: candidacy?.isListed ?? listedHosts > 1,
      isIntermittent,
    };
  }

  #stateOf(id: NodeId, candidacy: Candidacy | undefined): Seat['state'] {
    const { membership, ordering } = this.#parts;
    const state = membership.get(id)?.state;
    if (state !== 'alive') return state === 'left' ? 'left' : 'missing';
    if (candidacy?.leaves === true) return 'leaving';
    return ordering.present.includes(id) ? 'present' : 'joining';
  }

  /** Returns the validators that this node may have come to replace. Empty unless its machine has just joined. */
  #vacancies(): readonly NodeId[] {
    const { ordering, membership, clock, upTo, asked, isConnected } = this.#parts;
    if (this.#isSettled || this.#hasReturned !== false || upTo === 0) return [];
    const { group, announced, self } = ordering;
    if (group === undefined) return [];
    const mayBeStale = clock.now() < (this.#learnedAt ?? clock.now()) + doubtMs;
    const isThere = (id: NodeId): boolean => membership.get(id)?.state === 'alive' && (!mayBeStale || isConnected(id));
    // A new node knows only the founders until the proofs of later changes arrive.
    const validators = announced?.validators ?? group.validators;
    const vacancies = validators.includes(self)
      ? []
      : validators.filter((id) => !isThere(id) && !asked.validators.includes(id));
    this.#isSettled = vacancies.length === 0 && announced !== undefined;
    return vacancies;
  }

  #awaitsSeat(): boolean {
    const { ordering, isCandidate, upTo } = this.#parts;
    const { self, group, announced, present } = ordering;
    if (!isCandidate || group === undefined || present.length < quorumOf(group)) return false;
    if (isValidator(group, self) || announced?.validators.includes(self)) return !present.includes(self);
    // Validators without a candidacy were named, and promote nobody.
    return upTo > 0 && this.#vacancies().length > 0 && present.some((id) => this.#candidates().has(id));
  }

  /** Returns why the candidates are not promoted, if this node is the only validator. */
  #awaitedHere({ seats, spares }: Seating): AwaitedCandidate[] {
    const { ordering, membership, upTo, listedHosts } = this.#parts;
    const { self, preparation } = ordering;
    const [only, second] = seats;
    if (upTo < fewest || only?.id !== self || second !== undefined) return [];
    const others = [...this.#candidates()].flatMap(([id, { leaves }]) =>
      id !== self && !leaves && membership.get(id)?.state === 'alive' ? [id] : [],
    );
    // The machines of one home get one seat between them.
    const places = new Set(spares.map(({ id, home }) => (only.home === undefined ? (home ?? id) : id)));
    const isAlone = others.length === 1 || (places.size === 1 && spares.length === others.length);
    return others.flatMap((id): AwaitedCandidate[] => {
      if (isAlone) return listedHosts >= fewest ? [{ id, reason: 'alone' }] : [];
      const obstacle = preparation.obstacleOf(id);
      return obstacle === undefined ? [] : [{ id, ...obstacle }];
    });
  }
}

/** Validators that disagree follow the highest number, because that loses no copy. */
const mostKept = (validators: readonly NodeId[], candidacies: ReadonlyMap<NodeId, Candidacy>): number =>
  Math.max(1, ...validators.map((id) => candidacies.get(id)?.keepAtLeast ?? 1));

const intermittentIn = (candidacies: ReadonlyMap<NodeId, Candidacy>): readonly NodeId[] =>
  candidacies.values().find(({ isFounder }) => isFounder)?.intermittent ?? [];

/** Returns the members that say how much of the state they hold. All nodes agree on the order. */
const latestFirst = (candidacies: ReadonlyMap<NodeId, Candidacy>): NodeId[] =>
  [...candidacies]
    .flatMap(([id, { holds }]) => (holds === undefined ? [] : [{ id, holds }]))
    .sort((a, b) => b.holds - a.holds || (a.id < b.id ? -1 : 1))
    .map(({ id }) => id);

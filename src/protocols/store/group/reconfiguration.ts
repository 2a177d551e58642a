/** Manages which members are validators: promotes members while there are too few, and replaces one that leaves. */

import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { duration } from '../../../base/reporting/duration.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import { isGone, type Membership } from '../../membership/membership.ts';
import { type Group, isValidator, quorumOf } from '../../pbft/group.ts';
import type { OrderingOptions } from '../options.ts';
import type { AwaitedCandidate, OrderingStatus } from '../status.ts';
import { idOf } from './definition.ts';
import type { GroupOrdering } from './group-ordering.ts';
import type { Offers } from './offers.ts';
import { type Candidate, faultyOf, fewest, Promotion, validatorsWithout } from './promotion.ts';

/** The role by which a member offers to become a validator. */
export const validatorRole = 'validator';

export interface ReconfigurationParts {
  readonly ordering: GroupOrdering;
  readonly membership: Membership;
  readonly offers: Offers;
  readonly clock: Clock;
  /** As `coordination.promoteUpTo`. */
  readonly upTo: number;
  /** True if this node's bootstrap list names several hosts. */
  readonly isListed: boolean;
  /** The number of hosts in that list. */
  readonly listedHosts?: number | undefined;
  readonly onError: (error: unknown, where: string) => void;
}

export function promote(parts: ReconfigurationParts): Promotion | undefined {
  const { ordering, membership, clock, upTo, onError } = parts;
  if (upTo === 0) return undefined;
  return new Promotion({
    clock,
    upTo,
    onError,
    candidates: () => candidatesAmong(parts),
    isAlive: (id) => membership.get(id)?.state === 'alive',
    isPresent: (id) => ordering.present.includes(id),
    group: () => ordering.validator?.group,
    leads: () => {
      const { validator } = ordering;
      if (validator === undefined || validator.nextGroup !== undefined) return false;
      const { primary, active } = validator.replica.status();
      return primary === ordering.self && active;
    },
    propose: (validators, f) => voteIfReady(ordering, validators, f),
    onLook: () => parts.offers.announceAwaited(awaitedHere(parts)),
  });
}

/** Returns why the candidates are not promoted, if this node is the only validator. */
function awaitedHere({
  ordering,
  membership,
  offers,
  upTo,
  listedHosts = 0,
}: ReconfigurationParts): AwaitedCandidate[] {
  const { definition, group, self, preparation } = ordering;
  if (definition === undefined || upTo < fewest || group?.validators.length !== 1 || !isValidator(group, self))
    return [];
  const others = [...offers.of(idOf(definition))].flatMap(([id, { leaves }]) =>
    id !== self && !leaves && membership.get(id)?.state === 'alive' ? [id] : [],
  );
  return others.flatMap((id): AwaitedCandidate[] => {
    if (others.length === 1) return listedHosts >= fewest ? [{ id, reason: 'alone' }] : [];
    const obstacle = preparation.obstacleOf(id);
    return obstacle === undefined ? [] : [{ id, ...obstacle }];
  });
}

/** Returns what the only validator says about its candidates. Empty if there are several validators. */
export function awaitedCandidates({
  ordering: { group },
  offers,
}: ReconfigurationParts): Pick<OrderingStatus, 'awaited'> {
  const [only, second] = group?.validators ?? [];
  const awaited = only === undefined || second !== undefined ? [] : offers.awaitedBy(only);
  return awaited.length === 0 ? {} : { awaited };
}

/** Votes for these validators if they have the state. If not, it returns false, and they go on copying it. */
async function voteIfReady(
  ordering: GroupOrdering,
  validators: readonly NodeId[],
  f: number,
  options?: OrderingOptions,
): Promise<boolean> {
  const epoch = ordering.group?.epoch;
  const unready = await ordering.preparation.attempt({ validators, f }, options?.signal);
  if (unready.size > 0) return false;
  if (ordering.group?.epoch === epoch) await ordering.reconfigure(validators, f, options);
  return true;
}

/** Reports whether this candidate is a validator without the state, or a listed host that will replace a missing one. */
export function awaitsPromotion({ ordering: { self, group, present }, upTo, isListed }: ReconfigurationParts): boolean {
  if (group === undefined || !isListed || present.length < quorumOf(group)) return false;
  const { validators } = group;
  if (validators.includes(self)) return !present.includes(self);
  return present.length < validators.length && validators.length < upTo;
}

/** Returns the live members that offer to be validators of the group that this node follows. */
function candidatesAmong({ ordering, membership, offers, isListed: isListedHere }: ReconfigurationParts): Candidate[] {
  const { definition, group } = ordering;
  if (definition === undefined) return [];
  return [...offers.of(idOf(definition))].flatMap(([id, { isHome, leaves, isListed = isListedHere }]) => {
    const member = membership.get(id);
    if (member?.state !== 'alive' || leaves || ordering.preparation.isUnfit(id)) return [];
    const namesake = group?.validators.find((other) => other !== id && membership.get(other)?.name === member.name);
    return [{ id, startedAt: member.startedAt, isHome, isListed, namesake }];
  });
}

/** Machines that stop together learn of each other within this many milliseconds, and then stay validators. */
const leaveTogetherMs = 1_000;
/** How long a stopping node waits for others to take over, in milliseconds. */
const handOverMs = 15_000;
const lookMs = 50;

/**
 * Ensures that the mesh can still decide after this node stops. If enough validators remain, nothing changes, because
 * this node may return soon. Otherwise the remaining members become the validators, if `validatorsWithout` allows it.
 * Returns as soon as nobody is left to wait for. Once the quorum has exited, commands fail with `STOPPED`. Never rejects.
 */
export async function stepDown(parts: ReconfigurationParts): Promise<void> {
  const { ordering, membership, offers, upTo, onError } = parts;
  const { definition } = ordering;
  if (upTo < 2 || definition === undefined) return;
  const over = new AbortController();
  try {
    offers.leave(definition);
    await handOver({ ...parts, groupId: idOf(definition) }, over.signal);
  } catch (error) {
    onError(error, 'stepping down as a validator');
  } finally {
    over.abort();
  }
  const stopIfDeserted = (): void => {
    if (!isDeserted(ordering, membership)) return;
    ordering.stop().catch((error: unknown) => onError(error, 'stopping the validator'));
  };
  // Tasks and workflows stop next. They would each wait for a quorum to record their ends.
  membership.on('change', stopIfDeserted);
  stopIfDeserted();
}

/** Returns true if so many validators have exited that the rest are not a quorum. */
function isDeserted({ group }: GroupOrdering, membership: Membership): boolean {
  return group !== undefined && group.validators.filter((id) => !isGone(membership, id)).length < quorumOf(group);
}

interface Departure extends ReconfigurationParts {
  /** Hexadecimal. */
  readonly groupId: string;
}

async function handOver(departure: Departure, signal: AbortSignal): Promise<void> {
  const { ordering, clock } = departure;
  const began = clock.now();
  let voteAt = began;
  let problem: unknown;
  for (; clock.now() < began + handOverMs; await pause(clock, lookMs)) {
    const { group } = ordering;
    if (group === undefined) return;
    const step = nextStep(departure, group, clock.now() >= began + leaveTogetherMs);
    if (step.kind === 'go') return;
    if (step.kind === 'await' && (await areDeciding(ordering, group, step.validators))) return;
    if (step.kind !== 'vote' || clock.now() < voteAt || ordering.validator?.nextGroup !== undefined) continue;
    // The vote is not awaited: the quorum that it needs may be leaving too. Another node's vote may also prevail.
    voteAt = Number.POSITIVE_INFINITY;
    void voteIfReady(ordering, step.validators, faultyOf(group, step.validators), { timeoutMs: handOverMs, signal })
      .catch((error: unknown) => {
        problem = error;
      })
      .finally(() => {
        voteAt = clock.now() + leaveTogetherMs;
      });
  }
  throw new QuorateError(
    'TIMED_OUT',
    `The other validators did not take over within ${duration(handOverMs)}. If the mesh stops deciding, start this node again with its data: they may still need its state.`,
    { afterMs: handOverMs },
    { cause: problem },
  );
}

type Step =
  | { readonly kind: 'go' | 'listen' }
  /** Wait until a quorum of these validators decides, or vote for them. */
  | { readonly kind: 'await' | 'vote'; readonly validators: readonly NodeId[] };

function nextStep(departure: Departure, group: Group, hasListened: boolean): Step {
  const { ordering, membership, offers, groupId } = departure;
  const { self } = ordering;
  const offered = offers.of(groupId);
  // A node that installs a large state may be too busy to answer probes.
  const running = group.validators.filter((id) => ['alive', 'suspect'].includes(membership.get(id)?.state ?? ''));
  if (running.length < quorumOf(group)) return { kind: 'go' };
  if (!isValidator(group, self)) {
    // The only validator may be handing its role back to this machine just now.
    if (!hasListened && group.validators.length === 1 && offered.get(self)?.isHome === true) return { kind: 'listen' };
    // New validators get the state from a former one.
    return ordering.validator === undefined ? { kind: 'go' } : { kind: 'await', validators: running };
  }
  const stays = (id: NodeId): boolean =>
    id !== self && membership.get(id)?.state === 'alive' && offered.get(id)?.leaves !== true;
  const staying = group.validators.filter(stays);
  if (staying.length >= quorumOf(group)) return { kind: 'await', validators: staying };
  const candidates = candidatesAmong(departure);
  const successors = validatorsWithout(group, self, { candidates, isAlive: stays });
  if (successors === undefined) return { kind: 'go' };
  return hasListened ? { kind: 'vote', validators: successors } : { kind: 'listen' };
}

/** Returns true if a quorum of `validators` are active in the group's epoch. Then they have its state on disk. */
async function areDeciding(ordering: GroupOrdering, group: Group, validators: readonly NodeId[]): Promise<boolean> {
  const answers = await ordering.health({ timeoutMs: 1_000 });
  const active = validators.filter((id) => answers.get(id)?.active === true && answers.get(id)?.epoch === group.epoch);
  if (active.length < quorumOf(group)) return false;
  // Large values may have arrived while they took over.
  return isValidator(group, ordering.self) || (await ordering.preparation.attempt(group)).size === 0;
}

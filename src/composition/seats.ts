/** Manages which members are validators: promotes members while there are too few, and replaces one that leaves. */
import { pause } from '../clock.ts';
import type { NodeId } from '../node-id.ts';
import { idOf } from '../protocols/coordination/group/definition.ts';
import type { GroupOrdering } from '../protocols/coordination/group/group-ordering.ts';
import type { Offers } from '../protocols/coordination/group/offers.ts';
import { type Candidate, faultyOf, Promotion, validatorsWithout } from '../protocols/coordination/group/promotion.ts';
import type { Membership } from '../protocols/membership/membership.ts';
import { isValidator } from '../protocols/pbft/group.ts';
import { quorum } from '../protocols/pbft/quorum.ts';
import type { Assembly } from './parts.ts';

/** The role by which a member offers to become a validator. */
export const validatorRole = 'validator';

export function promote<Custom>(
  { options, clock, onError }: Assembly<Custom>,
  ordering: GroupOrdering,
  membership: Membership,
  offers: Offers,
): Promotion | undefined {
  const { promoteUpTo = 0 } = options.coordination;
  if (promoteUpTo === 0) return undefined;
  return new Promotion({
    clock,
    upTo: promoteUpTo,
    onError,
    candidates: () => candidatesAmong(ordering, membership, offers),
    isAlive: (id) => membership.get(id)?.state === 'alive',
    leading: () => {
      const { validator } = ordering;
      if (validator === undefined || validator.nextGroup !== undefined) return undefined;
      const { primary, active } = validator.replica.status();
      return primary === ordering.self && active ? validator.group : undefined;
    },
    propose: (validators, f) => ordering.reconfigure(validators, f),
  });
}

/** Returns the live members that offer to be validators of the group that this node follows. */
function candidatesAmong({ definition }: GroupOrdering, membership: Membership, offers: Offers): Candidate[] {
  if (definition === undefined) return [];
  return [...offers.of(idOf(definition))].flatMap(([id, { isHome, leaves }]) => {
    const member = membership.get(id);
    return member?.state !== 'alive' || leaves ? [] : [{ id, startedAt: member.startedAt, isHome }];
  });
}

/** Machines that stop together learn of each other within this many milliseconds, and then keep their seats. */
const leaveTogetherMs = 1_000;
/** How long a stopping node waits for others to take over, in milliseconds. */
const handOverMs = 15_000;
const lookMs = 50;

/**
 * Ensures that the mesh can still decide after this node stops. If enough validators remain, nothing changes, because
 * this node may return soon. Otherwise the remaining members become the validators. Never rejects.
 */
export async function giveUpSeat<Custom>(
  { options, clock, onError }: Assembly<Custom>,
  ordering: GroupOrdering,
  membership: Membership,
  offers: Offers,
): Promise<void> {
  const { definition } = ordering;
  const { promoteUpTo = 0 } = options.coordination;
  if (promoteUpTo < 2 || definition === undefined) return;
  const until = clock.now() + handOverMs;
  let problem: unknown;
  try {
    const id = idOf(definition);
    offers.leave(definition);
    const stays = (other: NodeId): boolean =>
      other !== ordering.self && membership.get(other)?.state === 'alive' && offers.of(id).get(other)?.leaves !== true;
    let wasIn = false;
    let hasListened = false;
    while (clock.now() < until) {
      const { group } = ordering;
      if (group === undefined) return;
      const isIn = isValidator(group, ordering.self);
      if (!isIn && !wasIn) return;
      wasIn = true;
      const candidates = candidatesAmong(ordering, membership, offers);
      const successors = isIn ? validatorsWithout(group, ordering.self, { candidates, isAlive: stays }) : [];
      if (successors === undefined) return;
      const needed = quorum(group.validators.length, group.f);
      if (!isIn || group.validators.filter(stays).length >= needed) {
        // A new validator gets the state from this node, so this node waits until the others can decide.
        if ((await deciding(ordering)).filter(stays).length >= needed) return;
      } else if (hasListened) {
        const isUnderWay = ordering.validator?.nextGroup !== undefined;
        const timeoutMs = until - clock.now();
        // Another departing node may reconfigure first. The loop then checks again.
        if (!isUnderWay) {
          problem = await ordering.reconfigure(successors, faultyOf(group, successors), { timeoutMs }).then(
            () => undefined,
            (error: unknown) => error,
          );
        }
      }
      await pause(clock, isIn && !hasListened ? leaveTogetherMs : lookMs);
      hasListened = true;
    }
  } catch (error) {
    problem = error;
  }
  if (problem !== undefined) onError(problem, 'giving up the seat of a validator');
}

/** Returns the validators that are active in the current epoch. */
async function deciding(ordering: GroupOrdering): Promise<NodeId[]> {
  const answers = await ordering.health({ timeoutMs: 1_000 });
  return [...answers].flatMap(([id, health]) =>
    health?.active === true && health.epoch === ordering.group?.epoch ? [id] : [],
  );
}

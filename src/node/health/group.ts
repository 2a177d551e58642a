/** The checks of one group of validators. Pure. */

import { byteSize, duration } from '../../base/reporting/figures.ts';
import { type Finding, fail, needed, unready, warn } from '../../base/reporting/finding.ts';
import { describeFounding } from '../../protocols/store/group/founding.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import { ofAnchor } from './anchor.ts';
import { ofEquivocation } from './equivocation.ts';
import { ofLostVotes } from './lost-votes.ts';
import { ofMargin } from './margin.ts';
import { exceeds, type Measure } from './measure.ts';
import { ofOnlyCopy } from './only-copy.ts';
import { ofSeats } from './seats.ts';
import { ofStorage } from './storage.ts';

type NameOf = (node: string) => string;

/** A slow validator alone does not explain a command that is pending for this long. */
const longWaitMs: Measure = { begins: 5_000, ends: 1_000 };
/** Two healthy validators may be 16 batches apart. */
const manyBatches: Measure = { begins: 64, ends: 16 };

/** Yields all that a validator finds about its group. */
export function* ofGroup(group: OrderingStatus, now: number, nameOf: NameOf): Generator<Finding> {
  const lost = ofRivals(group, false, nameOf) ?? ofAgreement(group, undefined, nameOf);
  if (lost !== undefined) yield lost;
  yield* ofValidator(group, undefined, nameOf);
  yield* ofMargin(group, nameOf);
  yield* ofOnlyCopy(group, nameOf);
  yield* ofSeats(group, nameOf);
  yield* ofState(group, now, nameOf);
}

/** Checks what one group of validators keeps. */
export function* ofState(group: OrderingStatus, now: number, nameOf: NameOf): Generator<Finding> {
  yield* ofStorage(group, now, nameOf);
  const misfit = ofAnchor(group, nameOf);
  if (misfit !== undefined && misfit.unready !== true) yield misfit;
  yield* ofClock(group, now);
  const equivocation = ofEquivocation(group, nameOf);
  if (equivocation !== undefined) yield equivocation;
}

/** Checks that there is exactly one group of validators. */
export function ofRivals(status: OrderingStatus, isPinned: boolean, nameOf: NameOf): Finding | undefined {
  const { group, validators, present, quorum, rival, founding, foundingObstacle, lacksValidators } = status;
  const misfit = ofAnchor(status, nameOf);
  if (misfit?.unready === true) return misfit;
  if (lacksValidators === true) {
    const found = 'this node knows no validators';
    if (foundingObstacle !== undefined)
      return unready('agreement', `${found}, and founds no new group`, `${foundingObstacle}.`);
    if (founding === undefined) {
      return unready('agreement', found, "Start the nodes that decide, or correct this node's bootstrap addresses.");
    }
    const advice =
      "Start those hosts, with the same list. To found a new mesh without them, start this node once with --found now (coordination.found: 'now').";
    return unready('agreement', `${found}: ${describeFounding(founding)}`, advice);
  }
  if (rival === undefined || group === undefined) return undefined;
  // Precedence does not say whose data matters: an old laptop can outrank a mesh. So name the hosts, and both choices.
  const named = (id: string, nodes: readonly string[]): string =>
    `${id.slice(0, 8)} (${nodes.map(nameOf).sort().join(', ')})`;
  const [own, other] = [named(group, validators), named(rival.group, rival.validators)];
  const keep = (kept: string): string => `To keep ${kept}, run: quorate validators follow ${kept.slice(0, 8)}`;
  const givenUp = 'The locks, tasks and shared data of the other are given up.';
  if (!rival.stands) {
    if (isPinned || rival.isBlank === true) return undefined;
    const found = `there are two groups of validators, ${own} and ${other}, and both hold data`;
    return unready('agreement', found, `Choose one. ${givenUp} ${keep(own)}. ${keep(other)}`);
  }
  const found = `nothing can be decided: the validators that this node follows, ${own}, give way to another group, ${other}`;
  const keepOwn =
    present.length >= quorum
      ? keep(own)
      : `To keep ${group.slice(0, 8)}, start its validators, or if their disks are lost, use 'quorate recover' on one that is left`;
  const hint = rival.isBlank === true ? ', which has decided nothing' : '';
  return unready('agreement', found + hint, `Choose one. ${givenUp} ${keepOwn}. ${keep(other)}`);
}

export function ofAgreement(
  {
    validators,
    present,
    quorum,
    pending,
    waitingMs,
    copies = [],
  }: Pick<OrderingStatus, 'validators' | 'present' | 'quorum' | 'pending' | 'waitingMs' | 'copies'>,
  open: Finding | undefined,
  nameOf: NameOf,
): Finding | undefined {
  if (present.length < quorum) {
    const missing = validators
      .filter((id) => !present.includes(id))
      .map(nameOf)
      .sort();
    const found = `nothing can be decided: ${present.length} of ${validators.length} validators are there, ${needed(quorum)}`;
    const [latest, other] = copies;
    const isObvious = latest === undefined || (other === undefined && present.includes(latest));
    const where = isObvious ? '' : ` on ${nameOf(latest)} only, which has the latest state of the machines that run`;
    const advice = `Start ${quorum - present.length} of these again, or repair the network to them: ${missing.join(', ')}. If their disks are lost, use 'quorate recover'${where}.`;
    return unready('agreement', found, advice);
  }
  if (!exceeds(waitingMs, longWaitMs, open)) return undefined;
  const found = `commands wait for the validators: ${pending}, one of them for ${duration(waitingMs)}`;
  return unready(
    'agreement',
    found,
    "'quorate validators' shows which validators do not answer: check their logs, disks and network.",
  );
}

export function* ofValidator(status: OrderingStatus, open: Finding | undefined, nameOf: NameOf): Generator<Finding> {
  const { failure, replica, awaitsSeat, copying } = status;
  const behind = replica?.behind ?? 0;
  const lost = ofLostVotes(status, nameOf);
  if (failure !== undefined) {
    const advice =
      'Follow the advice in that message. The other validators decide without this one while enough of them answer.';
    yield fail('validator', `the validator here does not run: ${failure}`, advice);
  } else if (lost !== undefined) {
    yield lost;
  } else if (copying !== undefined) {
    const found = `the validator here copies the state from the others: ${byteSize(copying.bytes)} so far`;
    const advice = 'Stop no other validator until it is done. If the number does not grow, check the network to them.';
    // A rolling update must wait for a copy that the group needs, but not for that of a further candidate.
    const isNeeded = awaitsSeat === true || replica !== undefined;
    yield (isNeeded ? unready : warn)('validator', found, advice);
  } else if (awaitsSeat === true) {
    // A rolling update must not stop the next host before this one has the state.
    const advice = "It gets the state within seconds, if the others can decide. See 'quorate validators'.";
    yield unready('validator', 'this node is about to become a validator, and has no copy of the state yet', advice);
  } else if (exceeds(behind, manyBatches, open)) {
    const found = `the validator here is ${behind.toLocaleString('en-US')} batches behind the others`;
    yield unready(
      'validator',
      found,
      'It catches up by itself. If not, look at its disk, and at the network to the others.',
    );
  }
}

/** Names what following the clocks cannot mend. A correction is reported for a day at most. */
function* ofClock({ clockAheadMs, dateSetBack }: OrderingStatus, now: number): Generator<Finding> {
  if (clockAheadMs !== undefined) {
    const found = `the clock here is ${duration(Math.abs(clockAheadMs))} ${clockAheadMs > 0 ? 'ahead of' : 'behind'} the agreed date`;
    yield warn(
      'date',
      found,
      'Run a time service on all validators. The date follows the clocks of a quorum, and this node checks tokens by its own.',
    );
  } else if (dateSetBack !== undefined && now < Math.min(dateSetBack.from, dateSetBack.to + 86_400_000)) {
    const { from, to } = dateSetBack;
    const advice = `Work that was due up to ${new Date(from).toISOString()} may have started early, and does not start again. Start Quorate only after the time service has set the clock.`;
    yield warn('date', `the validators' clocks were set back by ${duration(from - to)}`, advice);
  }
}

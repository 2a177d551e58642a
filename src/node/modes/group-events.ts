/** Reports changes in the group of validators to the log and as mesh events. */
import type { Logger } from '../../base/reporting/log.ts';
import type { Evidence } from '../../protocols/pbft/effects.ts';
import { asMessage } from '../../protocols/store/archive/role.ts';
import type { SplitBrain } from '../../protocols/store/group/announcements.ts';
import type { GroupEvent } from '../../protocols/store/group/ordering-parts.ts';
import type { SwitchReason } from '../../protocols/store/group/switching.ts';
import { ofFork } from '../health/lost-votes.ts';
import type { Assembly } from '../parts.ts';
import type { NameOf } from '../wiring/store.ts';

const whySwitched: Readonly<Record<SwitchReason, string>> = {
  blank: 'its own had decided nothing.',
  recovered: 'that group was recovered from its own.',
  moved: 'the validators of its own have gone there.',
  asked: 'an operator has chosen it. The locks, tasks and shared data of the former group are not carried over.',
};

export function reportGroupEvent<Custom>(
  assembly: Assembly<Custom>,
  event: GroupEvent,
  nameOf: NameOf,
  name: string,
): void {
  const { options, events } = assembly;
  const { logger } = options;
  if (event.kind === 'failed') {
    logger.error(event.error.message, { code: event.error.code, ...event.error.data });
    events.emit('validatorFailed', { error: event.error });
  } else if (event.kind === 'repairing') {
    const message = 'The stored state of this validator is damaged. It checks all of it, and copies what it lacks.';
    logger.warn(message, { reason: event.error.message });
  } else if (event.kind === 'damaged') {
    logger.warn('A large value is damaged on the disk of this validator. It asks the others for it. Check the disk.');
  } else if (event.kind === 'forgotten') {
    logger.error(
      `This validator has lost votes. ${event.why}. It casts none until the others have given it a new seat, which they do once a quorum of them runs. Check the disk.`,
    );
  } else if (event.kind === 'forked') {
    logger.error(asMessage(ofFork(event.fork, nameOf)));
  } else if (event.kind === 'splitBrain') {
    reportSplitBrain(assembly, event.splitBrain, name);
  } else if (event.kind === 'switched') {
    const { former, group, reason } = event;
    const message = `From now on this node follows another group of validators for '${name}': ${whySwitched[reason]}`;
    logger[reason === 'blank' || reason === 'moved' ? 'info' : 'warn'](message, { former, group });
  } else if (event.kind === 'group') {
    logger.info('The validators of this mesh have changed.', {
      epoch: event.group.epoch,
      validators: event.group.validators.map(nameOf),
    });
    events.emit('validators', { epoch: event.group.epoch, validators: event.group.validators, f: event.group.f });
  } else if (event.kind === 'evidence') {
    reportEquivocation(assembly, event.evidence, nameOf);
  } else if (event.kind === 'diverged') {
    logger.error(
      'The state of this validator differs from that of a quorum, so it adopts theirs; look for non-determinism in its state machines.',
      { seq: event.seq },
    );
  }
}

export function reportEquivocation<Custom>(
  { options, events }: Assembly<Custom>,
  { offender, kind }: Pick<Evidence, 'offender' | 'kind'>,
  nameOf: NameOf,
): void {
  options.logger.error(
    `Validator ${nameOf(offender)} signed two contradicting ${kind} messages: it is malicious, or two processes use its key. 'quorate doctor' says what to do.`,
  );
  events.emit('equivocation', { node: offender, kind });
}

function reportSplitBrain<Custom>(
  { options, events }: Assembly<Custom>,
  splitBrain: SplitBrain | undefined,
  name: string,
): void {
  if (splitBrain === undefined) {
    options.logger.info(`There is one group of validators for '${name}' again.`);
    return;
  }
  const { other, givesWay } = splitBrain;
  options.logger.info(`There are two groups of validators for '${name}'.`, { other: other.group });
  events.emit('rivalValidators', { group: other.group, validators: other.validators, stands: givesWay });
}

/** Two groups that meet are an error only after this many milliseconds. A blank one leaves by itself before that. */
export const lastingSplitMs = 15_000;

export function reportLastingSplit(logger: Logger, splitBrain: SplitBrain | undefined, name: string): void {
  if (splitBrain === undefined || (splitBrain.other.isBlank && !splitBrain.givesWay)) return;
  const { other, givesWay } = splitBrain;
  const outcome = givesWay
    ? 'The group that this node follows now refuses locks, votes and writes.'
    : 'The other one now refuses writes; the group that this node follows keeps working.';
  logger.error(`There are two groups of validators for '${name}'. ${outcome} 'quorate doctor' says how to keep one.`, {
    other: other.group,
    validators: other.validators,
  });
}

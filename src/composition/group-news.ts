/** Reports changes in the group of validators to the log and as mesh events. */
import type { GroupEvent } from '../protocols/coordination/group/group-ordering.ts';
import type { Rivalry } from '../protocols/coordination/group/rivals.ts';
import type { NameOf } from './coordination-tools.ts';
import type { Assembly } from './parts.ts';

export function tellOfGroup<Custom>(assembly: Assembly<Custom>, event: GroupEvent, nameOf: NameOf, name: string): void {
  const { options, events } = assembly;
  const { logger } = options;
  if (event.kind === 'failed') {
    logger.error(event.error.message, { code: event.error.code, ...event.error.data });
    events.emit('validatorFailed', { error: event.error });
  } else if (event.kind === 'rivalry') {
    tellRivalry(assembly, event.rivalry, name);
  } else if (event.kind === 'group') {
    logger.info('The validators of this mesh have changed.', {
      epoch: event.group.epoch,
      validators: event.group.validators.map(nameOf),
    });
    events.emit('validators', { epoch: event.group.epoch, validators: event.group.validators, f: event.group.f });
  } else if (event.kind === 'replica' && event.event.kind === 'evidence') {
    const { offender, kind } = event.event.evidence;
    logger.error(
      `Validator ${nameOf(offender)} signed two contradicting ${kind} messages: it is malicious, or two processes use its key.`,
    );
    events.emit('equivocation', { node: offender, kind });
  } else if (event.kind === 'replica' && event.event.kind === 'diverged') {
    logger.error(
      'The state of this validator differs from that of a quorum, so it adopts theirs; look for non-determinism in its state machines.',
      {
        seq: event.event.seq,
      },
    );
  }
}

function tellRivalry<Custom>({ options, events }: Assembly<Custom>, rivalry: Rivalry | undefined, name: string): void {
  const { logger } = options;
  if (rivalry === undefined) {
    logger.info(`There is one group of validators for '${name}' again.`);
    return;
  }
  const { other, givesWay } = rivalry;
  const outcome = givesWay
    ? 'The group that this node follows gives way and orders nothing more: locks, votes and writes are refused here.'
    : 'The other one gives way and orders nothing more; the group that this node follows keeps deciding.';
  logger.error(
    `There are two groups of validators for '${name}', which were founded separately. ${outcome} Join them: see "Two groups of validators" in docs/operations.md.`,
    { other: other.group, validators: other.validators },
  );
  events.emit('rivalValidators', { group: other.group, validators: other.validators, stands: givesWay });
}

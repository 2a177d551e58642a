/** The errors of commands that have no group to go to. */

import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { duration } from '../../../base/reporting/figures.ts';
import type { SplitBrain } from './announcements.ts';
import { describeFounding, type FoundingStatus } from './founding.ts';

export function twoGroups(name: string, { own, other }: SplitBrain, isNamed: boolean): QuorateError {
  const first = isNamed ? 'start this node again without coordination.validators (--validators), and ' : '';
  return new QuorateError(
    'REJECTED',
    `There are two groups of validators for '${name}'. The one that this node follows, ${own.slice(0, 8)}, gives way to ${other.group.slice(0, 8)} and refuses writes; its data can still be read. 'quorate doctor' names the hosts of both groups, and says how to keep either. To give this one up, ${first}run: quorate validators follow ${other.group.slice(0, 8)}`,
    { reason: 'two-groups', group: own, other: other.group, validators: other.validators },
  );
}

export function switched(cause: unknown): QuorateError {
  const message =
    'This node has switched to another group of validators. The command may have run in the former group; it has not run in the new one.';
  return new QuorateError('UNKNOWN_OUTCOME', message, { reason: 'switched' }, { cause });
}

export function noValidators(
  asked: readonly NodeId[],
  afterMs: number,
  founding: FoundingStatus | undefined,
): QuorateError {
  const found = `This node found no validators of its mesh within ${duration(afterMs)}`;
  if (founding !== undefined) {
    const message = `${found}: ${describeFounding(founding)}. Start those hosts. To found a new mesh without them, start this node once with coordination.found: 'now' (--found now).`;
    return new QuorateError('NO_VALIDATORS', message, { asked, afterMs, waitingFor: founding.waitingFor });
  }
  const why =
    asked.length === 0
      ? "This node has reached no other member. 'quorate doctor' says which addresses it tried."
      : `It asked ${asked.length === 1 ? '1 member' : `${asked.length} members`}. The mesh gets validators from the first node with mode: 'cluster' that starts without a bootstrap address: start it, or correct the address that the others were given. Nodes with mode: 'hybrid' decide only for their homes (scope: 'home').`;
  return new QuorateError(
    'NO_VALIDATORS',
    `${found}. ${why} A node with discover: false (--ephemeral) decides only if you name it: coordination.validators: ['self'] (--validators self). A user without a home directory must set QUORATE_STATE_DIR or dataDir.`,
    { asked, afterMs },
  );
}

export function noneInHome(home: string, afterMs: number): QuorateError {
  const message = `This node found no validators of the home '${home}' within ${duration(afterMs)}. Start a node of that home, or restore the link to it. 'quorate homes' lists the homes.`;
  return new QuorateError('NO_VALIDATORS', message, { home, afterMs });
}

export function noReplica(afterMs: number): QuorateError {
  const message = `This node has no usable copy of the agreed state, and no validator that is as recent as its earlier reads has answered within ${duration(afterMs)}. Start a validator, or restore the connection to it. 'quorate doctor' names them.`;
  return new QuorateError('NO_QUORUM', message, { reason: 'no-replica', afterMs });
}

export function anchorMissing(anchor: string, afterMs: number): QuorateError {
  const message = `No validator has sent the anchor ${anchor} within ${duration(afterMs)}. Start the validators, or compare coordination.anchor (--anchor) with what 'quorate validators' prints on one of them.`;
  return new QuorateError('NO_VALIDATORS', message, { anchor, afterMs });
}

export function anchorDisputed(validators: readonly NodeId[]): QuorateError {
  const message =
    "This node refuses writes, because other validators than its own announce its group, and no proof leads to them. 'quorate doctor' names them, and says what to do.";
  return new QuorateError('REJECTED', message, { reason: 'two-groups', validators });
}

/** The checks of a validator that has lost votes, or has kept writes that the others have lost. Pure. */
import { type Finding, unready } from '../../base/reporting/finding.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';

type NameOf = (node: string) => string;

export function ofLostVotes({ forkedBy, hasForgotten }: OrderingStatus, nameOf: NameOf): Finding | undefined {
  if (forkedBy !== undefined) return ofFork(forkedBy, nameOf);
  if (hasForgotten !== true) return undefined;
  const found = 'the validator here has lost votes, and casts none until it has a new seat';
  const advice =
    "The others give it one as soon as a quorum of them runs, so start them. If too few are left, run 'quorate recover' on the one with the latest data. Check this disk, and never start a node from an older copy.";
  return unready('votes', found, advice);
}

export function ofFork(forgetful: string, nameOf: NameOf): Finding {
  const found = `confirmed writes may be lost: ${nameOf(forgetful)} voted with older data than it once had, and the validator here has writes that the others lack`;
  const advice =
    "This validator keeps its copy, and does not vote. The two cannot be merged, so choose one, and back up the other. To keep this copy, stop all nodes, run 'quorate recover --data-dir' on this directory, and start the others empty. To keep the others', stop this node, move the folder 'validator' out of its data directory, and start it again.";
  return unready('votes', found, advice);
}

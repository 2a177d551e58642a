/** The checks of a validator that has lost votes, or has kept writes that the others have lost. Pure. */
import { type Finding, unready } from '../../base/reporting/finding.ts';
import type { Fork, OrderingStatus } from '../../protocols/store/status.ts';

type NameOf = (node: string) => string;

export function ofLostVotes({ fork, hasForgotten }: OrderingStatus, nameOf: NameOf): Finding | undefined {
  if (fork !== undefined) return ofFork(fork, nameOf);
  if (hasForgotten !== true) return undefined;
  const found = 'the validator here has lost votes, and casts none until it has a new seat';
  const advice =
    "The others give it one as soon as a quorum of them runs, so start them. If too few are left, run 'quorate recover' on the one with the latest data. Check the disk that lost them, and never start a node from an older copy.";
  return unready('votes', found, advice);
}

/** The advice names the intact node, because `doctor` also shows it on the other machines. */
export function ofFork(fork: Fork, nameOf: NameOf): Finding {
  const intact = nameOf(fork.intact);
  const found = `confirmed writes may be lost: ${nameOf(fork.forgetful)} voted with older data than it once had, and only ${intact} has those writes`;
  const advice = `That node keeps its copy, and does not vote. Do not replace it yet. The two copies cannot be merged, so back up both, and choose one. To keep that of ${intact}, stop all nodes, run 'quorate recover --data-dir' on its directory, and start the others empty. To keep the others', stop ${intact}, move the folder 'validator' out of its data directory, and start it again.`;
  const warning = ` ${intact} decided alone, so its copy lacks what the group had before. You most likely want the others'.`;
  return unready('votes', found, fork.forgetful === fork.intact ? advice + warning : advice);
}

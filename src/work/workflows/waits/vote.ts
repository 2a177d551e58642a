/** The wait of `flow.propose`. */
import type { ProposalRecord } from '../../../protocols/coordination/primitives/proposals/commands.ts';
import { readDecisionCertificate } from '../../../protocols/coordination/primitives/proposals/decisions.ts';
import { fetchRecord } from '../../../protocols/coordination/primitives/proposals/queries.ts';
import { count } from '../../../protocols/coordination/primitives/proposals/tally.ts';
import { isPerson } from '../../../protocols/coordination/primitives/voices.ts';
import { gatheringOf, type Target } from '../journal/rows/waits.ts';
import { spareAmong, type WaitKind } from '../wait-kind.ts';
import { certifiedAsking, failedVotePrefix, outageOf } from './outage.ts';
import { invitedRunOf, throughStandIn } from './proxied.ts';

/** Tells a vote from earlier ones with its id. */
export const keyOfVote = ({ openedAt, id }: ProposalRecord): string => `${openedAt} ${id}`;

const asking = certifiedAsking((certificate) => {
  const { id, outcome, votes, missing } = readDecisionCertificate(certificate);
  const meant = votes.filter(({ reason }) => !reason?.startsWith(failedVotePrefix));
  // A vote that was rejected early did not wait for the rest.
  const awaited = votes.length + (outcome === 'expired' ? missing.length : 0);
  return { id, outage: outcome === 'accepted' ? undefined : outageOf(meant.length, awaited) };
});

export const voteWait = {
  name: 'vote',
  holdings: [
    { take: 'proposals.open', since: 8, free: 'proposals.free', endsWithAnswer: false, reportsLoss: false },
    throughStandIn,
  ],
  withdraw: undefined,
  waitsFor: ({ holding }): Target | undefined => holding && gatheringOf(voteWait, holding[1]),
  meaningOfNote: undefined,
  agentOfNote: undefined,
  timeout: 'chosen',
  searchedBy: 'nobody',
  async readGathering({ id }, store, options) {
    const record = await fetchRecord(store, id, options);
    if (record?.state !== 'open') return undefined;
    const stamp = keyOfVote(record);
    const deadlineMs = record.deadlineAt - record.openedAt;
    const runs = record.participants
      .filter(({ agent, vote }) => vote === undefined && !isPerson(agent))
      .map(({ agent }) => invitedRunOf(agent, '$vote', store.home, stamp));
    const missing = runs.map((run) => ({ of: 'run' as const, id: run, invitedForMs: deadlineMs }));
    return { name: id, missing, spare: spareIn(record), deadlineMs, stamp };
  },
  status: { delay: 'vote', listedAs: undefined, needsPerson: false, explain: undefined },
  step: undefined,
  rerun: { freedBy: (name) => `outcome of ${name}`, blamedFor: undefined, asking },
  namedBy: 'proposals.named',
  onDeletion: 'resolves',
  acrossHomes: 'standIn',
  acrossLink: 'refused',
} satisfies WaitKind;

/** A vote ends when enough accept its leading value, or enough reject it. In a named zone, one rejection may be enough. */
function spareIn(record: ProposalRecord): number {
  const { counts, needed, missing, choices } = count(record);
  const toAccept = needed - Math.max(0, ...choices.map((choice) => choice.count));
  const toReject = record.zones.length > 0 ? 1 : missing - toAccept + 1;
  const silent = record.participants.filter(({ vote }) => vote === undefined);
  const weights = silent.map(({ weight }) => (counts === 'weight' ? weight : 1));
  return spareAmong(weights, Math.min(toAccept, toReject));
}
